//! A worker: takes tasks of one key, runs them, finishes them, and shows that it lives.
//!
//! A task's command is `spin D` (keep a core busy for D milliseconds, for benchmarks), empty (nothing to do), or a line for
//! `sh -c`. A task may be started more than once: those of a worker that is reaped run elsewhere. It is finished exactly once:
//! only the worker it belongs to at that time can finish it.
//!
//! While it has free slots, one pull of it waits in the database, until a task is submitted or placed on it. On a kernel
//! cluster that is parked at the leader. After a whole pull without a task, the worker becomes `quiet` there.
//!
//! Every worker also reaps the dead ones of its key, so no further process is needed for a killed worker's tasks to be
//! scheduled again. While the database cannot be reached nobody is seen, and nobody is reaped for it: what runs goes on, and is
//! reported when it can be.

mod execute;
mod quiet;

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dbos_client::{Class, Error, Result};
use futures::future::OptionFuture;
use tokio::sync::{oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::MissedTickBehavior;

use crate::runner::{Deadline, Runners};
use crate::{NOT_THERE, Registration, Scheduler, Task};
use execute::{Supervision, execute};
use quiet::Quiet;

/// Exit code of a task that could not be started.
pub const EXIT_NOT_STARTED: i32 = 127;
/// A task that signal N ended has this exit code plus N.
pub const EXIT_SIGNALLED: i32 = 128;
/// The SQLSTATE with which a worker ends if a live process has its id.
pub const ID_TAKEN: &str = sqlstate::DUPLICATE_OBJECT;

/// How often a worker shows its runners that it is neither dead nor suspended.
const RENEW_INTERVAL: Duration = Duration::from_millis(250);

/// After a pull that came back early without a task. Rows that somebody keeps locked would be asked for again and again.
const PAUSE: Duration = Duration::from_millis(5);

/// On PostgreSQL, which does not notice that a process or a connection is gone, a pull of it goes on. It ends when it finds no
/// worker, or one without slots, and looks every few milliseconds: nobody registers under the same id, or resumes, before.
const PULLS_END: Duration = Duration::from_millis(50);

/// Between reports of a task's end that the database does not hear.
const REPORT_AGAIN: Duration = Duration::from_millis(250);

/// How a worker runs.
#[derive(Clone, Debug)]
pub struct Options {
    pub registration: Registration,
    /// How long one pull waits in the database; below the server's statement timeout. On PostgreSQL a dead worker may get a
    /// task for so long; it is given back when that worker's id is reaped or registered again.
    pub wait: Duration,
    pub heartbeat: Duration,
    /// A worker not seen for this long, by one that was, is reaped; several heartbeats.
    pub dead_after: Duration,
    /// Is told, once until the next heartbeat that is heard, that the database does not answer; the worker keeps trying.
    pub on_silence: fn(&Error),
}

impl Options {
    pub fn new(registration: Registration) -> Self {
        Self {
            registration,
            wait: Duration::from_secs(5),
            heartbeat: Duration::from_secs(1),
            dead_after: Duration::from_secs(5),
            on_silence: |error| tracing::warn!(%error, "the worker goes on"),
        }
    }
}

/// What a worker did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub finished: u64,
    /// Run, but no longer this worker's when it was done, or not reported before this worker ended.
    pub lost: u64,
    /// Registrations after the first.
    pub registered_again: u64,
}

/// Runs until `shutdown` resolves, then takes no more tasks and lets those in hand end; at once if there are none. Errors of
/// class `Request` and `Environment` end it; others are waited out. Dropping the future ends the tasks in hand.
pub async fn run(
    scheduler: &Scheduler,
    options: &Options,
    shutdown: impl Future<Output = ()>,
) -> Result<Report> {
    work(scheduler, options, None, shutdown).await
}

/// As [`run`], with each task under a runner. If this process is killed or suspended, its tasks end
/// before another worker can reap it.
pub async fn run_supervised(
    scheduler: &Scheduler,
    options: &Options,
    runners: Runners,
    shutdown: impl Future<Output = ()>,
) -> Result<Report> {
    // The last heartbeat may be one interval older than the last renewal.
    let duration = options.dead_after.saturating_sub(options.heartbeat * 3 / 2);
    let (lease, receiver) = watch::channel(Deadline::now().plus(duration));
    let renew = async {
        loop {
            dbos_client::periods::next(RENEW_INTERVAL).await;
            lease.send_replace(Deadline::now().plus(duration));
        }
    };
    tokio::select! {
        biased;
        never = renew => never,
        report = work(scheduler, options, Some((runners, receiver)), shutdown) => report,
    }
}

