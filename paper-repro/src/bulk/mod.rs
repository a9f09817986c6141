//! Statements that change many rows, for the figure `large-statements` and for the budgets.
//!
//! psql runs each operation's setup, statement and check, so a node and PostgreSQL get the same
//! text. In that text, `:rows` stands for the number of rows.

pub mod operations;

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::figures::runs;
use crate::pgbench;

/// A statement that reads or writes a row which the operation leaves alone. `$1` is one of
/// the [`OTHER_ROWS`] keys below zero.
#[derive(Clone, Copy)]
pub struct Probe {
    pub sql: &'static str,
    /// PostgreSQL makes it wait too, because the operation locks the table by definition.
    pub is_locked_out: bool,
}

pub const OTHER_ROWS: i64 = 100;

#[derive(Clone, Copy)]
pub struct Operation {
    pub label: &'static str,
    /// The figure divides its size by this.
    pub divisor: u32,
    /// Lists of statements. Each statement is a transaction.
    setup: &'static [&'static [&'static str]],
    /// After the setup, pg_dump moves the table `t` to the file `dump.sql`.
    dumps: bool,
    statement: &'static str,
    /// A query that returns true after the statement.
    check: &'static str,
    pub read: Option<Probe>,
    pub write: Option<Probe>,
}

/// Runs operations of one size on one server.
#[derive(Clone)]
pub struct Psql {
    pub url: String,
    /// For the files of `COPY` and pg_dump.
    pub folder: PathBuf,
    pub rows: u32,
}

impl Psql {
    pub fn set_up(&self, operation: &Operation) -> anyhow::Result<()> {
        self.statements(&operation.setup.concat())
            .context("in the setup")?;
        if operation.dumps {
            let mut dump = self.command("pg_dump")?;
            runs::output(dump.args(["--no-owner", "--table=t", "--file=dump.sql"]))?;
            self.statements(&["DROP TABLE t"])?;
        }
        Ok(())
    }

    pub fn run(&self, operation: &Operation) -> anyhow::Result<()> {
        self.statements(&[operation.statement]).map(drop)
    }

    pub fn check(&self, operation: &Operation) -> anyhow::Result<()> {
        self.expect_true(operation.check)
    }

    pub fn expect_true(&self, query: &str) -> anyhow::Result<()> {
        let result = self.statements(&[query]).context("in the check")?;
        ensure!(result.trim() == "t", "wrong result: not true: {query}");
        Ok(())
    }

    /// Returns their rows.
    fn statements(&self, statements: &[&str]) -> anyhow::Result<String> {
        let mut psql = self.command("psql")?;
        psql.args(["--no-psqlrc", "--quiet", "--tuples-only", "--no-align"]);
        psql.args(["--set=ON_ERROR_STOP=1", "--set=VERBOSITY=verbose"]);
        for statement in statements {
            let statement = statement.replace(":rows", &self.rows.to_string());
            psql.arg(format!("--command={statement}"));
        }
        runs::output(&mut psql)
    }

    fn command(&self, program: &str) -> anyhow::Result<Command> {
        let mut command = pgbench::postgres_program(program)?;
        command.current_dir(&self.folder);
        command.arg(format!("--dbname={}", self.url));
        // The notices of `DROP ... IF EXISTS` would bury an error.
        command.env("PGOPTIONS", "-c client_min_messages=warning");
        Ok(command)
    }
}
