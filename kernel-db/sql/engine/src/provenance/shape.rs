//! The description of a table that accompanies its events, which outlive changes of the schema.
//!
//! It is an id (u64 LE), which is a hash of the rest, and a [`Description`] as JSON.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Note, NoteKind};
use crate::catalog::Table;
use crate::json::{canonical, write_string};
use crate::{DataType, Value, codec, text};
use kernel_base::error::Result;
use kernel_base::journal::damaged;
use kernel_sql_types::quote::qualified;

#[derive(Serialize, Deserialize)]
struct Description {
    oid: u32,
    name: String,
    /// Those that are not omitted.
    columns: Vec<(String, DataType)>,
    /// Indexes into `columns`.
    key: Vec<usize>,
    has_row_id: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<NoteKind>,
}

#[derive(Debug)]
pub struct Shape {
    pub id: u64,
    pub encoded: Bytes,
    /// The positions of the columns that are not omitted.
    pub positions: Vec<usize>,
}

impl Shape {
    pub fn of(table: &Table, omitted: &[u16]) -> Self {
        let omitted: Vec<usize> = omitted
            .iter()
            .filter_map(|n| table.position_of(*n))
            .collect();
        let is_kept = |at: &usize| !omitted.contains(at) || table.primary_key.contains(at);
        let positions: Vec<usize> = (0..table.columns.len()).filter(is_kept).collect();
        let columns = positions.iter().map(|at| &table.columns[*at]);
        let index = |at: &usize| positions.partition_point(|own| own < at);
        let description = Description {
            oid: table.meta.oid,
            name: qualified(&table.schema, &table.name),
            columns: columns.map(|c| (c.name.clone(), c.data_type)).collect(),
            key: table.primary_key.iter().map(index).collect(),
            has_row_id: table.hidden_row_id,
            note: None,
        };
        Self::encode(&description, positions)
    }

    pub(super) fn of_note(note: Note) -> Self {
        let description = Description {
            oid: note.oid,
            name: note.name,
            columns: Vec::new(),
            key: Vec::new(),
            has_row_id: false,
            note: Some(note.kind),
        };
        Self::encode(&description, Vec::new())
    }

    fn encode(description: &Description, positions: Vec<usize>) -> Self {
        let json = serde_json::to_vec(description).unwrap_or_default();
        let id = xxh3_64(&json);
        Self {
            id,
            encoded: [&id.to_le_bytes()[..], &json].concat().into(),
            positions,
        }
    }
}

/// Some values of a row as a `jsonb` object.
struct Members(Vec<(String, usize)>);

impl Members {
    /// Each name comes with the index of its value.
    fn new<'n>(names: impl Iterator<Item = (&'n String, usize)>) -> Self {
        let mut names: Vec<_> = names.collect();
        names.sort_by_key(|(name, _)| (name.len(), *name));
        let member = |(name, index): (&String, usize)| {
            let mut prefix = String::new();
            write_string(&mut prefix, name);
            (prefix + ": ", index)
        };
        Self(names.into_iter().map(member).collect())
    }

    fn object(&self, values: &[Value]) -> Result<Value> {
        let mut out = String::from("{");
        for (prefix, index) in &self.0 {
            out.push_str(if out.len() > 1 { ", " } else { "" });
            out.push_str(prefix);
            write_exactly(&mut out, values.get(*index).ok_or_else(damaged)?)?;
        }
        out.push('}');
        Ok(Value::Jsonb(out.into()))
    }
}

/// Unlike `to_jsonb`, this keeps all that a cast from the text needs to restore the value.
fn write_exactly(out: &mut String, value: &Value) -> Result<()> {
    let text = || text::to_text(value).unwrap_or_default();
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(truth) => out.push_str(if *truth { "true" } else { "false" }),
        Value::Int2(_) | Value::Int4(_) | Value::Int8(_) => text::write_text(value, out),
        Value::Text(text) => write_string(out, text),
        Value::Float4(_) | Value::Float8(_) | Value::Numeric(_) => match text().as_str() {
            special @ ("NaN" | "Infinity" | "-Infinity" | "-0") => write_string(out, special),
            number => out.push_str(&canonical(number)?),
        },
        _ => write_string(out, &text()),
    }
    Ok(())
}

