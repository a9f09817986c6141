//! One registration of a worker, from `sched.join` until it leaves or is lost.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dbos_client::{Error, Params, Result, first_field};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use super::attempt::{self, Context, Event};
use super::lease::Lease;
use super::login::{self, Logins};
use super::order::{AttemptId, Order};
use super::order_watch::OrderWatch;
use super::quiet::Quiet;
use super::{Mode, Options, is_refusal, log_once};
use crate::NOT_THERE;
use crate::jobs::Jobs;
use crate::runner::{Amendments, Cause, Deadline, Ended};

const SYNC_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// A busy worker gets its orders with each sync. Only an idle one waits for them.
const IDLE_AFTER: Duration = Duration::from_millis(5);
/// A worker without tasks tries to become quiet after this many syncs.
const IDLE_SYNCS: u32 = 4;
/// `sched.sync` returns at most this many orders.
const ORDERS_MAX: usize = 32;
const EVENTS_MAX: usize = 256;
/// How long a worker that stops tries to say so.
const FAREWELL: Duration = Duration::from_secs(2);
/// Devices are numbered only up to here, so that a huge count costs no memory.
const GPUS_MAX: u64 = 1024;

struct Running {
    stop: Option<oneshot::Sender<()>>,
    amendments: watch::Sender<Amendments>,
    is_service: bool,
    gpus: Vec<String>,
}

pub struct Session<'a> {
    options: &'a Options,
    context: Arc<Context>,
    worker_id: i32,
    /// The serial of the last order that was carried out.
    seen: i64,
    lease: Lease,
    running: HashMap<AttemptId, Running>,
    incoming: mpsc::UnboundedReceiver<Event>,
    unreported: Vec<Event>,
    orders: OrderWatch,
    /// `None` if the worker offers no GPU.
    free_gpus: Option<Vec<String>>,
    shards: Vec<i32>,
    draining: bool,
    finished: u64,
}

impl<'a> Session<'a> {
    pub fn new(jobs: &Jobs, options: &'a Options, worker_id: i32) -> Self {
        let lease = Lease::new();
        let (events, incoming) = mpsc::unbounded_channel();
        let given_name = options.offer.name.clone();
        let context = Context {
            jobs: jobs.clone(),
            runners: options.runners.clone(),
            host: options.offer.host.clone(),
            worker_name: given_name.unwrap_or_else(|| format!("worker-{worker_id}")),
            replica_defaults: options.replica_defaults.clone(),
            task_url: options.task_url.clone(),
            logins: Logins::new(worker_id),
            sandboxes: Default::default(),
            spare_mounts: Default::default(),
            attempts: Default::default(),
            has_provenance: tokio::sync::OnceCell::new(),
            lease: lease.subscribe(),
            events,
        };
        Self {
            options,
            context: Arc::new(context),
            worker_id,
            seen: 0,
            lease,
            running: HashMap::new(),
            incoming,
            unreported: Vec::new(),
            orders: OrderWatch::new(jobs, worker_id),
            free_gpus: options.offer.resources.get("gpu").map(|n| gpu_names(*n)),
            shards: options.offer.shards.clone(),
            draining: false,
            finished: 0,
        }
    }

    /// Returns the number of reported attempts. No process of the session is left by then.
    pub async fn run(mut self, mode: &mut watch::Receiver<Mode>) -> u64 {
        let (mut abort, options) = (mode.clone(), self.options);
        let (lease, context, worker_id) =
            (self.lease.clone(), self.context.clone(), self.worker_id);
        tokio::select! {
            () = self.work(mode) => {}
            never = lease.renew_when_late(&context.jobs, worker_id) => match never {},
            never = super::duties::run(&context) => match never {},
            never = super::usage::run(&context, options) => match never {},
            never = super::processes::run(&context, worker_id) => match never {},
            never = super::hooks::run(&context.jobs) => match never {},
            never = login::follow_owners(&context) => match never {},
            _ = abort.wait_for(|mode| *mode == Mode::Abort) => {}
        }
        context.jobs.set_quiet(false);
        self.lease.end();
        while !self.running.is_empty()
            && let Some(event) = self.incoming.recv().await
        {
            self.note(event);
        }
        // `sched.leave` requeues what was killed just now, without counting it as a loss.
        let was_killed = |ended: &Ended| ended.cause == Cause::WorkerLost;
        self.unreported
            .retain(|event| !event.ended.as_ref().is_some_and(was_killed));
        self.draining = true;
        let _ = timeout(FAREWELL, self.leave()).await;
        self.finished
    }

