//! The disk space and the time of this node and of its peers.
//!
//! A thread measures this node, because a disk can block. The peers' values arrive with each pull
//! of their history, so they need no log entry and no leader.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::History;
use crate::problems::Problems;
use crate::protocol::{DiskSpace, HistoryPage};
use crate::resources::resident;
use crate::resources::space::{HEADROOM_BYTES, SpaceGauge};
use crate::steady_time::boot_us;
use crate::timekeeper::Timekeeper;
use kernel_base::disk_space::{self, Shortage};
use kernel_base::error::{Error, Result};

const INTERVAL: Duration = Duration::from_secs(1);
/// Between measurements while the resident set is over half of the budget.
const MEMORY_INTERVAL: Duration = Duration::from_millis(200);
/// Between measurements, and between pulls, while a disk is tight or the node starts.
pub(super) const URGENT_INTERVAL: Duration = Duration::from_millis(40);
/// A node that starts with a wrong clock must learn its peers' time before it leads.
pub(super) const STARTING: Duration = Duration::from_secs(2);
/// The values of a silent peer count for so long. A dead node must not block writes.
const EXPIRY: Duration = Duration::from_secs(5);
/// A slower response says too little about the peer's time.
const ROUND_TRIP_MAX_US: i64 = 200_000;

#[derive(Debug)]
struct Reading {
    at: Instant,
    space: Option<DiskSpace>,
    /// A peer's time, as an offset from this machine's boot time.
    offset_us: Option<i64>,
}

#[derive(Debug, Default)]
struct Readings {
    by_node: BTreeMap<u64, Reading>,
    /// The number of other nodes, including silent ones.
    peers: usize,
}

#[derive(Debug, Default)]
pub struct Vitals(Mutex<Readings>);

impl Vitals {
    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn space(&self, node: u64) -> Option<DiskSpace> {
        self.readings().by_node.get(&node)?.space
    }

    pub(super) fn is_any_tight(&self) -> bool {
        let is_tight = |reading: &Reading| reading.space.is_some_and(|space| space.is_tight);
        self.readings().by_node.values().any(is_tight)
    }

    pub(super) fn set_peer_count(&self, peers: usize) {
        self.readings().peers = peers;
    }

    /// `asked_us` is the boot time at which the pull was sent.
    pub(super) fn record_peer(&self, node: u64, page: &HistoryPage, asked_us: i64) {
        let now_us = boot_us();
        let time = page
            .time_us
            .filter(|_| now_us - asked_us <= ROUND_TRIP_MAX_US);
        let offset_us = time.map(|time| time.saturating_sub(asked_us.midpoint(now_us)));
        self.record(node, page.space, offset_us);
    }

    fn record(&self, node: u64, space: Option<DiskSpace>, offset_us: Option<i64>) {
        let (at, by_node) = (Instant::now(), &mut self.readings().by_node);
        by_node.insert(
            node,
            Reading {
                at,
                space,
                offset_us,
            },
        );
        by_node.retain(|_, reading| at - reading.at < EXPIRY);
        let disks = || {
            by_node
                .iter()
                .filter_map(|(node, reading)| Some((*node, reading.space?)))
        };
        let shortages = disks()
            .filter(|(_, disk)| disk.is_short)
            .map(|(node, disk)| Shortage {
                is_critical: disk.headroom_bytes == 0,
                node,
            });
        disk_space::publish(shortages.max());
        let headroom = disks().map(|(_, disk)| disk.headroom_bytes).min();
        HEADROOM_BYTES.store(headroom.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The peers' offsets, and the number of all nodes.
    fn times(&self) -> (Vec<i64>, usize) {
        let readings = self.readings();
        let offsets = readings
            .by_node
            .values()
            .filter_map(|reading| reading.offset_us);
        (offsets.collect(), readings.peers + 1)
    }
}

/// Measures now, and then on a thread until the result is dropped. That thread also watches the
/// resident set.
pub fn watch(
    node: u64,
    history: Arc<History>,
    problems: Arc<Problems>,
    mut gauge: SpaceGauge,
    mut time: Timekeeper,
) -> Result<Sender<()>> {
    let started = Instant::now();
    let mut measure = move || {
        let vitals = &history.vitals;
        let space = gauge.measure(&problems);
        vitals.record(node, space, None);
        let (offsets, nodes) = vitals.times();
        time.check(&offsets, nodes, &problems);
        let is_memory_tight = resident::check();
        let is_starting = started.elapsed() < STARTING;
        if is_starting || space.is_some_and(|space| space.is_tight) {
            URGENT_INTERVAL
        } else if is_memory_tight {
            MEMORY_INTERVAL
        } else {
            INTERVAL
        }
    };
    let ((stop, stopped), mut pause) = (channel(), measure());
    let thread = std::thread::Builder::new()
        .name("vitals".into())
        .spawn(move || {
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                pause = measure();
            }
        });
    thread.map_err(|e| {
        Error::new(
            sqlstate::SYSTEM_ERROR,
            format!("cannot start a thread: {e}"),
        )
    })?;
    Ok(stop)
}
