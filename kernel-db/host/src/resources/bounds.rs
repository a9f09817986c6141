//! Divides the node's budget of memory among its caches and queues.
//!
//! Each bound is the lower of its setting or constant and its share of the budget:
//!
//! | Share | Uses |
//! |---|---|
//! | a third | RocksDB's caches, applied changes, the column cache |
//! | a fifth, divided among the partitions | row cache, stored responses, recent changes, log cache |
//! | a sixteenth each, divided among the partitions | the open batch, uncommitted entries, entries that wait for apply, watched keys |
//! | a sixteenth each | buffers of segments, the overflow queue, messages to another node |
//! | an eighth | unread results |
//! | a quarter | the changes that wait for a backup |
//!
//! The shares add up to more than the budget, because queues are mostly empty. When they fill, the
//! caches give way (see [`super::memory`]).

use crate::NodeConfig;

const SHARED_BYTES_MIN: u64 = 1 << 20;
const PARTITION_BYTES_MIN: u64 = 64 << 10;
/// Batches of one row take so many times the bytes of their keys.
const CHANGES_FACTOR: u64 = 4;
/// A batch of deletions takes about so many times its bytes, in the overlay and during apply.
const BATCH_FACTOR: u64 = 16;
const LOG_CACHE_BYTES_MAX: u64 = 16 << 20;
const QUEUE_BYTES_MAX: u64 = 64 << 20;
const SEGMENT_BUFFER_BYTES_MAX: u64 = 128 << 20;

/// The bounds that have no setting.
pub struct Bounds {
    /// For each replica.
    pub log_cache_bytes: u64,
    /// For each of a replica's queues.
    pub replica_queue_bytes: u64,
    pub segment_buffer_bytes: u64,
    pub overflow_bytes: u64,
}

impl Bounds {
    pub fn of(config: &NodeConfig) -> Self {
        let budget = match config.memory_bytes_max {
            0 => u64::MAX,
            bytes => bytes,
        };
        let queue_share = budget / 16;
        let replica_share = queue_share / u64::from(config.partitions);
        Self {
            log_cache_bytes: (replica_share / 3).clamp(PARTITION_BYTES_MIN, LOG_CACHE_BYTES_MAX),
            replica_queue_bytes: replica_share.clamp(PARTITION_BYTES_MIN, QUEUE_BYTES_MAX),
            segment_buffer_bytes: queue_share.min(SEGMENT_BUFFER_BYTES_MAX),
            overflow_bytes: queue_share.min(QUEUE_BYTES_MAX),
        }
    }
}

/// Lowers the settings of `config` to their shares of `memory_bytes_max`.
pub(super) fn fit_settings(config: &mut NodeConfig) {
    let budget = config.memory_bytes_max;
    // Applied changes wait on the heap for as many bytes as RocksDB's memtables may take.
    let mut applied_changes = config.write_buffer_bytes;
    let shared = [
        &mut config.block_cache_bytes,
        &mut config.write_buffer_bytes,
        &mut applied_changes,
        &mut config.column_cache_bytes,
    ];
    shrink(shared, budget / 3, SHARED_BYTES_MIN);

    let log_cache_bytes = Bounds::of(config).log_cache_bytes;
    let share = (budget / 5 / u64::from(config.partitions)).saturating_sub(log_cache_bytes);
    let mut changes_memory = config.changes_bytes_max * CHANGES_FACTOR;
    let of_partition = [
        &mut config.tip_bytes_max,
        &mut config.reply_bytes_max,
        &mut changes_memory,
    ];
    shrink(of_partition, share, PARTITION_BYTES_MIN);
    config.changes_bytes_max = changes_memory / CHANGES_FACTOR;

    let batch_share = Bounds::of(config).replica_queue_bytes / BATCH_FACTOR;
    let batch = [&mut config.batch_bytes_max];
    shrink(batch, batch_share, PARTITION_BYTES_MIN);

    shrink([&mut config.unsent_bytes_max], budget / 8, SHARED_BYTES_MIN);
    let backup_buffer = [&mut config.backup_buffer_bytes];
    shrink(backup_buffer, budget / 4, SHARED_BYTES_MIN);
    // The largest entry must fit into the queue to another node.
    let peer_queue_min = 2 * config.write_set_bytes_max;
    let peer_queue = [&mut config.peer_queue_bytes_max];
    shrink(peer_queue, budget / 16, peer_queue_min);
}

/// Scales the sizes down until their sum is at most `total`, but none below `least`.
fn shrink<const N: usize>(sizes: [&mut u64; N], total: u64, least: u64) {
    let sum: u128 = sizes.iter().map(|size| u128::from(**size)).sum();
    for size in sizes.into_iter().filter(|_| sum > total.into()) {
        let scaled = u128::from(*size) * u128::from(total) / sum;
        *size = (scaled as u64).max(least).min(*size);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fitted(memory_bytes_max: u64, partitions: u32) -> NodeConfig {
        let mut config = NodeConfig {
            memory_bytes_max,
            partitions,
            ..NodeConfig::default()
        };
        fit_settings(&mut config);
        config
    }

    #[test]
    fn caches_shrink_only_if_they_do_not_fit() {
        let mebibytes = |budget| {
            let config = fitted(budget, 4);
            let sizes = [
                config.column_cache_bytes,
                config.block_cache_bytes,
                config.tip_bytes_max,
                Bounds::of(&config).log_cache_bytes,
            ];
            sizes.map(|bytes| bytes >> 20)
        };
        assert_eq!(mebibytes(8 << 30), [1024, 256, 64, 16]);
        assert_eq!(mebibytes(1344 << 20), [256, 64, 20, 7]);
    }

    #[test]
    fn the_caches_of_many_partitions_keep_their_share_of_the_smallest_budget() {
        let config = fitted(NodeConfig::MEMORY_BYTES_MIN, 64);
        let of_partition = config.tip_bytes_max
            + config.reply_bytes_max
            + config.changes_bytes_max * CHANGES_FACTOR
            + Bounds::of(&config).log_cache_bytes;
        assert!(64 * of_partition <= NodeConfig::MEMORY_BYTES_MIN / 5);
    }
}
