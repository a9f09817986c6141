//! The node's budget of memory, `memory_bytes_max`.
//!
//! The budget bounds the resident set. RocksDB's caches have fixed sizes. The rest of the budget,
//! less the program's pages and a margin for stacks and for fragmentation, bounds the Rust heap: the
//! other caches, connections, plans and statements.
//!
//! Caches give way. While little is free, or a statement waits for room, the shared caches are emptied,
//! and each replica empties its log cache and its row cache. A statement is refused only when that
//! frees nothing more.
//!
//! No role gets all that is free. Its statements may grow while they hold at most [`SHARE_FACTOR`]
//! times what is then left. With 4 GiB free, one role stops at 3 GiB, and a second gets 768 MiB.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize};
use std::sync::{Mutex, Weak};
use std::time::{Duration, Instant};

use procfs::{Current, Meminfo};

use super::{bounds, heap, lock, processors, resident};
use crate::NodeConfig;
use kernel_base::error::{Error, Result};
use kernel_storage::RowGroups;

const SHARE_FACTOR: i64 = 3;
/// About the pages of the program that a busy node keeps resident.
const PROGRAM_BYTES: u64 = 64 << 20;
/// The smallest budget suffices for so many partitions. Each further one has buffers that cannot give way.
const PARTITIONS_WITHIN_MIN: u32 = 4;
const PARTITION_BYTES: u64 = 4 << 20;
/// Caches give way while less than this fraction of the budget is free.
const SHORTAGE_DIVISOR: i64 = 16;
/// A waiting statement gives up when less than [`PROGRESS_BYTES`] was freed in this time. Replicas
/// give way once per tick.
const PROGRESS_PERIOD: Duration = Duration::from_millis(200);
const PROGRESS_BYTES: i64 = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

static LIMIT: AtomicI64 = AtomicI64::new(1 << 50);
/// The part of the limit that is not for the heap.
static SET_ASIDE: AtomicI64 = AtomicI64::new(0);
/// Bytes that statements have announced, and may not have allocated yet.
pub(super) static PROMISED: AtomicI64 = AtomicI64::new(0);
static REFUSALS: AtomicU64 = AtomicU64::new(0);
/// The statements that wait for caches to give way.
static WAITING: AtomicUsize = AtomicUsize::new(0);
static COLUMN_CACHE: Mutex<Weak<RowGroups>> = Mutex::new(Weak::new());

/// Sets the budget, and shrinks the caches and buffers of `config` to fit.
pub fn apply_budget(config: &mut NodeConfig) {
    if config.memory_bytes_max == 0 {
        let own = config.own().ok().map(|own| own.peer.ip());
        let is_here = |ip: &std::net::IpAddr| ip.is_loopback() || Some(*ip) == own;
        let nodes = config
            .nodes
            .iter()
            .map(|node| node.peer.ip())
            .filter(is_here);
        let share = machine_bytes() / 4 * 3 / nodes.count().max(1) as u64;
        config.memory_bytes_max = share.max(NodeConfig::MEMORY_BYTES_MIN);
    }
    bounds::fit_settings(config);
    let limit = config.memory_bytes_max;
    let rocksdb = config.block_cache_bytes + config.write_buffer_bytes;
    let set_aside = rocksdb + PROGRAM_BYTES + limit / 6;
    LIMIT.store(limit as i64, Relaxed);
    SET_ASIDE.store(set_aside as i64, Relaxed);
}

/// Logs a warning if the budget is too small for the node's partitions.
pub fn warn_if_too_small(config: &NodeConfig) {
    let further_partitions = u64::from(config.partitions.saturating_sub(PARTITIONS_WITHIN_MIN));
    let needed = NodeConfig::MEMORY_BYTES_MIN + further_partitions * PARTITION_BYTES;
    if config.memory_bytes_max < needed {
        tracing::warn!(
            "the node may exceed memory_bytes_max under load: {} partitions need at least {needed} bytes",
            config.partitions
        );
    }
}

/// Names the column cache that gives way.
pub fn set_column_cache(cache: Weak<RowGroups>) {
    *lock(&COLUMN_CACHE) = cache;
}

