//! Reads the rest of a range through inverted indexes, in the range's order.
//!
//! No statistics say whether the range or the search has fewer rows, so the two take turns. A
//! search returns primary keys in ascending order, and takes over such a range with its first
//! candidates. It takes over any other range once it has all candidates, and sorts them.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::eval::eval;
use super::heads::{self, Fields};
use super::scan::KeyRange;
use super::{ExecCtx, Frame, cost, keys};
use crate::catalog::{Index, Table};
use crate::codec;
use crate::functions::inverted::{Entries, FIRST_READ, Filter, Progress, Search};
use crate::plan::RangeAccess;
use crate::plan::search::{Shape, Test};
use kernel_base::error::Result;
use kernel_base::transaction::{Property, Purpose, Scan, Slot};

/// The candidates that may be sorted: for each turn of the range, and at most.
const SORTED_PER_TURN: usize = 512;
const SORTED_MAX: usize = 1 << 17;
/// The rows that are requested together, without and with a LIMIT.
const ROWS_AT_ONCE: [usize; 2] = [256, 16];

type Visit<'v> = dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<ControlFlow<()>> + 'v;

struct Reader<'a, 'c>(&'a mut ExecCtx<'c>, Option<Slot>);

impl Entries for Reader<'_, '_> {
    fn read(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, usize)>> {
        let mut found = Vec::new();
        self.0
            .read_range(Scan::forward(from, to, limit, self.1), &mut found)?;
        self.0.steps(1 + found.len() as u64)?;
        let split =
            |(key, value): (Bytes, Bytes)| keys::primary_offset(&key, &value).map(|at| (key, at));
        found.into_iter().map(split).collect()
    }

    fn prefetch(&mut self, ranges: &[(&[u8], &[u8])]) -> Result<()> {
        if !self.0.store.has(Property::Prefetches) {
            return Ok(());
        }
        let scans = ranges
            .iter()
            .map(|(from, to)| Scan::forward(from, to, FIRST_READ, self.1));
        self.0
            .store
            .announce(Purpose::Look, &[], &Vec::from_iter(scans))
    }
}

#[derive(Default)]
pub(super) struct Shortcut {
    search: Option<Search>,
    turns: usize,
    /// The keys of the candidates' rows.
    found: Vec<Bytes>,
}

