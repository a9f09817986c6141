//! The columns that a copy reads and writes, and the relations that their `regclass` values name.
//!
//! Such a value is an oid. It keeps that oid if its relation still exists, under whatever name.
//! Otherwise it goes to the relation that has the backup's name for it.

use std::collections::BTreeMap;

use dbos_operation::{Result, notify};
use dbos_text::escape;
use serde_json::json;

use crate::connection::Connection;

const COLUMNS: &str = include_str!("../sql/copied_columns.sql");
const CANDIDATES: &str = "SELECT old IN (SELECT oid FROM pg_class), to_regclass(name)::oid \
    FROM unnest($1::oid[], $2::text[]) WITH ORDINALITY AS r (old, name, n) ORDER BY n";
/// Splits the text of an oid or of an array of them into bounds, numbers and other characters.
const TOKENS: &str = r"\[[^=]*=|\d+|\D";

/// How the oids of the backup relate to those of the target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Oids {
    /// The backup is of the running cluster, where an oid never gets another meaning.
    Shared,
    /// The backup is of another cluster.
    Foreign,
    /// The restore has just created all relations, under their names in the backup.
    Recreated,
}

struct Column {
    /// Quoted.
    name: String,
    has_relations: bool,
    is_array: bool,
}

pub struct Columns {
    all: Vec<Column>,
    /// The qualified names by oid. That of a dropped relation is its number.
    relations: BTreeMap<u32, String>,
    oids: Oids,
}

impl Columns {
    /// Call it before a relation of the temporary node is renamed.
    pub async fn read(source: &Connection, table: &str, oids: Oids) -> Result<Self> {
        let mut all = Vec::new();
        for row in source.client.query(COLUMNS, &[&table]).await? {
            all.push(Column {
                name: row.try_get(0)?,
                has_relations: row.try_get(1)?,
                is_array: row.try_get(2)?,
            });
        }
        let mut relations = BTreeMap::new();
        for Column { name, is_array, .. } in all.iter().filter(|column| column.has_relations) {
            let value = if *is_array {
                format!("unnest({name}::oid[])")
            } else {
                format!("{name}::oid")
            };
            let sql = format!(
                "SELECT id, id::regclass::text FROM (SELECT DISTINCT {value} AS id FROM {table}) ids WHERE id <> 0"
            );
            for row in source.client.query(&sql, &[]).await? {
                relations.insert(row.try_get(0)?, row.try_get(1)?);
            }
        }
        Ok(Self {
            all,
            relations,
            oids,
        })
    }

    pub fn names_relations(&self) -> bool {
        !self.relations.is_empty()
    }

    /// The COPY that reads the table and the one that fills it. None for a table without columns.
    pub async fn statements(
        &self,
        target: &Connection,
        table: &str,
    ) -> Result<Option<(String, String)>> {
        if self.all.is_empty() {
            return Ok(None);
        }
        let names = Vec::from_iter(self.all.iter().map(|column| column.name.as_str())).join(", ");
        let write = format!("COPY {table} ({names}) FROM STDIN");
        if !self.names_relations() {
            return Ok(Some((format!("COPY {table} ({names}) TO STDOUT"), write)));
        }
        let changes = self.changed_oids(target, table).await?;
        let values =
            Vec::from_iter(self.all.iter().map(|column| column.value(&changes))).join(", ");
        Ok(Some((
            format!("COPY (SELECT {values} FROM {table} AS copied) TO STDOUT"),
            write,
        )))
    }

    /// The target's oids by those of the backup, where they differ.
    async fn changed_oids(&self, target: &Connection, table: &str) -> Result<BTreeMap<u32, u32>> {
        let oids = Vec::from_iter(self.relations.keys());
        let names = Vec::from_iter(self.relations.values());
        let candidates = target.client.query(CANDIDATES, &[&oids, &names]).await?;
        let mut changes = BTreeMap::new();
        for ((&old, name), row) in self.relations.iter().zip(candidates) {
            let is_in_use: bool = row.try_get(0)?;
            if is_in_use && self.oids == Oids::Shared {
                continue;
            }
            let was_dropped = *name == old.to_string();
            let namesake = row.try_get::<_, Option<u32>>(1)?.filter(|_| !was_dropped);
            // A value without a relation keeps its number, unless another relation has that.
            let new = namesake.unwrap_or(if is_in_use { 0 } else { old });
            if new != old {
                changes.insert(old, new);
            }
            let outcome = match namesake {
                Some(_) if new == old || self.oids == Oids::Recreated => continue,
                Some(_) => "today's relation of that name",
                None if was_dropped && new == old => continue,
                None => "no relation",
            };
            notify(escape::line(&format!(
                "warning: the regclass values of {table} that named {name} now name {outcome}"
            )));
        }
        Ok(changes)
    }
}

impl Column {
    /// The expression that reads the column from the relation `copied`.
    fn value(&self, changes: &BTreeMap<u32, u32>) -> String {
        let column = format!("copied.{}", self.name);
        if !self.has_relations {
            return column;
        }
        let brackets = if self.is_array { "[]" } else { "" };
        let oids = format!("{column}::oid{brackets}");
        if changes.is_empty() {
            return oids;
        }
        format!(
            "(SELECT string_agg(coalesce('{}'::jsonb ->> token[1], token[1]), '' ORDER BY n) \
             FROM regexp_matches({oids}::text, '{TOKENS}', 'g') WITH ORDINALITY AS tokens (token, n))",
            json!(changes)
        )
    }
}
