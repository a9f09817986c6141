//! Column definitions, and ADD COLUMN.

use sqlparser::ast;

use super::Target;
use super::sequence::add_column_sequence;
use super::storage::{rewrite, same_columns, validate_rows};
use super::texts::{immutable, stored_default};
use crate::Change;
use crate::constants::fixed;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::catalog::{ColumnDef, Table};
use kernel_sql_engine::{bind, exec};
use kernel_sql_syntax::ddl::tables::{ColumnSpec, SequenceOptions, ValueSource};
use kernel_sql_types::errors::repeated_column;
use kernel_sql_types::{Category, DataType, codec};

/// Columns of one table, including the dropped ones.
pub(crate) const COLUMNS_MAX: usize = 1_600;

/// The integer type that a serial type stands for.
fn serial(data_type: &ast::DataType) -> Option<DataType> {
    match data_type.to_string().to_lowercase().as_str() {
        "smallserial" | "serial2" => Some(DataType::Int2),
        "serial" | "serial4" => Some(DataType::Int4),
        "bigserial" | "serial8" => Some(DataType::Int8),
        _ => None,
    }
}

/// A table's column may also be a `regclass`, whose name the binder looks up for each use.
pub(super) fn check_column_type(column: &ColumnDef) -> Result<()> {
    if column.data_type.scalar() == DataType::Regclass {
        return Ok(());
    }
    check_storable(column)
}

pub(crate) fn check_storable(column: &ColumnDef) -> Result<()> {
    let data_type = column.data_type;
    if data_type.is_storable() {
        Ok(())
    } else if data_type.scalar().is_reg() {
        Err(Error::unsupported(format!("a column of type {data_type}"))
            .hint("store an oid or a name"))
    } else {
        Err(Error::new(
            sqlstate::INVALID_TABLE_DEFINITION,
            format!("column \"{}\" has pseudo-type {data_type}", column.name),
        ))
    }
}

fn check_room(table: &Table) -> Result<()> {
    if table.visible_columns().len() + table.dropped_columns.len() < COLUMNS_MAX {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::TOO_MANY_COLUMNS,
        format!("tables can have at most {COLUMNS_MAX} columns"),
    ))
}

/// The name of the hidden row id.
const ROW_ID: &str = "*rowid*";

/// 42701 if `name` cannot be the name of another column of `table`.
pub(super) fn check_column_name(table: &Table, name: &str) -> Result<()> {
    if table.column(name).is_none() && name != ROW_ID {
        return Ok(());
    }
    let message = format!(
        "column \"{name}\" of relation \"{}\" already exists",
        table.name
    );
    Err(Error::new(sqlstate::DUPLICATE_COLUMN, message))
}

/// Appends a column to a table that is being created.
pub(super) fn push_column(table: &mut Table, column: ColumnDef) -> Result<()> {
    check_room(table)?;
    if check_column_name(table, &column.name).is_err() {
        return Err(repeated_column(&column.name));
    }
    table.columns.push(column);
    Ok(())
}

/// Makes a hidden row id the primary key of `table`.
pub(super) fn add_row_id(table: &mut Table) {
    table.primary_key = vec![table.columns.len()];
    table.primary_key_name = format!("{}_rowid", table.name);
    table.hidden_row_id = true;
    table.columns.push(ColumnDef {
        not_null: true,
        ..ColumnDef::new(ROW_ID, DataType::Int8)
    });
}

/// Whether the column is stored with the collation `C`, if `is_c` asks for that.
pub(super) fn recorded_collation(
    change: &Change<'_>,
    column: &ColumnDef,
    is_c: bool,
) -> Result<bool> {
    let is_c = is_c && column.data_type.scalar().category() == Category::String;
    if !is_c || change.may_write(Format::ColumnCollations) {
        return Ok(is_c);
    }
    if change.catalog.knows_unicode() {
        return Err(
            Error::unsupported("a column with COLLATE \"C\" during an upgrade")
                .hint("finish the upgrade first"),
        );
    }
    Ok(false)
}

