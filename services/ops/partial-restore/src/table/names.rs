//! Gives a table, its indexes and its sequences their new names in the temporary node.
//!
//! The server then prints all definitions with those names, so no SQL text needs rewriting.

use dbos_operation::{Failure, Result};

use crate::connection::Connection;
use crate::{NAME_BYTES_MAX, check_name, quoted};

const PARTS: &str = include_str!("../../sql/parts.sql");
const IS_TABLE: &str = include_str!("../../sql/is_table.sql");

pub struct Name {
    pub schema: String,
    table: String,
    /// Both, quoted where SQL needs it.
    pub sql: String,
}

impl Name {
    pub async fn parse(server: &Connection, text: &str, default_schema: &str) -> Result<Self> {
        let parts = server
            .value::<Vec<String>>("SELECT parse_ident($1)", &[&text])
            .await;
        let (schema, table) = match &parts.map_err(Failure::usage)?[..] {
            [table] => (default_schema.to_owned(), table.clone()),
            [schema, table] => (schema.clone(), table.clone()),
            _ => {
                return Err(Failure::usage(format!(
                    "expected TABLE or SCHEMA.TABLE, not {text:?}"
                )));
            }
        };
        check_name(&schema).and(check_name(&table))?;
        let sql = server
            .value(
                "SELECT format('%I.%I', $1::text, $2::text)",
                &[&schema, &table],
            )
            .await?;
        Ok(Self { schema, table, sql })
    }

    pub async fn is_table(&self, database: &Connection) -> Result<bool> {
        database.value(IS_TABLE, &[&self.sql]).await
    }

    pub async fn require_schema(&self, target: &Connection) -> Result<()> {
        let schema = quoted(&self.schema);
        if target
            .value("SELECT to_regnamespace($1::text) IS NULL", &[&schema])
            .await?
        {
            let message = format!("the running cluster has no schema {schema}");
            return Err(Failure::not_found(message).hint("create it with CREATE SCHEMA"));
        }
        Ok(())
    }

    /// Selects this table in pg_dump. Quoted characters are no pattern.
    pub fn dump_option(&self) -> String {
        format!("--table={}", self.sibling(&self.table))
    }

    fn sibling(&self, name: &str) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(name))
    }
}

pub async fn rename(
    source: &Connection,
    target: &Connection,
    old: &Name,
    new: &Name,
) -> Result<()> {
    // Unique names come first, so that nothing collides on the way.
    let mut parts = Vec::new();
    for part in source.texts(PARTS, &[&old.sql]).await? {
        parts.push((set_aside(source, &old.sibling(&part)).await?, part));
    }
    if old.sql != new.sql {
        set_aside(source, &new.sql).await?;
        let table = set_aside(source, &old.sql).await?;
        if old.schema != new.schema {
            let (table, schema) = (old.sibling(&table), quoted(&new.schema));
            source
                .run(&format!("CREATE SCHEMA IF NOT EXISTS {schema}"))
                .await?;
            source
                .run(&format!("ALTER TABLE {table} SET SCHEMA {schema}"))
                .await?;
        }
        set_name(source, &new.sibling(&table), &new.table).await?;
    }
    for (temporary, part) in parts {
        let wanted = match part.strip_prefix(&old.table) {
            Some(rest) => format!("{}{rest}", new.table),
            None if old.table == new.table => part,
            None => format!("{}_{part}", new.table),
        };
        for number in 0_u32.. {
            let suffix = if number == 0 {
                String::new()
            } else {
                number.to_string()
            };
            let end = wanted.floor_char_boundary(NAME_BYTES_MAX - suffix.len());
            let name = format!("{}{suffix}", &wanted[..end]);
            let full = new.sibling(&name);
            if !source.has_relation(&full).await? && !target.has_relation(&full).await? {
                set_name(source, &new.sibling(&temporary), &name).await?;
                break;
            }
        }
    }
    Ok(())
}

/// Gives a relation a unique name, and returns that.
async fn set_aside(source: &Connection, relation: &str) -> Result<String> {
    let name = format!("aside_{}", dbfs::posix::fresh_number());
    set_name(source, relation, &name).await?;
    Ok(name)
}

async fn set_name(source: &Connection, relation: &str, name: &str) -> Result<()> {
    source
        .run(&format!(
            "ALTER TABLE IF EXISTS {relation} RENAME TO {}",
            quoted(name)
        ))
        .await
}
