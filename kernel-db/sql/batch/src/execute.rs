//! Runs a batch plan: builds the hash tables and the groups, and chains all else into pipelines.
//!
//! A join passes the keys of the side that it has read first to the scans of the other side, as a filter.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kernel_base::error::{Error, Result};
use kernel_sql_columns::{Batch, KEY, KeyFilter, Places, ROW_GROUP_ROWS, Vector};
use kernel_sql_engine::exec::{ExecCtx, Frame, source};
use kernel_sql_engine::plan::Expr;

use super::evaluate::{all_values, places_of};
use super::groups::{self, Groups};
use super::hash_join::{HashJoin, JoinType};
use super::pipeline::{KeyFilters, Stage};
use super::plan::{Group, Join, Node, Operator, Scan};
use super::sort::sorted;
use super::sources::{self, Collected};
use super::threads::{self, Sink, Source, Surroundings};
use super::top::{FirstRows, OrderKey};
use super::window;

/// The probing side is read first if the other one has this many times its rows.
const PROBE_FIRST_RATIO: f64 = 2.0;

/// What a plan holds in memory, and its bound.
pub struct Memory {
    bytes: AtomicU64,
    bytes_max: u64,
}

impl Memory {
    pub fn new(bytes_max: u64) -> Self {
        let bytes = AtomicU64::new(0);
        Self { bytes, bytes_max }
    }

    pub fn charge(&self, bytes: usize) -> Result<()> {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.check(0)
    }

    /// Runs a part of the plan. Its hash tables and inputs are freed, and only its result stays charged.
    fn scoped(&self, run: impl FnOnce() -> Result<Batch>) -> Result<Batch> {
        let before = self.bytes.load(Ordering::Relaxed);
        let batch = run()?;
        self.bytes
            .fetch_min(before + held_bytes(&batch) as u64, Ordering::Relaxed);
        Ok(batch)
    }

    /// Fails unless there is room for `bytes` that an operator needs only for a while.
    #[inline]
    pub fn check(&self, bytes: usize) -> Result<()> {
        if self.bytes.load(Ordering::Relaxed) + bytes as u64 > self.bytes_max {
            let message = format!("a batch plan needs more than {} bytes", self.bytes_max);
            return Err(Error::limit_exceeded(message));
        }
        Ok(())
    }
}

/// A row takes memory in a hash table or a sort even if it has no column. A constant becomes an
/// array when batches are concatenated.
fn held_bytes(batch: &Batch) -> usize {
    let is_constant =
        |vector: &Vector| matches!(vector, Vector::Constant(value) if !value.is_null());
    let constants = batch
        .columns
        .iter()
        .filter(|(_, vector)| is_constant(vector));
    batch.bytes() + batch.rows * (size_of::<u32>() + constants.count() * size_of::<i64>())
}

struct Pipeline<'p> {
    source: Source,
    stages: Vec<Stage<'p>>,
}

impl Pipeline<'_> {
    fn of_batches(batches: Vec<Batch>) -> Self {
        let source = Source {
            batches,
            ..Source::default()
        };
        let stages = Vec::new();
        Self { source, stages }
    }
}

struct Collector<'m> {
    needed: &'m Places,
    batches: Vec<Batch>,
    memory: &'m Memory,
}

impl Sink for Collector<'_> {
    fn add(&mut self, batch: Batch, _: &mut ExecCtx<'_>) -> Result<()> {
        let batch = batch.only(self.needed).compact();
        self.memory.charge(held_bytes(&batch))?;
        self.batches.push(batch);
        Ok(())
    }
}

struct Grouper<'p> {
    groups: Groups<'p>,
    memory: &'p Memory,
}

impl Sink for Grouper<'_> {
    fn add(&mut self, batch: Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.memory.check(self.groups.copied_bytes(&batch))?;
        let before = self.groups.bytes();
        self.groups.add(&batch, ctx)?;
        self.memory
            .charge(self.groups.bytes().saturating_sub(before))
    }
}

pub struct Executor<'e, 'c> {
    pub frame: &'e Frame<'e>,
    pub ctx: &'e mut ExecCtx<'c>,
    pub memory: &'e Memory,
}

fn union(a: &Places, b: &Places) -> Places {
    a.union(b).copied().collect()
}

