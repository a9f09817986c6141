//! The interactive shell. Each completed input runs as a script of its own.

use cli_console::exit::tell;
use dbos_operation::source::Source;
use dbos_operation::{Failure, Result};
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config, Editor};

use super::SqlArgs;
use super::complete::Completion;
use super::script::{End, Script};
use super::session::Session;
use super::transaction::State;

pub async fn run(mut session: Session, args: &SqlArgs) -> Result<()> {
    println!(
        r"dbos sql: end statements with a semicolon. \d lists tables, \? shows help, \q quits.
\dv+ os.* lists the operating system's views in the database dbos, and \d+ os.jobs describes one."
    );
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .build();
    let mut editor =
        Editor::<Completion, DefaultHistory>::with_config(config).map_err(Failure::new)?;
    let mut input = String::new();
    let mut history = History {
        last_statement: String::new(),
        names_are_stale: true,
    };
    loop {
        // Inside a transaction the query would fix the snapshot, or fail.
        if history.names_are_stale && session.transaction.state == State::Idle {
            let names = session.names().await.unwrap_or_default();
            editor.set_helper(Some(Completion { names }));
            history.names_are_stale = false;
        }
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
        let source = Source::new(history.expand(&input), None);
        let script = Script::parse(&source);
        if let Ok(End::InStatement | End::InComment(_)) = script.as_ref().map(|s| s.end) {
            continue;
        }
        let _ = editor.add_history_entry(std::mem::take(&mut input).trim());
        let mut script = match script {
            Ok(script) => script,
            Err(failure) => {
                failure.report();
                continue;
            }
        };
        if let End::Quit { in_statement: true } = script.end {
            // A half-typed DELETE must not run because the user quits.
            script.steps.pop();
        }
        history.record(&script);
        if !script.steps.is_empty() || script.watch.is_some() {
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

/// What the shell remembers of earlier inputs.
struct History {
    last_statement: String,
    /// A statement may have changed the names that are completed.
    names_are_stale: bool,
}

impl History {
    /// Puts the last statement before a lone `\watch`.
    fn expand(&self, input: &str) -> String {
        match input.trim_start().starts_with(r"\watch") {
            true => format!("{} {input}", self.last_statement),
            false => input.to_owned(),
        }
    }

    fn record(&mut self, script: &Script<'_>) {
        if let Some(sql) = script
            .last_statement()
            .and_then(|n| script.sql(&script.steps[n]))
        {
            sql.clone_into(&mut self.last_statement);
        }
        let text = script.source.text.to_ascii_lowercase();
        let changes = ["create", "alter", "drop", "search_path"];
        self.names_are_stale |= changes.iter().any(|word| text.contains(word));
    }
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
        failure.report();
    }
    Ok(())
}
