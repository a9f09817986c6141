//! The steps of DDL that read or write a table's rows, and storage parameters.

use std::sync::Arc;

use super::capture::is_capture_option;
use super::duties::is_duty_option;
use super::layout::is_layout_option;
use super::personal::is_personal_option;
use super::{Target, column_of};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, StoreMode};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::{Index, IndexMethod, IndexState, Table};
use kernel_sql_engine::exec::{ExecCtx, keys, rebuild};
use kernel_sql_engine::plan::{Expr, RowRules};
use kernel_sql_types::quote::identifier_list;

/// Each visible column of `table`, unchanged.
pub(super) fn same_columns(table: &Table) -> Vec<Expr> {
    (0..table.visible_columns().len())
        .map(Expr::Column)
        .collect()
}

/// Gives `table` a storage id without rows, so that all its indexes are complete.
pub(super) fn assign_storage(change: &mut Change<'_>, table: &mut Table) {
    table.id = change.catalog.take_id();
    table.moved_from.clear();
    table.since = Some(change.next_version());
    for index in table
        .indexes
        .iter_mut()
        .filter(|i| i.state == IndexState::WriteOnly)
    {
        (index.state, index.since) = (IndexState::Ready, table.since);
    }
}

/// Replaces the target's definition by `new`, and its rows by those that `columns` computes
/// from them.
pub(crate) fn rewrite(
    change: &mut Change<'_>,
    target: Target,
    mut new: Table,
    columns: &[Expr],
) -> Result<()> {
    new.reset_layout();
    if target.is_new {
        change.catalog.put(new);
        return Ok(());
    }
    let old = change.definition(target.oid)?;
    change.lock_table(&old)?;
    assign_storage(change, &mut new);
    change.drop_rows(old.id);
    // Rows in the old format cannot be read with the new definition.
    for emptied in new.emptied.drain(..) {
        change.drop_rows(emptied.id);
    }
    change.catalog.put(new);
    let mut rules = current_rules(change, target)?;
    let table = Arc::clone(&rules.table);
    rules.checks.retain(|(name, _)| {
        name.is_empty() || table.checks.iter().any(|c| c.name == *name && !c.not_valid)
    });
    as_owner(change, &rules, |ctx| {
        rebuild::copy_rows(&old, columns, &rules, ctx)
    })
}

fn current_rules(change: &Change<'_>, target: Target) -> Result<RowRules> {
    let table = change.definition(target.oid)?;
    bind::table_rules(&change.shared().as_owner_of(&table), &table)
}

fn as_owner(
    change: &mut Change<'_>,
    rules: &RowRules,
    work: impl FnOnce(&mut ExecCtx<'_>) -> Result<()>,
) -> Result<()> {
    change.with_executor_in(&change.shared().as_owner_of(&rules.table), work)
}

/// Checks the existing rows against the NOT NULL constraints, and against one check. The empty
/// name stands for the checks of domains.
pub(crate) fn validate_rows(
    change: &mut Change<'_>,
    target: Target,
    check: Option<&str>,
) -> Result<()> {
    if target.is_new {
        return Ok(());
    }
    let mut rules = current_rules(change, target)?;
    rules
        .checks
        .retain(|(name, _)| Some(name.as_str()) == check);
    change.lock_table(&rules.table)?;
    as_owner(change, &rules, |ctx| rebuild::validate_rows(&rules, ctx))
}

/// True if the table has `count` rows or more.
pub(super) fn has_at_least(change: &mut Change<'_>, table: &Table, count: usize) -> Result<bool> {
    let (from, to) = keys::range_of(table.id, Some(0));
    change.with_executor(|ctx| {
        let mut rows = Vec::new();
        ctx.store.set(StoreMode::AcceptHeads(true));
        let scan = Scan::forward(&from, &to, count, table.home);
        let scanned = ctx.store.scan(scan, &mut rows);
        ctx.store.set(StoreMode::AcceptHeads(false));
        scanned.map(|()| rows.len() == count)
    })
}

/// Writes the entries of an index that the table's definition already lists.
pub(crate) fn build_index(change: &mut Change<'_>, target: Target, index: &Index) -> Result<()> {
    if target.is_new {
        return Ok(());
    }
    let rules = current_rules(change, target)?;
    change.lock_table(&rules.table)?;
    as_owner(change, &rules, |ctx| {
        rebuild::build_index(&rules, index, ctx)
    })
}

/// The next id for an index or a foreign key of `table`.
pub(super) fn take_index_id(table: &mut Table) -> Result<u16> {
    let id = table.next_index_id;
    let next = id
        .checked_add(1)
        .ok_or_else(|| Error::limit_exceeded("too many indexes"));
    table.next_index_id = next?;
    Ok(id)
}

pub(super) fn option_name(option: &str) -> &str {
    option.split_once('=').map_or(option, |(name, _)| name)
}

pub(super) fn option_value<'o>(options: &'o [String], name: &str) -> Option<&'o str> {
    let own = |option: &'o String| option.strip_prefix(name)?.strip_prefix('=');
    options.iter().rev().find_map(own)
}

/// The columns in `list`, which is the value of `option`.
pub(super) fn column_positions(table: &Table, option: &str, list: &str) -> Result<Vec<usize>> {
    let invalid = || Error::invalid_parameter(format!("{option} must be a list of column names"));
    let names = identifier_list(list, ',').ok_or_else(invalid)?;
    names.iter().map(|name| column_of(table, name)).collect()
}

pub(super) fn reset_options(options: &mut Vec<String>, removed: &[String]) {
    options.retain(|own| {
        removed
            .iter()
            .all(|other| option_name(other) != option_name(own))
    });
}

/// Adds storage parameters to those of a table or an index. 22023 for one that PostgreSQL lacks.
pub(super) fn set_options(
    options: &mut Vec<String>,
    added: &[String],
    method: Option<IndexMethod>,
) -> Result<()> {
    const OF_TABLES: [&str; 7] = [
        "autovacuum_",
        "log_autovacuum_min_duration",
        "parallel_workers",
        "toast.",
        "toast_tuple_target",
        "user_catalog_table",
        "vacuum_",
    ];
    reset_options(options, added);
    let of_index = method.is_some();
    let is_apart = |own: &str| {
        is_capture_option(own)
            || is_layout_option(own)
            || is_personal_option(own)
            || is_duty_option(own)
    };
    let is_stored = |own: &&String| *own != "oids=false" && (of_index || !is_apart(own));
    for option in added.iter().filter(is_stored) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let message = match name {
            _ if method == Some(IndexMethod::Brin) => super::brin::option_fault(name, value),
            "fillfactor" if value.parse().is_ok_and(|n: u8| (10..=100).contains(&n)) => None,
            "fillfactor" => Some(format!("value {value} out of bounds for option \"{name}\"")),
            "fastupdate" | "gin_pending_list_limit" if method == Some(IndexMethod::Gin) => {
                super::gin::option_fault(name, value)
            }
            "deduplicate_items" if of_index => None,
            _ if !of_index && OF_TABLES.iter().any(|known| name.starts_with(known)) => None,
            _ => Some(format!("unrecognized parameter \"{name}\"")),
        };
        if let Some(message) = message {
            return Err(Error::invalid_parameter(message));
        }
        options.push(option.clone());
    }
    Ok(())
}