/// True while caches must give way.
pub fn is_short() -> bool {
    WAITING.load(Relaxed) > 0
        || resident::is_high()
        || free() < LIMIT.load(Relaxed) / SHORTAGE_DIVISOR
}

/// Drops the idle row groups of the column cache. In a shortage it empties that cache, and that of
/// the system relations. This can take milliseconds, so no event loop calls it.
pub(super) fn trim_shared_caches() {
    let columns = lock(&COLUMN_CACHE).upgrade();
    if is_short() {
        columns.inspect(|cache| cache.clear());
        kernel_sql::relation_cache::clear();
    } else if let Some(cache) = columns {
        cache.drop_idle(Instant::now());
    }
}

/// The machine's memory, or the lowest limit of the cgroups around this process.
fn machine_bytes() -> u64 {
    let mut bytes = Meminfo::current().map_or(1 << 50, |info| info.mem_total);
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    for line in groups.lines() {
        let (root, group, file) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", group, "memory.max"),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"),
            _ => continue,
        };
        for group in Path::new(group).ancestors() {
            let text = std::fs::read_to_string(format!("{root}{}/{file}", group.display()));
            bytes = bytes.min(text.unwrap_or_default().trim().parse().unwrap_or(u64::MAX));
        }
    }
    bytes
}

/// The budget, the part of it that is taken, and the statements that were refused.
pub fn usage() -> (u64, u64, u64) {
    let limit = LIMIT.load(Relaxed);
    (
        limit as u64,
        (limit - free()) as u64,
        REFUSALS.load(Relaxed),
    )
}

/// Negative if the budget is exceeded.
fn free() -> i64 {
    LIMIT.load(Relaxed) - SET_ASIDE.load(Relaxed) - heap::total() - PROMISED.load(Relaxed)
}

/// The most that a role could hold which now holds `held`.
pub(super) fn share_of_role(held: i64) -> i64 {
    (free() + held).max(0) / (SHARE_FACTOR + 1) * SHARE_FACTOR
}

/// 53200 if a role that holds so many bytes leaves too little for the others, even after the caches
/// have given way. The calling thread may sleep.
pub(super) fn check_share(held: i64) -> Result<()> {
    // A statement's count is too high if other threads have freed its memory.
    let held = held.min(heap::total() + PROMISED.load(Relaxed));
    let fits = || held <= SHARE_FACTOR * free();
    let free_without_caches = LIMIT.load(Relaxed) - SET_ASIDE.load(Relaxed) - held;
    if fits() || (held <= SHARE_FACTOR * free_without_caches && wait_for_caches(fits)) {
        return Ok(());
    }
    REFUSALS.fetch_add(1, Relaxed);
    Err(exhausted().detail(format!(
        "The statements of this role need {held} bytes or more."
    )))
}

/// Has the caches give way until `fits`. False if they have no more to give.
fn wait_for_caches(fits: impl Fn() -> bool) -> bool {
    WAITING.fetch_add(1, Relaxed);
    processors::end_turn();
    trim_shared_caches();
    let mut most_free = free();
    let mut deadline = Instant::now() + PROGRESS_PERIOD;
    let has_room = loop {
        if fits() {
            break true;
        }
        if free() >= most_free + PROGRESS_BYTES {
            most_free = free();
            deadline = Instant::now() + PROGRESS_PERIOD;
        }
        if Instant::now() >= deadline {
            break false;
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    WAITING.fetch_sub(1, Relaxed);
    has_room
}

/// 53200 unless connections or caches may take `bytes` more. They leave some room for statements.
pub fn check_room(bytes: usize) -> Result<()> {
    if free() - bytes as i64 >= LIMIT.load(Relaxed) / 32 {
        return Ok(());
    }
    Err(exhausted())
}

fn exhausted() -> Error {
    let limit = LIMIT.load(Relaxed);
    let message = format!("out of memory: the node's budget memory_bytes_max is {limit} bytes");
    Error::new(sqlstate::OUT_OF_MEMORY, message).hint(
        "send smaller or fewer statements, or raise memory_bytes_max in each node's config.toml \
         and run `dbos cluster restart --rolling`",
    )
}
