//! ALTER COLUMN TYPE. All changes of one statement see the old row, and share one rewrite.

use std::ops::ControlFlow;

use sqlparser::ast;

use super::columns::{check_column_type, check_values, recorded_collation};
use super::foreign_keys::{checked_link, keys_referring_to, validate_foreign_key};
use super::index::{check_key, check_ordered};
use super::sequence::{self, identity_sequence, identity_type};
use super::storage::{rewrite, same_columns};
use super::texts::{References, immutable};
use super::{Target, column_of};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::{ColumnDef, ForeignKey, Sequence, Table};
use kernel_sql_engine::plan::Expr;
use kernel_sql_syntax::ddl::tables::{Action, ColumnAction};
use kernel_sql_syntax::ident;
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_types::DataType;
use kernel_sql_types::quote::quoted_identifier;

fn is_text(data_type: DataType) -> bool {
    matches!(data_type, DataType::Text | DataType::Varchar)
}

/// True if every value of `old` is stored unchanged as a value of the given type and modifier.
fn fits_unchanged(old: &ColumnDef, to: DataType, modifier: Option<u32>) -> bool {
    if old.data_type != to && !(is_text(old.data_type) && is_text(to)) {
        return false;
    }
    match (old.max_len, modifier) {
        (_, None) => true,
        (None, Some(_)) => false,
        (Some(before), Some(after)) => match to {
            DataType::Varchar | DataType::Time | DataType::Timestamp | DataType::Timestamptz => {
                before <= after
            }
            // The precision is in the upper half of the modifier, and the scale in the lower.
            DataType::Numeric => before <= after && before & 0xffff == after & 0xffff,
            _ => before == after,
        },
    }
}

/// True if `conversion` yields the stored value of the column at `position`.
fn keeps_value(conversion: &Expr, old: &Table, position: usize) -> bool {
    match conversion {
        Expr::Column(column) => *column == position,
        Expr::Cast {
            expr, to, max_len, ..
        } => {
            fits_unchanged(&old.columns[position], *to, *max_len)
                && keeps_value(expr, old, position)
        }
        _ => false,
    }
}

/// Whether the USING clause of another column among `actions` names `column`.
pub(super) fn is_conversion_input(column: &str, actions: &[Action]) -> bool {
    let find = |e: &ast::Expr| {
        let name = match e {
            ast::Expr::Identifier(name) => Some(name),
            ast::Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        if name.is_some_and(|name| ident(name) == column) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    actions.iter().any(|action| match action {
        Action::AlterColumn(name, action) if name != column => match &**action {
            ColumnAction::SetType {
                using: Some(using), ..
            } => kernel_sql_syntax::walk::expressions(using, find).is_break(),
            _ => false,
        },
        _ => false,
    })
}

fn cannot_cast(what: &str, column: &ColumnDef) -> Error {
    let (name, to) = (&column.name, column.data_type);
    Error::new(
        sqlstate::DATATYPE_MISMATCH,
        format!("{what} \"{name}\" cannot be cast automatically to type {to}"),
    )
}

/// Runs the changes of type among `actions`.
pub(super) fn retype_columns(
    change: &mut Change<'_>,
    target: Target,
    actions: &[Action],
) -> Result<()> {
    let old = change.definition(target.oid)?;
    let (mut new, mut values) = (Table::clone(&old), same_columns(&old));
    let (mut changed, mut must_rewrite) = (Vec::new(), false);
    for action in actions {
        let Action::AlterColumn(name, action) = action else {
            continue;
        };
        let ColumnAction::SetType {
            data_type: sql,
            has_c_collation,
            using,
        } = &**action
        else {
            continue;
        };
        let position = column_of(&old, name)?;
        if changed.contains(&position) {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                format!("cannot alter type of column \"{name}\" twice"),
            ));
        }
        changed.push(position);
        let column = &mut new.columns[position];
        let typed = change.catalog.column_of_type(name, sql)?;
        must_rewrite |= typed.domain.is_some() && typed.domain != column.domain;
        (column.data_type, column.max_len, column.domain) =
            (typed.data_type, typed.max_len, typed.domain);
        check_column_type(column)?;
        let is_c = recorded_collation(change, column, *has_c_collation)?;
        // Indexes and checks may have other results under the other collation.
        must_rewrite |= is_c != column.has_c_collation && change.catalog.knows_unicode();
        column.has_c_collation = is_c;
        values[position] = conversion(change, &old, column, using.as_ref())?;
        must_rewrite |= !keeps_value(&values[position], &old, position);
        check_retypable(change, &old, position)?;
        convert_default(change, &old, position, column)?;
    }
    if changed.is_empty() {
        return Ok(());
    }
    check_definitions(change, &new)?;
    match must_rewrite {
        true => rewrite(change, target, new, &values)?,
        false => change.catalog.put(new),
    }
    let numbers: Vec<u16> = changed.iter().map(|c| old.number_of(*c)).collect();
    recheck_foreign_keys(change, &old, &numbers, must_rewrite)
}

