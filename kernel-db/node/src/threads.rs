//! The two threads beside the core: the log writer and the apply thread.
//!
//! Each takes everything that waits, does it as one piece of work, and reports back. The core never waits for them: the
//! job queues are bounded well above what replicas may have in flight, and reports go through a channel that cannot be
//! full, since each report answers a job.
//!
//! What need not be synced is appended in place, on the core, while nobody else is at the log: two wake-ups cost more than
//! the write. The log writer then syncs it in the background. An error here must stop the process: a failed fsync may have lost what it was
//! asked to keep, and a replica that skips an entry is no replica (I7).

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crossbeam::channel::{Receiver, Sender, TryRecvError, bounded};
use tokio::sync::mpsc::UnboundedSender;

use super::State;
use super::group_commit::GroupCommit;
use super::run::shorten_slices;
use kernel_base::error::{Error, Result, panic_text};
use kernel_replication::partition::apply::{self, AppliedReport, ApplyJob};
use kernel_storage::{LogStore, LogWrite};

/// Jobs waiting for one thread. Replicas bound what they have in flight far below it.
const JOBS_MAX: usize = 65_536;

/// How often the log is synced in the background while durability is `memory`.
const BACKGROUND_SYNC: Duration = Duration::from_millis(200);

/// Apply begins a round once in so long, unless somebody waits for it: with more entries at a time, more of its rows are in the
/// processor's caches.
const APPLY_PAUSE: Duration = Duration::from_millis(20);

/// What the threads tell the core.
pub enum Report {
    /// Group and token of each job of one append. Together, so that the core is woken once.
    Persisted(Vec<(u32, u64)>),
    Applied {
        group: u32,
        report: AppliedReport,
    },
    /// The process must end.
    Fatal(Error),
}

/// For the log writer.
pub struct WriteJob {
    pub group: u32,
    pub token: u64,
    pub write: LogWrite,
    pub sync: bool,
}

/// What the core and the log writer tell each other beside the queue.
#[derive(Default)]
struct LogState {
    /// Something is appended and not synced.
    unsynced: AtomicBool,
    /// Work under way at the log, beside queued jobs, for which an append in place would have to wait.
    busy: AtomicUsize,
}

/// While it lives nothing is appended in place.
pub struct LogBusy(Arc<LogState>);

impl LogBusy {
    fn new(state: &Arc<LogState>) -> Self {
        state.busy.fetch_add(1, Ordering::AcqRel);
        Self(Arc::clone(state))
    }
}

impl Drop for LogBusy {
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The threads and their queues; dropping it lets them finish what waits, and joins them.
pub struct Threads {
    log: Arc<dyn LogStore>,
    state: Arc<LogState>,
    /// Jobs of the log writer whose reports the core has not taken.
    queued: Cell<usize>,
    /// Apply is not to wait for more entries. A flag: a wake-up alone may be taken for that of its queue.
    hurried: Arc<AtomicBool>,
    writes: Option<Sender<WriteJob>>,
    applies: Option<Sender<(Arc<State>, ApplyJob)>>,
    /// Log writer, apply.
    joins: Vec<JoinHandle<()>>,
}

impl Threads {
    /// `round`: of group commit, or zero.
    pub fn start(
        log: Arc<dyn LogStore>,
        round: Duration,
        reports: UnboundedSender<Report>,
    ) -> Result<Self> {
        let (writes, write_jobs) = bounded(JOBS_MAX);
        let (applies, apply_jobs) = bounded(JOBS_MAX);
        let (write_reports, fatal) = (reports.clone(), reports.clone());
        let state: Arc<LogState> = Arc::default();
        let (writer_log, writer_state) = (Arc::clone(&log), Arc::clone(&state));
        let hurried: Arc<AtomicBool> = Arc::default();
        let apply_hurried = Arc::clone(&hurried);
        let spawn = |name: &'static str, body: Box<dyn FnOnce() + Send>| {
            let fatal = fatal.clone();
            std::thread::Builder::new()
                .name(name.to_string())
                .spawn(move || report_panic(name, body, &fatal))
                .map_err(|e| Error::new("58000", format!("cannot start thread {name}: {e}")))
        };
        let joins = vec![
            spawn(
                "log-writer",
                Box::new(move || {
                    shorten_slices("log-writer");
                    write_loop(
                        &*writer_log,
                        &writer_state,
                        GroupCommit::new(round),
                        &write_jobs,
                        &write_reports,
                    );
                }),
            )?,
            spawn(
                "apply",
                Box::new(move || apply_loop(&apply_jobs, &apply_hurried, &reports)),
            )?,
        ];
        Ok(Self {
            log,
            state,
            queued: Cell::new(0),
            hurried,
            writes: Some(writes),
            applies: Some(applies),
            joins,
        })
    }

