//! Window functions over the columns of one batch.
//!
//! The rows stay where they are. For each window, the operator sorts their numbers, and copies only the
//! keys and the arguments into that order. It computes the calls partition by partition with the engine's
//! [`Partition`], and puts the results back in the rows' order.

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, Builder, Kind, Places, Vector};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::window::{BYTES_MAX, Bounds, Partition, PartitionRows, Peers};
use kernel_sql_engine::plan::{Expr, WindowCall};
use kernel_sql_types::Value;

use super::evaluate::places_of;
use super::execute::Executor;
use super::plan::Node;
use super::sort::{SORT_ROW_BYTES, SortKey, sorted};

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
        let keys = self
            .passes
            .iter()
            .flat_map(|pass| pass.partition.iter().chain(&pass.order));
        let calls = self.passes.iter().flat_map(|pass| &pass.calls);
        let args = calls.flat_map(|call| call.args.iter().chain(&call.filter));
        let mut places = places_of(keys.chain(args));
        places.extend(&self.order);
        places
    }
}

/// What a call reads, in the sorted order.
struct Arguments {
    key: Vector,
    args: Vec<Vector>,
    filter: Option<Vector>,
}

/// The partition that starts at a row.
struct Rows<'r>(&'r Arguments, usize);

impl PartitionRows for Rows<'_> {
    fn key(&self, row: usize) -> Value {
        self.0.key.get(self.1 + row)
    }

    fn arg(&self, row: usize, index: usize) -> Value {
        self.0.args[index].get(self.1 + row)
    }

    fn counts(&self, row: usize) -> bool {
        let is_true = |own: &Vector| matches!(own.get(self.1 + row), Value::Bool(true));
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
        executor
            .memory
            .check(batch.rows * (SORT_ROW_BYTES + ROW_BYTES))?;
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
    let directions = pass.calls.iter().flat_map(|call| &call.written.order);
    let order = order.into_iter().zip(directions);
    keys.extend(order.map(|(own, (_, desc, first))| (own, *desc, *first)));
    for place in ties {
        keys.push((batch.column(*place)?.clone(), false, false));
    }
    let rows = sorted(&keys, batch.rows, None, executor.ctx)?;
    let partition = in_order(&pass.partition, (batch, &rows), executor)?;
    let order = in_order(&pass.order, (batch, &rows), executor)?;
    let starts = changes(&partition, rows.len(), executor.ctx)?;
    let ends = (1..=rows.len()).filter(|row| starts.get(*row).is_none_or(|starts| *starts));
    let ends = ends.map(|row| row as u32).collect();
    let starts_peers = changes(&order, rows.len(), executor.ctx)?;
    let key = order.into_iter().next();
    Ok(Sorted {
        rows,
        key: key.unwrap_or(Vector::Constant(Value::Null)),
        ends,
        starts_peers,
    })
}

/// For each row, whether one of the vectors differs from the row before.
fn changes(vectors: &[Vector], rows: usize, ctx: &mut ExecCtx<'_>) -> Result<Vec<bool>> {
    let mut changes = vec![false; rows];
    for vector in vectors {
        ctx.steps(rows as u64)?;
        let compare = vector.comparator(false, false);
        for (row, changed) in changes.iter_mut().enumerate().skip(1) {
            *changed = *changed || compare(row - 1, row).is_ne();
        }
    }
    Ok(changes)
}

/// The values of the expressions for `rows`. Reading them in sequence later saves many cache misses.
fn in_order(
    exprs: &[Expr],
    (batch, rows): (&Batch, &[u32]),
    executor: &mut Executor<'_, '_>,
) -> Result<Vec<Vector>> {
    let vectors = executor.evaluate(exprs, batch)?;
    let bytes: usize = vectors.iter().map(Vector::bytes).sum();
    executor.memory.check(bytes + rows.len() * ROW_BYTES)?;
    vectors.iter().map(|own| own.take(rows)).collect()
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
        args: in_order(&call.args, (batch, &sorted.rows), executor)?,
        filter: in_order(call.filter.as_slice(), (batch, &sorted.rows), executor)?.pop(),
    };
    let (mut results, mut peers, memory) = (Builder::default(), Peers::default(), executor.memory);
    let mut start = 0;
    for end in sorted.ends.iter().map(|end| *end as usize) {
        peers.find(end - start, |row| sorted.starts_peers[start + row]);
        let rows = Rows(&arguments, start);
        let partition = Partition::new(call.written, &rows, &peers);
        partition.values(&bounds, bytes_left, executor.ctx, &mut |_, value| {
            results.push(value);
            memory.check(results.bytes())
        })?;
        start = end;
    }
    let results = results.finish();
    memory.charge(results.bytes()).map(|()| results)
}
