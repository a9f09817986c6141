//! `dbos history sql`: runs a script in this process.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use dbos_text::decode;
use futures::TryStreamExt;

use super::settings::PURPOSE;
use super::{Limits, Query, SCRIPT_BYTES_MAX, Session, Statement, parse};
use crate::cli::{Global, until_signal};
use crate::error::{SqlError, SqlState};
use crate::output::{Format, Printer, with_progress};

#[derive(clap::Args)]
pub struct Args {
    /// Run these statements
    #[arg(short = 'c', long, value_name = "SQL", allow_hyphen_values = true)]
    command: Option<String>,
    /// Run the script in this file; - is standard input
    #[arg(short = 'f', long, conflicts_with = "command")]
    file: Option<PathBuf>,
    /// Print rows as CSV with a header line; NULL is an empty field
    ///
    /// Text that a spreadsheet would run as a formula gets a leading apostrophe.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// With --csv, print all values unchanged, for programs
    #[arg(long, requires = "csv")]
    exact: bool,
    /// Withhold the personal values of people who opted out of this purpose
    #[arg(long)]
    purpose: Option<String>,
    #[command(flatten)]
    limits: Limits,
}

pub async fn run(args: Args, global: &Global) -> Result<()> {
    let statements = parse(&script(&args)?)?;
    if statements.is_empty() {
        bail!("the SQL text has no statement");
    }
    let format = match (global.json, args.csv) {
        (true, _) => Format::Json,
        (_, true) => Format::Csv { exact: args.exact },
        _ => Format::Table,
    };
    let mut session = Session::new(
        global.connect().await?,
        args.limits,
        args.limits.memory_pool(),
    );
    if let Some(purpose) = &args.purpose {
        session.set_default(PURPOSE, purpose).await?;
    }
    let done = until_signal(execute_all(&mut session, &statements, format)).await?;
    done.ok_or_else(SqlError::interrupted)?
}

async fn execute_all(
    session: &mut Session,
    statements: &[Statement],
    format: Format,
) -> Result<()> {
    for (number, statement) in (1..).zip(statements) {
        let done = execute(session, statement, format).await;
        match statements.len() {
            1 => done?,
            _ => done.with_context(|| format!("statement {number}"))?,
        }
    }
    Ok(())
}

async fn execute(session: &mut Session, statement: &Statement, format: Format) -> Result<()> {
    match statement {
        Statement::Query(query) => print(session, query, format).await,
        Statement::Set { name, value } => session.set(name, value.as_deref()).await,
        Statement::Begin => {
            session.begin();
            Ok(())
        }
        Statement::Commit => {
            session.commit();
            Ok(())
        }
        Statement::Rollback => session.rollback().await,
        // A script prepares nothing.
        Statement::Deallocate(_) => Ok(()),
    }
}

async fn print(session: &mut Session, query: &Query, format: Format) -> Result<()> {
    let status = || "running the query".to_owned();
    let mut rows = with_progress(status, session.start(query, &[])).await?;
    let mut printer = Printer::new(format, &rows.schema);
    while let Some(batch) = with_progress(status, rows.batches.try_next()).await? {
        printer.print(&batch)?;
    }
    printer.finish()
}

fn script(args: &Args) -> Result<String> {
    match (&args.command, &args.file) {
        (Some(command), _) => Ok(command.clone()),
        (_, Some(path)) if path.as_os_str() != "-" => {
            let text = File::open(path).map_err(Into::into).and_then(read);
            text.with_context(|| path.display().to_string())
        }
        (_, None) if std::io::stdin().is_terminal() => {
            bail!("give the SQL with -c or -f; for a shell, connect psql to `dbos history serve`")
        }
        _ => read(std::io::stdin()).context("standard input"),
    }
}

fn read(source: impl Read) -> Result<String> {
    // Even in UTF-16, a text that is cut here is too long for the parser.
    let mut bytes = Vec::new();
    source
        .take(3 * SCRIPT_BYTES_MAX as u64)
        .read_to_end(&mut bytes)?;
    let mut text = String::new();
    if let Err(error) = decode::whole(&bytes, &mut text)
        && text.len() <= SCRIPT_BYTES_MAX
    {
        let refusal = SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, error.to_string());
        return Err(refusal.hint(error.hint()).into());
    }
    Ok(text)
}
