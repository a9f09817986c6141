//! ORDER BY under a small LIMIT: keeps the first rows in order while the others pass by.

use super::Rows;
use crate::exec::query::order;
use crate::plan::SortKey;

/// A row that enters moves those behind it. Under a greater limit, the general executor sorts.
pub(super) const ROWS_MAX: u64 = 128;

impl Rows {
    /// Moves the last row to its place among the others, which are sorted, and keeps `wanted` rows.
    /// Equal rows stay in the order of their arrival.
    pub(super) fn sort_last(&mut self, keys: &[SortKey], wanted: usize) {
        let (width, last) = (self.width(), self.len - 1);
        let row = |n: usize| &self.values[n * width..][..width];
        let precedes = |n: usize| order(row(last), row(n), keys).is_lt();
        // Most rows belong behind all that are kept.
        if last > 0 && precedes(last - 1) {
            let (mut low, mut high) = (0, last - 1);
            while low < high {
                let middle = low.midpoint(high);
                if precedes(middle) {
                    high = middle;
                } else {
                    low = middle + 1;
                }
            }
            self.values[low * width..].rotate_right(width);
        }
        self.len = self.len.min(wanted);
        self.values.truncate(self.len * width);
    }

    /// Removes the hidden sort keys behind the first `columns` values of each row.
    pub(super) fn narrow(&mut self, columns: usize) {
        let (width, mut place) = (self.width(), 0);
        if width > columns {
            self.values.retain(|_| {
                place += 1;
                (place - 1) % width < columns
            });
        }
    }
}
