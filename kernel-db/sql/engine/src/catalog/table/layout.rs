//! The mapping between a table's columns and the fields of its stored rows.
//!
//! ADD COLUMN and DROP COLUMN rewrite no rows. A new column gets the next field, which older rows
//! lack. A dropped column keeps its field, which newer rows leave NULL. A rewrite restores the
//! plain layout, in which the fields are the columns in order.

use std::borrow::Cow;

use bytes::Bytes;

use super::{ColumnDef, Index, Table};
use crate::Value;
use crate::codec::row;
use kernel_base::error::Result;

impl Table {
    /// A stored row with one field per column, in the order of `columns`.
    #[inline]
    pub fn arranged<'a>(&self, stored: &'a Bytes) -> Result<Cow<'a, Bytes>> {
        if self.stored_fields.is_empty() {
            return Ok(Cow::Borrowed(stored));
        }
        self.rearrange(stored).map(Cow::Owned)
    }

    fn rearrange(&self, stored: &Bytes) -> Result<Bytes> {
        let missing = self.columns.iter().map(|c| c.missing.as_deref());
        let mut fields: Vec<Option<&[u8]>> = missing.collect();
        let mut rest: &[u8] = stored;
        for position in &self.stored_fields {
            if rest.is_empty() {
                break;
            }
            let before = rest;
            row::skip_field(&mut rest)?;
            if let Some(position) = position {
                fields[*position] = Some(&before[..before.len() - rest.len()]);
            }
        }
        let mut out = Vec::with_capacity(stored.len() + fields.len());
        for field in fields {
            match field {
                Some(bytes) => out.extend_from_slice(bytes),
                None => row::encode_into(&mut out, &[Value::Null])?,
            }
        }
        Ok(out.into())
    }

    /// Appends the stored form of a row to `out`.
    #[inline]
    pub fn encode_row(&self, out: &mut Vec<u8>, values: &[Value]) -> Result<()> {
        if self.stored_fields.is_empty() {
            return row::encode_into(out, values);
        }
        self.stored_fields.iter().try_for_each(|position| {
            let value = position.map_or(&Value::Null, |position| &values[position]);
            row::encode_into(out, std::slice::from_ref(value))
        })
    }

    /// How many leading fields of a stored row hold all needed columns. None if no later field can
    /// be large, so that the [head](kernel_base::head) of a row would spare nothing.
    pub(crate) fn leading_fields(&self, is_needed: impl Fn(usize) -> bool) -> Option<usize> {
        let is_plain = self.stored_fields.is_empty();
        let position = |field| (self.stored_fields.get(field)).map_or(Some(field), |own| *own);
        let mut fields = if is_plain {
            self.columns.len()
        } else {
            self.stored_fields.len()
        };
        let mut may_be_large = false;
        while fields > 0 && !position(fields - 1).is_some_and(&is_needed) {
            fields -= 1;
            may_be_large |=
                position(fields).is_none_or(|at| self.columns[at].data_type.typlen() < 0);
        }
        may_be_large.then_some(fields)
    }

    /// Adds a column after the visible ones, and returns its position.
    pub fn add_column(&mut self, column: ColumnDef) -> usize {
        let position = self.visible_columns().len();
        if self.hidden_row_id {
            self.list_fields();
        }
        self.move_positions(|old| old + usize::from(old >= position));
        if !self.stored_fields.is_empty() {
            self.stored_fields.push(Some(position));
        }
        self.columns.insert(position, column);
        position
    }

    /// Sets the value, in the row encoding, that stored rows without the column have in it.
    pub fn set_missing(&mut self, position: usize, value: Vec<u8>) {
        self.list_fields();
        self.columns[position].missing = Some(value);
    }

    /// Removes a column that no key or index uses.
    pub fn drop_column(&mut self, position: usize) {
        let number = self.number_of(position);
        let at = self.dropped_columns.partition_point(|n| *n < number);
        self.dropped_columns.insert(at, number);
        self.meta.column_acls.remove(&number);
        self.list_fields();
        for field in &mut self.stored_fields {
            *field = field.filter(|own| *own != position);
        }
        self.columns.remove(position);
        self.move_positions(|old| old - usize::from(old > position));
    }

    /// Restores the plain layout, for a table whose rows are about to be rewritten.
    pub fn reset_layout(&mut self) {
        self.stored_fields.clear();
        self.columns.iter_mut().for_each(|c| c.missing = None);
    }

    /// The declared indexes, then those that the kernel maintains for foreign keys.
    pub fn all_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().chain(&self.key_indexes)
    }

    fn list_fields(&mut self) {
        if self.stored_fields.is_empty() {
            self.stored_fields = (0..self.columns.len()).map(Some).collect();
        }
    }

    fn move_positions(&mut self, moved: impl Fn(usize) -> usize) {
        let mut positions: Vec<&mut usize> = self.stored_fields.iter_mut().flatten().collect();
        positions.extend(&mut self.primary_key);
        positions.extend(&mut self.primary_key_include);
        for index in self.indexes.iter_mut().chain(&mut self.key_indexes) {
            let keys = index.columns.iter_mut().filter(|c| c.expression.is_none());
            positions.extend(keys.map(|key| &mut key.column));
            positions.extend(&mut index.include);
        }
        for position in positions {
            *position = moved(*position);
        }
    }
}
