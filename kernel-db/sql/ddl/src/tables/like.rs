//! CREATE TABLE (LIKE ...).

use std::sync::Arc;

use super::columns::push_column;
use super::constraints::add_primary_key;
use super::index::{add_index, index_name};
use super::naming::check_constraint_name;
use super::sequence::{attach_sequence, identity_sequence};
use super::{Target, find_relation, named_table};
use crate::Change;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, CheckDef, ColumnDef, Index, Relation, Sequence, Table};
use kernel_sql_syntax::ddl::tables::{Including, Name};

/// Appends the columns of `model` to `table`.
pub(super) fn copy_columns(model: &Table, including: Including, table: &mut Table) -> Result<()> {
    for column in model.visible_columns() {
        let keeps_default = including.defaults && column.identity.is_none();
        let copy = ColumnDef {
            max_len: column.max_len,
            domain: column.domain,
            has_c_collation: column.has_c_collation,
            not_null: column.not_null,
            default: column.default.clone().filter(|_| keeps_default),
            generated: column.generated.clone().filter(|_| including.generated),
            comment: column.comment.clone().filter(|_| including.comments),
            ..ColumnDef::new(&column.name, column.data_type)
        };
        push_column(table, copy)?;
    }
    Ok(())
}

/// The table that LIKE names. A view lends its columns.
pub(super) fn model(catalog: &Catalog, name: &Name) -> Result<Arc<Table>> {
    let found = find_relation(catalog, name);
    if matches!(found, Some(Relation::Composite(_))) {
        return Err(kernel_base::error::Error::unsupported(
            "LIKE with a composite type",
        ));
    }
    if let Some(secured) = found.and_then(Relation::secured) {
        catalog.require(secured, kernel_sql_engine::catalog::Privileges::SELECT)?;
    }
    match found {
        Some(Relation::Table(table)) => Ok(Arc::clone(table)),
        Some(Relation::View(view)) => Ok(Arc::new(Table {
            columns: view.columns.clone(),
            ..Table::default()
        })),
        _ => named_table(catalog, name),
    }
}

/// Copies the identities, checks and indexes of `model`, whose columns start at `first`.
pub(super) fn copy_definitions(
    change: &mut Change<'_>,
    target: Target,
    model: &Table,
    first: usize,
    including: Including,
) -> Result<()> {
    for (position, column) in model.columns.iter().enumerate() {
        if let Some(identity) = column.identity.filter(|_| including.identity) {
            let original = identity_sequence(change, model, position)?;
            let copy = Sequence {
                restart: None,
                ..Sequence::clone(&original)
            };
            attach_sequence(change, target, first + position, copy, None, Some(identity))?;
        }
    }
    let comment = |text: &Option<String>| text.clone().filter(|_| including.comments);
    for check in model.checks.iter().filter(|_| including.constraints) {
        check_constraint_name(&*change.definition(target.oid)?, &check.name)?;
        let copy = CheckDef {
            not_valid: false,
            comment: comment(&check.comment),
            ..check.clone()
        };
        change.revise(target.oid, |table| table.checks.push(copy))?;
    }
    if !including.indexes {
        return Ok(());
    }
    let moved = |positions: &[usize]| positions.iter().map(|c| first + c).collect::<Vec<_>>();
    if !model.hidden_row_id && !model.primary_key.is_empty() {
        let (key, include) = (moved(&model.primary_key), moved(&model.primary_key_include));
        add_primary_key(change, target, None, key, include)?;
    }
    for index in &model.indexes {
        let mut copy = Index {
            include: moved(&index.include),
            comment: comment(&index.comment),
            constraint_comment: comment(&index.constraint_comment),
            ..index.clone()
        };
        for key in copy
            .columns
            .iter_mut()
            .filter(|key| key.expression.is_none())
        {
            key.column += first;
        }
        copy.name = index_name(&change.catalog, &*change.definition(target.oid)?, &copy)?;
        add_index(change, target, copy, false)?;
    }
    Ok(())
}
