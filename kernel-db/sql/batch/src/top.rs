//! Top-N over row groups: the first rows of a sort, without reading the row groups that have none.
//!
//! The bounds of a cached row group give its *rank*: a sort key that none of its rows comes before.
//! A scan postpones such row groups, and then reads them by rank. It skips a row group when it has
//! enough rows that come before the rank. So the newest rows of a table that grows at its end cost
//! one row group, although the scan meets them last.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use kernel_base::error::Result;
use kernel_sql_columns::{
    Batch, BooleanBuffer, Extent, PackedBatch, Places, Vector, kernels, selected,
};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::spill::put_sort_key;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::bounds::Known;
use super::evaluate::values;
use super::execute::Memory;
use super::sort::{SortKey, sorted};
use super::threads::Sink;

/// With a larger LIMIT, a scan would drop too few rows to pay for sorting them.
pub const TOP_ROWS_MAX: usize = 10_000;
/// Bounds the row groups that a scan keeps from eviction, and its work between two checks of the time.
const POSTPONED_BYTES_MAX: usize = 32 << 20;

/// A key, whether it descends, and whether its NULLs come first.
pub type OrderKey = (Expr, bool, bool);

/// The rank of a row group. It has the leading keys whose bounds are known, and may be empty.
pub fn rank(keys: &[OrderKey], known: &Known<'_>) -> Vec<u8> {
    let mut rank = Vec::new();
    for (key, desc, nulls_first) in keys {
        let Some(bounds) = known.bounds(key) else {
            break;
        };
        let first = match bounds.extent {
            Extent::Unknown => break,
            Extent::Empty => Value::Null,
            _ if bounds.may_be_null && *nulls_first => Value::Null,
            Extent::Between(_, greatest) if *desc => greatest,
            Extent::Between(least, _) => least,
        };
        put_sort_key(&mut rank, &first, *desc, *nulls_first);
    }
    rank
}

/// Row groups by their rank, and then in the order of their scan.
#[derive(Default)]
pub struct Postponed {
    groups: BTreeMap<(Vec<u8>, usize), PackedBatch>,
    count: usize,
    bytes: usize,
}

impl Postponed {
    /// Returns false if the scan must read the row groups before it adds another one.
    pub fn push(&mut self, rank: Vec<u8>, group: PackedBatch) -> bool {
        self.count += 1;
        self.bytes += group.bytes();
        self.groups.insert((rank, self.count), group);
        self.bytes <= POSTPONED_BYTES_MAX
    }

    pub fn pop(&mut self) -> Option<(Vec<u8>, PackedBatch)> {
        let ((rank, _), group) = self.groups.pop_first()?;
        self.bytes -= group.bytes();
        Some((rank, group))
    }
}

pub fn key_values(keys: &[OrderKey], batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vec<SortKey>> {
    let one = |(key, desc, first): &OrderKey| Ok((values(key, batch, ctx)?, *desc, *first));
    keys.iter().map(one).collect()
}

/// A row's position in the sort.
#[derive(Clone, Default)]
pub struct Position {
    /// All keys, so that they compare as bytes.
    pub sort_key: Vec<u8>,
    /// The value of the first key.
    first: Option<Value>,
}

impl Position {
    pub fn of(keys: &[SortKey], row: usize) -> Self {
        let mut sort_key = Vec::new();
        for (values, desc, nulls_first) in keys {
            put_sort_key(&mut sort_key, &values.get(row), *desc, *nulls_first);
        }
        let first = keys.first().map(|(values, ..)| values.get(row));
        Self { sort_key, first }
    }

    /// The rows whose first key sorts behind this one's. It may miss some.
    fn rows_behind(&self, keys: &[SortKey], rows: usize) -> Option<BooleanBuffer> {
        let (values, desc, _) = keys.first()?;
        let is_behind = |order: Ordering| if *desc { order.is_lt() } else { order.is_gt() };
        let last = Vector::Constant(self.first.clone()?);
        let behind = kernels::compare(is_behind, (values, &last), rows)?;
        Some(kernels::rows_where(&behind, true))
    }
}

/// At most about twice `count` rows, in their order. They include those of the first `count` rows of
/// the sort that are not behind `cutoff`.
pub fn promising(
    keys: &[SortKey],
    rows: usize,
    count: usize,
    cutoff: Option<&Position>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<u32>> {
    let rows = match cutoff.and_then(|cutoff| cutoff.rows_behind(keys, rows)) {
        Some(behind) => selected(&!&behind),
        None => (0..rows as u32).collect(),
    };
    if rows.len() / 2 <= count {
        return Ok(rows);
    }
    let taken = |(values, desc, first): &SortKey| Ok((values.take(&rows)?, *desc, *first));
    let keys = keys.iter().map(taken).collect::<Result<Vec<_>>>()?;
    let mut first = sorted(&keys, rows.len(), Some(count), ctx)?;
    first.sort_unstable();
    Ok(first.into_iter().map(|at| rows[at as usize]).collect())
}

/// Keeps the first rows of a batch plan's sort, and at times some more.
pub struct FirstRows<'p> {
    keys: &'p [OrderKey],
    count: usize,
    needed: &'p Places,
    pub batches: Vec<Batch>,
    /// The last of `count` rows that it has.
    cutoff: Option<Position>,
    memory: &'p Memory,
    charged: usize,
}

impl<'p> FirstRows<'p> {
    /// `needed` includes the places that the keys read. `count` is positive.
    pub fn new(keys: &'p [OrderKey], count: usize, needed: &'p Places, memory: &'p Memory) -> Self {
        Self {
            keys,
            count,
            needed,
            batches: Vec::new(),
            cutoff: None,
            memory,
            charged: 0,
        }
    }

    fn prune(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let all = Batch::concat(&self.batches, self.needed)?;
        let keys = key_values(self.keys, &all, ctx)?;
        let first = sorted(&keys, all.rows, Some(self.count), ctx)?;
        self.cutoff = first.last().map(|row| Position::of(&keys, *row as usize));
        self.batches = vec![all.take(&first)?.compact()];
        Ok(())
    }
}

impl Sink for FirstRows<'_> {
    fn add(&mut self, batch: Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let keys = key_values(self.keys, &batch, ctx)?;
        let rows = promising(&keys, batch.rows, self.count, self.cutoff.as_ref(), ctx)?;
        if rows.is_empty() {
            return Ok(());
        }
        self.batches
            .push(batch.only(self.needed).take(&rows)?.compact());
        let bytes: usize = self.batches.iter().map(Batch::bytes).sum();
        self.memory.charge(bytes.saturating_sub(self.charged))?;
        self.charged = self.charged.max(bytes);
        let rows: usize = self.batches.iter().map(|batch| batch.rows).sum();
        let spare = self.cutoff.as_ref().map_or(0, |_| self.count / 2);
        if rows >= self.count + spare {
            self.prune(ctx)?;
        }
        Ok(())
    }

    fn rank(&self, known: &Known<'_>) -> Vec<u8> {
        rank(self.keys, known)
    }

    fn wants(&self, rank: &[u8]) -> bool {
        let cutoff = self.cutoff.as_ref();
        cutoff.is_none_or(|last| *rank <= *last.sort_key)
    }
}
