//! The interactive shell. Each completed input runs as a script of its own.

use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;

use super::script::{End, Script};
use super::session::Session;
use super::source::Source;
use super::transaction::State;
use crate::args::SqlArgs;
use crate::exit::{Failure, Result, tell};

pub async fn run(mut session: Session, args: &SqlArgs) -> Result<()> {
    println!(
        r"dbos sql: end statements with a semicolon. \d lists tables, \? shows help, \q quits."
    );
    let mut editor = DefaultEditor::new().map_err(Failure::new)?;
    let mut input = String::new();
    loop {
        let prompt = if input.is_empty() {
            "dbos=> "
        } else {
            "dbos-> "
        };
        match editor.readline(prompt) {
            Ok(line) if input.is_empty() && matches!(line.trim(), "exit" | "quit") => break,
            Ok(line) => {
                // A long pasted statement is not split again after each of its lines.
                let may_end = input.is_empty() || line.contains([';', '\\', '/']);
                input += &(line + "\n");
                if !may_end {
                    continue;
                }
            }
            Err(ReadlineError::Interrupted) => input.clear(),
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(Failure::new(error)),
        }
        let source = Source::new(input.clone(), None);
        let script = Script::parse(&source);
        if let Ok(End::InStatement | End::InComment(_)) = script.as_ref().map(|s| s.end) {
            continue;
        }
        let _ = editor.add_history_entry(std::mem::take(&mut input).trim());
        let mut script = match script {
            Ok(script) => script,
            Err(failure) => {
                failure.print();
                continue;
            }
        };
        if let End::Quit { in_statement: true } = script.end {
            // A half-typed DELETE must not run because the user quits.
            script.steps.pop();
        }
        if !script.steps.is_empty() {
            execute(&mut session, &script, args).await?;
        }
        if let End::Quit { .. } = script.end {
            break;
        }
    }
    if session.transaction.state != State::Idle {
        tell("WARNING:  the open transaction was rolled back");
    }
    Ok(())
}

/// Fails only if a lost connection cannot be replaced.
async fn execute(session: &mut Session, script: &Script<'_>, args: &SqlArgs) -> Result<()> {
    if session.is_closed() {
        *session = Session::connect(args).await?;
        // A statement that follows a lost BEGIN must not commit on its own.
        tell(
            "the connection was lost, and any open transaction was rolled back. \
             Reconnected: this statement has not run, so enter it again",
        );
    } else if let Err(failure) = session.run(script).await {
        failure.print();
    }
    Ok(())
}
