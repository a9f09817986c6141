//! Runs a pipeline on the statement's thread, and on helper threads while processors are free.
//!
//! Each thread takes one batch after another from the source, and has a sink of its own. The statement's
//! thread never waits for a helper to start, so no query can hold up another one.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread::{Scope, ScopedJoinHandle};

use bytes::Bytes;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::{Quota, Replica};
use kernel_base::transaction::Budget;
use kernel_sql_columns::{Batch, Column, PackedBatch, ROW_GROUP_ROWS, TableReader};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::exec::{ExecCtx, NoStore, detached_env};

use super::bounds::Known;
use super::pipeline::{Stage, known_after, push, push_packed};
use super::top::Postponed;
use crate::pushdown::RemoteRows;

/// Helpers start when the statement's thread has taken so many rows.
const ALONE_ROWS_MAX: u64 = 4096;

/// The helpers that may still start, for all statements of the process.
static FREE_HELPERS: LazyLock<AtomicUsize> = LazyLock::new(|| {
    AtomicUsize::new(std::thread::available_parallelism().map_or(1, usize::from) - 1)
});

struct Permit;

impl Permit {
    fn take() -> Option<Self> {
        let less = |free: usize| free.checked_sub(1);
        let taken = FREE_HELPERS.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
        taken.ok().map(|_| Self)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        FREE_HELPERS.fetch_add(1, Ordering::Relaxed);
    }
}

/// All that the expressions of a batch plan can see of their statement.
pub struct Surroundings {
    pub context: Option<Arc<Context>>,
    pub wall_us: i64,
    pub budget: Budget,
}

impl Surroundings {
    pub fn of(ctx: &ExecCtx<'_>) -> Self {
        Self {
            context: ctx.env.context.clone(),
            wall_us: ctx.env.wall_us,
            budget: ctx.env.budget.clone(),
        }
    }

    /// The executor caches values by the addresses of expressions, so the context must not outlive them.
    pub fn enter<T>(&self, run: impl FnOnce(&mut ExecCtx<'_>) -> T) -> T {
        static NO_CATALOG: LazyLock<Arc<Catalog>> = LazyLock::new(Arc::default);
        let (mut store, mut env) = (NoStore, detached_env());
        env.context.clone_from(&self.context);
        (env.wall_us, env.budget) = (self.wall_us, self.budget.clone());
        run(&mut ExecCtx::new(&mut store, &mut env, &NO_CATALOG, None))
    }
}

/// Where the batches of a pipeline come from.
#[derive(Default)]
pub struct Source {
    pub batches: Vec<Batch>,
    pub scan: Option<LocalScan>,
    /// Only the statement's thread reads these.
    pub remote: Option<RemoteRows>,
}

/// A key range in the replicas on this node.
pub struct LocalScan {
    pub replicas: Vec<Arc<dyn Replica>>,
    pub from: Bytes,
    pub to: Bytes,
    pub columns: Vec<Column>,
    /// None if the rows count towards no limit.
    pub quota: Option<Arc<Quota>>,
    /// Counts the rows of the row groups that are not unpacked.
    pub skipped: Arc<AtomicU64>,
}

pub trait Sink: Send {
    fn add(&mut self, batch: Batch, ctx: &mut ExecCtx<'_>) -> Result<()>;
    /// The [rank](crate::top) of a row group, whose rows reach the sink with these bounds. Empty if the
    /// row group should not wait.
    fn rank(&self, _known: &Known<'_>) -> Vec<u8> {
        Vec::new()
    }
    /// False if it needs no row of a row group with this rank.
    fn wants(&self, _rank: &[u8]) -> bool {
        true
    }
}

/// A key range of one replica, which one thread at a time reads.
struct Cursor<'w> {
    replica: &'w dyn Replica,
    /// The key of its next rows.
    next: Mutex<Option<Bytes>>,
    to: Bytes,
}

impl LocalScan {
    /// One cursor for each replica. A lone replica has several, so that the threads can share it.
    fn cursors(&self) -> Result<Vec<Cursor<'_>>> {
        let mut cursors = Vec::new();
        for replica in &self.replicas {
            let pieces = match self.replicas.len() {
                1 => replica.pieces(&self.from, &self.to)?,
                _ => vec![self.from.clone()..self.to.clone()],
            };
            cursors.extend(pieces.into_iter().map(|piece| Cursor {
                replica: &**replica,
                next: Mutex::new(Some(piece.start)),
                to: piece.end,
            }));
        }
        Ok(cursors)
    }
}

