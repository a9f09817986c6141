//! The frame of each row of a window's partition.

use std::ops::Range;

use super::eval::eval;
use super::query::compare_key;
use super::window::Partition;
use super::{ExecCtx, Frame};
use crate::Value;
use crate::compare::compare;
use crate::plan::{Exclusion, FrameBound, FrameUnits, WindowCall};
use kernel_base::error::{Error, Result};

/// One end of a frame, with its offset evaluated.
enum Edge {
    Unbounded,
    Current,
    Offset { by: Value, preceding: bool },
}

/// The ends of a call's frames.
pub struct Bounds {
    start: Edge,
    end: Edge,
}

/// The rows of a frame, in order. EXCLUDE cuts a gap into it, in which the current row may stay.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct FrameRows(pub [Range<usize>; 3]);

impl FrameRows {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let [before, current, after] = self.0.clone();
        before.chain(current).chain(after)
    }

    /// The rows that leave `earlier` at its start, and those that this frame adds at its end. None if
    /// the frames differ in another way.
    pub fn moved_from(&self, earlier: &Self) -> Option<(Range<usize>, Range<usize>)> {
        let whole = |frame: &Self| frame.0[1].is_empty() && frame.0[2].is_empty();
        let (old, new) = (&earlier.0[0], &self.0[0]);
        let follows = (old.start..=old.end).contains(&new.start) && old.end <= new.end;
        (whole(self) && whole(earlier) && follows)
            .then_some((old.start..new.start, old.end..new.end))
    }
}

impl Bounds {
    pub fn of(call: &WindowCall, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        let zero = match &call.frame.shift {
            Some(shift) => eval(&shift.zero, frame, ctx)?,
            None => Value::Int8(0),
        };
        let mut edge = |bound: &FrameBound, what: &str| {
            let (offset, preceding) = match bound {
                FrameBound::Unbounded => return Ok(Edge::Unbounded),
                FrameBound::CurrentRow => return Ok(Edge::Current),
                FrameBound::Preceding(offset) => (offset, true),
                FrameBound::Following(offset) => (offset, false),
            };
            let refused = |code, not| {
                let message = format!("frame {what} offset must not be {not}");
                Err(Error::new(code, message))
            };
            match eval(offset, frame, ctx)? {
                Value::Null => refused(sqlstate::NULL_VALUE_NOT_ALLOWED, "null"),
                by if compare(&by, &zero).is_lt() => {
                    refused(sqlstate::INVALID_PRECEDING_OR_FOLLOWING_SIZE, "negative")
                }
                by if is_nan(&by) => refused(sqlstate::INVALID_PRECEDING_OR_FOLLOWING_SIZE, "NaN"),
                by => Ok(Edge::Offset { by, preceding }),
            }
        };
        Ok(Self {
            start: edge(&call.frame.start, "starting")?,
            end: edge(&call.frame.end, "ending")?,
        })
    }
}

impl Partition<'_> {
    /// The frame of row `i`, which may be empty.
    pub(super) fn frame(
        &self,
        bounds: &Bounds,
        i: usize,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<FrameRows> {
        let start = self.edge(&bounds.start, i, false, ctx)?;
        let end = self.edge(&bounds.end, i, true, ctx)?.max(start);
        let within = |rows: Range<usize>| rows.start.clamp(start, end)..rows.end.clamp(start, end);
        let (gap, stays) = match self.call.frame.exclusion {
            Exclusion::NoOthers => return Ok(FrameRows([start..end, 0..0, 0..0])),
            Exclusion::CurrentRow => (within(i..i + 1), 0..0),
            Exclusion::Group => (within(self.peers.of(i)), 0..0),
            Exclusion::Ties => (within(self.peers.of(i)), within(i..i + 1)),
        };
        Ok(FrameRows([start..gap.start, stays, gap.end..end]))
    }

    /// The index of the frame's first row, or with `is_end` the one behind its last row.
    fn edge(&self, edge: &Edge, i: usize, is_end: bool, ctx: &mut ExecCtx<'_>) -> Result<usize> {
        let count = self.peers.count();
        let side = |rows: &Range<usize>| if is_end { rows.end } else { rows.start };
        let units = self.call.frame.units;
        let (by, preceding) = match edge {
            Edge::Unbounded => return Ok(side(&(0..count))),
            Edge::Current if units == FrameUnits::Rows => return Ok(side(&(i..i + 1))),
            Edge::Current => return Ok(side(&self.peers.of(i))),
            Edge::Offset { by, preceding } => (by, *preceding),
        };
        let moved = |from: i64| {
            let by = by.as_int().unwrap_or_default();
            let to = from.saturating_add(if preceding { -by } else { by });
            to.saturating_add(i64::from(is_end))
        };
        match units {
            FrameUnits::Rows => {
                let at = moved(i64::try_from(i).unwrap_or(i64::MAX)).max(0);
                Ok(usize::try_from(at).unwrap_or(usize::MAX).min(count))
            }
            FrameUnits::Groups => Ok(self.peers.start(moved(self.peers.group(i)))),
            // The frame of a NULL key is its peers.
            FrameUnits::Range if self.rows.key(i).is_null() => Ok(side(&self.peers.of(i))),
            FrameUnits::Range => self.range_edge(i, by, preceding, is_end, ctx),
        }
    }

    fn range_edge(
        &self,
        i: usize,
        by: &Value,
        preceding: bool,
        is_end: bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<usize> {
        let (Some(shift), [(_, desc, nulls_first)]) =
            (&self.call.frame.shift, &self.call.order[..])
        else {
            return Err(Error::internal("a RANGE offset without its key"));
        };
        let shifted = if preceding == *desc {
            &shift.add
        } else {
            &shift.subtract
        };
        let operands = [self.rows.key(i), by.clone()];
        let frame = Frame::new(&[]);
        let mut limit = eval(shifted, &frame.with_row(&operands), ctx)?;
        if is_nan(&limit) && !is_nan(&operands[0]) {
            // An infinite offset from an infinite key. As in PostgreSQL, no number is beyond it.
            let from_zero = [eval(&shift.zero, &frame, ctx)?, by.clone()];
            let outwards = if is_end == *desc {
                &shift.subtract
            } else {
                &shift.add
            };
            limit = eval(outwards, &frame.with_row(&from_zero), ctx)?;
        }
        let (mut low, mut high) = (0, self.peers.count());
        while low < high {
            let middle = low.midpoint(high);
            let order = compare_key(&self.rows.key(middle), &limit, *desc, *nulls_first);
            if order.is_lt() || is_end && order.is_eq() {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }
}

fn is_nan(value: &Value) -> bool {
    matches!(value, Value::Float8(number) | Value::NonFinite(number) if number.is_nan())
}