    /// Writes all of `jobs`, in place or by the log writer, whose reports come through the channel. Returns the report of
    /// what is done already.
    pub fn write(&self, jobs: Vec<WriteJob>) -> Option<Report> {
        // Behind what is queued, so that a group's writes keep their order.
        let in_place = self.queued.get() == 0
            && self.state.busy.load(Ordering::Acquire) == 0
            && jobs.iter().all(|job| !job.sync);
        if !in_place {
            self.queued.set(self.queued.get() + jobs.len());
            let queue = self.writes.as_ref()?;
            for job in jobs {
                // The receiver goes away only after it has reported a fatal error, which ends the process.
                let _ = queue.send(job);
            }
            self.wake_writer();
            return None;
        }
        let (writes, report) = split(jobs);
        let append = || self.log.append(writes, false);
        let error = match std::panic::catch_unwind(AssertUnwindSafe(append)) {
            Ok(Ok(())) => {
                if !self.state.unsynced.swap(true, Ordering::AcqRel) {
                    self.wake_writer();
                }
                return Some(report);
            }
            Ok(Err(error)) => error,
            Err(panic) => panicked("core", &*panic),
        };
        Some(Report::Fatal(error))
    }

    /// It does not wait on its queue, where it would spin first, and be woken by the first job of several.
    fn wake_writer(&self) {
        if let Some(writer) = self.joins.first() {
            writer.thread().unpark();
        }
    }

    /// The log writer's report of so many jobs was taken.
    pub fn written(&self, jobs: usize) {
        self.queued.set(self.queued.get().saturating_sub(jobs));
    }

    /// For work at the log that may take long.
    pub fn log_busy(&self) -> LogBusy {
        LogBusy::new(&self.state)
    }

    /// `store` is the job's group's.
    pub fn apply(&self, store: &Arc<State>, job: ApplyJob) {
        if let Some(queue) = &self.applies {
            let _ = queue.send((Arc::clone(store), job));
        }
    }

    /// Somebody waits for what was given to apply: it is not to wait for more.
    pub fn hurry(&self) {
        self.hurried.store(true, Ordering::Release);
        if let Some(apply) = self.joins.last() {
            apply.thread().unpark();
        }
    }

