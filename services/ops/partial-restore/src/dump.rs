//! Definitions from pg_dump, which knows their dependencies. It connects only to the temporary node.

use dbos_operation::{Failure, Result, cannot};
use kernel_sql_syntax::lexer;
use tokio::process::Command;

use crate::connection::Connection;

const ROLES: &str = "SELECT quote_ident(rolname) FROM pg_roles";
const INSTALL: &str = "install PostgreSQL's client programs, version 15 or newer";
const OPTIONS: &str = "-c dbos.purpose= -c standard_conforming_strings=on";

/// Statements without their semicolons.
#[derive(Default)]
pub struct Definitions {
    pub before_rows: Vec<String>,
    pub after_rows: Vec<String>,
    pub privileges: Vec<String>,
}

pub async fn require_program() -> Result<()> {
    pg_dump(&["--version"]).await.map(drop)
}

impl Definitions {
    /// `selection` is an option of pg_dump.
    pub async fn read(source: &Connection, selection: Option<&str>) -> Result<Self> {
        let mut all = Self::default();
        // An empty parameter only hides a variable. pg_dump gets none, and may not know the name.
        let mut url = dbos_client::Parameters::parse(&source.urls[0])?;
        url.retain(|_, value| !value.is_empty());
        let url = url.to_string();
        // A later `--create` would define the database twice.
        for (is_early, args) in [
            (
                true,
                ["--section=pre-data", selection.unwrap_or("--create")],
            ),
            (
                false,
                ["--section=post-data", selection.unwrap_or("--format=plain")],
            ),
        ] {
            let script = pg_dump(&[args[0], args[1], "--encoding=UTF8", &url]).await?;
            for statement in statements(&script) {
                all.add(statement, is_early);
            }
        }
        Ok(all)
    }

    fn add(&mut self, statement: &str, is_early: bool) {
        let starts = |words: &[&str]| words.iter().any(|word| statement.starts_with(word));
        // Adding a primary key after the rows would rewrite the table.
        let is_key = starts(&["ALTER TABLE ONLY "]) && statement.contains(" PRIMARY KEY (");
        let list = if starts(&[
            "GRANT ",
            "REVOKE ",
            "SET SESSION AUTH",
            "RESET SESSION AUTH",
        ]) {
            &mut self.privileges
        } else if starts(&["SET "]) {
            return;
        } else if is_early || is_key {
            &mut self.before_rows
        } else {
            &mut self.after_rows
        };
        list.push(statement.to_owned());
    }

    /// Refuses a missing owner or grantee early. The server would refuse it only after the rows.
    pub async fn check_roles(&self, source: &Connection, target: &Connection) -> Result<()> {
        let existing = target.texts(ROLES, &[]).await?;
        let mut missing = source.texts(ROLES, &[]).await?;
        missing.retain(|role| !existing.contains(role) && self.names_role(role));
        if missing.is_empty() {
            return Ok(());
        }
        let message = format!(
            "the running cluster lacks these roles: {}",
            missing.join(", ")
        );
        Err(Failure::new(message).hint("create them with CREATE ROLE"))
    }

    fn names_role(&self, role: &str) -> bool {
        let ending = format!(" TO {role}");
        let mut all = self
            .before_rows
            .iter()
            .chain(&self.after_rows)
            .chain(&self.privileges);
        all.any(|own| {
            own.trim_end_matches(" WITH GRANT OPTION")
                .ends_with(&ending)
        })
    }
}

/// True if a statement of pg_dump creates an index, or a constraint that has one.
pub fn creates_index(statement: &str) -> bool {
    let has_index = [" UNIQUE ", " EXCLUDE USING "]
        .iter()
        .any(|words| statement.contains(words));
    statement.starts_with("CREATE INDEX ")
        || statement.starts_with("CREATE UNIQUE INDEX ")
        || statement.starts_with("ALTER TABLE ONLY ") && has_index
}

async fn pg_dump(args: &[&str]) -> Result<String> {
    let mut command = Command::new("pg_dump");
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"PG") {
            command.env_remove(name);
        }
    }
    let output = command
        .args(args)
        .env("PGOPTIONS", OPTIONS)
        .kill_on_drop(true)
        .output()
        .await;
    let output = output.map_err(|error| cannot("run pg_dump")(error).hint(INSTALL))?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::new(format!(
            "pg_dump has failed: {}",
            cause.trim()
        )));
    }
    String::from_utf8(output.stdout).map_err(cannot("read the output of pg_dump"))
}

/// Splits a script by the server's lexical rules, and leaves out psql's backslash commands.
fn statements(script: &str) -> Vec<&str> {
    let (mut all, mut start, mut at) = (Vec::new(), None, 0);
    while at < script.len() {
        let rest = &script[at..];
        if let Some(end) = lexer::blank(script, at) {
            at = end;
        } else if rest.starts_with('\\') {
            at += rest.find('\n').unwrap_or(rest.len());
        } else if rest.starts_with(';') {
            all.extend(start.take().map(|start| &script[start..at]));
            at += 1;
        } else {
            start.get_or_insert(at);
            at = lexer::token(script, at);
        }
    }
    all
}
