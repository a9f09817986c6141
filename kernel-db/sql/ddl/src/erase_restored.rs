//! Repeats erasures on the tables of an older backup.
//!
//! The backup may have constraints that were dropped to allow the erasure. They must not fail the
//! restore, because the only way out would be a restore that brings the values back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Change;
use super::erase::{catalog_of_owner, database_of, erase_rows, has_personal_key};
use super::tables::texts::References;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{ForeignKey, Meta, Personal, ReferentialAction, Table, oid};
use kernel_sql_types::admin::{Column, Erasure};
use kernel_sql_types::quote::qualified;

const SUBJECTS_AT_ONCE: usize = 1_000;

/// Both the marks that the backup has and those of an erasure's time apply.
pub(super) fn repeat_erasures(change: &mut Change<'_>, erasures: &[Erasure]) -> Result<()> {
    let mut tables: Vec<Arc<Table>> = change.catalog.all_tables().cloned().collect();
    tables.sort_by_key(|table| !table.referenced_by.is_empty());
    for table in tables {
        let database = database_of(&change.catalog, &table)?;
        let mut subjects: BTreeMap<Personal, BTreeSet<&str>> = BTreeMap::new();
        for erasure in erasures.iter().filter(|own| is_in(own, database)) {
            let later = marks_of(erasure, &table).into_iter();
            for marks in later.chain(table.personal.clone()) {
                subjects.entry(marks).or_default().insert(&erasure.subject);
            }
        }
        for (marks, subjects) in subjects {
            change.revise(table.meta.oid, |own| allow_nulls(own, &marks))?;
            erase_restored(change, table.meta.oid, &marks, &Vec::from_iter(subjects))?;
        }
    }
    Ok(())
}

/// Suspends the constraints that could refuse the erasure. If it finds rows, they become NOT VALID.
fn erase_restored(
    change: &mut Change<'_>,
    oid: u32,
    marks: &Personal,
    subjects: &[&str],
) -> Result<()> {
    let marked = with_marks(change, oid, marks)?;
    let checks = checks_of_personal_columns(change, &marked)?;
    let mut saved = Vec::new();
    for own in BTreeSet::from_iter(marked.referenced_by.iter().chain([&oid])) {
        saved.push(Table::clone(&*change.definition(*own)?));
        change.revise(*own, |table| {
            let keys = &mut table.foreign_keys;
            keys.retain(|key| !may_refuse(*own, key, &marked));
            let is_suspended = |name: &String| *own == oid && checks.contains(name);
            table.checks.retain(|check| !is_suspended(&check.name));
        })?;
    }
    let mut has_rows = false;
    for some in subjects.chunks(SUBJECTS_AT_ONCE) {
        has_rows |= erase_rows(change, with_marks(change, oid, marks)?, some)? > 0;
    }
    for mut table in saved {
        let own = table.meta.oid;
        for key in &mut table.foreign_keys {
            key.not_valid |= has_rows && may_refuse(own, key, &marked);
        }
        for check in &mut table.checks {
            check.not_valid |= has_rows && own == oid && checks.contains(&check.name);
        }
        change.catalog.put(table);
    }
    Ok(())
}

fn with_marks(change: &Change<'_>, oid: u32, marks: &Personal) -> Result<Table> {
    let mut table = Table::clone(&*change.definition(oid)?);
    table.personal = Some(marks.clone());
    Ok(table)
}

fn checks_of_personal_columns(change: &Change<'_>, table: &Table) -> Result<Vec<String>> {
    let catalog = Arc::new(catalog_of_owner(change, table)?);
    let changes = |at: &usize| table.is_personal(*at) || table.columns[*at].generated.is_some();
    let affected = table.checks.iter().filter(|check| {
        let used = References::of_text(&catalog, table, &check.expr);
        used.columns.iter().any(changes)
    });
    Ok(affected.map(|check| check.name.clone()).collect())
}

/// A column may have been NOT NULL before it was marked.
pub(super) fn allow_nulls(table: &mut Table, marks: &Personal) {
    for number in &marks.columns {
        let position = table.position_of(*number);
        if let Some(at) = position.filter(|at| !table.primary_key.contains(at)) {
            table.columns[at].not_null = false;
        }
    }
}

/// Whether a foreign key of the table `child` could refuse an erasure in `marked`. A key with an
/// action stays, because the action removes copies of the values.
fn may_refuse(child: u32, key: &ForeignKey, marked: &Table) -> bool {
    use ReferentialAction::{NoAction, Restrict};
    let is_erased = |numbers: &[u16]| {
        let mut positions = numbers.iter().filter_map(|own| marked.position_of(*own));
        positions.any(|at| marked.is_personal(at))
    };
    let is_parent = key.parent == marked.meta.oid;
    if has_personal_key(marked) {
        return is_parent && matches!(key.on_delete, NoAction | Restrict);
    }
    let loses_parent = is_parent && is_erased(&key.parent_columns);
    let is_partly_null = child == marked.meta.oid && key.match_full && is_erased(&key.columns);
    is_partly_null || loses_parent && matches!(key.on_update, NoAction | Restrict)
}

fn is_in(erasure: &Erasure, database: u32) -> bool {
    erasure.database_oid == oid::object(&Meta::new(database, 0))
}

/// The marks for a table of an older backup.
fn marks_of(erasure: &Erasure, table: &Table) -> Vec<Personal> {
    let (name, mut all) = (qualified(&table.schema, &table.name), Vec::new());
    let number_of = |(_, name): &Column| Some(table.number_of(table.visible_column(name)?));
    for marked in &erasure.tables {
        let columns = marked.columns.iter();
        // A cluster and its restored copy can give one oid to different tables, so one of the
        // names must agree too.
        let agrees = marked.name == name || columns.clone().any(|c| number_of(c) == Some(c.0));
        if marked.oid == oid::table(table) && agrees {
            let columns = columns.clone().map(|(number, _)| *number).collect();
            all.push(Personal {
                subject: marked.subject.0,
                columns,
            });
        }
        // A migration may have replaced the table or a column by another of the same name.
        if marked.name == name
            && let Some(subject) = number_of(&marked.subject)
        {
            all.push(Personal {
                subject,
                columns: columns.filter_map(number_of).collect(),
            });
        }
    }
    all
}