async fn work(
    scheduler: &Scheduler,
    options: &Options,
    supervision: Option<Supervision>,
    shutdown: impl Future<Output = ()>,
) -> Result<Report> {
    let mut shutdown = pin!(shutdown);
    join(scheduler, options).await?;
    let mut worker = Worker::new(scheduler, options, supervision);
    let checked = worker.check_in().await;
    checked.or_else(|error| worker.waited_out(error))?;
    let mut heartbeat = tokio::time::interval(options.heartbeat);
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Skip);
    heartbeat.reset_after(dbos_client::periods::rest(options.heartbeat));
    while !worker.is_stopping() || !worker.running.is_empty() {
        worker.pull();
        let done = tokio::select! {
            biased;
            () = &mut shutdown, if !worker.is_stopping() => {
                worker.stopping.store(true, Ordering::Relaxed);
                worker.take_no_more().await
            }
            _ = heartbeat.tick() => worker.show_life().await,
            Some(()) = OptionFuture::from(worker.quiet.as_mut().map(Quiet::await_task)) => {
                worker.quiet = None;
                worker.busy_at = Instant::now();
                Ok(())
            }
            Some(done) = worker.running.join_next(), if !worker.running.is_empty() => worker.finished(done).await,
            Some(tasks) = worker.pulling.join_next(), if !worker.pulling.is_empty() => worker.start(tasks).await,
        };
        // What was not done is tried again with the next heartbeat.
        done.or_else(|error| worker.waited_out(error))?;
    }
    // No task may be placed on a worker that is gone; what it got meanwhile, by a pull that still waits too, waits again.
    let Registration { key, worker_id, .. } = options.registration;
    scheduler.leave(key, worker_id).await?;
    Ok(worker.report)
}

/// Registers, and gives back the tasks of an earlier life. If that is none, but another process of the same id, they would run
/// twice: a row that is there must not show life for two heartbeats.
async fn join(scheduler: &Scheduler, options: &Options) -> Result<()> {
    let Registration { key, worker_id, .. } = options.registration;
    let silence = options.heartbeat * 2;
    if scheduler.expire_if_silent(key, worker_id, silence).await? {
        tokio::time::sleep(PULLS_END).await;
    }
    if scheduler.join(&options.registration).await? {
        return Ok(());
    }
    let message = format!("worker {worker_id} of key {key} is another process, which lives");
    Err(Error::request(message)
        .sqlstate_is(ID_TAKEN)
        .hint("give this one an id of its own"))
}

/// The tasks that a pull brought.
type Pulled = Result<Result<Vec<Task>>, tokio::task::JoinError>;
/// Whether the task was still ours when it was reported. `None`: its runner has killed it.
type Finished = Result<Result<Option<bool>>, tokio::task::JoinError>;

/// A task that runs or is being reported.
struct InHand {
    id: i64,
    handle: AbortHandle,
    /// Dropping it stops the task's processes.
    cancel: Option<oneshot::Sender<()>>,
}

/// What a worker is to the database, as far as it knows.
enum Standing {
    Registered,
    /// Tasks may be running in its name that it never heard of: nothing is asked for until they are given back.
    Unsure,
    /// Its tasks are others'.
    Reaped,
}

struct Worker<'a> {
    scheduler: &'a Scheduler,
    options: &'a Options,
    supervision: Option<Supervision>,
    running: JoinSet<Result<Option<bool>>>,
    /// Ids of what runs or is being reported, and of some that are done.
    in_hand: Vec<InHand>,
    /// At most one pull, a task of its own: what it holds of the client must not wait for what this worker does meanwhile.
    pulling: JoinSet<Result<Vec<Task>>>,
    standing: Standing,
    quiet: Option<Quiet>,
    /// When it last had a task, or tried to become quiet.
    busy_at: Instant,
    /// Reports of tasks look at it, too.
    stopping: Arc<AtomicBool>,
    /// The database knows that we take no more.
    drained: bool,
    /// When the last heartbeat was sent that was answered.
    heard_at: Instant,
    /// Who was away together with the database has until then to come back.
    reap_from: Instant,
    silence_told: bool,
    report: Report,
}