impl Shortcut {
    /// One turn of the search. Returns None unless it has visited all that is left of the range.
    #[inline(never)]
    pub fn turn(
        &mut self,
        (table, fields, range): (&Table, Fields, &RangeAccess),
        (from, to, slot): &KeyRange,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<Option<ControlFlow<()>>> {
        let index = range.index.map(|at| &table.indexes[at]);
        self.turns += 1;
        // A range with known columns is often short. Under SKIP LOCKED, sorting would lock rows.
        let waits = self.turns == 1 && !range.equal.is_empty()
            || index.is_some() && ctx.store.has(Property::ReadsApart);
        let Some(planned) = range.search.as_ref().filter(|_| !waits) else {
            return Ok(None);
        };
        let slot = slot.filter(|_| index.is_none_or(|index| !table.is_global(index)));
        let rows = keys::start(table.id, 0);
        let search = match &mut self.search {
            Some(search) => search,
            absent => {
                let filter = filter(table.id, (&planned.shape, &planned.tests), frame, ctx)?;
                let bounds = (
                    from.strip_prefix(&rows[..]).unwrap_or_default(),
                    to.strip_prefix(&rows[..]),
                );
                absent.insert(Search::start(&filter, bounds, &mut Reader(ctx, slot))?)
            }
        };
        let is_left = |key: &[u8]| from[..] <= *key && *key < to[..];
        let is_ascending = index.is_none() && !range.reverse;
        let may_end_soon =
            range.stops_early || from.len() > keys::PREFIX || to.len() > keys::PREFIX;
        let at_once = ROWS_AT_ONCE[usize::from(range.stops_early)];
        while !search.is_done() {
            if self.found.len() > SORTED_MAX.min(self.turns * SORTED_PER_TURN) {
                return Ok(None);
            }
            let keys = match search.advance(&mut Reader(ctx, slot))? {
                Progress::Preparing if !may_end_soon => continue,
                Progress::Preparing | Progress::Useless => return Ok(None),
                Progress::Found(keys) => keys,
            };
            self.found.extend(
                keys.iter()
                    .map(|key| Bytes::from([&rows[..], key].concat())),
            );
            if is_ascending {
                let found = Vec::from_iter(self.found.drain(..).filter(|key| is_left(key)));
                if visit_rows((table, fields), &found, at_once, ctx, visit)?.is_break() {
                    return Ok(Some(ControlFlow::Break(())));
                }
            } else if may_end_soon && !search.is_done() {
                return Ok(None);
            }
        }
        if self.found.len() > self.turns * SORTED_PER_TURN {
            return Ok(None);
        }
        match index {
            Some(index) => self.sort(table, index, &is_left, ctx)?,
            None => self.found.retain(|key| is_left(key)),
        }
        if range.reverse {
            self.found.reverse();
        }
        visit_rows((table, fields), &self.found, at_once, ctx, visit).map(Some)
    }

    /// Keeps the candidates whose entries in `index` are wanted, in the order of those.
    fn sort(
        &mut self,
        table: &Table,
        index: &Index,
        is_wanted: &dyn Fn(&[u8]) -> bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let (types, mut entries) = (table.types(), Vec::new());
        let _ = visit_rows(
            (table, None),
            &self.found,
            ROWS_AT_ONCE[0],
            ctx,
            &mut |_, stored| {
                let row = codec::row::decode(stored, &types)?;
                entries.push((
                    keys::entry_key(table, index, &row),
                    keys::row_key(table, &row),
                ));
                Ok(ControlFlow::Continue(()))
            },
        )?;
        entries.retain(|(entry, _)| is_wanted(entry));
        entries.sort_unstable();
        self.found = entries.into_iter().map(|(_, row)| row.into()).collect();
        Ok(())
    }
}

fn filter(
    table: u32,
    (shape, tests): (&Shape, &[Test]),
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Filter> {
    let mut each = |parts: &[Shape]| -> Result<Vec<Filter>> {
        parts
            .iter()
            .map(|part| filter(table, (part, tests), frame, ctx))
            .collect()
    };
    let test = match shape {
        Shape::And(parts) => return each(parts).map(Filter::all),
        Shape::Or(parts) => return each(parts).map(Filter::any),
        Shape::Test(at) => &tests[*at],
    };
    let operand = eval(&test.operand, frame, ctx)?;
    super::entries::pay_for_terms(&operand, ctx)?;
    let mut filter = test.operator.filter(&operand, ctx.env.context.as_deref())?;
    filter.prepend(&[&keys::start(table, test.key.0)[..], &[test.key.1]].concat());
    Ok(filter)
}

fn visit_rows(
    (table, fields): (&Table, Fields),
    rows: &[Bytes],
    at_once: usize,
    ctx: &mut ExecCtx<'_>,
    visit: &mut Visit<'_>,
) -> Result<ControlFlow<()>> {
    for some in rows.chunks(at_once) {
        let some = Vec::from_iter(
            some.iter()
                .map(|key| (key.clone(), keys::slot_of_key(table, key))),
        );
        if some.len() > 1 && ctx.store.has(Property::Prefetches) {
            heads::accepting(fields, ctx, |ctx| {
                ctx.store.announce(Purpose::Look, &some, &[])
            })?;
        }
        for (key, slot) in &some {
            if let Some(row) = heads::row(fields, ctx, |ctx| ctx.read(key, *slot))? {
                ctx.steps(1 + cost::of_row(row.len()))?;
                if visit(ctx, &*table.arranged(&row)?)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}
