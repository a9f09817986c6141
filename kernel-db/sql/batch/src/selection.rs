//! The filter of a scan, on a packed row group.
//!
//! A condition unpacks only the columns that it reads, and none if their bounds or a dictionary
//! decide it. Of all other columns, only the passing rows are unpacked.

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, BooleanBuffer, PackedBatch, Places, selected};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::plan::Expr;

use super::bounds::Known;
use super::evaluate::{passing, places_of};
use super::pipeline::KeyFilters;

pub struct Selection<'g> {
    group: &'g PackedBatch,
    /// All rows of the columns that the conditions have read.
    unpacked: Batch,
    open: BooleanBuffer,
}

impl<'g> Selection<'g> {
    pub fn new(
        group: &'g PackedBatch,
        keys: &KeyFilters,
        conditions: &[Expr],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let rows = group.rows();
        let mut selection = Self {
            group,
            unpacked: group.unpack(&Places::new())?,
            open: BooleanBuffer::new_set(rows),
        };
        for (place, filter) in keys {
            selection.unpack(Places::from([*place]))?;
            selection.open &= &filter.passes(selection.unpacked.column(*place)?, rows);
        }
        let known = Known::of(group);
        for condition in conditions {
            if selection.open.count_set_bits() > 0 && !known.always_holds(condition) {
                selection.apply(condition, ctx)?;
            }
        }
        Ok(selection)
    }

    fn unpack(&mut self, mut places: Places) -> Result<()> {
        places.retain(|place| self.unpacked.find(*place).is_none());
        let new = self.group.unpack(&places)?;
        self.unpacked.columns.extend(new.columns);
        Ok(())
    }

    fn apply(&mut self, condition: &Expr, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let places = places_of([condition]);
        let condition = std::slice::from_ref(condition);
        if let Some(place) = places.first().filter(|_| places.len() == 1) {
            // After an error the rows decide, because no open row may have the failing value.
            let passed = self.group.test_dictionary(*place, |values| {
                (values.rows <= self.open.count_set_bits()).then_some(())?;
                passing(condition, &values, BooleanBuffer::new_set(values.rows), ctx).ok()
            });
            if let Some(passed) = passed {
                self.open &= &passed;
                return Ok(());
            }
        }
        self.unpack(places)?;
        self.open = passing(condition, &self.unpacked, self.open.clone(), ctx)?;
        Ok(())
    }

    /// The passing rows, with those of the places `needed` that the row group has.
    pub fn rows(mut self, needed: &Places) -> Result<Batch> {
        if self.open.count_set_bits() < self.open.len() {
            return self.group.take(needed, &selected(&self.open));
        }
        self.unpack(needed.clone())?;
        Ok(self.unpacked.only(needed))
    }

    #[cfg(test)]
    pub fn unpacked_places(&self) -> Vec<usize> {
        Vec::from_iter(self.unpacked.columns.iter().map(|(place, _)| *place))
    }
}