    /// Lets the threads finish what waits and joins them.
    pub fn stop(&mut self) {
        self.writes = None;
        self.applies = None;
        self.wake_writer();
        for join in self.joins.drain(..) {
            if join.join().is_err() {
                tracing::error!("a background thread panicked");
            }
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.stop();
    }
}

/// raft-engine panics when fdatasync fails. A node without one of its threads would go on leading and never commit.
fn report_panic(name: &str, body: Box<dyn FnOnce() + Send>, fatal: &UnboundedSender<Report>) {
    let Err(panic) = std::panic::catch_unwind(AssertUnwindSafe(body)) else {
        return;
    };
    let _ = fatal.send(Report::Fatal(panicked(name, &*panic)));
}

pub fn panicked(name: &str, panic: &(dyn Any + Send)) -> Error {
    Error::new("58030", format!("thread {name}: {}", panic_text(panic)))
}

/// What is to be appended, and the report that it is.
fn split(jobs: Vec<WriteJob>) -> (Vec<LogWrite>, Report) {
    let parts = |job: WriteJob| (job.write, (job.group, job.token));
    let (writes, done) = jobs.into_iter().map(parts).unzip();
    (writes, Report::Persisted(done))
}

/// One append and one fdatasync for everything that waits, of all groups.
fn write_loop(
    log: &dyn LogStore,
    state: &Arc<LogState>,
    mut commit: GroupCommit,
    jobs: &Receiver<WriteJob>,
    reports: &UnboundedSender<Report>,
) {
    let mut synced = Instant::now();
    loop {
        let mut written = Ok(());
        match jobs.try_recv() {
            Ok(first) => {
                // Not parked: jobs that come meanwhile are to share this append, not to wake it.
                std::thread::sleep(commit.rest(Instant::now()));
                let all: Vec<_> = std::iter::once(first).chain(jobs.try_iter()).collect();
                let sync = all.iter().any(|job| job.sync);
                commit.begins(Instant::now(), all.len());
                let (writes, report) = split(all);
                // Before the append: what is appended in place meanwhile may not be covered.
                state.unsynced.store(!sync, Ordering::Release);
                written = log
                    .append(writes, sync)
                    .map(|()| drop(reports.send(report)));
                if sync {
                    synced = Instant::now();
                }
            }
            Err(TryRecvError::Empty) => match state.unsynced.load(Ordering::Acquire) {
                true => std::thread::park_timeout(BACKGROUND_SYNC.saturating_sub(synced.elapsed())),
                false => std::thread::park(),
            },
            Err(TryRecvError::Disconnected) => break,
        }
        // Under steady load nothing times out: the background sync is due all the same, behind the reports.
        let unsynced = state.unsynced.load(Ordering::Acquire);
        if written.is_ok() && unsynced && synced.elapsed() >= BACKGROUND_SYNC {
            written = sync_now(log, state);
            synced = Instant::now();
        }
        if let Err(error) = written {
            let _ = reports.send(Report::Fatal(error));
            return;
        }
    }
    if let Err(error) = sync_now(log, state) {
        let _ = reports.send(Report::Fatal(error));
    }
}

/// Syncs what is appended, if that was not done.
fn sync_now(log: &dyn LogStore, state: &Arc<LogState>) -> Result<()> {
    let _busy = LogBusy::new(state);
    // Before the sync: what is appended in place meanwhile may not be covered, and sets it again.
    if state.unsynced.swap(false, Ordering::AcqRel) {
        log.append(Vec::new(), true)?;
    }
    Ok(())
}

/// One atomic write for everything that waits of one group.
fn apply_loop(
    jobs: &Receiver<(Arc<State>, ApplyJob)>,
    hurried: &AtomicBool,
    reports: &UnboundedSender<Report>,
) {
    let mut next = Instant::now();
    while let Ok(first) = jobs.recv() {
        rest_until(next, hurried);
        next = Instant::now() + APPLY_PAUSE;
        let mut merged: BTreeMap<u32, (Arc<State>, ApplyJob)> = BTreeMap::new();
        for (store, job) in std::iter::once(first).chain(jobs.try_iter()) {
            match merged.get_mut(&job.group) {
                Some((_, waiting)) => waiting.merge(job),
                None => {
                    merged.insert(job.group, (store, job));
                }
            }
        }
        for (group, (store, job)) in merged {
            let report = match apply::run(&*store, job) {
                Ok(report) => Report::Applied { group, report },
                // A replica that was dropped meanwhile is to go.
                Err(_) if store.is_doomed() => continue,
                Err(error) => Report::Fatal(error),
            };
            let fatal = matches!(report, Report::Fatal(_));
            let _ = reports.send(report);
            if fatal {
                return;
            }
        }
    }
}

/// Ends early by `Threads::hurry`, also by one that came before.
fn rest_until(end: Instant, hurried: &AtomicBool) {
    while !hurried.swap(false, Ordering::AcqRel)
        && let Some(rest) = end.checked_duration_since(Instant::now())
    {
        std::thread::park_timeout(rest);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use raft::eraftpb::{Entry, HardState};
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;
    use kernel_storage::StateStore;
    use kernel_storage::format::Identity;
    use kernel_storage::memory::MemLog;
    use kernel_storage::rocks::RocksShared;

    fn job(token: u64, sync: bool) -> WriteJob {
        let mut entry = Entry::default();
        (entry.index, entry.term) = (token, 1);
        let write = LogWrite {
            group: 1,
            entries: vec![entry],
            ..LogWrite::default()
        };
        WriteJob {
            group: 1,
            token,
            write,
            sync,
        }
    }

    fn start() -> (Arc<MemLog>, Threads, UnboundedReceiver<Report>) {
        let log = Arc::new(MemLog::new());
        let (sender, reports) = unbounded_channel();
        let threads = Threads::start(
            Arc::clone(&log) as Arc<dyn LogStore>,
            Duration::ZERO,
            sender,
        )
        .unwrap();
        (log, threads, reports)
    }

    fn tokens(report: Option<Report>) -> Vec<u64> {
        match report {
            Some(Report::Persisted(jobs)) => jobs.iter().map(|(_, token)| *token).collect(),
            _ => panic!("another report"),
        }
    }

    #[test]
    fn what_need_not_be_synced_is_appended_at_once_and_synced_in_the_background() {
        let (log, threads, _reports) = start();
        for index in 1..=3 {
            let done = threads.write(vec![job(index, false)]);
            assert_eq!(tokens(done), [index]);
            assert_eq!(log.term_of(1, index, false), Some(1));
        }
        let until = Instant::now() + 50 * BACKGROUND_SYNC;
        while log.term_of(1, 3, true).is_none() {
            assert!(Instant::now() < until, "nobody syncs it");
            std::thread::sleep(BACKGROUND_SYNC / 10);
        }
    }

    #[test]
    fn behind_a_queued_write_all_are_queued_and_keep_their_order() {
        let (log, threads, mut reports) = start();
        assert!(threads.write(vec![job(1, true)]).is_none());
        // The log refuses a hole: in place this could come too early.
        assert!(threads.write(vec![job(2, false)]).is_none());
        let mut written = Vec::new();
        while written.len() < 2 {
            written.extend(tokens(reports.blocking_recv()));
        }
        assert_eq!(written, [1, 2]);
        threads.written(2);
        assert_eq!(log.term_of(1, 1, true), Some(1));
        assert_eq!(tokens(threads.write(vec![job(3, false)])), [3]);
    }

    #[test]
    fn nothing_is_appended_in_place_while_the_log_is_busy() {
        let (_log, threads, mut reports) = start();
        let busy = threads.log_busy();
        assert!(threads.write(vec![job(1, false)]).is_none());
        assert_eq!(tokens(reports.blocking_recv()), [1]);
        threads.written(1);
        drop(busy);
        assert_eq!(tokens(threads.write(vec![job(2, false)])), [2]);
    }

    #[test]
    fn jobs_that_wait_share_a_sync_and_the_next_one_comes_a_round_later() {
        const ROUND: Duration = Duration::from_millis(100);
        let (log, state) = (MemLog::new(), Arc::default());
        let (sender, mut reports) = unbounded_channel();
        let (queue, jobs) = bounded(2);
        queue.send(job(1, true)).unwrap();
        queue.send(job(2, true)).unwrap();
        let began = Instant::now();
        std::thread::scope(|scope| {
            let writer =
                scope.spawn(|| write_loop(&log, &state, GroupCommit::new(ROUND), &jobs, &sender));
            let first = reports.blocking_recv();
            queue.send(job(3, true)).unwrap();
            drop(queue);
            writer.thread().unpark();
            assert_eq!(tokens(first), [1, 2]);
        });
        assert!(began.elapsed() >= ROUND);
        assert_eq!(tokens(reports.blocking_recv()), [3]);
        assert_eq!(log.term_of(1, 3, true), Some(1));
    }

    #[test]
    fn apply_is_hurried_though_the_wake_up_was_used_up() {
        let (hurried, end) = (
            AtomicBool::new(true),
            Instant::now() + Duration::from_secs(60),
        );
        rest_until(end, &hurried);
        assert!(Instant::now() < end);
        assert!(!hurried.into_inner(), "once");
    }

    /// As raft-engine when a file cannot be written.
    struct Broken;

    impl LogStore for Broken {
        fn append(&self, _: Vec<LogWrite>, _: bool) -> Result<()> {
            panic!("the disk is gone");
        }
        fn load(&self, _: u32) -> Result<(u64, u64, HardState)> {
            Ok((1, 0, HardState::default()))
        }
        fn member(&self, _: u32) -> Result<Option<u64>> {
            Ok(None)
        }
        fn entries(&self, _: u32, _: u64, _: u64, _: u64) -> Result<Vec<Entry>> {
            Ok(Vec::new())
        }
        fn truncate(&self, _: u32, _: u64) -> Result<()> {
            Ok(())
        }
        fn size_bytes(&self) -> u64 {
            0
        }
    }

    fn state(dir: &Path, group: u32) -> Arc<State> {
        let identity = Identity {
            cluster: 1,
            number: group,
        };
        let shared = RocksShared::new(1 << 20, 1 << 20);
        let dir = dir.join(group.to_string());
        Arc::new(State::open(&dir, &shared, identity).unwrap())
    }

    /// What the apply thread tells about entries, each of a group, with index and data.
    fn applied(jobs: &[(u32, &Arc<State>, u64, &'static [u8])]) -> UnboundedReceiver<Report> {
        let (sender, reports) = unbounded_channel();
        let (queue, waiting) = bounded(jobs.len());
        for &(group, store, index, data) in jobs {
            let mut entry = Entry::default();
            (entry.index, entry.term, entry.data) = (index, 1, data.into());
            let job = ApplyJob {
                group,
                entries: vec![entry],
                ..ApplyJob::default()
            };
            queue.send((Arc::clone(store), job)).unwrap();
        }
        drop(queue);
        apply_loop(&waiting, &AtomicBool::new(false), &sender);
        reports
    }

    /// Left out, it would make this replica another one than the others.
    #[test]
    fn i7_an_entry_that_cannot_be_applied_is_fatal() {
        let dir = tempfile::tempdir().unwrap();
        let store = state(dir.path(), 1);
        let mut reports = applied(&[(1, &store, 1, b"rubbish"), (1, &store, 2, b"")]);
        assert!(matches!(reports.blocking_recv(), Some(Report::Fatal(_))));
        assert!(reports.blocking_recv().is_none());
        assert_eq!(store.durable_index(), 0);
    }

    /// Its directory has another name, so that what it writes to the disk fails.
    #[test]
    fn a_dropped_replica_that_cannot_apply_stops_nobody() {
        let dir = tempfile::tempdir().unwrap();
        let (dropped, other) = (state(dir.path(), 1), state(dir.path(), 2));
        dropped.doom().unwrap();
        let mut reports = applied(&[(1, &dropped, 1, b"rubbish"), (2, &other, 1, b"")]);
        let report = reports.blocking_recv();
        assert!(matches!(report, Some(Report::Applied { group: 2, .. })));
        assert!(reports.blocking_recv().is_none());
    }

    #[test]
    fn a_log_that_breaks_in_place_is_fatal() {
        let (sender, _reports) = unbounded_channel();
        let threads = Threads::start(Arc::new(Broken), Duration::ZERO, sender).unwrap();
        let Some(Report::Fatal(error)) = threads.write(vec![job(1, false)]) else {
            panic!("not fatal");
        };
        assert!(error.message().contains("the disk is gone"));
    }
}