/// Turns the stored images of one shape into JSON.
pub struct Decoder {
    /// The table's `Meta::oid`.
    pub oid: u32,
    pub name: Value,
    /// Some if the shape's events are notes, which have no rows.
    pub note: Option<NoteKind>,
    names: Vec<String>,
    types: Vec<DataType>,
    key: Vec<usize>,
    key_types: Vec<DataType>,
    row: Members,
    key_of_row: Members,
    key_alone: Members,
}

impl Decoder {
    pub fn id_of(shape: &[u8]) -> Result<u64> {
        Ok(u64::from_le_bytes(
            *shape.first_chunk().ok_or_else(damaged)?,
        ))
    }

    pub fn new(shape: &[u8]) -> Result<Self> {
        let json = shape.get(size_of::<u64>()..).ok_or_else(damaged)?;
        let own: Description = serde_json::from_slice(json).map_err(|_| damaged())?;
        let key: Option<Vec<_>> = own.key.iter().map(|at| own.columns.get(*at)).collect();
        let key = key.ok_or_else(damaged)?;
        let key_names = || key.iter().map(|(name, _)| name);
        let visible = own.columns.len().saturating_sub(own.has_row_id.into());
        Ok(Self {
            oid: own.oid,
            note: own.note,
            name: Value::text(own.name.as_str()),
            names: own.columns.iter().map(|(name, _)| name.clone()).collect(),
            types: own.columns.iter().map(|(_, of)| *of).collect(),
            key: own.key.clone(),
            key_types: key.iter().map(|(_, of)| *of).collect(),
            row: Members::new(own.columns.iter().map(|(name, _)| name).zip(0..visible)),
            key_of_row: Members::new(key_names().zip(own.key.iter().copied())),
            key_alone: Members::new(key_names().zip(0..)),
        })
    }

    /// The fields of an image with data.
    pub fn values(&self, image: &Bytes) -> Result<Vec<Value>> {
        codec::row::decode(image, &self.types)
    }

    pub fn field(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|own| own == name)
    }

    /// The fields that may hold personal values. `table` is today's definition. A field whose column
    /// or table is gone counts, because nothing says that it was not personal.
    pub fn personal_fields(&self, table: Option<&Table>) -> Vec<usize> {
        if table.is_some_and(|own| own.personal.is_none()) {
            return Vec::new();
        }
        let is_marked = |name: &str| {
            let table = table?;
            let position = table.column(name)?;
            let is_known = table.is_personal(position)
                || table.subject_column().is_some_and(|own| own.name == name)
                || !table.former_columns.contains(name);
            is_known.then(|| table.is_personal(position))
        };
        let fields = self.names.iter().enumerate();
        let fields =
            fields.filter(|&(at, name)| is_marked(name).unwrap_or(!self.key.contains(&at)));
        fields.map(|(at, _)| at).collect()
    }

    /// The key and the row of an image with data.
    pub fn row(&self, image: &Bytes) -> Result<(Value, Value)> {
        let values = self.values(image)?;
        Ok((self.key_of_row.object(&values)?, self.row.object(&values)?))
    }

    /// The value of each column of `table` in an image with data, if it has that column and type.
    pub fn values_for(&self, table: &Table, image: &Bytes) -> Result<Vec<Option<Value>>> {
        let values = self.values(image)?;
        let value = |column: &crate::catalog::ColumnDef| {
            let at = self.field(&column.name)?;
            (self.types[at] == column.data_type).then(|| values[at].clone())
        };
        Ok(table.columns.iter().map(value).collect())
    }

    pub fn is_key(&self, field: usize) -> bool {
        self.key.contains(&field)
    }

    /// As [`Decoder::values`], for an image without data. Only the fields of the key are set.
    pub fn key_values(&self, image: &Bytes) -> Result<Vec<Value>> {
        let mut values = vec![Value::Null; self.types.len()];
        for (at, value) in self
            .key
            .iter()
            .zip(codec::row::decode(image, &self.key_types)?)
        {
            values[*at] = value;
        }
        Ok(values)
    }

    pub fn key_of(&self, values: &[Value]) -> Result<Value> {
        self.key_of_row.object(values)
    }

    /// The key of an image without data.
    pub fn key(&self, image: &Bytes) -> Result<Value> {
        self.key_alone
            .object(&codec::row::decode(image, &self.key_types)?)
    }
}
