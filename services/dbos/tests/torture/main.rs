//! A real cluster of three node processes at work while its nodes are killed, paused, restarted and cut off.
//!
//! Each fault strikes the leader of some partition; the harness measures how long that partition is without service, heals,
//! waits until everything works, and goes on. In the end the histories of all clients are compared with what is there
//! (`history`; transactions over several partitions in `lists` and `money`). `TORTURE_MINUTES` sets how long (a quarter by
//! default, fractions allowed; every kind of fault strikes once at least), `TORTURE_SEED` the order of faults,
//! `TORTURE_FAULTS` (such as `Kill,Pause`) the kinds, `TORTURE_CORES` the event loops of each node (by default 2, 3 and 1).
//! `make torture MINUTES=n` runs it as long as one likes. Such a run keeps the clients at their full
//! `pace` throughout. As root, it also freezes and fills disks.
//!
//! `machines` runs the same clients against a cluster in three network namespaces.
//!
//! A lease that runs too long shows only where no write waits at the deposed leader, which this load always makes sure of:
//! `alone` is that case. Left out: failed fsyncs (kernel-db/tests/node_cluster).

mod alone;
mod blocks;
mod cluster;
mod disks;
mod faults;
mod full_disk;
mod history;
mod lists;
mod load;
mod machines;
mod money;
mod pace;
mod proxy;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cluster::Cluster;
use faults::{FAULTS, Failovers, Fault};
use history::History;

/// A number of the environment.
fn setting<T: std::str::FromStr>(name: &str) -> Option<T> {
    let value = std::env::var(name).ok()?;
    match value.parse() {
        Ok(value) => Some(value),
        Err(_) => panic!("{name}={value:?} is not a number"),
    }
}

/// xorshift: the order of faults is replayed by its seed; what the processes do meanwhile is not.
struct Order(u64);

impl Order {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn histories_hold_while_nodes_are_killed_paused_and_cut_off() {
    let mut kinds = FAULTS.to_vec();
    let is_short = setting::<f64>("TORTURE_MINUTES").is_none();
    if let Ok(names) = std::env::var("TORTURE_FAULTS") {
        kinds = faults::chosen(&names);
    } else if is_short {
        kinds.retain(|fault| !fault.needs_disks());
    }
    let history = History::new(load::REGISTERS);
    if is_short {
        history.pace.slow_down_between_bursts();
    }
    torture(kinds, history).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: make test-long"]
async fn long_histories_hold_while_disks_freeze_and_links_are_cut() {
    let history = History::new(load::REGISTERS);
    torture(vec![Fault::Freeze, Fault::CutLink], history).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: make test-long"]
async fn long_histories_hold_while_disks_fill_up() {
    let history = History::new(load::REGISTERS);
    torture(vec![Fault::FullDisk, Fault::Kill], history).await;
}

/// Removes the faults of disks from `kinds` if this user may not mount.
fn mount_disks(kinds: &mut Vec<Fault>) -> Vec<disks::Disk> {
    if !kinds.iter().any(|fault| fault.needs_disks()) {
        return Vec::new();
    }
    let disks: Option<Vec<_>> = (0..3).map(|_| disks::Disk::mount()).collect();
    disks.unwrap_or_else(|| {
        eprintln!("SKIPPED: Freeze and FullDisk, because this user may not mount a loop device");
        kinds.retain(|fault| !fault.needs_disks());
        assert!(!kinds.is_empty(), "no other fault was chosen");
        Vec::new()
    })
}

async fn torture(mut kinds: Vec<Fault>, history: History) {
    let minutes: f64 = setting("TORTURE_MINUTES").unwrap_or(0.25);
    let seed: u64 = setting("TORTURE_SEED").unwrap_or_else(|| uuid::Uuid::new_v4().as_u64_pair().0);

    println!("TORTURE_SEED={seed} TORTURE_MINUTES={minutes}");
    let mut order = Order(seed.max(1));
    let mut cluster = Cluster::start_on(3, mount_disks(&mut kinds)).await;
    for node in cluster.nodes() {
        cluster.connect(node).await;
    }
    let client = load::client(&cluster.urls()).await;
    load::install(&client).await;
    faults::settled(&cluster).await;
    let history = Arc::new(history);
    let working = load::start(&cluster.urls(), &history, &mut order).await;

    let mut failovers = Failovers::default();
    let start = Instant::now();
    let mut turn = Vec::new();
    while start.elapsed() < Duration::from_secs_f64(minutes * 60.0)
        || kinds.iter().any(|fault| failovers.count(*fault) == 0)
    {
        if turn.is_empty() {
            turn = kinds.clone();
        }
        let fault = turn.swap_remove(order.next() as usize % turn.len());
        let before = history.acknowledged();
        let random = order.next();
        faults::strike(&mut cluster, fault, random, &history.pace, &mut failovers).await;
        assert!(
            history.acknowledged() > before,
            "no work went on around {fault:?}"
        );
    }
    history.stop.store(true, Ordering::Relaxed);
    for task in working {
        task.await.unwrap();
    }
    let wrong = load::check(&client, &history).await;
    print!("{}\n{failovers}", history.summary());
    if !wrong.is_empty() {
        let shown: Vec<&String> = wrong.iter().take(20).collect();
        let count = wrong.len();
        cluster.give_up(&format!(
            "TORTURE_SEED={seed}: {count} wrong, first {shown:#?}"
        ));
    }
    for reads in [&history.reads, &history.sums, &history.totals] {
        assert!(reads.load(Ordering::Relaxed) > 0);
    }
    assert!(history.lists.counts()[0] > 0, "no transaction over lists");
    for node in cluster.nodes() {
        assert_eq!(
            cluster.stop(node).await,
            Some(0),
            "exit code of node {node}"
        );
    }
}
