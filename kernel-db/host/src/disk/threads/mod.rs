//! The threads beside the event loops: one log writer for the node, and an apply thread for each loop.
//!
//! Each takes everything that waits, does it as one piece of work, and reports back. The event loop
//! never waits for them: the job queues hold only what replicas may have in flight,
//! and reports go through a channel that cannot be full, since each report answers a job.
//!
//! What need not be synced is appended in place, on the event loop: two wake-ups cost more than the
//! write. Such an append never waits for a sync (`kernel_storage::overflow`). The log writer syncs
//! it in the background. An error here must stop the process: a failed fsync may have lost what it
//! was asked to keep, and a replica that skips an entry is no replica (I7). Damage in a state store
//! stops only that replica's apply, for good.

mod catch_up;
mod postponed;
mod reports;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crossbeam::channel::{Receiver, Sender, TryRecvError, unbounded};
use tokio::sync::mpsc::UnboundedSender;

use self::reports::Reporter;
use super::group_commit::GroupCommit;
use super::stalls::DiskWatch;
use crate::State;
use crate::process::shorten_slices;
use kernel_base::error::{Error, Result, panic_text};
use kernel_replication::partition::apply::{AppliedReport, ApplyJob};
use kernel_storage::{Appended, LogStore, LogWrite};

/// How often the log is synced in the background while durability is `memory`.
const BACKGROUND_SYNC: Duration = Duration::from_millis(200);

/// Apply begins a round once in so long, unless somebody waits for it: with more entries at a time, more of its rows are in the
/// processor's caches.
pub const APPLY_PAUSE: Duration = Duration::from_millis(20);

