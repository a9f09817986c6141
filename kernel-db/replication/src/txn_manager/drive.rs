//! Runs a body until every row that it needs is cached.

use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::{FutureExt, StreamExt};

use super::buffer::{Buffer, BufferLimits};
use super::env::before;
use super::holds::Holds;
use super::known::{Got, Known, Need, View};
use super::owned::{Owned, OwnedRows};
use super::store::{Rows, TxnStore};
use super::{Config, Fresh, Overtime, SnapshotScans, TxnManager, gone, shipping};
use crate::txn::messages::{KeptLeases, Write};
use kernel_base::error::{Error, Restart, Result, caught};
use kernel_base::lock_timeout::LockTimeout;
use kernel_base::overlay_record::OverlayRecord;
use kernel_base::scratch::Scratch;
use kernel_base::transaction::{Budget, Store};

/// Runs on the event loop at most; then the statement gets a thread.
const ROUNDS_INLINE: usize = 8;
/// How long a thread may take to notice that it was cancelled.
const CANCEL_WAIT: Duration = Duration::from_millis(200);

/// What a statement does. It may run many times, and must do the same for the same rows.
pub trait Body: Send + Sync + 'static {
    type Output: Send + 'static;

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Self::Output>;

    /// True if it may write. Such a body may read any number of rows.
    fn writes(&self) -> bool {
        false
    }

    /// True if the partitions may run its scans of the tables that it has not written yet.
    fn pushes_down(&self) -> bool {
        !self.writes()
    }

    /// True if it sends rows before it ends. It may read any number of them.
    fn streams(&self) -> bool {
        false
    }

    /// The group that probably has all its rows. Its leader may then run it (`shipping`).
    fn group(&self) -> Option<u32> {
        None
    }

    /// Some if it only reads, and may try the leaders' overlays (`short_read`).
    fn overlay_record(&self) -> Option<&OverlayRecord> {
        None
    }

    /// The body for a leader on another node. None: it runs only on this node.
    fn encode_body(&self) -> Option<Bytes> {
        None
    }

    /// The output for the gateway's node. None: the gateway must run the body again.
    fn encode_output(&self, _output: &Self::Output) -> Option<Bytes> {
        None
    }

    /// Reverses `encode_output`.
    fn decode_output(&self, _bytes: Bytes) -> Result<Self::Output> {
        Err(Error::internal("output of a body that was not forwarded"))
    }
}

/// When a statement gives up.
#[derive(Clone)]
pub struct Bounds {
    /// Set to cancel the statement.
    pub cancel: Arc<AtomicBool>,
    /// See also [`Bounds::end`].
    pub deadline: Instant,
    pub overtime: Overtime,
    /// For each lock request.
    pub lock_wait: Option<Duration>,
    /// The number of the statement's branch. A snapshot waits for the claims there too.
    pub branch: Option<u32>,
}

impl Bounds {
    /// The deadline with the overtime that the statement has earned so far.
    pub fn end(&self) -> Instant {
        self.deadline + self.overtime.earned()
    }
}

/// A body and its surroundings: the same in every run.
pub struct Job<B> {
    pub body: B,
    /// The partitions that the body may touch.
    pub scope: Arc<[u32]>,
    pub read_only: bool,
    pub bounds: Bounds,
}

/// What a transaction has read and written so far.
pub(super) struct Work {
    pub buffer: Buffer,
    pub known: Known,
    /// Writes outside the buffer, by group. No read sees them, and no savepoint undoes them.
    pub extra: Vec<(u32, Write)>,
    pub owned: Owned,
    /// The leases that the last run has named.
    pub kept_leases: Option<Box<KeptLeases>>,
    /// An earlier attempt has shown that the body needs a thread.
    pub is_long: bool,
    /// A placeholder for the work that a thread has. It stays if the thread is given up.
    pub lost: bool,
}

/// Why a statement has failed. In both cases the buffer is as before.
pub(super) enum Failure {
    Body(Error),
    /// Rows or locks could not be fetched.
    Fetch(Error),
}

/// What a thread tells the event loop.
enum Event<T> {
    Fetch(Vec<Need>, mpsc::SyncSender<Result<Vec<Got>>>),
    Done(Box<Work>, Result<T>),
}

