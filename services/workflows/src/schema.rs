//! Finds the libraries' tables, and adapts statements to the columns that they have.
//!
//! Each library release stops at a different migration. The files in `sql/` are therefore templates:
//!
//! | Text | Meaning |
//! |---|---|
//! | `{schema}` | the quoted name of the schema |
//! | `{python_rules}` | true if the workflow `s` follows the Python library's rules |
//! | `-- if TABLE.COLUMN` | keeps its line only if the column exists |
//! | `-- unless TABLE.COLUMN` | keeps its line only if the column is missing |

use std::collections::HashSet;

use tokio_postgres::Client;

use crate::error::{Error, Result};

/// The newest columns that statements use unconditionally. Migration 36 adds the last of them.
const REQUIRED_COLUMNS: [&str; 4] = [
    "workflow_status.parent_workflow_id",
    "workflow_events_history.serialization",
    "workflow_status.was_forked_from",
    "workflow_status.completed_at",
];

/// The workflows in one schema of a system database.
pub struct Workflows {
    pub(crate) client: Client,
    pub(crate) schema: Schema,
}

pub(crate) struct Schema {
    quoted_name: String,
    /// As `table.column`.
    columns: HashSet<String>,
}

/// The schemas of the client's database that hold workflow tables.
pub async fn schemas(client: &Client) -> Result<Vec<String>> {
    let rows = client
        .query(include_str!("../sql/schemas.sql"), &[])
        .await?;
    rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
}

impl Workflows {
    /// Reads the layout of the tables in `schema`, which is one of [`schemas`].
    pub async fn open(client: Client, schema: &str) -> Result<Self> {
        let schema = Schema::read(&client, schema).await?;
        Ok(Self { client, schema })
    }
}

/// The query of [`Workflows::show`], for a connection whose search path is `schema`.
pub async fn show_query(client: &Client, schema: &str) -> Result<String> {
    let template = include_str!("../sql/show.sql").replace("{schema}.", "");
    let query = Schema::read(client, schema).await?.render(&template);
    let lines = query
        .lines()
        .map(|line| line.split_once(" -- ").map_or(line, |(code, _)| code));
    Ok(lines.collect::<Vec<_>>().join("\n"))
}

impl Schema {
    async fn read(client: &Client, name: &str) -> Result<Self> {
        let sql = include_str!("../sql/columns.sql");
        let rows = client.query(sql, &[&name]).await?;
        let columns = rows.iter().map(|row| row.try_get(0));
        let columns = columns.collect::<Result<HashSet<String>, _>>()?;
        if let Some(column) = REQUIRED_COLUMNS.iter().find(|c| !columns.contains(**c)) {
            return Err(Error::OldSchema {
                schema: name.into(),
                column: column.to_string(),
            });
        }
        Ok(Self::new(name, columns))
    }

    fn new(name: &str, columns: HashSet<String>) -> Self {
        Self {
            quoted_name: format!("\"{}\"", name.replace('"', "\"\"")),
            columns,
        }
    }

    pub fn has(&self, column: &str) -> bool {
        self.columns.contains(column)
    }

    /// Turns a template into a statement.
    pub fn render(&self, template: &str) -> String {
        let applies = |line: &&str| match (line.split_once("-- if "), line.split_once("-- unless "))
        {
            (Some((_, column)), _) => self.has(column),
            (_, Some((_, column))) => !self.has(column),
            _ => true,
        };
        let lines: Vec<&str> = template.lines().filter(applies).collect();
        // The name goes in last, so that nothing in it is taken for a placeholder.
        lines
            .join("\n")
            .replace("{python_rules}", self.python_rules())
            .replace("{schema}", &self.quoted_name)
    }

    /// The Python library keeps a workflow on its queue through cancel, resume and fork. The other
    /// libraries move it to the internal queue. Only Python's and Go's migrations add
    /// `suspend_key`. In such a schema, the format of a workflow's values identifies its library.
    fn python_rules(&self) -> &'static str {
        if !self.has("workflow_status.suspend_key") {
            return "false";
        }
        "(coalesce(s.serialization, '') NOT IN \
         ('js_superjson', 'rust_serde', 'DBOS_JSON', 'DBOS_GOB', 'java_jackson'))"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_keeps_the_lines_that_fit_the_columns() {
        let schema = Schema::new("a\"{python_rules}", ["t.x".to_owned()].into());
        let template = "1 -- if t.x\n2 -- if t.y\n3 -- unless t.x\n4 -- unless t.y\n{schema}";
        assert_eq!(
            schema.render(template),
            "1 -- if t.x\n4 -- unless t.y\n\"a\"\"{python_rules}\""
        );
    }
}