impl<'a> Worker<'a> {
    fn new(
        scheduler: &'a Scheduler,
        options: &'a Options,
        supervision: Option<Supervision>,
    ) -> Self {
        let now = Instant::now();
        Self {
            scheduler,
            options,
            supervision,
            running: JoinSet::new(),
            in_hand: Vec::new(),
            pulling: JoinSet::new(),
            standing: Standing::Registered,
            quiet: None,
            busy_at: now,
            stopping: Arc::default(),
            drained: false,
            heard_at: now,
            reap_from: now + options.dead_after,
            silence_told: false,
            report: Report::default(),
        }
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Asks for tasks for the free slots, unless it has, or should not.
    fn pull(&mut self) {
        let Registration {
            key,
            worker_id,
            slots,
            ..
        } = self.options.registration;
        let running = i32::try_from(self.running.len()).unwrap_or(i32::MAX);
        let free = slots.saturating_sub(running);
        let registered = matches!(self.standing, Standing::Registered);
        let is_waiting = !self.pulling.is_empty() || self.quiet.is_some();
        if self.is_stopping() || !registered || free <= 0 || is_waiting {
            return;
        }
        let (scheduler, wait) = (self.scheduler.clone(), self.options.wait);
        self.pulling.spawn(async move {
            let tasks = scheduler.pull(key, worker_id, free, wait).await?;
            if tasks.is_empty() {
                tokio::time::sleep(PAUSE).await;
            }
            Ok(tasks)
        });
    }

    /// Runs what was pulled.
    async fn start(&mut self, pulled: Pulled) -> Result<()> {
        let Registration { key, worker_id, .. } = self.options.registration;
        let tasks = match pulled {
            Ok(Ok(tasks)) => tasks,
            Ok(Err(error)) if error.sqlstate() == Some(NOT_THERE) => {
                return self.register_again().await;
            }
            Ok(Err(error)) if !error.is_unknown() => return Err(error),
            _ => return self.give_back_unheard().await,
        };
        if !tasks.is_empty() || !self.running.is_empty() {
            self.busy_at = Instant::now();
        } else if self.busy_at.elapsed() >= self.options.wait {
            self.busy_at = Instant::now();
            self.quiet = Quiet::begin(self.scheduler, self.options).await;
        }
        self.in_hand.retain(|task| !task.handle.is_finished());
        for task in tasks {
            let (id, scheduler) = (task.task_id, self.scheduler.clone());
            let stopping = self.stopping.clone();
            let (cancel, cancelled) = oneshot::channel();
            let execution = execute(task, self.supervision.clone(), cancelled);
            let handle = self.running.spawn(async move {
                let Some(exit_code) = execution.await else {
                    return Ok(None);
                };
                // Until it is heard: it would run once more. A worker that ends does not wait for a database that is gone.
                loop {
                    match scheduler.finish(key, worker_id, id, exit_code).await {
                        Err(error) if may_pass(&error) && !stopping.load(Ordering::Relaxed) => {
                            tokio::time::sleep(REPORT_AGAIN).await;
                        }
                        told => return told.map(Some),
                    }
                }
            });
            let cancel = Some(cancel);
            self.in_hand.push(InHand { id, handle, cancel });
        }
        Ok(())
    }

    /// Before the tasks in hand end: others wait for another worker, and the pull under way comes back. What it has got in
    /// the last moment is in hand.
    async fn take_no_more(&mut self) -> Result<()> {
        let Registration { key, worker_id, .. } = self.options.registration;
        if self.running.is_empty() {
            return Ok(());
        }
        self.scheduler.drain(key, worker_id).await?;
        self.drained = true;
        Ok(())
    }

    async fn finished(&mut self, finished: Finished) -> Result<()> {
        match finished {
            Ok(Ok(Some(true))) => self.report.finished += 1,
            Ok(Ok(Some(false))) => self.report.lost += 1,
            Ok(Ok(None)) => {
                self.report.lost += 1;
                self.give_back_unheard().await?;
            }
            // This worker ends: if the task is not finished, leaving gives it back.
            Ok(Err(error)) => {
                self.report.lost += 1;
                return Err(error);
            }
            // A task that panicked never reported.
            Err(error) if error.is_panic() => self.give_back_unheard().await?,
            Err(_) => {}
        }
        Ok(())
    }

    async fn show_life(&mut self) -> Result<()> {
        match self.standing {
            Standing::Registered => {}
            Standing::Unsure => return self.give_back_unheard().await,
            Standing::Reaped => return self.register_again().await,
        }
        if self.is_stopping() && !self.drained {
            let told = self.take_no_more().await;
            told.or_else(|error| self.waited_out(error))?;
        }
        let Registration { key, worker_id, .. } = self.options.registration;
        let (now, dead_after) = (Instant::now(), self.options.dead_after);
        // The database may have been away, and this worker be the first that is back: others were not seen either.
        if now - self.heard_at > dead_after / 2 {
            self.reap_from = now + dead_after;
        }
        if let Some(quiet) = &mut self.quiet
            && quiet.beat(self.scheduler, self.options).await
        {
            self.heard_at = now;
            return Ok(());
        }
        let was_quiet = self.quiet.take().is_some();
        // An outage may have held that heartbeat up.
        if now.elapsed() > dead_after / 2 {
            self.reap_from = Instant::now() + dead_after;
        }
        let dead_after_s = (now >= self.reap_from).then_some(dead_after.as_secs_f64());
        let heartbeat = self.scheduler.heartbeat(key, worker_id, dead_after_s);
        let Some(released) = heartbeat.await? else {
            return self.register_again().await;
        };
        if released > 0 {
            tracing::info!(released, "tasks of dead workers wait again");
        }
        if was_quiet || !self.running.is_empty() || now - self.heard_at > dead_after / 2 {
            self.check_in().await?;
        }
        self.heard_at = now;
        self.silence_told = false;
        Ok(())
    }

    /// Stops the tasks that were cancelled or deleted.
    async fn check_in(&mut self) -> Result<()> {
        let Registration { key, worker_id, .. } = self.options.registration;
        let tasks = self.tasks_in_hand();
        let gone = self.scheduler.check_in(key, worker_id, &tasks).await?;
        for task in &mut self.in_hand {
            task.cancel = task.cancel.take().filter(|_| !gone.contains(&task.id));
        }
        Ok(())
    }

    fn tasks_in_hand(&mut self) -> Vec<i64> {
        self.in_hand.retain(|task| !task.handle.is_finished());
        self.in_hand.iter().map(|task| task.id).collect()
    }

    /// What the database has this worker run waits again, but for what it has in hand.
    async fn give_back_unheard(&mut self) -> Result<()> {
        self.standing = Standing::Unsure;
        let Registration {
            key,
            worker_id,
            slots,
            ..
        } = self.options.registration;
        // A pull that waits, perhaps on a connection that is lost, comes back then, and takes nothing.
        self.scheduler.drain(key, worker_id).await?;
        while self.pulling.join_next().await.is_some() {}
        tokio::time::sleep(PULLS_END).await;
        let slots = if self.is_stopping() { 0 } else { slots };
        let tasks = self.tasks_in_hand();
        let resumed = self.scheduler.resume(key, worker_id, slots, &tasks);
        if resumed.await?.is_none() {
            return self.register_again().await;
        }
        self.standing = Standing::Registered;
        Ok(())
    }

    /// Drops what is running: with the registration it is given back and will be run again.
    async fn register_again(&mut self) -> Result<()> {
        self.standing = Standing::Reaped;
        self.running.shutdown().await;
        // A pull that came behind the registration would take tasks that nobody hears of. One that waits, perhaps on a
        // connection that is lost, ends when the worker is gone.
        let Registration { key, worker_id, .. } = self.options.registration;
        self.scheduler.leave(key, worker_id).await?;
        while self.pulling.join_next().await.is_some() {}
        tokio::time::sleep(PULLS_END).await;
        self.scheduler.register(&self.options.registration).await?;
        self.standing = Standing::Registered;
        self.report.registered_again += 1;
        self.check_in().await
    }

    /// What a new attempt may cure is told; anything else ends the worker.
    fn waited_out(&mut self, error: Error) -> Result<()> {
        if !may_pass(&error) {
            return Err(error);
        }
        if !std::mem::replace(&mut self.silence_told, true) {
            (self.options.on_silence)(&error);
        }
        Ok(())
    }
}

/// A new attempt may cure it.
pub(crate) fn may_pass(error: &Error) -> bool {
    matches!(error.class(), Class::Retry | Class::Unknown)
}
