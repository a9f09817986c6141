//! Column definitions, and ADD COLUMN.

use sqlparser::ast;

use super::super::Change;
use super::Target;
use super::storage::same_columns;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{ColumnDef, Table};
use kernel_sql_engine::{bind, exec};
use kernel_sql_syntax::ddl::tables::{ColumnSpec, SequenceOptions, ValueSource};
use kernel_sql_types::{DataType, codec};

/// Columns of one table, including the dropped ones.
const COLUMNS_MAX: usize = 1_600;

/// The integer type that a serial type stands for.
fn serial(data_type: &ast::DataType) -> Option<DataType> {
    match data_type.to_string().to_lowercase().as_str() {
        "smallserial" | "serial2" => Some(DataType::Int2),
        "serial" | "serial4" => Some(DataType::Int4),
        "bigserial" | "serial8" => Some(DataType::Int8),
        _ => None,
    }
}

pub(super) fn check_storable(column: &ColumnDef) -> Result<()> {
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
        let message = format!("column \"{}\" specified more than once", column.name);
        return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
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

impl Change<'_> {
    /// A column without its sequence and its constraints other than NOT NULL.
    pub(super) fn column_def(&self, spec: &ColumnSpec) -> Result<ColumnDef> {
        let name = &spec.name;
        let serial = serial(&spec.data_type);
        let (data_type, max_len) = match serial {
            Some(data_type) => (data_type, None),
            None => bind::named_type(&self.shared(), &spec.data_type)?,
        };
        let is_counted = serial.is_some() || matches!(spec.value, Some(ValueSource::Identity(..)));
        let conflict = |what: &str| {
            Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                format!("{what} for column \"{name}\""),
            ))
        };
        if serial.is_some() && spec.value.is_some() {
            return conflict("multiple default values specified");
        }
        if is_counted && spec.not_null == Some(false) {
            return conflict("conflicting NULL/NOT NULL declarations");
        }
        let mut column = ColumnDef {
            max_len,
            not_null: is_counted || spec.not_null == Some(true),
            ..ColumnDef::new(name, data_type)
        };
        check_storable(&column)?;
        match &spec.value {
            Some(ValueSource::Default(expr)) => column.default = self.default_text(expr),
            Some(ValueSource::Generated(expr)) => column.generated = Some(self.stored_text(expr)),
            Some(ValueSource::Identity(..)) | None => {}
        }
        Ok(column)
    }

    /// None for DEFAULT NULL, which is the same as no default.
    pub(super) fn default_text(&self, expr: &ast::Expr) -> Option<String> {
        let is_null = matches!(expr, ast::Expr::Value(v) if v.value == ast::Value::Null);
        (!is_null).then(|| self.stored_text(expr))
    }

    /// Creates the sequence of a serial or identity column. Does nothing for other columns.
    pub(super) fn create_column_sequence(
        &mut self,
        target: Target,
        position: usize,
        spec: &ColumnSpec,
    ) -> Result<()> {
        match &spec.value {
            Some(ValueSource::Identity(identity, options)) => {
                self.add_column_sequence(target, position, options, Some(*identity))
            }
            _ if serial(&spec.data_type).is_some() => {
                self.add_column_sequence(target, position, &SequenceOptions::default(), None)
            }
            _ => Ok(()),
        }
    }

    /// Checks the defaults and the generation expressions of `table`.
    pub(super) fn check_values(&self, table: &Table) -> Result<()> {
        let catalog = self.shared();
        for column in &table.columns {
            if column.default.is_some() {
                bind::bind_default(&catalog, column)?;
            }
            let Some(text) = &column.generated else {
                continue;
            };
            let bound = self.immutable(table, text, Some(column), "a generation expression")?;
            let mut columns = table.columns.iter().enumerate();
            if let Some((_, used)) =
                columns.find(|(i, c)| c.generated.is_some() && bound.expr.reads(*i))
            {
                let name = &used.name;
                let message = format!(
                    "cannot use generated column \"{name}\" in column generation expression"
                );
                return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
            }
        }
        Ok(())
    }

    /// ADD COLUMN without the column's constraints. Returns false if IF NOT EXISTS skips it.
    pub(super) fn add_column(
        &mut self,
        target: Target,
        spec: &ColumnSpec,
        if_not_exists: bool,
    ) -> Result<bool> {
        let old = self.definition(target.oid)?;
        match check_column_name(&old, &spec.name) {
            Err(error) if if_not_exists => {
                self.tell(
                    sqlstate::DUPLICATE_COLUMN,
                    format!("{}, skipping", error.message()),
                );
                return Ok(false);
            }
            checked => checked.and_then(|()| check_room(&old))?,
        }
        let column = self.column_def(spec)?;
        let position = self.revise(target.oid, |table| table.add_column(column))?;
        self.create_column_sequence(target, position, spec)?;
        let mut table = Table::clone(&*self.definition(target.oid)?);
        self.check_values(&table)?;
        let column = &table.columns[position];
        let default = bind::bind_default(&self.shared(), column)?;
        if default.is_volatile() || column.generated.is_some() {
            let mut columns = same_columns(&table);
            columns[position] = default.expr;
            return self.rewrite(target, table, &columns).map(|()| true);
        }
        let value = self.with_executor(|ctx| exec::eval_expr(&default.expr, ctx, &[]))?;
        if !value.is_null() {
            table.set_missing(position, codec::row::encode(&[value])?);
            self.catalog.put(table);
        } else if column.not_null {
            self.validate_rows(target, None)?;
        }
        Ok(true)
    }
}