impl Executor<'_, '_> {
    /// All rows of a node, with those of the places `needed` that it has.
    pub fn collect(&mut self, node: &Node<'_>, needed: &Places, keys: KeyFilters) -> Result<Batch> {
        let needed = &needed.intersection(&node.places).copied().collect();
        let memory = self.memory;
        memory.scoped(|| Batch::concat(&self.batches(node, needed, keys)?, needed))
    }

    /// As `collect`, in the batches that the node has made. It has all places `needed`.
    fn batches(
        &mut self,
        node: &Node<'_>,
        needed: &Places,
        keys: KeyFilters,
    ) -> Result<Vec<Batch>> {
        let memory = self.memory;
        let new_sink = || Collector {
            needed,
            batches: Vec::new(),
            memory,
        };
        let Pipeline { source, stages } = self.pipeline(node, needed, keys)?;
        let sinks = threads::run(source, &stages, &new_sink, self.ctx)?;
        Ok(sinks.into_iter().flat_map(|sink| sink.batches).collect())
    }

    /// As `collect`, but it may leave out all rows that are not among the first `count` of a sort.
    pub fn collect_first(
        &mut self,
        node: &Node<'_>,
        needed: &Places,
        keys: &[OrderKey],
        count: usize,
    ) -> Result<Batch> {
        let needed = &needed.intersection(&node.places).copied().collect();
        let memory = self.memory;
        let new_sink = || FirstRows::new(keys, count, needed, memory);
        let Pipeline { source, stages } = self.pipeline(node, needed, Vec::new())?;
        let sinks = threads::run(source, &stages, &new_sink, self.ctx)?;
        let batches = Vec::from_iter(sinks.into_iter().flat_map(|sink| sink.batches));
        Batch::concat(&batches, needed)
    }

