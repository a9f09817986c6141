//! `dbos sql --watch`: prints the result of a query whenever it changes.
//!
//! The query is a standing call if the server accepts it as one, and is polled otherwise. The session
//! is read-only, so the server refuses a write in both cases.

use std::time::Duration;

use cli_console::exit::tell;
use cli_console::query::{Answer, query};
use dbos_operation::{Failure, Result, db};
use kernel_sql_syntax::{Statement, lexer, parse};
use tokio_postgres::{Client, Error};

use super::SqlArgs;
use super::print::Format;

const POLL: Duration = Duration::from_secs(1);
const AWAIT: &str = "AWAIT result";

pub async fn run(args: &SqlArgs, text: &str) -> Result<()> {
    let sql = match lexer::statements(text)[..] {
        [(_, sql)] if matches!(parse(sql), Ok(Statement::Sql) | Err(_)) => sql,
        _ => return Err(Failure::new("--watch takes one query")),
    };
    let client = db::connect_for_user(&args.target, args.database().as_deref()).await?;
    tokio::select! {
        failed = follow(&client, sql, Format::of(args)) => failed.map_err(|error| explain(&error)),
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

/// Prints until an error.
async fn follow(client: &Client, sql: &str, format: Format) -> Result<(), Error> {
    (client.batch_execute("SET default_transaction_read_only = on")).await?;
    let mut printer = Printer { format, last: None };
    // An error of the query itself must not pass for a server without standing calls.
    client.prepare(sql).await?;
    let mut pushed = client
        .batch_execute(&format!("WATCH result AS {sql}"))
        .await;
    while pushed.is_ok() {
        pushed = printer.print_if_new(client, AWAIT).await;
    }
    let reason = match pushed.as_ref().err().and_then(Error::as_db_error) {
        Some(error) if cannot_stand(error.code().code()) => error.message(),
        Some(error) if error.code().code() == sqlstate::SYNTAX_ERROR => {
            "the server does not push the results of this statement"
        }
        _ => return pushed,
    };
    printer.print_if_new(client, sql).await?;
    tell(format!("dbos: polling once a second, because {reason}"));
    loop {
        tokio::time::sleep(POLL).await;
        printer.print_if_new(client, sql).await?;
    }
}

/// The statement spans partitions or reads too much, or an upgrade is under way.
fn cannot_stand(code: &str) -> bool {
    matches!(
        code,
        sqlstate::FEATURE_NOT_SUPPORTED
            | sqlstate::PROGRAM_LIMIT_EXCEEDED
            | sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE
    )
}

fn explain(error: &Error) -> Failure {
    let failure = db::failure(error);
    match error.code().map(|code| code.code()) {
        Some(sqlstate::READ_ONLY_SQL_TRANSACTION) => {
            failure.hint("--watch only reads; run a write with -c")
        }
        _ => failure,
    }
}

struct Printer {
    format: Format,
    last: Option<Vec<Vec<Option<String>>>>,
}

impl Printer {
    async fn print_if_new(&mut self, client: &Client, sql: &str) -> Result<(), Error> {
        let is_typed = self.format == Format::Json;
        let print = |answer: Answer| {
            if self.last.as_ref() != Some(&answer.rows.rows) {
                self.format.print(&answer, None);
                self.last = Some(answer.rows.rows);
            }
        };
        query(client, sql, is_typed, print).await
    }
}
