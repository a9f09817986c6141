//! Window functions over the columns of one batch.
//!
//! The rows stay where they are. For each window, the operator sorts their numbers, computes the calls
//! partition by partition with the engine's [`Partition`], and puts the results back in the rows' order.

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, Builder, Kind, Places, Vector};
use kernel_sql_engine::exec::window::{BYTES_MAX, Bounds, Partition, PartitionRows, Peers};
use kernel_sql_engine::plan::{Expr, WindowCall};
use kernel_sql_types::Value;

use super::evaluate::places_of;
use super::execute::Executor;
use super::plan::Node;
use super::sort::{SORT_ROW_BYTES, SortKey, comparator, sorted};

/// For each row: its number in the sorted order and back, its group of peers, and a result.
const ROW_BYTES: usize = 24;

/// Its expressions are all places of the input, or constants.
pub struct Window<'q> {
    pub input: Node<'q>,
    /// The places that order the peers of a window, so that threads cannot change a result.
    pub order: Vec<usize>,
    pub passes: Vec<Pass<'q>>,
    /// The place that gets each row's position in the order of the last pass.
    pub position: usize,
}

/// The calls that have the same PARTITION BY and ORDER BY.
pub struct Pass<'q> {
    pub partition: Vec<Expr>,
    /// Their directions are those of any of the calls.
    pub order: Vec<Expr>,
    pub calls: Vec<Call<'q>>,
}

pub struct Call<'q> {
    /// The call in the row plan, for its function and its frame.
    pub written: &'q WindowCall,
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    /// Of its result.
    pub place: usize,
}

impl Window<'_> {
    /// The places of the input that it reads.
    pub fn inputs(&self) -> Places {
        let keys = (self.passes.iter()).flat_map(|pass| pass.partition.iter().chain(&pass.order));
        let calls = self.passes.iter().flat_map(|pass| &pass.calls);
        let args = calls.flat_map(|call| call.args.iter().chain(&call.filter));
        let mut places = places_of(keys.chain(args));
        places.extend(&self.order);
        places
    }
}

/// What a call reads, in the order of the batch.
struct Arguments {
    key: Vector,
    args: Vec<Vector>,
    filter: Option<Vector>,
}

/// The sorted rows of one partition.
struct Rows<'r>(&'r Arguments, &'r [u32]);

impl PartitionRows for Rows<'_> {
    fn key(&self, row: usize) -> Value {
        self.0.key.get(self.1[row] as usize)
    }

    fn arg(&self, row: usize, index: usize) -> Value {
        self.0.args[index].get(self.1[row] as usize)
    }

    fn counts(&self, row: usize) -> bool {
        let is_true = |own: &Vector| matches!(own.get(self.1[row] as usize), Value::Bool(true));
        self.0.filter.as_ref().is_none_or(is_true)
    }
}

/// The order of a pass.
struct Sorted {
    rows: Vec<u32>,
    /// The first key of ORDER BY.
    key: Vector,
    /// Where each partition ends in `rows`.
    ends: Vec<u32>,
    /// For each of `rows`, whether its ORDER BY differs from that of the previous one.
    starts_peers: Vec<bool>,
}

/// `batch` with the results of the calls, and the rows' positions.
pub fn extend(
    window: &Window<'_>,
    mut batch: Batch,
    executor: &mut Executor<'_, '_>,
) -> Result<Batch> {
    let mut positions = vec![0; batch.rows];
    let mut bytes_left = BYTES_MAX;
    for pass in &window.passes {
        (executor.memory).check(batch.rows * (SORT_ROW_BYTES + ROW_BYTES))?;
        let sorted = sort(pass, &window.order, &batch, executor)?;
        for (position, row) in (0..).zip(&sorted.rows) {
            positions[*row as usize] = position;
        }
        for call in &pass.calls {
            let results = results(call, (&batch, &sorted), &mut bytes_left, executor)?;
            batch.columns.push((call.place, results.take(&positions)?));
        }
    }
    let positions = Vec::from_iter(positions.into_iter().map(i64::from));
    executor.memory.charge(size_of_val(&positions[..]))?;
    let positions = Vector::of_ints(Kind::Int8, positions);
    batch.columns.push((window.position, positions));
    Ok(batch)
}

fn sort(
    pass: &Pass<'_>,
    ties: &[usize],
    batch: &Batch,
    executor: &mut Executor<'_, '_>,
) -> Result<Sorted> {
    let partition = executor.evaluate(&pass.partition, batch)?.into_iter();
    let mut keys: Vec<SortKey> = partition.map(|own| (own, false, false)).collect();
    let order = executor.evaluate(&pass.order, batch)?;
    let key = order.first().cloned();
    let directions = pass.calls.iter().flat_map(|call| &call.written.order);
    let order = order.into_iter().zip(directions);
    keys.extend(order.map(|(own, (_, desc, first))| (own, *desc, *first)));
    for place in ties {
        keys.push((batch.column(*place)?.clone(), false, false));
    }
    let rows = sorted(&keys, batch.rows, None, executor.ctx)?;
    let (partition, rest) = keys.split_at(pass.partition.len());
    let (by_partition, by_order) = (comparator(partition), comparator(&rest[..pass.order.len()]));
    let (mut ends, mut starts_peers) = (Vec::new(), vec![true]);
    for pair in rows.windows(2) {
        executor.ctx.step()?;
        if by_partition(pair[0], pair[1]).is_ne() {
            ends.push(starts_peers.len() as u32);
        }
        starts_peers.push(by_order(pair[0], pair[1]).is_ne());
    }
    ends.push(rows.len() as u32);
    Ok(Sorted {
        rows,
        key: key.unwrap_or(Vector::Constant(Value::Null)),
        ends,
        starts_peers,
    })
}

/// The results of a call, in the sorted order.
fn results(
    call: &Call<'_>,
    (batch, sorted): (&Batch, &Sorted),
    bytes_left: &mut usize,
    executor: &mut Executor<'_, '_>,
) -> Result<Vector> {
    let bounds = Bounds::of(call.written, executor.frame, executor.ctx)?;
    let arguments = Arguments {
        key: sorted.key.clone(),
        args: executor.evaluate(&call.args, batch)?,
        filter: executor.evaluate(call.filter.as_slice(), batch)?.pop(),
    };
    let (mut results, mut peers, memory) = (Builder::default(), Peers::default(), executor.memory);
    let mut start = 0;
    for end in sorted.ends.iter().map(|end| *end as usize) {
        peers.find(end - start, |row| sorted.starts_peers[start + row]);
        let rows = Rows(&arguments, &sorted.rows[start..end]);
        let partition = Partition::new(call.written, &rows, &peers);
        partition.values(&bounds, bytes_left, executor.ctx, &mut |value| {
            results.push(value);
            memory.check(results.bytes())
        })?;
        start = end;
    }
    let results = results.finish();
    memory.charge(results.bytes()).map(|()| results)
}
