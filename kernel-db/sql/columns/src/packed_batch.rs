//! Rows of one row group, before their columns are unpacked.

use std::sync::Arc;

use arrow_array::{BinaryViewArray, UInt32Array};
use arrow_buffer::BooleanBuffer;

use crate::packed::PackedColumn;
use crate::{Batch, Bounds, KEY, Kind, Places, Vector};
use kernel_base::error::Result;

/// A scan looks at the bounds first, then unpacks the columns that its conditions read, and last
/// takes the passing rows of the other columns.
#[derive(Clone)]
pub struct PackedBatch {
    /// The keys of its rows, which are the column at the place [`KEY`].
    pub(crate) keys: BinaryViewArray,
    /// Each with its place.
    pub(crate) columns: Vec<(usize, Arc<PackedColumn>)>,
    /// The position of its first row in the columns.
    pub(crate) start: usize,
}

impl PackedBatch {
    pub fn rows(&self) -> usize {
        self.keys.views().len()
    }

    pub fn key(&self, row: usize) -> &[u8] {
        self.keys.value(row)
    }

    /// The places of its columns, with [`KEY`].
    pub fn places(&self) -> Places {
        let places = self.columns.iter().map(|(place, _)| *place);
        places.chain([KEY]).collect()
    }

    fn column(&self, place: usize) -> Option<&PackedColumn> {
        let found = self.columns.iter().find(|(at, _)| *at == place);
        found.map(|(_, column)| &**column)
    }

    /// They hold for the whole row group. Only a cached one has known bounds.
    pub fn bounds(&self, place: usize) -> &Bounds {
        let column = self.column(place);
        column.map_or(&Bounds::UNKNOWN, |column| &column.bounds)
    }

    /// About the memory of its columns.
    pub fn bytes(&self) -> usize {
        let columns = self.columns.iter().map(|(_, column)| column.bytes());
        columns.sum::<usize>() + self.key_vector().bytes()
    }

    fn key_vector(&self) -> Vector {
        Vector::Array(Kind::Bytea, Arc::new(self.keys.clone()))
    }

    /// Those of its columns that are among `places`.
    pub fn unpack(&self, places: &Places) -> Result<Batch> {
        let rows = self.rows();
        let mut columns = Vec::new();
        if places.contains(&KEY) {
            columns.push((KEY, self.key_vector()));
        }
        for (place, column) in self.columns.iter().filter(|(at, _)| places.contains(at)) {
            columns.push((*place, column.unpack(self.start, rows)?));
        }
        Ok(Batch { rows, columns })
    }

    /// As [`PackedBatch::unpack`], for some rows.
    pub fn take(&self, places: &Places, rows: &[u32]) -> Result<Batch> {
        let mut columns = Vec::new();
        if places.contains(&KEY) {
            columns.push((KEY, self.key_vector().take(rows)?));
        }
        let positions = rows.iter().map(|row| row + self.start as u32);
        let positions = UInt32Array::from_iter_values(positions);
        for (place, column) in self.columns.iter().filter(|(at, _)| places.contains(at)) {
            columns.push((*place, column.take(&positions)?));
        }
        let rows = rows.len();
        Ok(Batch { rows, columns })
    }

    /// The rows whose value at `place` passes a test, which sees each value of the column's
    /// dictionary once. None without a dictionary, or if `test` returns none.
    pub fn test_dictionary(
        &self,
        place: usize,
        test: impl FnOnce(Batch) -> Option<BooleanBuffer>,
    ) -> Option<BooleanBuffer> {
        let (kind, values, codes) = self.column(place)?.dictionary()?;
        let passed = test(Batch {
            rows: values.views().len(),
            columns: vec![(place, Vector::Array(kind, Arc::new(values.clone())))],
        })?;
        let codes = &codes[self.start..][..self.rows()];
        Some(match passed.count_set_bits() {
            0 => BooleanBuffer::new_unset(codes.len()),
            count if count == passed.len() => BooleanBuffer::new_set(codes.len()),
            _ => BooleanBuffer::collect_bool(codes.len(), |row| passed.value(codes[row].into())),
        })
    }
}
