//! `cluster check`: verifies the keys and indexes of all tables against their rows.
//!
//! A node does the work in short steps. This command walks the tables and prints what it finds.

use std::fmt;
use std::io::Write;

use clap::Args;
use cli_console::TargetArgs;
use cli_console::exit::{tell, written};
use cli_console::output::spinner;
use dbos_backup::Session;
use dbos_operation::{Failure, Result, Servers};
use dbos_text::escape;
use indicatif::ProgressBar;
use kernel_api::records::{Problem, ProblemKind, Report, Step, TableName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

#[derive(Args)]
pub struct CheckArgs {
    /// Print one line of JSON for each problem: database, schema, table, kind, constraint, detail
    /// and row. The last line has the totals: tables, rows, index_entries and problems
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Clone, Copy, Default, Serialize)]
pub struct Totals {
    tables: usize,
    rows: u64,
    #[serde(rename = "index_entries")]
    entries: u64,
    problems: usize,
}

struct Checker<'a> {
    session: Session<'a>,
    progress: ProgressBar,
    as_json: bool,
    totals: Totals,
}

pub async fn run(args: &CheckArgs) -> Result<()> {
    let totals = check_tables(&args.target, args.json).await?;
    let summary = if args.json {
        json!(totals).to_string()
    } else {
        totals.to_string()
    };
    written(writeln!(std::io::stdout(), "{summary}"))?;
    totals.outcome()
}

/// Checks all tables, and prints each problem.
pub async fn check_tables(target: &dyn Servers, as_json: bool) -> Result<Totals> {
    let mut checker = Checker {
        session: Session::open(target).await?,
        progress: spinner("check"),
        as_json,
        totals: Totals::default(),
    };
    let checked = checker.check_all().await;
    checker.progress.finish_and_clear();
    checked.map(|()| checker.totals)
}

impl Totals {
    pub fn outcome(&self) -> Result<()> {
        let problems = self.problems;
        if problems == 0 {
            return Ok(());
        }
        let noun = if problems == 1 { "problem" } else { "problems" };
        Err(Failure::new(format!("found {problems} {noun}")).hint(
            "delete or correct a row that breaks a constraint; drop and create an index that does not \
             match its rows; replace a definition that depends on the session",
        ))
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "checked {} tables, {} rows and {} index entries",
            self.tables, self.rows, self.entries
        )
    }
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    dbos_text::json::parse(text)
        .and_then(serde_json::from_value)
        .map_err(|error| Failure::new(format!("the node sent a malformed report: {error}")))
}

impl Checker<'_> {
    async fn check_all(&mut self) -> Result<()> {
        let listed = self.session.run(Step::ListTables, &[]).await?;
        let tables: Vec<TableName> = parse(listed.get("tables"))?;
        for table in &tables {
            self.check_table(table, tables.len()).await?;
            self.totals.tables += 1;
        }
        Ok(())
    }

    async fn check_table(&mut self, table: &TableName, tables: usize) -> Result<()> {
        let name = format!("{}.{}.{}", table.database, table.schema, table.table);
        let (name, id, before) = (escape::line(&name), i64::from(table.id), self.totals);
        let mut next = Some(Vec::<u8>::new());
        while let Some(cursor) = next {
            self.progress.set_message(format!(
                "table {} of {tables}, {name}; {} rows and {} index entries checked",
                self.totals.tables + 1,
                self.totals.rows,
                self.totals.entries,
            ));
            let step = self.session.run(Step::VerifyTable, &[&id, &cursor]).await?;
            let report: Report = parse(step.get("report"))?;
            if report.restarted {
                let note = format!("{name} was rewritten; checking it again from its start");
                self.progress.suspend(|| tell(note));
                self.totals = before;
            }
            self.totals.rows += report.rows;
            self.totals.entries += report.entries;
            self.totals.problems += report.problems.len();
            for problem in &report.problems {
                let line = if self.as_json {
                    problem_json(table, problem).to_string()
                } else {
                    format!("{name}: {}", escape::line(&problem_text(problem)))
                };
                written(
                    self.progress
                        .suspend(|| writeln!(std::io::stdout(), "{line}")),
                )?;
            }
            next = step.get("resume");
        }
        Ok(())
    }
}

fn problem_json(table: &TableName, problem: &Problem) -> Value {
    let column = |(name, value): &(String, Option<String>)| (name.clone(), json!(value));
    let row = problem
        .row
        .as_ref()
        .map(|row| row.iter().map(column).collect::<Map<_, _>>());
    json!({
        "database": table.database,
        "schema": table.schema,
        "table": table.table,
        "kind": problem.kind,
        "constraint": problem.constraint,
        "detail": problem.detail,
        "row": row,
    })
}

fn problem_text(problem: &Problem) -> String {
    let what = match problem.kind {
        ProblemKind::ForeignKey => "foreign key",
        ProblemKind::DuplicateKey => "unique index",
        ProblemKind::MissingEntry | ProblemKind::StrayEntry => "index",
        ProblemKind::DamagedRow => "primary key",
        ProblemKind::ForbiddenValue => "column",
        ProblemKind::OutdatedValue => "the result of",
        ProblemKind::UnfixedConstant | ProblemKind::NotImmutable | ProblemKind::OutdatedIndex => {
            "the definition of"
        }
    };
    let mut text = format!("{what} {}: {}", problem.constraint, problem.detail);
    if let Some(row) = &problem.row {
        let names: Vec<&str> = row.iter().map(|(name, _)| name.as_str()).collect();
        let values = row.iter().map(|(_, v)| v.as_deref().unwrap_or("null"));
        let values: Vec<&str> = values.collect();
        text += &format!(" Row ({})=({}).", names.join(", "), values.join(", "));
    }
    text
}