/// What the threads of a pipeline share.
struct Work<'w> {
    stages: &'w [Stage<'w>],
    batches: Mutex<Vec<Batch>>,
    scan: Option<&'w LocalScan>,
    cursors: Vec<Cursor<'w>>,
    postponed: Mutex<Postponed>,
    /// Those that the stages have got.
    rows: AtomicU64,
    has_failed: AtomicBool,
}

/// Returns the sinks of all threads that took part.
pub fn run<S: Sink>(
    source: Source,
    stages: &[Stage<'_>],
    new_sink: &(dyn Fn() -> S + Sync),
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<S>> {
    let scan = source.scan.as_ref();
    let work = Work {
        stages,
        batches: Mutex::new(source.batches.iter().flat_map(pieces).rev().collect()),
        scan,
        cursors: scan.map_or(Ok(Vec::new()), LocalScan::cursors)?,
        postponed: Mutex::default(),
        rows: AtomicU64::new(0),
        has_failed: AtomicBool::new(false),
    };
    let (surroundings, may_block) = (Surroundings::of(ctx), ctx.store.pushdown().is_some());
    let meter = kernel_base::meter::current();
    let help = |number: usize| {
        let mut sink = new_sink();
        let drain = || surroundings.enter(|ctx| work.drain(number, &mut sink, ctx, &mut || {}));
        let done = kernel_base::meter::run(meter.as_ref(), drain);
        work.note(done).map(|()| sink)
    };
    let sinks = std::thread::scope(|scope| {
        let (mut sink, mut helpers) = (new_sink(), None);
        let mut start = || {
            if may_block && work.rows.load(Ordering::Relaxed) > ALONE_ROWS_MAX {
                helpers.get_or_insert_with(|| start_helpers(scope, &help));
            }
        };
        let done = surroundings.enter(|ctx| {
            let mut remote = source.remote;
            while let Some(batch) = remote.as_mut().map_or(Ok(None), RemoteRows::next)? {
                work.take(batch, &mut sink, ctx, &mut start)?;
            }
            work.drain(0, &mut sink, ctx, &mut start)
        });
        let mut sinks = vec![work.note(done).map(|()| sink)];
        let panicked = |_| Err(Error::internal("a thread of the query has panicked"));
        let ended = helpers.into_iter().flatten().map(ScopedJoinHandle::join);
        sinks.extend(ended.map(|sink| sink.unwrap_or_else(panicked)));
        sinks.into_iter().collect::<Result<Vec<S>>>()
    })?;
    // The steps say how many rows the row executor would read, so the skipped ones count.
    let skipped = scan.map_or(0, |scan| scan.skipped.load(Ordering::Relaxed));
    ctx.steps(work.rows.into_inner() + skipped).map(|()| sinks)
}

fn start_helpers<'s, T: Send + 's>(
    scope: &'s Scope<'s, '_>,
    help: &'s (impl Fn(usize) -> T + Sync),
) -> Vec<ScopedJoinHandle<'s, T>> {
    let start = |number: usize| {
        let permit = Permit::take()?;
        let thread = std::thread::Builder::new().name("scan".to_string());
        let run = move || (help(number), permit).0;
        thread.spawn_scoped(scope, run).ok()
    };
    (1..).map_while(start).collect()
}

fn pieces(batch: &Batch) -> impl DoubleEndedIterator<Item = Batch> {
    let starts = (0..batch.rows).step_by(ROW_GROUP_ROWS);
    starts.map(|start| batch.slice(start, ROW_GROUP_ROWS.min(batch.rows - start)))
}

impl Work<'_> {
    /// After an error, the other threads end at their next batch.
    fn note(&self, result: Result<()>) -> Result<()> {
        result.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    fn take(
        &self,
        batch: Batch,
        sink: &mut dyn Sink,
        ctx: &mut ExecCtx<'_>,
        before: &mut dyn FnMut(),
    ) -> Result<()> {
        self.count(batch.rows, ctx)?;
        before();
        push(self.stages, batch, ctx, &mut |made, ctx| {
            sink.add(made, ctx)
        })
    }

    fn count(&self, rows: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.rows.fetch_add(rows as u64, Ordering::Relaxed);
        ctx.steps(rows as u64 + 1)
    }

    fn skip(&self, group: &PackedBatch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if let Some(scan) = self.scan {
            let rows = group.rows() as u64;
            scan.skipped.fetch_add(rows, Ordering::Relaxed);
        }
        ctx.step()
    }

    fn take_packed(
        &self,
        group: &PackedBatch,
        sink: &mut dyn Sink,
        ctx: &mut ExecCtx<'_>,
        before: &mut dyn FnMut(),
    ) -> Result<()> {
        self.count(group.rows(), ctx)?;
        before();
        push_packed(self.stages, group, ctx, &mut |made, ctx| {
            sink.add(made, ctx)
        })
    }

    /// Skips, postpones or takes a row group.
    fn offer(
        &self,
        group: PackedBatch,
        sink: &mut dyn Sink,
        ctx: &mut ExecCtx<'_>,
        before: &mut dyn FnMut(),
    ) -> Result<()> {
        let rank = known_after(self.stages, &group).map(|known| sink.rank(&known));
        let Some(rank) = rank.filter(|rank| sink.wants(rank)) else {
            return self.skip(&group, ctx);
        };
        if rank.is_empty() {
            return self.take_packed(&group, sink, ctx, before);
        }
        if !self.postponed().push(rank, group) {
            self.take_postponed(sink, ctx, before)?;
        }
        ctx.step()
    }

    fn postponed(&self) -> MutexGuard<'_, Postponed> {
        self.postponed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn take_postponed(
        &self,
        sink: &mut dyn Sink,
        ctx: &mut ExecCtx<'_>,
        before: &mut dyn FnMut(),
    ) -> Result<()> {
        while !self.has_failed.load(Ordering::Relaxed) {
            let Some((rank, group)) = self.postponed().pop() else {
                break;
            };
            if sink.wants(&rank) {
                self.take_packed(&group, sink, ctx, before)?;
            } else {
                self.skip(&group, ctx)?;
            }
        }
        Ok(())
    }

    /// Takes batches until there are none. Each thread begins with another cursor, so that they seldom
    /// wait for each other's reads. `before` runs ahead of the work on each batch.
    fn drain(
        &self,
        thread: usize,
        sink: &mut dyn Sink,
        ctx: &mut ExecCtx<'_>,
        before: &mut dyn FnMut(),
    ) -> Result<()> {
        let goes_on = || !self.has_failed.load(Ordering::Relaxed);
        let next = || self.batches.lock().ok()?.pop().filter(|_| goes_on());
        while let Some(batch) = next() {
            self.take(batch, sink, ctx, before)?;
        }
        let Some(scan) = self.scan.filter(|scan| !scan.replicas.is_empty()) else {
            return Ok(());
        };
        let count = self.cursors.len();
        // Odd threads go backwards, so that two threads meet only in their last cursor.
        let step = if thread.is_multiple_of(2) {
            1
        } else {
            count - 1
        };
        for at in (0..count).map(|at| (thread / 2 * 2 + (at + thread % 2) * step) % count) {
            let Cursor { replica, next, to } = &self.cursors[at];
            let reader = TableReader::new(*replica, &scan.columns, 0);
            let mut reader = reader.cached(&scan.from)?;
            loop {
                let mut cursor = next.lock().unwrap_or_else(PoisonError::into_inner);
                let Some(from) = cursor.take().filter(|_| goes_on()) else {
                    break;
                };
                let group;
                (group, *cursor) = reader.read(&from, to, ROW_GROUP_ROWS)?;
                drop(cursor);
                if let Some(quota) = &scan.quota {
                    quota.charge(group.rows() as u64)?;
                }
                if group.rows() > 0 {
                    self.offer(group, sink, ctx, before)?;
                }
            }
        }
        self.take_postponed(sink, ctx, before)
    }
}
