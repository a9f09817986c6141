//! Installs the parts of the three services that a cluster lacks, for `dbos up`.
//!
//! Nothing that exists is replaced, so a procedure that the user has changed stays as it is. Every
//! step can be repeated, so the next run completes an interrupted installation. Procedures are
//! created without `OR REPLACE`: the catalogue transaction then decides whether one exists, which
//! a node's cached copy of the catalogue cannot do reliably.
//!
//! Left out: versioned migrations, which need transactional DDL.

use dbfs::{FileSystem, NewUser};
use dbos_client::{Client, WAIT_FOR_CHANGE};
use sqlparser::ast::Statement;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use crate::exit::{Failure, Result};
use crate::service::failure;

const UNDEFINED_TABLE: &str = "42P01";
const UNDEFINED_COLUMN: &str = "42703";
const DUPLICATE_FUNCTION: &str = "42723";

/// The user that `dbos fs` acts for without `--user`.
const FILE_SYSTEM_USER: &str = "dbos";

struct Service {
    name: &'static str,
    /// Names and texts of its SQL files, in the order of installation.
    files: &'static [(&'static str, &'static str)],
}

const SERVICES: [Service; 3] = [
    Service {
        name: "scheduler",
        files: &scheduler::FILES,
    },
    Service {
        name: "files",
        files: &dbfs::FILES,
    },
    Service {
        name: "messages",
        files: &ipc::FILES,
    },
];

/// What [`install_missing`] did for one service.
pub struct Outcome {
    pub service: &'static str,
    /// True if a table or a procedure had to be created.
    pub installed: bool,
}

/// Creates the missing tables, indexes and procedures, and the file system's default user.
///
/// Changes nothing if a table has the name of a service's table but lacks one of its columns.
pub async fn install_missing(client: &Client) -> Result<Vec<Outcome>> {
    let mut outcomes = Vec::new();
    for service in &SERVICES {
        outcomes.push(Outcome {
            service: service.name,
            installed: service.lacks_a_table(client).await?,
        });
    }
    for (service, outcome) in SERVICES.iter().zip(&mut outcomes) {
        for sql in service.scripts() {
            outcome.installed |= install_file(client, sql).await.map_err(failure)?;
        }
    }
    let files = FileSystem::new(client.clone());
    let user = NewUser::named(FILE_SYSTEM_USER);
    files.create_user(user).await.map_err(failure)?;
    Ok(outcomes)
}

impl Service {
    /// The texts of its files, except for the function that the kernel has built in.
    fn scripts(&self) -> impl Iterator<Item = &'static str> {
        let own = self.files.iter().filter(|file| file.0 != WAIT_FOR_CHANGE.0);
        own.map(|(_, sql)| *sql)
    }

    /// Fails if one of its tables exists without the columns that the service needs.
    async fn lacks_a_table(&self, client: &Client) -> Result<bool> {
        let mut lacks = false;
        for (table, columns) in self.tables()? {
            let probe = format!("SELECT {} FROM {table} LIMIT 0", columns.join(", "));
            let Err(error) = client.script(&probe).await else {
                continue;
            };
            match error.sqlstate() {
                Some(UNDEFINED_TABLE) => lacks = true,
                Some(UNDEFINED_COLUMN) => return Err(self.name_taken(&table, error.message())),
                _ => return Err(failure(error)),
            }
        }
        Ok(lacks)
    }

    /// The name and the column names of each table that its files create.
    fn tables(&self) -> Result<Vec<(String, Vec<String>)>> {
        let mut tables = Vec::new();
        let statements = self.scripts().flat_map(statements);
        for sql in statements.filter(|sql| sql.starts_with("CREATE TABLE ")) {
            let parsed = Parser::parse_sql(&PostgreSqlDialect {}, sql).map_err(Failure::new)?;
            if let Some(Statement::CreateTable(table)) = parsed.first() {
                let columns = table.columns.iter().map(|column| column.name.to_string());
                tables.push((table.name.to_string(), columns.collect()));
            }
        }
        Ok(tables)
    }

    fn name_taken(&self, table: &str, cause: &str) -> Failure {
        Failure::new(format!(
            "the {} service needs the table name \"{table}\", but a different table has it: {cause}",
            self.name
        ))
        .hint(
            "nothing was installed, and the nodes are running. Copy the rows to a table with \
             another name and drop this one, or use another cluster (--name)",
        )
    }
}

/// Returns true if it created a procedure.
async fn install_file(client: &Client, sql: &str) -> dbos_client::Result<bool> {
    let mut procedures = Vec::new();
    let mut schema = String::new();
    for statement in statements(sql) {
        match statement.strip_prefix("CREATE OR REPLACE ") {
            Some(definition) => procedures.push(format!("CREATE {definition}")),
            // Tables and indexes are created with IF NOT EXISTS.
            None => schema += statement,
        }
    }
    if !schema.is_empty() {
        client.script(&schema).await?;
    }
    // One schema change for the whole file is the fast path of a first installation.
    if procedures.len() > 1 && create(client, &procedures.concat()).await? {
        return Ok(true);
    }
    let mut created = false;
    for procedure in &procedures {
        created |= create(client, procedure).await?;
    }
    Ok(created)
}

/// Returns false if one of the procedures exists.
async fn create(client: &Client, procedures: &str) -> dbos_client::Result<bool> {
    match client.script(procedures).await {
        Ok(()) => Ok(true),
        Err(error) if error.sqlstate() == Some(DUPLICATE_FUNCTION) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Splits a service's file before each line that starts with `CREATE`.
fn statements(sql: &str) -> Vec<&str> {
    let starts = sql.match_indices("CREATE ").map(|(start, _)| start);
    let starts = starts.filter(|start| *start == 0 || sql[..*start].ends_with('\n'));
    let bounds: Vec<usize> = starts.chain([sql.len()]).collect();
    bounds.windows(2).map(|at| &sql[at[0]..at[1]]).collect()
}

#[cfg(test)]
mod tests {
    use kernel_db::sql::prepare::parse_many;

    use super::*;

    #[test]
    fn splitting_keeps_every_statement_whole_and_repeatable() {
        let repeatable = [
            "CREATE TABLE IF NOT EXISTS ",
            "CREATE INDEX IF NOT EXISTS ",
            "CREATE OR REPLACE FUNCTION ",
        ];
        let count = |sql: &str| parse_many(sql).unwrap().len();
        for sql in SERVICES.iter().flat_map(Service::scripts) {
            let pieces = statements(sql);
            assert_eq!(pieces.iter().map(|p| count(p)).sum::<usize>(), count(sql));
            for piece in pieces {
                assert!(repeatable.iter().any(|r| piece.starts_with(r)), "{piece}");
                assert!(!piece.starts_with(repeatable[2]) || count(piece) == 1);
            }
        }
    }

    #[test]
    fn tables_are_found_with_their_columns() {
        let tables = SERVICES[0].tables().unwrap();
        let names: Vec<&str> = tables.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["worker", "task"]);
        assert_eq!(tables[1].1[..2], ["p_key", "task_id"]);
    }
}
