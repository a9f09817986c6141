//! Sets people's personal values to NULL: `ERASE SUBJECT 'id'`, and the same within a restore.
//!
//! Unlike UPDATE, an erasure fires no trigger and leaves no event. Both could copy the old values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{Change, DdlStatement, Parse};
use crate::catalog::{Actor, Key, NameScope, Personal, Table};
use crate::functions::{quoted_identifier, quoted_literal};
use crate::governance::{Erasure, spelling};
use crate::prepare::prepare;
use crate::provenance::qualified;
use crate::schema::{Lock, Mode};
use kernel_base::error::{Error, Result};

const SUBJECTS_AT_ONCE: usize = 1_000;

#[derive(Debug)]
struct EraseSubject(String);

pub(super) fn try_parse(parser: &mut Parser<'_>) -> Parse {
    for expected in ["erase", "subject"] {
        match &parser.peek_token_ref().token {
            Token::Word(word) if word.value.eq_ignore_ascii_case(expected) => {}
            _ => return Ok(None),
        }
        parser.advance_token();
    }
    Ok(Some(Arc::new(EraseSubject(parser.parse_literal_string()?))))
}

impl DdlStatement for EraseSubject {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        change.catalog.require_superuser("erase a subject")?;
        if change.is_read_only() {
            let message = "cannot execute ERASE in a read-only transaction";
            return Err(Error::new("25006", message));
        }
        let marked = change.catalog.tables().filter(|t| t.personal.is_some());
        let mut tables: Vec<Arc<Table>> = marked.cloned().collect();
        let locks = tables.iter().flat_map(|table| {
            let definition = Lock::Catalog(Key::object(table.meta.oid));
            [(definition, Mode::Use), (Lock::Table(table.id), Mode::Use)]
        });
        change.lock(&locks.collect::<Vec<_>>(), false)?;
        // A personal column may refer to another one, which must then be erased later.
        tables.sort_by_key(|table| !table.referenced_by.is_empty());
        let mut rows = 0;
        for table in tables {
            rows += change.erase_rows(Table::clone(&table), &[&self.0])?;
        }
        Ok(format!("ERASE {rows}"))
    }
}

impl Change<'_> {
    /// Repeats erasures on the tables of an older backup. Both the marks that the backup has and
    /// those of an erasure's time apply.
    pub(super) fn repeat_erasures(&mut self, erasures: &[Erasure]) -> Result<()> {
        let mut tables: Vec<Arc<Table>> = self.catalog.all_tables().cloned().collect();
        tables.sort_by_key(|table| !table.referenced_by.is_empty());
        for table in tables {
            let database = self.database_of(&table)?;
            let mut subjects: BTreeMap<Personal, BTreeSet<&str>> = BTreeMap::new();
            for erasure in erasures.iter().filter(|own| own.is_in(database)) {
                for marks in erasure
                    .marks_of(&table)
                    .into_iter()
                    .chain(table.personal.clone())
                {
                    subjects.entry(marks).or_default().insert(&erasure.subject);
                }
            }
            for (marks, subjects) in subjects {
                let mut marked = self.allow_nulls(table.meta.oid, &marks)?;
                marked.personal = Some(marks);
                for some in Vec::from_iter(subjects).chunks(SUBJECTS_AT_ONCE) {
                    self.erase_rows(marked.clone(), some)?;
                }
            }
        }
        Ok(())
    }

    /// A column may have been NOT NULL before it was marked.
    fn allow_nulls(&mut self, oid: u32, marks: &Personal) -> Result<Table> {
        let table = self.catalog.table_by_oid(oid);
        let mut table = Table::clone(table.ok_or_else(|| Error::internal("a table has gone"))?);
        for number in &marks.columns {
            let position = table.position_of(*number);
            if let Some(at) = position.filter(|at| !table.primary_key.contains(at)) {
                table.columns[at].not_null = false;
            }
        }
        self.catalog.put(table.clone());
        Ok(table)
    }

    fn database_of(&self, table: &Table) -> Result<u32> {
        let schema = self.catalog.object(table.meta.parent);
        let database = schema.map(|schema| schema.meta().parent);
        database.ok_or_else(|| Error::internal("a table without a schema"))
    }

    /// Returns the number of the subjects' rows.
    fn erase_rows(&mut self, mut table: Table, subjects: &[&str]) -> Result<u64> {
        let Some(sql) = update(&table, subjects) else {
            return Ok(0);
        };
        let mut catalog = self.catalog.clone();
        catalog.set_scope(Arc::new(NameScope {
            database: self.database_of(&table)?,
            actor: Actor {
                exempt: Some(table.meta.oid),
                ..Actor::definer(table.meta.owner)
            },
            ..NameScope::default()
        }));
        (table.triggers, table.capture) = (Vec::new(), None);
        catalog.install(table.into());
        let catalog = Arc::new(catalog);
        let prepared = prepare(&catalog, &sql, &[])?;
        let done = self.with_executor_in(&catalog, |ctx| prepared.run_quiet(ctx, &[]))?;
        Ok(done.count)
    }
}

/// None if the subject column can hold none of the subjects.
fn update(table: &Table, subjects: &[&str]) -> Option<String> {
    let column = table.subject_column()?;
    let fits = |own: &&&str| spelling(own, column.data_type).as_deref() == Some(**own);
    let subjects = subjects.iter().filter(fits);
    let subjects: Vec<String> = subjects.map(|own| quoted_literal(own)).collect();
    let key = quoted_identifier(&column.name);
    let stored = table.personal_columns().map(|(_, column)| column);
    let mut assignments: Vec<String> = stored
        .filter(|column| column.generated.is_none())
        .map(|column| format!("{} = NULL", quoted_identifier(&column.name)))
        .collect();
    if assignments.is_empty() {
        // A row keeps the values of dropped columns until it is written again.
        let mut columns = table.visible_columns().iter();
        let plain = columns.find(|own| own.generated.is_none() && own.identity.is_none());
        let name = quoted_identifier(&plain.unwrap_or(column).name);
        assignments.push(format!("{name} = {name}"));
    }
    (!subjects.is_empty()).then(|| {
        let (name, set) = (
            qualified(&table.schema, &table.name),
            assignments.join(", "),
        );
        format!(
            "UPDATE {name} SET {set} WHERE {key} IN ({})",
            subjects.join(", ")
        )
    })
}