impl<B: Body> Job<B> {
    /// One run. An error or a missing row leaves the buffer as it was.
    fn run(&self, work: &mut Work, partitions: u32, budget: Budget) -> Result<B::Output> {
        let mark = work.buffer.mark();
        work.known.begin_run();
        let mut owned;
        let mut rows: &mut dyn Rows = &mut work.known;
        if !work.owned.is_empty() {
            owned = OwnedRows {
                rows,
                owned: &work.owned,
            };
            rows = &mut owned;
        }
        let mut store = TxnStore::new(
            &mut work.buffer,
            rows,
            partitions,
            &self.scope,
            self.read_only,
        );
        let result = caught(|| self.body.run(&mut store, budget));
        work.kept_leases = store.kept_leases;
        if result.is_err() || work.known.misses() {
            work.buffer.rollback_to(mark);
        }
        result
    }
}

/// True if a run has used up its steps on the event loop.
pub(super) fn is_too_long<T>(result: &Result<T>) -> bool {
    result
        .as_ref()
        .is_err_and(|error| error.is_restart(Restart::TooLong))
}

impl Work {
    pub fn new(config: &Config, scratch: Scratch) -> Self {
        Self {
            buffer: Buffer::new(BufferLimits {
                memory_bytes: config.write_set_bytes_max,
                memory_writes: config.limits.locks,
                entry_writes: config.limits.locks / 2,
                scratch_bytes: config.transaction_bytes_max,
                scratch,
            }),
            known: Known::new(config.limits),
            extra: Vec::new(),
            owned: Owned::default(),
            kept_leases: None,
            is_long: false,
            lost: false,
        }
    }
}

impl Config {
    /// Of one run on an event loop.
    pub(super) fn inline_budget(&self) -> Budget {
        Budget::new(self.run_limit_steps).with_results(self.limits.bytes)
    }
}

impl TxnManager {
    pub(super) fn new_work(&self) -> Work {
        Work::new(&self.config, self.env.scratch())
    }

