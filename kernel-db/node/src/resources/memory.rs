//! The node's budget of memory, `memory_bytes_max`.
//!
//! RocksDB's caches have fixed sizes. The rest of the budget, less a margin for stacks and for
//! fragmentation, bounds the Rust heap: the other caches, connections, plans and statements.
//!
//! No role gets all that is free. Its statements may grow while they hold at most [`SHARE_FACTOR`]
//! times what is then left. With 4 GiB free, one role stops at 3 GiB, and a second gets 768 MiB.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

use procfs::{Current, Meminfo};

use super::heap;
use crate::NodeConfig;
use kernel_base::error::{Error, Result};

const SHARE_FACTOR: i64 = 3;
const CACHE_BYTES_MIN: u64 = 1 << 20;

static LIMIT: AtomicI64 = AtomicI64::new(1 << 50);
/// The part of the limit that is not for the heap.
static SET_ASIDE: AtomicI64 = AtomicI64::new(0);
/// Bytes that statements have announced, and may not have allocated yet.
pub(super) static PROMISED: AtomicI64 = AtomicI64::new(0);
static REFUSALS: AtomicU64 = AtomicU64::new(0);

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
    fit_caches(config);
    let limit = config.memory_bytes_max;
    let set_aside = config.block_cache_bytes + config.write_buffer_bytes + limit / 5;
    LIMIT.store(limit as i64, Relaxed);
    SET_ASIDE.store(set_aside as i64, Relaxed);
}

fn fit_caches(config: &mut NodeConfig) {
    let limit = config.memory_bytes_max;
    let shared = [
        &mut config.block_cache_bytes,
        &mut config.write_buffer_bytes,
        &mut config.column_cache_bytes,
    ];
    shrink(shared, limit / 3);
    let of_partition = [&mut config.tip_bytes_max, &mut config.reply_bytes_max];
    shrink(of_partition, limit / 6 / u64::from(config.partitions));
    shrink([&mut config.unsent_bytes_max], limit / 8);
}

/// Scales the sizes down until their sum is at most `total`.
fn shrink<const N: usize>(sizes: [&mut u64; N], total: u64) {
    let sum: u128 = sizes.iter().map(|size| u128::from(**size)).sum();
    for size in sizes.into_iter().filter(|_| sum > total.into()) {
        let scaled = u128::from(*size) * u128::from(total) / sum;
        *size = (scaled as u64).max(CACHE_BYTES_MIN).min(*size);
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

/// 53200 if a role that holds so many bytes leaves too little for the others.
pub(super) fn check_share(held: i64) -> Result<()> {
    // A statement's count is too high if other threads have freed its memory.
    let held = held.min(heap::total() + PROMISED.load(Relaxed));
    if held <= SHARE_FACTOR * free() {
        return Ok(());
    }
    REFUSALS.fetch_add(1, Relaxed);
    Err(exhausted().detail(format!(
        "The statements of this role need {held} bytes or more."
    )))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_shrink_only_if_they_do_not_fit() {
        let fitted = |memory_bytes_max| {
            let mut config = NodeConfig {
                memory_bytes_max,
                ..NodeConfig::default()
            };
            fit_caches(&mut config);
            [
                config.column_cache_bytes,
                config.block_cache_bytes,
                config.tip_bytes_max,
            ]
            .map(|bytes| bytes >> 20)
        };
        assert_eq!(fitted(8 << 30), [1024, 256, 64]);
        assert_eq!(fitted(1152 << 20), [256, 64, 24]);
    }
}
