//! Builds the rows of a system relation from named cells.

use super::search::Selection;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Table, system};
use kernel_sql_types::{DataType, Value, array};

/// Adds a row: `row!(rows; oid = 1, name = "x")`. A column that is left out is NULL, or zero if it
/// is NOT NULL.
macro_rules! row {
    ($rows:expr; $($column:ident = $cell:expr),* $(,)?) => {{
        $rows.start();
        $crate::introspect::rows::set!($rows; $($column = $cell),*);
    }};
}

/// Sets more columns of the last row.
macro_rules! set {
    ($rows:expr; $($column:ident = $cell:expr),* $(,)?) => {{
        $($rows.set(stringify!($column), $cell);)*
    }};
}

pub(super) use {row, set};

/// A Rust value for a column. [`Rows::set`] converts it to the column's type.
pub(super) trait Cell {
    fn value(self) -> Value;
}

macro_rules! cells {
    ($($rust:ty => |$cell:ident| $value:expr),* $(,)?) => {
        $(impl Cell for $rust {
            fn value(self) -> Value {
                let $cell = self;
                $value
            }
        })*
    };
}

cells! {
    Value => |value| value,
    &Value => |value| value.clone(),
    bool => |truth| Value::Bool(truth),
    i16 => |n| Value::Int8(n.into()),
    u16 => |n| Value::Int8(n.into()),
    i32 => |n| Value::Int8(n.into()),
    u32 => |n| Value::Int8(n.into()),
    i64 => |n| Value::Int8(n),
    usize => |n| Value::Int8(i64::try_from(n).unwrap_or(i64::MAX)),
    f64 => |x| Value::Float8(x),
    &str => |text| Value::Text(text.into()),
    &String => |text| Value::Text(text.as_str().into()),
    String => |text| Value::Text(text.into()),
}

impl<T: Cell> Cell for Option<T> {
    fn value(self) -> Value {
        self.map_or(Value::Null, Cell::value)
    }
}

/// The elements of an array or a vector.
impl<T: Cell> Cell for Vec<T> {
    fn value(self) -> Value {
        Value::Record(Vec::from_iter(self.into_iter().map(Cell::value)).into())
    }
}

pub(super) struct Rows<'a> {
    selection: &'a Selection<'a>,
    table: &'a Table,
    blank: Vec<Value>,
    rows: Vec<Vec<Value>>,
    /// The first cell that did not fit. It is reported by [`Rows::finish`].
    error: Option<Error>,
}

impl<'a> Rows<'a> {
    pub fn new(selection: &'a Selection<'a>, table: &'a Table) -> Result<Self> {
        let catalog = selection.catalog();
        let blank = table.columns.iter().map(|column| {
            let zero = match column.data_type {
                _ if column.name == system::TABLE_OID => table.id.value(),
                _ if !column.not_null => Value::Null,
                DataType::Bool => Value::Bool(false),
                DataType::Text | DataType::Name | DataType::Char => "".value(),
                DataType::Int2Vector | DataType::OidVector | DataType::Array(_) => {
                    Vec::<u32>::new().value()
                }
                _ => Value::Int8(0),
            };
            convert(catalog, zero, column.data_type)
        });
        Ok(Self {
            selection,
            table,
            blank: blank.collect::<Result<_>>()?,
            rows: Vec::new(),
            error: None,
        })
    }

    /// The objects whose rows are wanted. Those of others do no harm.
    pub fn selection(&self) -> &'a Selection<'a> {
        self.selection
    }

    /// Adds rows that are the same in every catalogue. `fill` runs only once.
    pub fn constant(
        &mut self,
        cache: &std::sync::OnceLock<Vec<Vec<Value>>>,
        fill: impl FnOnce(&mut Self),
    ) {
        let rows = cache.get_or_init(|| {
            let before = self.rows.len();
            fill(self);
            self.rows.split_off(before)
        });
        self.rows.extend_from_slice(rows);
    }

    pub fn start(&mut self) {
        self.rows.push(self.blank.clone());
    }

    pub fn set(&mut self, column: &str, cell: impl Cell) {
        if let Err(error) = self.set_value(column, cell.value()) {
            self.error.get_or_insert(error);
        }
    }

    fn set_value(&mut self, column: &str, value: Value) -> Result<()> {
        let (Some(position), Some(row)) = (self.table.column(column), self.rows.last_mut()) else {
            let table = &self.table.name;
            return Err(Error::internal(format!("{table} has no column {column}")));
        };
        row[position] = convert(
            self.selection.catalog(),
            value,
            self.table.columns[position].data_type,
        )?;
        Ok(())
    }

    pub fn finish(self) -> Result<Vec<Vec<Value>>> {
        self.error.map_or(Ok(self.rows), Err)
    }
}

fn convert(catalog: &Catalog, value: Value, to: DataType) -> Result<Value> {
    let all = |items: &[Value], element| -> Result<Vec<Value>> {
        let one = |item: &Value| convert(catalog, item.clone(), element);
        items.iter().map(one).collect()
    };
    Ok(match (value, to) {
        (Value::Int8(n), DataType::Int2) => Value::Int2(n as i16),
        (Value::Int8(n), DataType::Int4) => Value::Int4(n as i32),
        (Value::Int8(n), DataType::Oid | DataType::Xid) => Value::Oid(n as u32),
        (Value::Int8(n), DataType::Float4) => Value::Float4(n as f32),
        (Value::Int8(n), DataType::Varchar | DataType::Name) => n.to_string().value(),
        (Value::Int8(n), DataType::Regproc | DataType::Regtype) => {
            super::reg::value(catalog, to, n as u32)
        }
        (Value::Float8(x), DataType::Float4) => Value::Float4(x as f32),
        // information_schema's yes_or_no.
        (Value::Bool(true), DataType::Varchar) => "YES".value(),
        (Value::Bool(false), DataType::Varchar) => "NO".value(),
        (Value::Record(items), DataType::Int2Vector) => {
            array::vector(DataType::Int2, all(&items, DataType::Int2)?)?
        }
        (Value::Record(items), DataType::OidVector) => {
            array::vector(DataType::Oid, all(&items, DataType::Oid)?)?
        }
        (Value::Record(items), to) => {
            let element = to.element().unwrap_or(to);
            array::value(element, all(&items, element)?)?
        }
        (value, _) => value,
    })
}