    /// The rows that `keys` do not pass may be left out.
    fn pipeline<'p>(
        &mut self,
        node: &'p Node<'_>,
        needed: &Places,
        mut keys: KeyFilters,
    ) -> Result<Pipeline<'p>> {
        keys.retain(|(place, _)| node.places.contains(place));
        let needed: Places = needed.intersection(&node.places).copied().collect();
        let mut pipeline = match &node.operator {
            Operator::Scan(scan) => self.scan(scan, needed, keys)?,
            Operator::Rows { source, base } => {
                let mut rows = Collected::new(*base, &needed, self.memory);
                rows.read(*source, self.frame, self.ctx)?;
                Pipeline::of_batches(rows.finish()?)
            }
            Operator::Filter(input, conditions) => {
                let read = union(&needed, &places_of(conditions));
                let (mut pipeline, keys) = (self.pipeline(input, &read, keys)?, Vec::new());
                pipeline.stages.push(Stage::Filter {
                    keys,
                    conditions,
                    needed,
                });
                pipeline
            }
            Operator::Project(input, all) => {
                let exprs = Vec::from_iter(all.iter().filter(|(at, _)| needed.contains(at)));
                let read = union(&needed, &places_of(exprs.iter().map(|(_, expr)| expr)));
                let is_passed_on = |(place, _): &(usize, _)| input.places.contains(place);
                let (mut keys, own): (KeyFilters, _) = keys.into_iter().partition(is_passed_on);
                keys.extend(renamed(own, all.iter().map(|(place, expr)| (*place, expr))));
                let mut pipeline = self.pipeline(input, &read, keys)?;
                pipeline.stages.push(Stage::Project { exprs, needed });
                pipeline
            }
            Operator::Append(inputs) => {
                let batches = inputs
                    .iter()
                    .map(|own| self.collect(own, &needed, keys.clone()));
                Pipeline::of_batches(batches.collect::<Result<_>>()?)
            }
            Operator::Join(join) => self.join(join, needed, keys)?,
            Operator::Group(group) => {
                let memory = self.memory;
                Pipeline::of_batches(vec![memory.scoped(|| self.group(group, &needed, keys))?])
            }
            // A filter on keys must not take rows out of a frame.
            Operator::Window(window) => {
                let read = union(&needed, &window.inputs());
                let batch = self.collect(&window.input, &read, Vec::new())?;
                Pipeline::of_batches(vec![window::extend(window, batch, self)?.only(&needed)])
            }
        };
        pipeline.stages.push(Stage::Count(&node.actual));
        Ok(pipeline)
    }

    fn scan<'p>(
        &mut self,
        scan: &'p Scan<'_>,
        needed: Places,
        keys: KeyFilters,
    ) -> Result<Pipeline<'p>> {
        let mut read = union(&needed, &places_of(&scan.conditions));
        read.extend(keys.iter().map(|(place, _)| *place));
        let source = match self.looked_up(scan, &read)? {
            Some(batches) => Pipeline::of_batches(batches).source,
            None if scan.is_by_rows => {
                let mut rows = Collected::new(scan.base, &read, self.memory);
                let step = &scan.step_reading(&read);
                let add: &mut source::Consumer<'_> = &mut |_, fill| rows.add(fill);
                let _ = source::unfiltered_rows(step, scan.access, self.frame, self.ctx, add)?;
                Pipeline::of_batches(rows.finish()?).source
            }
            None => sources::scan(scan, &read, self.frame, self.ctx)?,
        };
        let conditions = &scan.conditions;
        let stages = vec![Stage::Filter {
            keys,
            conditions,
            needed,
        }];
        Ok(Pipeline { source, stages })
    }

    /// The rows of a table through its index or its keys, unless they are more than the plan allows.
    fn looked_up(&mut self, scan: &Scan<'_>, read: &Places) -> Result<Option<Vec<Batch>>> {
        let keys = crate::choice::listed_keys(scan.step, self.frame.params);
        let Some(mut left) = scan.lookups_max.filter(|most| keys <= *most) else {
            return Ok(None);
        };
        let mut rows = Collected::new(scan.base, read, self.memory);
        let flow = source::rows(
            &scan.step_reading(read),
            self.frame,
            self.ctx,
            &mut |_, fill| {
                let Some(less) = left.checked_sub(1) else {
                    return Ok(ControlFlow::Break(()));
                };
                left = less;
                rows.add(fill)
            },
        )?;
        flow.is_continue().then(|| rows.finish()).transpose()
    }

    fn join<'p>(
        &mut self,
        join: &'p Join<'_>,
        needed: Places,
        mut keys: KeyFilters,
    ) -> Result<Pipeline<'p>> {
        let exprs = join.probe_keys.iter().chain(&join.build_keys);
        let read = union(&needed, &places_of(exprs.chain(&join.conditions)));
        let mut for_build = match join.kind {
            JoinType::Inner => keys.clone(),
            _ => Vec::new(),
        };
        // IN must know whether the subquery has any row, and any NULL.
        let is_probe_first = join.probe.rows * PROBE_FIRST_RATIO < join.build.rows
            && !matches!(join.kind, JoinType::In(_));
        let mut probing = None;
        if is_probe_first {
            let batch = self.collect(&join.probe, &read, std::mem::take(&mut keys))?;
            let values = self.evaluate(&join.probe_keys, &batch)?;
            for_build.extend(self.filters(&join.build_keys, &values, batch.rows)?);
            probing = Some(Pipeline::of_batches(vec![batch]));
        }
        let built = self.collect(&join.build, &read, for_build)?;
        let values = self.evaluate(&join.build_keys, &built)?;
        let drops_unmatched = matches!(join.kind, JoinType::Inner | JoinType::Semi);
        let mut pipeline = match probing {
            Some(pipeline) => pipeline,
            None if drops_unmatched && built.rows == 0 => Pipeline::of_batches(Vec::new()),
            None => {
                if drops_unmatched && join.build.is_reduced {
                    keys.extend(self.filters(&join.probe_keys, &values, built.rows)?);
                }
                self.pipeline(&join.probe, &read, keys)?
            }
        };
        let table = HashJoin::new((join.kind, &join.conditions), (built, &values), needed);
        self.memory.charge(table.bytes())?;
        pipeline.stages.push(Stage::Join {
            keys: &join.probe_keys,
            join: Box::new(table),
        });
        Ok(pipeline)
    }

    pub fn evaluate(&mut self, exprs: &[Expr], batch: &Batch) -> Result<Vec<Vector>> {
        Surroundings::of(self.ctx).enter(|ctx| all_values(exprs, batch, ctx))
    }

    /// Filters for those of `others` that are plain columns, and must equal `values`.
    fn filters(&mut self, others: &[Expr], values: &[Vector], rows: usize) -> Result<KeyFilters> {
        self.ctx.steps(rows as u64)?;
        let filter = |(other, values): (&Expr, &Vector)| match other {
            Expr::Column(place) => Some((*place, Arc::new(KeyFilter::new(values, rows)))),
            _ => None,
        };
        Ok(others.iter().zip(values).filter_map(filter).collect())
    }

    fn group(&mut self, group: &Group<'_>, needed: &Places, keys: KeyFilters) -> Result<Batch> {
        let mut read = groups::inputs(&group.keys, &group.calls);
        read.extend(needed.get(&KEY));
        let keys = renamed(keys, (group.base..).zip(&group.keys));
        let memory = self.memory;
        let new_sink = || Grouper {
            groups: Groups::new(&group.keys, &group.calls),
            memory,
        };
        if let Some(order) = &group.order {
            let mut sink = new_sink();
            self.in_order(&group.input, (&read, order), keys, &mut sink)?;
            return sink.groups.finish(group.base, needed, self.ctx);
        }
        let Pipeline { source, stages } = self.pipeline(&group.input, &read, keys)?;
        let mut all: Option<Groups<'_>> = None;
        for sink in threads::run(source, &stages, &new_sink, self.ctx)? {
            match &mut all {
                Some(all) => all.merge(sink.groups)?,
                None => all = Some(sink.groups),
            }
        }
        all.unwrap_or_else(|| new_sink().groups)
            .finish(group.base, needed, self.ctx)
    }

    /// Passes the places `read` of a node's rows to one sink, sorted by the places `order`. A sum of
    /// floating-point numbers then has the same result in every run, and as in the row executor.
    fn in_order(
        &mut self,
        node: &Node<'_>,
        (read, order): (&Places, &[usize]),
        keys: KeyFilters,
        sink: &mut dyn Sink,
    ) -> Result<()> {
        let all = union(read, &order.iter().copied().collect());
        let all = &all.intersection(&node.places).copied().collect();
        let mut batches = self.batches(node, all, keys)?;
        if order_by_keys(&mut batches) {
            return Surroundings::of(self.ctx).enter(|ctx| {
                batches.into_iter().try_for_each(|batch| {
                    ctx.steps(batch.rows as u64)?;
                    sink.add(batch, ctx)
                })
            });
        }
        let batch = Batch::concat(&batches, all)?;
        drop(batches);
        let by = order
            .iter()
            .map(|at| Ok((batch.column(*at)?.clone(), false, false)));
        let rows = sorted(&by.collect::<Result<Vec<_>>>()?, batch.rows, None, self.ctx)?;
        let batch = batch.only(read);
        Surroundings::of(self.ctx).enter(|ctx| {
            rows.chunks(ROW_GROUP_ROWS).try_for_each(|rows| {
                ctx.steps(rows.len() as u64)?;
                sink.add(batch.take(rows)?, ctx)
            })
        })
    }
}

/// Sorts the batches of one table, each of which is in the order of its keys. True if all rows then are,
/// as those of one partition key. False also for batches without keys.
fn order_by_keys(batches: &mut [Batch]) -> bool {
    fn ends(batch: &Batch) -> Option<(&[u8], &[u8])> {
        let (_, keys) = batch.find(KEY)?.byte_strings()?;
        let last = batch.rows.checked_sub(1)?;
        Some((keys.value(0), keys.value(last)))
    }
    batches.sort_by(|a, b| ends(a).cmp(&ends(b)));
    let all = batches.iter().map(ends).collect::<Option<Vec<_>>>();
    all.is_some_and(|all| all.windows(2).all(|pair| pair[0].1 < pair[1].0))
}

/// The filters on those places that are plain copies of an input's places, as filters on these.
fn renamed<'e>(
    keys: KeyFilters,
    outputs: impl Iterator<Item = (usize, &'e Expr)> + Clone,
) -> KeyFilters {
    let rename = |(place, filter)| match outputs.clone().find(|(own, _)| *own == place)? {
        (_, Expr::Column(input)) => Some((*input, filter)),
        _ => None,
    };
    keys.into_iter().filter_map(rename).collect()
}
