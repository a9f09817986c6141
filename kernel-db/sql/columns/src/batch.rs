//! Some rows, as a vector for each place that is still needed.

use std::collections::BTreeSet;

use arrow_array::UInt32Array;
use arrow_buffer::BooleanBuffer;

use crate::Vector;
use kernel_base::error::{Error, Result};

/// Places of a row.
pub type Places = BTreeSet<usize>;

#[derive(Clone, Debug, Default)]
pub struct Batch {
    pub rows: usize,
    /// Each with its place.
    pub columns: Vec<(usize, Vector)>,
}

/// The rows of a mask.
pub fn selected(mask: &BooleanBuffer) -> Vec<u32> {
    let mut rows = Vec::with_capacity(mask.count_set_bits());
    rows.extend(mask.set_indices_u32());
    rows
}

impl Batch {
    pub fn find(&self, place: usize) -> Option<&Vector> {
        let found = self.columns.iter().find(|(own, _)| *own == place);
        found.map(|(_, vector)| vector)
    }

    pub fn column(&self, place: usize) -> Result<&Vector> {
        let missing = || Error::internal(format!("a batch lacks place {place}"));
        self.find(place).ok_or_else(missing)
    }

    /// Those of its columns that are among `places`.
    #[must_use]
    pub fn only(&self, places: &Places) -> Self {
        let columns = self.columns.iter().filter(|(own, _)| places.contains(own));
        Self {
            rows: self.rows,
            columns: columns.cloned().collect(),
        }
    }

    fn map(&self, rows: usize, f: impl Fn(&Vector) -> Vector) -> Self {
        let columns = self.columns.iter().map(|(place, own)| (*place, f(own)));
        let columns = columns.collect();
        Self { rows, columns }
    }

    pub fn take(&self, rows: &[u32]) -> Result<Self> {
        let indexes = UInt32Array::from(rows.to_vec());
        let take = |(place, own): &(usize, Vector)| Ok((*place, own.take_array(&indexes)?));
        Ok(Self {
            rows: rows.len(),
            columns: self.columns.iter().map(take).collect::<Result<_>>()?,
        })
    }

    pub fn filter(self, mask: &BooleanBuffer) -> Result<Self> {
        if mask.count_set_bits() == self.rows {
            return Ok(self);
        }
        self.take(&selected(mask))
    }

    #[must_use]
    pub fn slice(&self, start: usize, length: usize) -> Self {
        if length == self.rows {
            return self.clone();
        }
        self.map(length, |vector| vector.slice(start, length))
    }

    pub fn halves(&self) -> [Self; 2] {
        let middle = self.rows / 2;
        [
            self.slice(0, middle),
            self.slice(middle, self.rows - middle),
        ]
    }

    /// The columns `places` of all batches, one batch after another.
    pub fn concat(batches: &[Self], places: &Places) -> Result<Self> {
        let column = |place: &usize| {
            let part = |batch: &Self| Ok((batch.column(*place)?.clone(), batch.rows));
            let parts = batches.iter().map(part).collect::<Result<Vec<_>>>()?;
            Ok((*place, Vector::concat(&parts)?))
        };
        Ok(Self {
            rows: batches.iter().map(|batch| batch.rows).sum(),
            columns: places.iter().map(column).collect::<Result<_>>()?,
        })
    }

    /// See [`Vector::compact`].
    #[must_use]
    pub fn compact(&self) -> Self {
        self.map(self.rows, Vector::compact)
    }

    pub fn bytes(&self) -> usize {
        self.columns.iter().map(|(_, vector)| vector.bytes()).sum()
    }
}
