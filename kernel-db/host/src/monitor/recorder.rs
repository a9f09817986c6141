//! The periodic work of the monitor, on the node's first event loop.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::tasks::{spawn_blocking, spawn_local};
use tokio_util::task::AbortOnDropHandle;

use super::event_file::EventFile;
use super::events::{Event, EventKind};
use super::history::History;
use super::pull::Puller;
use super::reachability::Reachability;
use super::usage::Second;
use super::vitals::{STARTING, URGENT_INTERVAL};
use super::{SECOND_US, Sampler, samples};
use crate::NodeConfig;
use crate::clock::wall_us;
use crate::peers::Peers;
use crate::protocol::Sample;
use crate::resources::resident::resident_bytes;
use kernel_replication::partition::ReplicaStatus;

/// From taking a sample to pulling those of the peers, which take theirs at the same time.
const PULL_DELAY: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// One loop's part of a sample.
pub struct LoopSecond {
    pub statements: Second,
    /// Without the system group.
    pub replicas: Vec<ReplicaStatus>,
}

/// Dropping it ends its tasks.
pub struct Recorder {
    saver: Rc<Saver>,
    _tasks: [AbortOnDropHandle<()>; 2],
}

impl Recorder {
    /// Loads the saved events, records the node's start, and spawns the tasks.
    pub fn start(
        config: &NodeConfig,
        history: Arc<History>,
        peers: &Rc<Peers>,
        seconds: Sampler<LoopSecond>,
    ) -> Self {
        let node = config.node_id;
        let file = EventFile::load(&config.data_dir, &history);
        let detail = format!("node {node} started as process {}", std::process::id());
        history.record(Event::now(EventKind::NodeStarted, node, &detail));
        let saver = Rc::new(Saver {
            history,
            file: Arc::new(Mutex::new(file)),
            is_saving: Cell::new(false),
        });
        let sampling = spawn_local(sample_and_pull(
            node,
            Rc::clone(peers),
            Arc::clone(&saver.history),
            seconds,
        ));
        let watching = spawn_local(watch_and_save(node, Rc::clone(peers), Rc::clone(&saver)));
        Self {
            saver,
            _tasks: [sampling, watching].map(AbortOnDropHandle::new),
        }
    }

    /// Ends the tasks and saves the last events.
    pub async fn stop(self) {
        let saver = Rc::clone(&self.saver);
        drop(self);
        saver.save().await;
    }
}

struct Saver {
    history: Arc<History>,
    file: Arc<Mutex<EventFile>>,
    is_saving: Cell<bool>,
}

impl Saver {
    fn is_due(&self) -> bool {
        let is_behind = || {
            self.file
                .try_lock()
                .is_ok_and(|file| file.is_behind(&self.history))
        };
        !self.is_saving.get() && is_behind()
    }

    async fn save(self: Rc<Self>) {
        let (file, history) = (Arc::clone(&self.file), Arc::clone(&self.history));
        let save = move || (file.lock().unwrap_or_else(PoisonError::into_inner)).save(&history);
        self.is_saving.set(true);
        // The task fails only when the node stops.
        let _ = spawn_blocking(save).await;
        self.is_saving.set(false);
    }
}

async fn watch_and_save(node: u64, peers: Rc<Peers>, saver: Rc<Saver>) {
    let mut reachability = Reachability::default();
    loop {
        reachability.check(node, &peers, &saver.history);
        if saver.is_due() {
            // A slow disk must not delay the next check.
            spawn_local(Rc::clone(&saver).save());
        }
        crate::metronome::pause(CHECK_INTERVAL).await;
    }
}

async fn sample_and_pull(
    node: u64,
    peers: Rc<Peers>,
    history: Arc<History>,
    seconds: Sampler<LoopSecond>,
) {
    let mut puller = Puller::default();
    let started = std::time::Instant::now();
    loop {
        let began = wall_us();
        let rest = SECOND_US - began.rem_euclid(SECOND_US);
        let mut rest = Duration::from_micros(rest.unsigned_abs());
        if started.elapsed() < STARTING || history.vitals.is_any_tight() {
            puller.pull(&peers, &history);
            rest = rest.min(URGENT_INTERVAL);
        }
        tokio::time::sleep(rest).await;
        let now = wall_us();
        if now / SECOND_US == began / SECOND_US {
            // The second has not ended yet.
            continue;
        }
        let sample = joined(node, (now / SECOND_US - 1) * SECOND_US, seconds().await);
        history.samples().add(sample);
        history.samples().expire(now);
        crate::metronome::pause(PULL_DELAY).await;
        puller.pull(&peers, &history);
    }
}

fn joined(node: u64, at_us: i64, parts: Vec<LoopSecond>) -> Sample {
    let mut second = Second::default();
    let mut replicas = Vec::new();
    for part in parts {
        second.statements += part.statements.statements;
        second.errors += part.statements.errors;
        second.latencies.merge(&part.statements.latencies);
        replicas.extend(part.replicas.iter().map(samples::of_replica));
    }
    replicas.sort_by_key(|replica| replica.partition);
    Sample {
        at_us,
        node,
        statements: second.statements,
        errors: second.errors,
        p50_ms: second.latencies.quantile_ms(0.5),
        p99_ms: second.latencies.quantile_ms(0.99),
        memory_bytes: resident_bytes(),
        replicas,
    }
}