/// The new value of `column`, over a row of `old`.
fn conversion(
    change: &Change<'_>,
    old: &Table,
    column: &ColumnDef,
    using: Option<&ast::Expr>,
) -> Result<Expr> {
    let name = quoted_identifier(&column.name);
    let text = using.map_or_else(|| name.clone(), ToString::to_string);
    let catalog = change.shared();
    let place = "transform expression";
    bind::bind_definition(&catalog, old, &text, None, place)?;
    match bind::bind_definition(&catalog, old, &text, Some(column), place) {
        Err(error) if error.sqlstate() == sqlstate::DATATYPE_MISMATCH && using.is_some() => {
            Err(cannot_cast("result of USING clause for column", column)
                .hint("You might need to add an explicit cast."))
        }
        Err(error) if error.sqlstate() == sqlstate::DATATYPE_MISMATCH => {
            let to = column.data_type.name_with(column.max_len);
            let hint = format!("You might need to specify \"USING {name}::{to}\".");
            Err(cannot_cast("column", column).hint(hint))
        }
        bound => Ok(bound?.expr),
    }
}

fn check_retypable(change: &Change<'_>, table: &Table, position: usize) -> Result<()> {
    let catalog = change.shared();
    let is_computed =
        |c: &ColumnDef| References::of_column(&catalog, table, c).has_column(position);
    if !table.columns.iter().any(is_computed) {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        "cannot alter type of a column used by a generated column",
    ))
}

/// Adapts the default or the identity sequence of a column to its new type.
fn convert_default(
    change: &mut Change<'_>,
    old: &Table,
    position: usize,
    column: &mut ColumnDef,
) -> Result<()> {
    if column.identity.is_some() {
        let mut sequence = Sequence::clone(&*identity_sequence(change, old, position)?);
        sequence::set_type(&mut sequence, identity_type(column.data_type)?);
        sequence::check(&sequence)?;
        change.catalog.put(sequence);
    }
    let before = old.columns[position].data_type;
    let keeps_type = before == column.data_type || is_text(before) && is_text(column.data_type);
    if let Some(text) = &mut column.default
        && !keeps_type
        && before.user_id().is_none()
        && text.starts_with('\'')
        && matches!(parse_expression(text)?, ast::Expr::Value(_))
    {
        // A string literal has taken the column's old type.
        *text = format!("{text}::{}", before.name_with(None));
    }
    match bind::bind_default(&change.shared(), column) {
        Err(error) if error.sqlstate() == sqlstate::DATATYPE_MISMATCH => {
            Err(cannot_cast("default for column", column))
        }
        bound => bound.map(drop),
    }
}

/// Checks that the keys and the expressions of `table` suit the new types of its columns.
fn check_definitions(change: &Change<'_>, table: &Table) -> Result<()> {
    check_values(change, table)?;
    for check in &table.checks {
        bind::bind_definition(
            &change.shared(),
            table,
            &check.expr,
            None,
            "check constraint",
        )?;
    }
    for position in &table.primary_key {
        check_ordered(table.columns[*position].data_type)?;
    }
    for index in &table.indexes {
        if let Some(text) = &index.predicate {
            immutable(change, table, text, None, "index predicate")?;
        }
        for key in &index.columns {
            let data_type = match &key.expression {
                Some(text) => immutable(change, table, text, None, "index expression")?.data_type,
                None => table.columns[key.column].data_type,
            };
            check_key(
                &change.catalog,
                index.method,
                key.operator_class.as_deref(),
                data_type,
            )?;
        }
    }
    Ok(())
}

/// Checks the foreign keys that use the columns with these numbers, on either side.
fn recheck_foreign_keys(
    change: &mut Change<'_>,
    table: &Table,
    numbers: &[u16],
    rewritten: bool,
) -> Result<()> {
    let uses = |columns: &[u16]| columns.iter().any(|number| numbers.contains(number));
    let mut keys = keys_referring_to(change, table, |key| uses(&key.parent_columns))?;
    let own = table.foreign_keys.iter().filter(|key| uses(&key.columns));
    keys.extend(own.map(|key: &ForeignKey| (table.meta.oid, key.id)));
    for (child, id) in keys {
        let child = Target::existing(child);
        if !checked_link(change, child, id)?.key.not_valid && rewritten {
            validate_foreign_key(change, child, id)?;
        }
    }
    Ok(())
}