/// What the threads tell the event loop.
pub enum Report {
    /// Group and token of each job of one append. Together, so that the event loop is woken once.
    Persisted(Vec<(u32, u64)>),
    Applied {
        group: u32,
        report: AppliedReport,
    },
    /// The group's state store is damaged, and gets no further entry.
    Damaged {
        group: u32,
        error: Error,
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

impl WriteJob {
    /// False for votes and for a new leader's empty entry.
    fn has_data(&self) -> bool {
        self.write.entries.iter().any(|e| !e.data.is_empty())
    }
}

/// What the event loop and the log writer tell each other beside the queue.
#[derive(Default)]
struct LogState {
    /// Something is appended and not synced.
    unsynced: AtomicBool,
    /// Queued jobs with data, of all loops, that are not appended yet.
    unwritten: AtomicUsize,
    postponed: postponed::Jobs,
    disk: Arc<DiskWatch>,
}

/// The log writer and its queue. Dropping it lets the thread finish what waits, and joins it.
struct LogWriter {
    /// Each job comes with the index of its event loop.
    queue: Option<Sender<(usize, WriteJob)>>,
    thread: Option<JoinHandle<()>>,
}

impl LogWriter {
    /// It does not wait on its queue, where it would spin first, and be woken by the first job of several.
    fn wake(&self) {
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        self.queue = None;
        self.wake();
        join(self.thread.take());
    }
}

/// One event loop's access to the threads; dropping it lets them finish what waits, and joins them.
pub struct Threads {
    /// Of the event loop.
    index: usize,
    log: Arc<dyn LogStore>,
    state: Arc<LogState>,
    /// By group, the jobs of the log writer whose reports the event loop has not taken.
    queued: RefCell<BTreeMap<u32, usize>>,
    reporter: Arc<Reporter>,
    /// See [`Self::write_deferred`].
    is_deferring: Cell<bool>,
    /// Apply is not to wait for more entries. A flag: a wake-up alone may be taken for that of its queue.
    hurried: Arc<AtomicBool>,
    writer: Option<Arc<LogWriter>>,
    applies: Option<Sender<(Arc<State>, ApplyJob)>>,
    apply: Option<JoinHandle<()>>,
}

impl Threads {
    /// For a single event loop. `round`: of group commit, or zero.
    pub fn start(
        log: Arc<dyn LogStore>,
        round: Duration,
        reports: UnboundedSender<Report>,
    ) -> Result<Self> {
        Ok(Self::start_all(&log, round, vec![reports])?.remove(0))
    }

    /// For several event loops, each with its own channel of reports. There must be at least one.
    pub fn start_all(
        log: &Arc<dyn LogStore>,
        round: Duration,
        reports: Vec<UnboundedSender<Report>>,
    ) -> Result<Vec<Self>> {
        // Each replica bounds its own jobs. A bounded channel would allocate all its slots at once.
        let (queue, jobs) = unbounded();
        let state: Arc<LogState> = Arc::default();
        let reporter = |channel: &UnboundedSender<Report>| Arc::new(Reporter::new(channel.clone()));
        let reporters = Vec::from_iter(reports.iter().map(reporter));
        let shared = (Arc::clone(log), Arc::clone(&state), reporters.clone());
        let thread = spawn("log-writer", reports[0].clone(), move || {
            let (log, state, reports) = shared;
            shorten_slices("log-writer");
            write_loop(&*log, &state, GroupCommit::new(round), &jobs, &reports);
        })?;
        let writer = Arc::new(LogWriter {
            queue: Some(queue),
            thread: Some(thread),
        });
        let for_loop = |(index, reports): (usize, UnboundedSender<Report>)| {
            let (applies, jobs) = unbounded();
            let hurried: Arc<AtomicBool> = Arc::default();
            let (flag, disk) = (Arc::clone(&hurried), Arc::clone(&state.disk));
            let apply = spawn("apply", reports.clone(), move || {
                apply_loop(&jobs, &flag, &disk, &reports);
            })?;
            Ok(Self {
                index,
                log: Arc::clone(log),
                state: Arc::clone(&state),
                queued: RefCell::default(),
                reporter: Arc::clone(&reporters[index]),
                is_deferring: Cell::new(false),
                hurried,
                writer: Some(Arc::clone(&writer)),
                applies: Some(applies),
                apply: Some(apply),
            })
        };
        reports.into_iter().enumerate().map(for_loop).collect()
    }

    /// Writes all of `jobs`, in place or by the log writer, whose reports come through the channel. Returns the report of
    /// what is done already.
    pub fn write(&self, jobs: Vec<WriteJob>) -> Option<Report> {
        self.resume_reports();
        self.submit(jobs)
    }

    fn submit(&self, mut jobs: Vec<WriteJob>) -> Option<Report> {
        let writer = self.writer.as_ref()?;
        // A group's writes keep their order. I12: a decision must also stay behind a prepare that
        // any loop has queued for another group.
        let mut is_behind_data = self.state.unwritten.load(Ordering::Acquire) > 0;
        let mut queued = self.queued.borrow_mut();
        let mut must_wait = |job: &mut WriteJob| {
            let of_group = queued.entry(job.group).or_default();
            let waits = job.sync || is_behind_data || *of_group > 0;
            is_behind_data |= waits && job.has_data();
            *of_group += usize::from(waits);
            waits
        };
        let waiting: Vec<WriteJob> = jobs.extract_if(.., &mut must_wait).collect();
        let report = self.write_in_place(writer, &mut jobs);
        for job in &jobs {
            *queued.entry(job.group).or_default() += 1;
        }
        if !jobs.is_empty() || !waiting.is_empty() {
            let queue = writer.queue.as_ref()?;
            self.state.postponed.move_to(queue);
            for job in jobs.into_iter().chain(waiting) {
                self.state
                    .unwritten
                    .fetch_add(job.has_data().into(), Ordering::AcqRel);
                // The receiver goes away only after it has reported a fatal error, which ends the process.
                let _ = queue.send((self.index, job));
            }
            writer.wake();
        }
        report
    }

    /// Leaves the jobs in `jobs` if the log refuses them.
    fn write_in_place(&self, writer: &LogWriter, jobs: &mut Vec<WriteJob>) -> Option<Report> {
        if jobs.is_empty() {
            return None;
        }
        let taken = jobs.iter_mut().map(|job| std::mem::take(&mut job.write));
        let mut writes: Vec<LogWrite> = taken.collect();
        let _write = self.state.disk.writes.begin();
        let append = || self.log.try_append(&mut writes);
        let appended = std::panic::catch_unwind(AssertUnwindSafe(append))
            .unwrap_or_else(|panic| Err(panicked("core", &*panic)));
        match appended {
            Ok(Appended::Refused) => {
                for (job, write) in jobs.iter_mut().zip(writes) {
                    job.write = write;
                }
                None
            }
            Ok(appended) => {
                let was_unsynced = self.state.unsynced.swap(true, Ordering::AcqRel);
                if !was_unsynced || appended == Appended::Deferred {
                    writer.wake();
                }
                let done = jobs.drain(..).map(|job| (job.group, job.token));
                Some(Report::Persisted(done.collect()))
            }
            Err(error) => {
                jobs.clear();
                Some(Report::Fatal(error))
            }
        }
    }

    pub fn log(&self) -> Arc<dyn LogStore> {
        Arc::clone(&self.log)
    }

    pub fn disk_watch(&self) -> Arc<DiskWatch> {
        Arc::clone(&self.state.disk)
    }

    /// The log writer's report of these jobs was taken.
    pub fn written(&self, jobs: &[(u32, u64)]) {
        let mut queued = self.queued.borrow_mut();
        for (group, _) in jobs {
            if let Some(count) = queued.get_mut(group) {
                *count = count.saturating_sub(1);
            }
        }
    }

    /// `store` is the job's group's.
    pub fn apply(&self, store: &Arc<State>, job: ApplyJob) {
        if let Some(queue) = &self.applies {
            let _ = queue.send((Arc::clone(store), job));
        }
    }

    /// Somebody waits for what was given to apply: it is not to wait for more.
    pub fn hurry(&self) {
        // An idle thread leaves the flag set, so reads of an idle partition wake it only once.
        let is_new = !self.hurried.swap(true, Ordering::AcqRel);
        if let Some(apply) = self.apply.as_ref().filter(|_| is_new) {
            apply.thread().unpark();
        }
    }

    /// Lets the threads finish what waits and joins them. The last loop joins the log writer.
    pub fn stop(&mut self) {
        self.write_postponed();
        self.applies = None;
        self.writer = None;
        join(self.apply.take());
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.stop();
    }
}

/// raft-engine panics when fdatasync fails. A node without one of its threads would go on leading and never commit.
fn spawn(
    name: &'static str,
    fatal: UnboundedSender<Report>,
    body: impl FnOnce() + Send + 'static,
) -> Result<JoinHandle<()>> {
    let guarded = move || {
        if let Err(panic) = std::panic::catch_unwind(AssertUnwindSafe(body)) {
            let _ = fatal.send(Report::Fatal(panicked(name, &*panic)));
        }
    };
    let thread = std::thread::Builder::new().name(name.to_string());
    (thread.spawn(guarded)).map_err(|e| {
        Error::new(
            sqlstate::SYSTEM_ERROR,
            format!("cannot start thread {name}: {e}"),
        )
    })
}

fn join(thread: Option<JoinHandle<()>>) {
    if thread.is_some_and(|thread| thread.join().is_err()) {
        tracing::error!("a background thread panicked");
    }
}

pub fn panicked(name: &str, panic: &(dyn Any + Send)) -> Error {
    Error::new(
        sqlstate::IO_ERROR,
        format!("thread {name}: {}", panic_text(panic)),
    )
}

/// Appends the jobs in their order, and reports to each loop which of its jobs are done.
fn append(
    log: &dyn LogStore,
    state: &LogState,
    (jobs, sync): (Vec<(usize, WriteJob)>, bool),
    reports: &[Arc<Reporter>],
) -> Result<()> {
    let count = jobs.iter().filter(|(_, job)| job.has_data()).count();
    let mut done = vec![Vec::new(); reports.len()];
    let writes = jobs.into_iter().map(|(index, job)| {
        done[index].push((job.group, job.token));
        job.write
    });
    let _write = state.disk.writes.begin();
    log.append(writes.collect(), sync)?;
    state.unwritten.fetch_sub(count, Ordering::AcqRel);
    for (reports, done) in reports.iter().zip(done).filter(|(_, d)| !d.is_empty()) {
        reports.persisted(done);
    }
    Ok(())
}

/// One append and one fdatasync for everything that waits, of all groups.
fn write_loop(
    log: &dyn LogStore,
    state: &LogState,
    mut commit: GroupCommit,
    jobs: &Receiver<(usize, WriteJob)>,
    reports: &[Arc<Reporter>],
) {
    let mut synced = Instant::now();
    loop {
        let mut written = Ok(());
        match jobs.try_recv() {
            Ok(first) => {
                // Not parked: jobs that come meanwhile are to share this append, not to wake it.
                std::thread::sleep(commit.rest(Instant::now()));
                let all: Vec<_> = std::iter::once(first).chain(jobs.try_iter()).collect();
                let sync = all.iter().any(|(_, job)| job.sync);
                commit.begins(Instant::now(), all.iter().map(|(_, job)| job.group));
                // Before the append: what is appended in place meanwhile may not be covered.
                state.unsynced.store(!sync, Ordering::Release);
                written = append(log, state, (all, sync), reports);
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
        let _write = state.disk.writes.begin();
        written = written.and_then(|()| log.catch_up());
        // Under steady load nothing times out: the background sync is due all the same, behind the reports.
        let unsynced = state.unsynced.load(Ordering::Acquire);
        if written.is_ok() && unsynced && synced.elapsed() >= BACKGROUND_SYNC {
            written = sync_now(log, state);
            synced = Instant::now();
        }
        if let Err(error) = written {
            return report_fatal(reports, &error);
        }
    }
    if let Err(error) = sync_now(log, state) {
        report_fatal(reports, &error);
    }
}

/// To all loops, because some may have stopped.
fn report_fatal(reports: &[Arc<Reporter>], error: &Error) {
    for reports in reports {
        reports.send(Report::Fatal(error.clone()));
    }
}

/// Syncs what is appended, if that was not done.
fn sync_now(log: &dyn LogStore, state: &LogState) -> Result<()> {
    // Before the sync: what is appended in place meanwhile may not be covered, and sets it again.
    if state.unsynced.swap(false, Ordering::AcqRel) {
        log.sync()?;
    }
    Ok(())
}

/// Merges everything that waits of one group into one job.
fn apply_loop(
    jobs: &Receiver<(Arc<State>, ApplyJob)>,
    hurried: &AtomicBool,
    disk: &DiskWatch,
    reports: &UnboundedSender<Report>,
) {
    let mut next = Instant::now();
    let mut damaged: Vec<Weak<State>> = Vec::new();
    while let Ok(first) = jobs.recv() {
        rest_until(next, hurried);
        next = Instant::now() + APPLY_PAUSE;
        let mut merged: BTreeMap<u32, (Arc<State>, ApplyJob)> = BTreeMap::new();
        for (store, job) in std::iter::once(first).chain(jobs.try_iter()) {
            if damaged
                .iter()
                .any(|weak| weak.as_ptr() == Arc::as_ptr(&store))
            {
                continue;
            }
            match merged.get_mut(&job.group) {
                Some((_, waiting)) => waiting.merge(job),
                None => {
                    merged.insert(job.group, (store, job));
                }
            }
        }
        let _work = disk.state_work.begin();
        for (group, (store, job)) in merged {
            let report = match catch_up::run(&store, job) {
                Ok(report) => Report::Applied { group, report },
                // A replica that was dropped meanwhile is to go.
                Err(_) if store.is_doomed() => continue,
                Err(error) if error.sqlstate() == sqlstate::DATA_CORRUPTED => {
                    damaged.retain(|weak| weak.strong_count() > 0);
                    damaged.push(Arc::downgrade(&store));
                    Report::Damaged { group, error }
                }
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
    while !hurried.swap(false, Ordering::AcqRel) {
        let Some(rest) = end.checked_duration_since(Instant::now()) else {
            return;
        };
        std::thread::park_timeout(rest);
    }
}

#[cfg(test)]
mod tests;