    /// Runs `job` to its end, reading through `view`.
    pub(super) async fn drive<B: Body>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Arc<Job<B>>,
        view: View,
    ) -> Result<B::Output, Failure> {
        let mark = work.buffer.mark();
        let cancel = Arc::clone(&job.bounds.cancel);
        work.known.begin(view, cancel, &job.body);
        holds.lock_timeout = None;
        holds.is_stale = false;
        work.buffer.overtime = job.bounds.overtime.clone();
        let ran = self.drive_inline(holds, work, job).await;
        if ran.is_ok() && holds.failure.is_none() {
            let locked = self.lock_written_tables(holds, work, &job.bounds);
            holds.failure = locked.await.err();
        }
        match holds.failure.take() {
            None => ran.map_err(Failure::Body),
            Some(error) => {
                // The body may have caught the error, and ended well.
                work.buffer.rollback_to(mark);
                Err(Failure::Fetch(error))
            }
        }
    }

    async fn drive_inline<B: Body>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Arc<Job<B>>,
    ) -> Result<B::Output> {
        if let Some(result) = self.run_short(holds, work, job).await {
            return result;
        }
        if let Some(group) = shipping::leader_for(self, holds, work, &job.body) {
            // A read of the transaction's own rows needs no request.
            if !job.body.writes() && holds.epochs(|epochs| epochs.has(group)) {
                let result = self.run_inline(work, job);
                if work.known.take_needs().is_empty() && !is_too_long(&result) {
                    return result;
                }
            }
            if let Some(result) = shipping::ship(self, holds, work, job, group).await {
                return result;
            }
        }
        Box::pin(self.drive_with_fetches(holds, work, job)).await
    }

    fn run_inline<B: Body>(&self, work: &mut Work, job: &Job<B>) -> Result<B::Output> {
        self.env.count_runs(1);
        job.run(work, self.partitions(), self.config.inline_budget())
    }

    async fn drive_with_fetches<B: Body>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Arc<Job<B>>,
    ) -> Result<B::Output> {
        // The buffer of a large transaction may have to read files.
        let rounds = if work.is_long || work.buffer.is_large() {
            0
        } else {
            ROUNDS_INLINE
        };
        for _ in 0..rounds {
            let result = self.run_inline(work, job);
            holds.kept_leases.clone_from(&work.kept_leases);
            let needs = work.known.take_needs();
            if needs.is_empty() {
                match result {
                    Err(error) if error.is_restart(Restart::TooLong) => break,
                    result => return result,
                }
            }
            self.fetch_into(holds, &mut work.known, job, needs).await?;
        }
        if matches!(work.known.view, View::Latest) {
            // A thread does not start over, so its view must not change.
            let needs = vec![Need::Snapshot];
            self.fetch_into(holds, &mut work.known, job, needs).await?;
        }
        self.env.count_runs(1);
        Box::pin(self.drive_on_thread(holds, work, job)).await
    }

    async fn fetch_into<B>(
        self: &Rc<Self>,
        holds: &mut Holds,
        known: &mut Known,
        job: &Job<B>,
        needs: Vec<Need>,
    ) -> Result<()> {
        let fetched = self.fetch(holds, &known.view, &job.scope, &needs, &job.bounds);
        let got = fetched.await?;
        known.learn(needs, got)?;
        holds.failure.clone().map_or(Ok(()), Err)
    }

    /// The thread waits for each row, which is fetched here.
    async fn drive_on_thread<B: Body>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Arc<Job<B>>,
    ) -> Result<B::Output> {
        let view = work.known.view.clone();
        let placeholder = Work {
            lost: true,
            ..self.new_work()
        };
        let lock_timeout = holds.lock_timeout.insert(LockTimeout::default()).clone();
        let taken = std::mem::replace(work, placeholder);
        let mut events = self.start_thread(taken, job, lock_timeout);
        loop {
            let next = self.next_event(&mut events);
            let event = match self.within(&job.bounds, next.map(Ok)).await {
                Ok(event) => event,
                Err(error) => {
                    job.bounds.cancel.store(true, Ordering::Relaxed);
                    holds.failure.get_or_insert_with(Error::cancelled);
                    let last = before(self.next_event(&mut events), self.sleep(CANCEL_WAIT));
                    last.await.ok_or(error)?
                }
            };
            match event.ok_or_else(gone)? {
                Event::Done(own, result) => {
                    *work = *own;
                    return result;
                }
                Event::Fetch(needs, reply) => {
                    let got = self.fetch(holds, &view, &job.scope, &needs, &job.bounds);
                    // The thread waits for it.
                    let _ = reply.send(got.await);
                }
            }
        }
    }

    fn start_thread<B: Body>(
        &self,
        mut work: Work,
        job: &Arc<Job<B>>,
        lock_timeout: LockTimeout,
    ) -> UnboundedReceiver<Event<B::Output>> {
        let (sender, events) = unbounded();
        let asker = sender.clone();
        work.known.wait_with(Some(Box::new(move |needs| {
            let (reply, response) = mpsc::sync_channel(1);
            let sent = asker.unbounded_send(Event::Fetch(needs, reply));
            sent.map_err(|_| gone())?;
            response.recv().unwrap_or_else(|_| Err(gone()))
        })));
        work.known.forget_inline_reads();
        work.known.scans = self.snapshot_scans(&work.known.view, job);
        if let Some(scans) = work.known.scans.as_mut().filter(|_| job.body.writes()) {
            scans.quota().lift();
        }
        let (job, partitions) = (Arc::clone(job), self.partitions());
        let budget = Budget::until(Arc::clone(&job.bounds.cancel));
        let budget = budget.with_results(self.config.limits.bytes);
        let budget = budget.with_overtime(job.bounds.overtime.clone());
        self.env.run_on_thread(Box::new(move || {
            let budget = budget.with_lock_timeout(lock_timeout.clone());
            let mut result = job.run(&mut work, partitions, budget);
            lock_timeout.end_run();
            if let Some(mut scans) = work.known.scans.take() {
                let finished = scans.finish();
                result = result.and_then(|output| finished.map(|()| output));
            }
            work.known.wait_with(None);
            // The statement may have been given up.
            let _ = sender.unbounded_send(Event::Done(Box::new(work), result));
        }));
        events
    }

    /// A statement on a snapshot scans inside the partitions, if [`Body::pushes_down`] allows it.
    fn snapshot_scans<B: Body>(&self, view: &View, job: &Job<B>) -> Option<Box<dyn SnapshotScans>> {
        let View::Snapshot(at) = view else {
            return None;
        };
        if !job.body.pushes_down() {
            return None;
        }
        let source = |group: &u32| Some((*group, at.sources.get(group)?.clone()));
        let sources = job.scope.iter().map(source).collect::<Option<_>>()?;
        let cancel = Arc::clone(&job.bounds.cancel);
        self.env.snapshot_scans(
            Fresh {
                ts: at.ts,
                sources,
                open: at.open.clone(),
            },
            cancel,
        )
    }

    /// None if the thread is gone.
    async fn next_event<T>(&self, events: &mut UnboundedReceiver<Event<T>>) -> Option<Event<T>> {
        let mut event = None;
        let wait = async { event = events.next().await };
        self.env.await_thread(wait.boxed_local()).await;
        event
    }
}