    async fn leave(&mut self) -> Result<()> {
        while !self.unreported.is_empty() {
            match self.sync().await {
                // After a rollback the pool refuses the events, but still holds this worker's attempts.
                Err(error) if error.sqlstate() == Some(NOT_THERE) => break,
                synced => drop(synced?),
            }
        }
        let sql = "SELECT sched.leave($1, $2)";
        self.context.jobs.execute(sql, &[&self.worker_id]).await?;
        Ok(())
    }

    /// Returns when the worker has drained, or when the pool has declared it lost.
    async fn work(&mut self, mode: &mut watch::Receiver<Mode>) {
        let mut last_problem = String::new();
        let mut idle_syncs = 0;
        loop {
            if *mode.borrow_and_update() != Mode::Run {
                self.drain();
            }
            while let Ok(event) = self.incoming.try_recv() {
                self.note(event);
            }
            if self.draining && self.running.is_empty() {
                return;
            }
            match self.sync().await {
                Ok(has_more) => {
                    last_problem.clear();
                    let is_idle = !has_more && self.running.is_empty();
                    idle_syncs = if is_idle { idle_syncs + 1 } else { 0 };
                    if idle_syncs == IDLE_SYNCS {
                        idle_syncs = 0;
                        self.rest(mode).await;
                    } else if !has_more {
                        self.idle(mode).await;
                    }
                }
                Err(error) => {
                    log_once(self.options, &mut last_problem, &error);
                    if error.sqlstate() == Some(NOT_THERE) {
                        return;
                    }
                    if is_refusal(&error) {
                        self.note_refusal(&error).await;
                    }
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Makes `dbos.problems` show an error that has failed a whole sync.
    async fn note_refusal(&self, error: &Error) {
        let sql = "SELECT sched.note_error($1, $2, $3)";
        let params: Params<'_> = &[&self.worker_id, &error.message()];
        if let Err(error) = self.context.jobs.execute_alone(sql, params).await {
            tracing::debug!(%error, "cannot record the error of a sync");
        }
    }

    fn drain(&mut self) {
        self.draining = true;
        for running in self.running.values_mut().filter(|r| r.is_service) {
            running.stop = None;
        }
    }

    fn note(&mut self, event: Event) {
        if event.ended.is_some()
            && let Some(running) = self.running.remove(&event.id)
            && let Some(free) = &mut self.free_gpus
        {
            free.extend(running.gpus);
        }
        self.unreported.push(event);
    }

    /// Reports events and carries out orders. Returns true if more of either are waiting.
    async fn sync(&mut self) -> Result<bool> {
        let events = &self.unreported[..self.unreported.len().min(EVENTS_MAX)];
        let json = serde_json::to_string(events).map_err(|e| Error::request(e.to_string()))?;
        let sql = "SELECT * FROM sched.sync($1, $2, $3, $4::text::jsonb, $5)";
        let params: Params<'_> = &[&self.worker_id, &self.seen, &json, &self.draining];
        let sent = Deadline::now();
        let rows = self.context.jobs.execute_alone(sql, params).await?;
        let reported = self.unreported.drain(..events.len());
        self.finished += reported.filter(|event| event.ended.is_some()).count() as u64;
        // After a slow response, a new task would be killed almost at once.
        if !self.lease.extend(sent, first_field(&rows)?) {
            return Ok(true);
        }
        for row in &rows[1..] {
            self.obey(Order::from_row(row)?);
        }
        self.follow_leaders().await?;
        Ok(rows.len() > ORDERS_MAX || !self.unreported.is_empty())
    }

    fn obey(&mut self, order: Order) {
        self.seen = order.serial;
        if let Some(running) = self.running.get_mut(&order.id) {
            running.stop = running.stop.take().filter(|_| !order.stop);
            running.amendments.send_replace(order.amendments());
            return;
        }
        if self
            .unreported
            .iter()
            .any(|event| event.id == order.id && event.ended.is_some())
        {
            return;
        }
        if order.stop || self.draining {
            // If the attempt has run here, its own end is reported first, and this one is ignored.
            let cause = if order.stop {
                Cause::Stopped
            } else {
                Cause::Returned
            };
            return self.note(Event::end(order.id, Ended::because(cause)));
        }
        let wanted = order.gpus.unwrap_or(0) as usize;
        let take = |free: &mut Vec<String>| free.drain(..wanted.min(free.len())).collect();
        let gpus: Option<Vec<String>> = self.free_gpus.as_mut().map(take);
        let (stop, stopped) = oneshot::channel();
        let (amendments, mut amended) = watch::channel(order.amendments());
        if !amended.borrow().signals.is_empty() {
            amended.mark_changed();
        }
        let running = Running {
            amendments,
            stop: Some(stop),
            is_service: order.is_service(),
            gpus: gpus.clone().unwrap_or_default(),
        };
        self.running.insert(order.id, running);
        let context = self.context.clone();
        tokio::spawn(async move { attempt::run(&context, order, gpus, (stopped, amended)).await });
    }

    async fn follow_leaders(&mut self) -> Result<()> {
        let jobs = &self.context.jobs;
        if let Some(shards) = moved_shards(jobs, self.options, &self.shards) {
            let sql = "SELECT sched.set_shards($1, $2, $3)";
            jobs.execute_alone(sql, &[&self.worker_id, &shards]).await?;
            self.shards = shards;
        }
        Ok(())
    }

    /// Returns when there is a reason to sync.
    async fn idle(&mut self, mode: &mut watch::Receiver<Mode>) {
        tokio::select! {
            Some(event) = self.incoming.recv() => self.note(event),
            () = await_order(&mut self.orders, self.seen) => {}
            () = sleep(SYNC_INTERVAL) => {}
            Ok(()) = mode.changed() => {}
        }
    }

    /// As `idle`, but the worker stays quiet for as long as its pool allows.
    async fn rest(&mut self, mode: &mut watch::Receiver<Mode>) {
        let jobs = self.context.jobs.clone();
        let beats = async {
            let Some(mut quiet) = Quiet::begin(&jobs, self.worker_id).await else {
                return sleep(SYNC_INTERVAL).await;
            };
            jobs.set_quiet(true);
            while quiet.beat().await && moved_shards(&jobs, self.options, &self.shards).is_none() {}
        };
        tokio::select! {
            () = beats => {}
            () = await_order(&mut self.orders, self.seen) => {}
            Ok(()) = mode.changed() => {}
        }
        jobs.set_quiet(false);
    }
}

async fn await_order(orders: &mut OrderWatch, seen: i64) {
    sleep(IDLE_AFTER).await;
    while orders.wait(seen).await.is_err() {
        sleep(RETRY_PAUSE).await;
    }
}

/// The partitions that the worker's node leads, if they are not `recorded`.
fn moved_shards(jobs: &Jobs, options: &Options, recorded: &[i32]) -> Option<Vec<i32>> {
    let node = options.node?;
    let topology = jobs.client().topology();
    let partitions = (0..).zip(&topology.leaders);
    let led = partitions.filter(|(_, leader)| **leader == Some(node));
    let shards: Vec<i32> = led.map(|(partition, _)| partition).collect();
    (shards != recorded).then_some(shards)
}

/// The worker's own visible devices, or else the numbers from 0.
fn gpu_names(count: u64) -> Vec<String> {
    let visible = std::env::var("CUDA_VISIBLE_DEVICES").unwrap_or_default();
    let visible: Vec<String> = visible.split_terminator(',').map(Into::into).collect();
    match visible.len() as u64 >= count {
        true => visible,
        false => (0..count.min(GPUS_MAX)).map(|n| n.to_string()).collect(),
    }
}
