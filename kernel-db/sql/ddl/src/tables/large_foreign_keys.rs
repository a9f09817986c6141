//! `ADD FOREIGN KEY` on a large table, which holds its locks only for one join.
//!
//! A statement that needs a hidden index runs twice. The first run commits nothing but that index,
//! as write-only, and the gateway fills it. The second run adds the foreign key. No foreign key
//! uses a write-only index, so the gateway may remove it if the second run fails or never comes.

use super::Target;
use super::constraints::add_constraint;
use super::storage::has_at_least;
use crate::Change;
use kernel_base::error::Result;
use kernel_base::format::Format;
use kernel_base::transaction::Property;
use kernel_sql_engine::catalog::{Actor, BOOTSTRAP_ROLE, CaptureLevel, Index, IndexState, Table};
use kernel_sql_engine::exec;
use kernel_sql_engine::plan::{Link, Side};
use kernel_sql_engine::schema::KeyIndexBuild;
use kernel_sql_syntax::ddl::tables::{ConstraintKind, ConstraintSpec};
use kernel_sql_types::quote::{qualified, quoted_identifier};

/// A smaller table is indexed and checked within some tens of milliseconds.
const LARGE_ROWS: usize = 4096;

/// True if the run has added the hidden index in place of the `constraint`.
pub(super) fn awaits_key_index(
    change: &mut Change<'_>,
    table: &Table,
    constraint: &ConstraintSpec,
) -> Result<bool> {
    if !matches!(constraint.kind, ConstraintKind::ForeignKey(_)) || !change.is_alone() {
        return Ok(false);
    }
    match change.key_index_build() {
        KeyIndexBuild::Online if change.may_write(Format::UnfinishedKeyIndexes) => {
            add_key_index(change, table, constraint)
        }
        KeyIndexBuild::Filled { table: id, index } if id == table.id => {
            change.revise(table.meta.oid, |table| {
                // It is missing if another schema change has removed it.
                for filled in table.key_indexes.iter_mut().filter(|own| own.id == index) {
                    filled.state = IndexState::Ready;
                }
            })?;
            Ok(false)
        }
        _ => Ok(false),
    }
}

fn add_key_index(
    change: &mut Change<'_>,
    table: &Table,
    constraint: &ConstraintSpec,
) -> Result<bool> {
    // A trial without rows finds the errors of the definition, and the index that it needs.
    let oid = table.meta.oid;
    let before = change.catalog.clone();
    add_constraint(change, Target::created(oid), constraint)?;
    let tried = change.definition(oid)?;
    change.catalog = before;
    let is_new = |index: &&Index| index.id >= table.next_index_id;
    let Some(index) = tried.key_indexes.iter().find(is_new) else {
        return Ok(false);
    };
    if !is_large(change, table)? {
        return Ok(false);
    }
    change.revise(oid, |table| {
        table.next_index_id = tried.next_index_id;
        table.key_indexes.push(Index {
            state: IndexState::WriteOnly,
            ..index.clone()
        });
    })?;
    Ok(true)
}

fn is_large(change: &mut Change<'_>, table: &Table) -> Result<bool> {
    has_at_least(change, table, LARGE_ROWS)
}

/// True if the child is large, and a query can scan both tables in bulk without recording reads.
pub(super) fn suits_join(change: &mut Change<'_>, link: &Link) -> Result<bool> {
    // For a record, IS NOT NULL would test the fields.
    let is_record = |at: &usize| link.child.table.columns[*at].data_type.is_row();
    if link.child.columns.iter().any(is_record) {
        return Ok(false);
    }
    let may_scan = change.with_executor(|ctx| {
        let may_scan = |table: &Table| {
            ctx.store.has(Property::MayPushDown(table.id)) && !table.captures(CaptureLevel::Reads)
        };
        Ok(may_scan(&link.child.table) && may_scan(&link.parent.table))
    })?;
    Ok(may_scan && is_large(change, &link.child.table)?)
}

/// 23503 unless every row of the child table has its parent. Both tables must be locked.
pub(super) fn validate_by_join(change: &mut Change<'_>, link: &Link) -> Result<()> {
    // Neither privileges nor policies hide a row from a constraint.
    let orphans = change.execute_as(Actor::definer(BOOTSTRAP_ROLE), &orphan_query(link))?;
    match orphans.rows.first() {
        Some(key) => Err(exec::parent_missing(link, key)),
        None => Ok(()),
    }
}

/// The query for one key of the child table that has no parent. It sorts all such keys, because
/// the planner would otherwise expect an early result, and look up each row's parent.
fn orphan_query(link: &Link) -> String {
    let columns = |side: &Side, alias: &str| -> Vec<String> {
        let names = side.columns.iter().map(|at| &side.table.columns[*at].name);
        names
            .map(|name| format!("{alias}.{}", quoted_identifier(name)))
            .collect()
    };
    let key = columns(&link.child, "c");
    let mut present = Vec::new();
    let mut equal = Vec::new();
    for (field, (own, other)) in key.iter().zip(columns(&link.parent, "p")).enumerate() {
        present.push(format!("{own} IS NOT NULL"));
        if link.child.text_fields.contains(&field) {
            equal.push(format!("{other} = {own}::pg_catalog.text"));
        } else {
            equal.push(format!("{other} = {own}"));
        }
    }
    // MATCH FULL constrains a key with some NULLs too, and no parent equals it.
    let is_constrained = present.join(if link.key.match_full { " OR " } else { " AND " });
    let child = qualified(&link.child.table.schema, &link.child.table.name);
    let parent = qualified(&link.parent.table.schema, &link.parent.table.name);
    format!(
        "SELECT * FROM (SELECT {} FROM {child} c WHERE ({is_constrained}) \
         AND NOT EXISTS (SELECT 1 FROM {parent} p WHERE {}) OFFSET 0) o ORDER BY 1 LIMIT 1",
        key.join(", "),
        equal.join(" AND "),
    )
}
