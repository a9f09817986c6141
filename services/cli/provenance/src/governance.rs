//! `dbos governance`: personal columns, purposes and opt-outs. See docs/guides/personal-data.md.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_console::output::{Rows, report};
use cli_console::{StoreArgs, TargetArgs, query};
use dbos_backup::{Claimant, Location, erasures};
use dbos_operation::Result;
use provenance::governance as sql;
use provenance::governance::{Session, subject};
use serde_json::json;

use crate::spelling;

const ADD_PURPOSE: &str = "INSERT INTO governance.purpose VALUES ($1) ON CONFLICT DO NOTHING";
const REQUIRE_PURPOSE: &str = "SELECT governance.require_purpose($1)";
const OPT_OUT: &str = "INSERT INTO governance.opt_out VALUES ($1, $2) ON CONFLICT DO NOTHING";
const OPT_IN: &str = "DELETE FROM governance.opt_out WHERE subject = $1 AND purpose = $2";
const MARKS: &str =
    "SELECT table_name, subject_column, personal_columns FROM dbos.personal_tables ORDER BY 1";
const FORGOTTEN: &str =
    "SELECT subject, requested_at, requested_by, completed_at FROM governance.forgotten ORDER BY 2";

#[derive(Args)]
pub struct GovernanceArgs {
    #[command(subcommand)]
    command: GovernanceCommand,
    /// Print one line of JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Subcommand)]
enum GovernanceCommand {
    /// Say which columns of a table hold personal data; this replaces its earlier marks
    Mark {
        /// The table, as SQL names it
        table: String,
        /// The column that identifies a row's person
        #[arg(long, value_name = "COLUMN")]
        subject: String,
        /// The columns to withhold and to erase
        #[arg(long, value_name = "COLUMN[,COLUMN]")]
        personal: String,
    },
    /// Remove the marks of a table
    Unmark {
        /// The table, as SQL names it
        table: String,
    },
    /// Add a purpose that sessions can name in the setting dbos.purpose
    Purpose {
        /// Up to 63 letters, digits, hyphens and underscores
        #[arg(value_parser = purpose)]
        purpose: String,
    },
    /// Withhold a person's values from sessions with a purpose
    OptOut(Choice),
    /// Take an opt-out back
    OptIn(Choice),
    /// Show the marked tables, the purposes and the erasures
    Status,
    /// Record this database's erasures in a store of backups that `dbos forget` did not reach
    UpdateBackup {
        /// A directory or s3://BUCKET/PREFIX with backups of this cluster
        store: PathBuf,
        #[command(flatten)]
        access: StoreArgs,
    },
}

#[derive(Args)]
struct Choice {
    /// The person, as the subject columns spell it
    #[arg(value_parser = subject)]
    subject: String,
    /// A name that `dbos governance purpose` has added
    #[arg(value_parser = purpose)]
    purpose: String,
}

fn purpose(text: &str) -> Result<String, String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match (1..=63).contains(&text.len()) && text.bytes().all(is_allowed) {
        true => Ok(text.to_lowercase()),
        false => Err("expected 1 to 63 letters, digits, hyphens and underscores".into()),
    }
}

pub async fn run(args: GovernanceArgs) -> Result<()> {
    let mut session = Session::open(&args.target).await?;
    let (text, fields) = match args.command {
        GovernanceCommand::Status => return status(&mut session, args.json).await,
        GovernanceCommand::Mark {
            table,
            subject,
            personal,
        } => {
            let alter: String = (session.value(sql::MARK, &[&table, &subject, &personal])).await?;
            session.execute(&alter, &[]).await?;
            let text = format!("{table} has the personal columns {personal}");
            (text, json!({"table": table, "marked": true}))
        }
        GovernanceCommand::Unmark { table } => {
            let alter: String = (session.value(sql::MARK, &[&table, &None::<&str>, &""])).await?;
            session.execute(&alter, &[]).await?;
            (
                format!("{table} has no personal columns"),
                json!({"table": table, "marked": false}),
            )
        }
        GovernanceCommand::Purpose { purpose } => {
            session.install().await?;
            session.execute(sql::DECLARE, &[]).await?;
            session.execute(ADD_PURPOSE, &[&purpose]).await?;
            (
                format!("sessions can SET dbos.purpose = '{purpose}'"),
                json!({"purpose": purpose}),
            )
        }
        GovernanceCommand::OptOut(choice) => choose(&mut session, choice, true).await?,
        GovernanceCommand::OptIn(choice) => choose(&mut session, choice, false).await?,
        GovernanceCommand::UpdateBackup { store, access } => {
            let all = session.erasures().await?;
            let (path, access) = (&store, &access.access());
            let claimant = Claimant::read(&args.target).await?;
            erasures::store(&claimant, Location { path, access }, &all)?;
            let text = format!("recorded {} erasures in {}", all.len(), store.display());
            (text, json!({"erasures": all.len()}))
        }
    };
    report(args.json, fields, text);
    Ok(())
}

async fn choose(
    session: &mut Session<'_>,
    Choice { subject, purpose }: Choice,
    opts_out: bool,
) -> Result<(String, serde_json::Value)> {
    session.install().await?;
    session.execute(REQUIRE_PURPOSE, &[&purpose]).await?;
    session.tables_of(&subject, spelling).await?;
    let (statement, verb) = match opts_out {
        true => (OPT_OUT, "has opted out of"),
        false => (OPT_IN, "allows"),
    };
    session.execute(statement, &[&subject, &purpose]).await?;
    let fields = json!({"subject": subject, "purpose": purpose, "opted_out": opts_out});
    Ok((format!("{subject} {verb} {purpose}"), fields))
}

async fn status(session: &mut Session<'_>, as_json: bool) -> Result<()> {
    let (is_installed, mut fields) = (session.is_installed().await?, json!({}));
    for (name, query) in [
        ("tables", MARKS),
        ("purposes", sql::PURPOSES),
        ("erasures", FORGOTTEN),
    ] {
        let rows = match is_installed || query == MARKS {
            true => query::rows(&*session.sql.connection().await?, query).await?,
            false => Rows::default(),
        };
        match (as_json, rows.rows.is_empty()) {
            (true, _) => fields[name] = rows.json().into(),
            (false, true) => println!("no {name}"),
            (false, false) => println!("{name}:\n{}", rows.table()),
        }
    }
    if as_json {
        println!("{fields}");
    }
    Ok(())
}