/// A column without its sequence and its constraints other than NOT NULL.
pub(super) fn column_def(change: &Change<'_>, spec: &ColumnSpec) -> Result<ColumnDef> {
    let name = &spec.name;
    let serial = serial(&spec.data_type);
    let typed = match serial {
        Some(data_type) => ColumnDef::new(name, data_type),
        None => change.catalog.column_of_type(name, &spec.data_type)?,
    };
    let is_counted = serial.is_some() || matches!(spec.value, Some(ValueSource::Identity(..)));
    let conflict = |what: &str| Err(Error::syntax(format!("{what} for column \"{name}\"")));
    if serial.is_some() && spec.value.is_some() {
        return conflict("multiple default values specified");
    }
    if is_counted && spec.not_null == Some(false) {
        return conflict("conflicting NULL/NOT NULL declarations");
    }
    let mut column = ColumnDef {
        has_c_collation: recorded_collation(change, &typed, spec.has_c_collation)?,
        not_null: is_counted || spec.not_null == Some(true),
        ..typed
    };
    check_column_type(&column)?;
    match &spec.value {
        Some(ValueSource::Default(expr)) => column.default = default_text(change, &column, expr)?,
        Some(ValueSource::Generated(expr)) => {
            column.generated = Some(bind::stored::qualify(&change.catalog, expr).0)
        }
        Some(ValueSource::Identity(..)) | None => {}
    }
    Ok(column)
}

/// None for DEFAULT NULL, which is the same as no default unless it overrides a domain's.
pub(super) fn default_text(
    change: &Change<'_>,
    column: &ColumnDef,
    expr: &ast::Expr,
) -> Result<Option<String>> {
    let is_null = matches!(expr, ast::Expr::Value(v) if v.value == ast::Value::Null);
    let text = (!is_null || column.domain.is_some()).then(|| stored_default(change, column, expr));
    text.transpose()
}

/// Fixes the literals of a new generated column, whose types follow from the table's other columns.
pub(super) fn fix_generated(
    change: &mut Change<'_>,
    target: Target,
    position: usize,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let column = &table.columns[position];
    let Some(text) = column.generated.clone() else {
        return Ok(());
    };
    let text = fixed(change, text, Place::Value(&table, column.data_type))?;
    change.revise(target.oid, |table| {
        table.columns[position].generated = Some(text)
    })
}

/// Creates the sequence of a serial or identity column. Does nothing for other columns.
pub(super) fn create_column_sequence(
    change: &mut Change<'_>,
    target: Target,
    position: usize,
    spec: &ColumnSpec,
) -> Result<()> {
    match &spec.value {
        Some(ValueSource::Identity(identity, options)) => {
            add_column_sequence(change, target, position, options, Some(*identity))
        }
        _ if serial(&spec.data_type).is_some() => {
            add_column_sequence(change, target, position, &SequenceOptions::default(), None)
        }
        _ => Ok(()),
    }
}

/// Checks the defaults and the generation expressions of `table`.
pub(super) fn check_values(change: &Change<'_>, table: &Table) -> Result<()> {
    let catalog = change.shared();
    for column in &table.columns {
        if column.default.is_some() {
            bind::bind_default(&catalog, column)?;
        }
        let Some(text) = &column.generated else {
            continue;
        };
        let bound = immutable(change, table, text, Some(column), "a generation expression")?;
        let mut columns = table.columns.iter().enumerate();
        if let Some((_, used)) =
            columns.find(|(i, c)| c.generated.is_some() && bound.expr.reads(*i))
        {
            let name = &used.name;
            let message =
                format!("cannot use generated column \"{name}\" in column generation expression");
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }
    }
    Ok(())
}

/// ADD COLUMN without the column's constraints. Returns false if IF NOT EXISTS skips it.
pub(super) fn add_column(
    change: &mut Change<'_>,
    target: Target,
    spec: &ColumnSpec,
    if_not_exists: bool,
) -> Result<bool> {
    let old = change.definition(target.oid)?;
    match check_column_name(&old, &spec.name) {
        Err(error) if if_not_exists => {
            change.skip_existing(&error);
            return Ok(false);
        }
        checked => checked.and_then(|()| check_room(&old))?,
    }
    let column = column_def(change, spec)?;
    let position = change.revise(target.oid, |table| table.add_column(column))?;
    crate::types::check_nesting(&change.catalog, &mut vec![target.oid], &mut 0)?;
    create_column_sequence(change, target, position, spec)?;
    fix_generated(change, target, position)?;
    let mut table = Table::clone(&*change.definition(target.oid)?);
    check_values(change, &table)?;
    let column = &table.columns[position];
    let default = bind::bind_default(&change.shared(), column)?;
    if default.is_volatile()
        || column.generated.is_some()
        || !bind::domain_check(&change.shared(), column.declared_type())?.is_empty()
    {
        let mut columns = same_columns(&table);
        columns[position] = default.expr;
        return rewrite(change, target, table, &columns).map(|()| true);
    }
    let value = change.with_executor(|ctx| exec::eval_expr(&default.expr, ctx, &[]))?;
    if !value.is_null() {
        table.set_missing(position, codec::row::encode(&[value])?);
        change.catalog.put(table);
    } else if column.not_null {
        validate_rows(change, target, None)?;
    }
    Ok(true)
}
