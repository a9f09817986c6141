//! `dbos sql`: one statement, a script on standard input, or an interactive shell.

mod query;

use std::io::{IsTerminal, Read};
use std::pin::pin;

use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Token, Tokenizer};
use tokio_postgres::{Client, NoTls};

use crate::args::TargetArgs;
use crate::db;
use crate::exit::{Failure, Result, UNKNOWN, tell};
use crate::output::late_spinner;
use query::Answer;
pub use query::query;

pub async fn run(command: Option<String>, target: &TargetArgs, json: bool) -> Result<()> {
    let client = db::connect_to(target).await?;
    if let Some(sql) = command {
        return execute(&client, &sql, json).await;
    }
    if !std::io::stdin().is_terminal() {
        let mut sql = String::new();
        std::io::stdin().read_to_string(&mut sql)?;
        return execute(&client, &sql, json).await;
    }
    shell(client, target, json).await
}

/// Runs statements and prints their answers. Ctrl-C cancels them, at the server too; a second one does not wait for its answer.
async fn execute(client: &Client, sql: &str, json: bool) -> Result<()> {
    let mut answered = false;
    let progress = late_spinner("running");
    let ended = {
        let mut query = pin!(query(client, sql, json, |answer| {
            answered = true;
            progress.finish_and_clear();
            print(&answer, json);
        }));
        tokio::select! {
            ended = &mut query => ended,
            _ = tokio::signal::ctrl_c() => {
                tell("canceling");
                // Where that fails the answer tells what became of the statement.
                let _ = client.cancel_token().cancel_query(NoTls).await;
                tokio::select! {
                    ended = query => ended,
                    _ = tokio::signal::ctrl_c() => return Err(Failure::interrupted()),
                }
            }
        }
    };
    ended.map_err(|error| match answered {
        // What was answered before may have been a transaction of its own.
        true => sql_failure(sql, &error).behind_changes(),
        false => sql_failure(sql, &error),
    })
}

fn print(answer: &Answer, json: bool) {
    if json {
        answer.rows.json().iter().for_each(|row| println!("{row}"));
    } else if answer.rows.columns.is_empty() {
        println!("ok, {} rows", answer.count.unwrap_or(0));
    } else {
        println!("{}", answer.rows.table());
        match answer.rows.rows.len() {
            1 => println!("(1 row)"),
            count => println!("({count} rows)"),
        }
    }
}

/// The error with the place in the statement that it points to.
fn sql_failure(sql: &str, error: &tokio_postgres::Error) -> Failure {
    let mut failure = db::failure(error);
    let source = std::error::Error::source(error).and_then(|e| e.downcast_ref::<std::io::Error>());
    // What cannot be sent is InvalidInput.
    if error.is_closed() || source.is_some_and(|e| e.kind() != std::io::ErrorKind::InvalidInput) {
        let lost = format!("outcome unknown: {}", failure.message);
        return Failure::with_code(UNKNOWN, lost)
            .hint("look whether it happened; `dbos cluster status` shows which nodes have ended, and where their logs are");
    }
    if let Some(tokio_postgres::error::ErrorPosition::Original(at)) =
        error.as_db_error().and_then(|db| db.position())
    {
        let before: String = sql.chars().take((*at as usize).saturating_sub(1)).collect();
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or("").chars().count();
        let source = sql.lines().nth(line - 1).unwrap_or("");
        failure.message += &format!(
            "\nline {line}: {source}\n{}^",
            " ".repeat(column + format!("line {line}: ").len())
        );
    }
    failure
}

async fn shell(mut client: Client, target: &TargetArgs, json: bool) -> Result<()> {
    let urls = db::urls(target)?;
    println!("dbos sql: statements end with ; and \\q leaves. Try: SELECT * FROM dbos.replicas;");
    let mut editor = DefaultEditor::new().map_err(Failure::new)?;
    let mut statement = String::new();
    loop {
        let prompt = if statement.is_empty() {
            "dbos=> "
        } else {
            "dbos-> "
        };
        let line = match editor.readline(prompt) {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => {
                statement.clear();
                continue;
            }
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(Failure::new(error)),
        };
        if statement.is_empty() && line.trim().is_empty() {
            continue;
        }
        if statement.is_empty() && matches!(line.trim(), "\\q" | "exit" | "quit") {
            return Ok(());
        }
        if statement.is_empty() && line.trim().starts_with('\\') {
            let url = urls.first().map_or("", String::as_str);
            tell(format!(
                "this shell knows \\q only; psql knows more: psql {url}"
            ));
            continue;
        }
        statement.push_str(&line);
        statement.push('\n');
        if !is_whole(&statement) {
            continue;
        }
        let sql = std::mem::take(&mut statement);
        let _ = editor.add_history_entry(sql.trim());
        if client.is_closed() {
            client = db::connect_to(target).await?;
            // What follows a lost BEGIN must not commit by itself.
            tell(
                "the connection was lost, and with it a transaction that was open; there is a new one now: this statement \
                 has not run, send it again",
            );
            continue;
        }
        if let Err(failure) = execute(&client, &sql, json).await {
            failure.print();
        }
    }
}

/// True if the last thing in `text`, comments aside, is a semicolon, and that not within a string or the body of a procedure.
fn is_whole(text: &str) -> bool {
    // What has no end yet is an error to it.
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize();
    let last = |tokens: Vec<Token>| {
        let mut seen = tokens.into_iter().rev();
        seen.find(|token| !matches!(token, Token::Whitespace(_)))
    };
    tokens.ok().and_then(last) == Some(Token::SemiColon)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_ends_with_its_semicolon() {
        for whole in [
            "select 1;",
            "select 1; -- done\n",
            "select ';';\n",
            "create function f() returns int4 language sql as $$ select 1; $$;",
        ] {
            assert!(is_whole(whole), "{whole}");
        }
        for part in [
            "select 1",
            "select ';",
            "-- done;\n",
            "create function f() returns int4 language sql as $$ select 1;\n",
        ] {
            assert!(!is_whole(part), "{part}");
        }
    }
}
