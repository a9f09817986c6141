//! Opens what a node has on disk: the log, a store per replica, and the replicas on top of them.

use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use crate::disk::datadir::DataDir;
use crate::disk::last_leaders::{self, LastLeaders};
use crate::peers::placement::Placement;
use crate::peers::versions::StoredVersions;
use crate::peers::{NodeLinks, Peers};
use crate::resources::bounds::Bounds;
use crate::resources::{memory, space};
use crate::shared::Shared;
use crate::{Durability, NodeConfig, State};
use kernel_api::certificates;
use kernel_base::error::{Error, Result};
use kernel_replication::partition::{self, Input, Now, Output, Replica, ReplicaConfig};
use kernel_replication::raft::{heartbeat, member_id};
use kernel_sql::relation_cache;
use kernel_storage::engine::{EngineLog, EngineLogOptions};
use kernel_storage::format::Identity;
use kernel_storage::overflow::OverflowLog;
use kernel_storage::rocks::RocksShared;
use kernel_storage::segments::log::{SegmentLog, SegmentLogOptions};
use kernel_storage::{LogStore, LogWrite, StateStore};

/// What the event loops of a node open their replicas with.
pub struct Storage {
    pub config: NodeConfig,
    pub log: Arc<dyn LogStore>,
    pub rocks: RocksShared,
    pub node: Arc<Shared>,
    pub placement: Placement,
    /// The directory of the state stores.
    states: PathBuf,
    disk: u64,
    /// The node starts from the configured topology, and creates the replicas that it names.
    founds: bool,
    tail_lost: bool,
    last_leaders: LastLeaders,
}

const STORES_OPENED_AT_ONCE: usize = 8;

/// Opens the log store. Tests pass one whose disk they can break.
pub type OpenLog<'a> = Box<dyn FnOnce(&Path, Identity) -> Result<Arc<dyn LogStore>> + 'a>;

/// `open_log` is given the log's directory and its owner.
pub fn open(config: &NodeConfig, dir: &DataDir, open_log: OpenLog<'_>) -> Result<Storage> {
    let certificates = certificates::open(config)?;
    // Before the log and the stores: they write formats that an older program must not open.
    let versions = StoredVersions::open(dir.path())?;
    let cluster = config.cluster_number();
    let number = u32::try_from(config.node_id)
        .map_err(|_| Error::new(sqlstate::CONFIG_FILE_ERROR, "node_id is too large"))?;
    let log = open_log(&dir.log(), Identity { cluster, number })?;
    let rocks = shared(config).with_pauses(memory::is_short);
    let node = Arc::new(Shared::new(config, certificates, versions));
    let log = with_segments(log, &rocks)?;
    let overflow = with_overflow(log, config, dir)?;
    let log: Arc<dyn LogStore> = overflow.clone();
    let known = dir.topology()?;
    // Whoever knows a later topology has made its first replicas long ago, perhaps of another deal than this program's.
    let founds = known.is_none();
    let placement = Placement::new(known.unwrap_or_else(|| config.first_topology()))
        .with_moved(&config.moved_nodes);
    let memory = config.durability == Durability::Memory;
    let tail_lost = dir.system_went_down(memory)?;
    if !memory {
        // What an earlier start with durability memory has written is as safe as all else from here on.
        log.append(Vec::new(), true)?;
        if !tail_lost {
            dir.stopped_cleanly();
        }
    }
    node.changes.load(dir.path());
    add_memory_uses(config, &node, &rocks, overflow);
    Ok(Storage {
        config: config.clone(),
        log,
        rocks: rocks.with_observer(node.changes.clone()),
        node,
        placement,
        states: dir.states(),
        disk: dir.disk,
        founds,
        tail_lost,
        last_leaders: last_leaders::take(dir.path()),
    })
}

/// `Replica::step`. It is compiled here, and not again after each edit of the event loop.
#[inline(never)]
pub fn step_replica(
    replica: &mut Replica<State>,
    now: Now,
    input: Input,
    outputs: &mut Vec<Output>,
) -> Result<()> {
    replica.step(now, input, outputs)
}

/// Memory that the state stores of a node share.
pub(super) fn shared(config: &NodeConfig) -> RocksShared {
    RocksShared::new(
        (config.block_cache_bytes + config.write_buffer_bytes) as usize,
        config.write_buffer_bytes as usize,
    )
    .with_column_cache(config.column_cache_bytes as usize, memory::is_short)
    .with_partitions(config.partitions as usize)
    .with_segment_buffers(Bounds::of(config).segment_buffer_bytes as usize)
}

fn add_memory_uses(
    config: &NodeConfig,
    node: &Shared,
    rocks: &RocksShared,
    overflow: Arc<OverflowLog>,
) {
    memory::set_column_cache(rocks.column_cache());
    let uses = &node.memory_uses;
    let bounds = Bounds::of(config);
    let add_store_use = |name, bound_bytes, measure: fn(&RocksShared) -> usize| {
        let rocks = rocks.clone();
        uses.add(name, bound_bytes, move || measure(&rocks));
    };
    let rocksdb_bytes = config.block_cache_bytes + config.write_buffer_bytes;
    add_store_use("rocksdb", rocksdb_bytes, RocksShared::cache_bytes);
    let applied_bytes = config.write_buffer_bytes;
    add_store_use("applied_changes", applied_bytes, RocksShared::recent_bytes);
    let column_bytes = config.column_cache_bytes;
    add_store_use(
        "column_cache",
        column_bytes,
        RocksShared::column_cache_bytes,
    );
    add_store_use("segment_buffers", bounds.segment_buffer_bytes, |rocks| {
        rocks.placed().bytes()
    });
    // The log must close when the node stops, although other threads may still hold `loops`.
    let overflow = Arc::downgrade(&overflow);
    uses.add("overflow_queue", bounds.overflow_bytes, move || {
        overflow.upgrade().map_or(0, |log| log.queued_bytes())
    });
    let relation_bytes = relation_cache::BYTES_MAX as u64;
    uses.add("system_relations", relation_bytes, relation_cache::bytes);
    let changes = Arc::clone(&node.changes);
    uses.add("backup_buffer", config.backup_buffer_bytes, move || {
        changes.bytes()
    });
    let unsent = Arc::clone(&node.unsent);
    uses.add("unread_results", config.unsent_bytes_max, move || {
        unsent.used()
    });
}

impl Storage {
    /// Call it when all replicas are open, so that a start that fails removes nothing.
    pub fn remove_orphans(&self) {
        if let Err(error) = self.log.remove_orphans() {
            tracing::warn!("unused log files stay on disk until the next start: {error}");
        }
    }

    /// The links of one event loop to the other nodes.
    pub fn peers(&self, index: usize) -> Rc<Peers> {
        let links = NodeLinks {
            seen: Arc::clone(&self.node.seen),
            certificates: self.node.certificates.clone(),
            versions: Arc::clone(&self.node.versions),
            unsent: Arc::clone(&self.node.unsent),
        };
        Peers::new(
            &self.config,
            self.disk,
            &self.placement.nodes(),
            index,
            links,
        )
    }

    /// True if this node has a replica of `group`, or creates one at its first start. Otherwise it
    /// completes an interrupted drop.
    pub fn has_replica(&self, group: u32) -> Result<bool> {
        let node = self.config.node_id;
        let state_dir = self.state_dir(group);
        if state_dir.exists() || self.founds && founders(&self.config, group).contains(&node) {
            return Ok(true);
        }
        finish_drop(&*self.log, node, group, &state_dir).map(|()| false)
    }

    /// True if other nodes can replace this node's replica of `group`.
    pub fn can_rebuild(&self, group: u32) -> bool {
        let topology = self.placement.topology();
        topology.can_spare_a_voter(group)
            || (topology.damaged_on(self.config.node_id)).any(|damaged| damaged == group)
    }

    fn state_dir(&self, group: u32) -> PathBuf {
        self.states.join(group.to_string())
    }

    pub fn open_store(&self, group: u32) -> Result<Arc<State>> {
        let identity = Identity {
            cluster: self.config.cluster_number(),
            number: group,
        };
        let state_dir = self.state_dir(group);
        finish_drop(&*self.log, self.config.node_id, group, &state_dir)?;
        Ok(Arc::new(State::open(&state_dir, &self.rocks, identity)?))
    }

    /// Opens several stores at a time, because each one mostly waits for its syncs.
    pub fn open_stores(&self, groups: &[u32]) -> Vec<(u32, Result<Arc<State>>)> {
        let mut stores = Vec::new();
        for groups in groups.chunks(STORES_OPENED_AT_ONCE) {
            std::thread::scope(|scope| {
                let open = |&group: &u32| scope.spawn(move || (group, self.open_store(group)));
                for thread in Vec::from_iter(groups.iter().map(open)) {
                    stores.push(thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
                }
            });
        }
        stores
    }

    /// Deletes a replica whose state store does not open.
    pub fn delete_unopened(&self, group: u32) -> Result<()> {
        let state_dir = self.state_dir(group);
        if state_dir.exists() {
            State::set_aside(&state_dir)?;
        }
        finish_drop(&*self.log, self.config.node_id, group, &state_dir)
    }

    /// Opens the replica of a group. One that is not placed here by the configuration is a member of nothing until its leader
    /// fills it; so is any, unless this node `founds` the cluster.
    pub fn open_replica(&self, group: u32, store: &Arc<State>) -> Result<Replica<State>> {
        let (config, log) = (&self.config, &self.log);
        // An added group starts with one voter. Any later only voter has had a replica before.
        let is_added = group > config.partitions;
        let founds_added = is_added && self.placement.voters(group) == [config.node_id];
        let voters = match (self.founds || founds_added) && is_new(&**log, group)? {
            true if founds_added => vec![config.node_id],
            true => founders(config, group),
            false => Vec::new(),
        };
        store.found(&voters)?;
        crate::steady_time::note_stored(&store.meta());
        let replica_config = ReplicaConfig {
            unsent: Arc::clone(&self.node.unsent),
            last_leader: self.last_leaders.get(&group).copied(),
            ..replica_config(config, group, voters, self.tail_lost)
        };
        Replica::new(replica_config, Arc::clone(store), Arc::clone(log))
    }
}

/// Completes the drop of a replica if a crash interrupted it.
fn finish_drop(log: &dyn LogStore, node: u64, group: u32, state_dir: &Path) -> Result<()> {
    if State::was_dropped(state_dir) {
        reset(log, node, group)?;
        State::remove_dropped(state_dir)?;
    }
    Ok(())
}

/// The process ended when the state of a dropped replica was gone and its log was not. Term and vote stay, and which member
/// it was.
fn reset(log: &dyn LogStore, node: u64, group: u32) -> Result<()> {
    let (_, _, held) = log.load(group)?;
    let member = log.member(group)?.unwrap_or(node);
    let mut hard_state = raft::eraftpb::HardState::default();
    (hard_state.term, hard_state.vote) = (held.term, held.vote);
    let write = LogWrite {
        group,
        entries: Vec::new(),
        hard_state: Some(hard_state),
        reset: true,
        member: Some(member_id::dropped(member)),
    };
    log.append(vec![write], true)
}

/// False for a group that had a replica here before. If its state does not tell the members, the replica was dropped: one
/// made anew is a member of nothing until its leader fills it, founder or not, because it does not hold what the one before
/// it has acknowledged, and would vote for a leader without it.
fn is_new(log: &dyn LogStore, group: u32) -> Result<bool> {
    let (first, last, hard_state) = log.load(group)?;
    let was_here = log.member(group)?.is_some();
    Ok(first > last && hard_state == raft::eraftpb::HardState::default() && !was_here)
}

/// The first members of a group, if this node is one of them: all of them agree without asking. From then on the state
/// knows the members.
fn founders(config: &NodeConfig, group: u32) -> Vec<u64> {
    let voters = config.first_topology().voters(group).to_vec();
    match voters.contains(&config.node_id) && !config.join {
        true => voters,
        false => Vec::new(),
    }
}

/// Bytes of log files that a node keeps, to use them again, whatever of them is needed.
const LOG_BYTES_MIN: u64 = 128 << 20;
/// More than that only as far as it is needed.
const LOG_BYTES_MAX: u64 = 1 << 30;

/// Adds the segments, which hold the large entries.
pub(super) fn with_segments(
    log: Arc<dyn LogStore>,
    rocks: &RocksShared,
) -> Result<Arc<dyn LogStore>> {
    let options = SegmentLogOptions {
        find_cuts: partition::large_value_bounds,
        placed: rocks.placed(),
        ..SegmentLogOptions::default()
    };
    let files = log.segments();
    let files = files.ok_or_else(|| Error::internal("this log store has no segments"))?;
    Ok(Arc::new(SegmentLog::open(log, files, options)?))
}

/// Adds the overflow file, which takes appends while the log waits for the disk.
pub(super) fn with_overflow(
    log: Arc<dyn LogStore>,
    config: &NodeConfig,
    dir: &DataDir,
) -> Result<Arc<OverflowLog>> {
    let path = dir.log().join("overflow");
    let log = OverflowLog::open(log, &path, &crate::files::boot_id())?;
    Ok(Arc::new(log.with_bound(Bounds::of(config).overflow_bytes)))
}

/// The log store of a real node.
pub fn open_log(config: &NodeConfig, dir: &Path, identity: Identity) -> Result<Arc<dyn LogStore>> {
    // Entries live until their partition is flushed. With less room than that the log would rewrite them, to free the files they are in.
    let live = config.flush_log_bytes * u64::from(config.partitions);
    let capacity = space::capacity(&config.data_dir);
    // Without preallocation, the log also deletes the spare files that it finds.
    let needed = config
        .log_prefill_bytes
        .saturating_mul(3)
        .saturating_add(space::reserve_bytes(config));
    let has_room = kernel_storage::free_bytes(&config.data_dir)? >= needed;
    let options = EngineLogOptions {
        // Shrinking the log needs room for two files, which the reserve of a small disk must have.
        file_bytes: ((capacity / 64) >> 20 << 20)
            .clamp(1 << 20, EngineLogOptions::default().file_bytes),
        purge_bytes: (live + live / 2)
            .clamp(LOG_BYTES_MIN, LOG_BYTES_MAX)
            .min((capacity / 8).max(4 << 20)),
        prefill_bytes: match config.durability {
            Durability::Fsync if has_room => config.log_prefill_bytes,
            _ => 0,
        },
        fill_ahead: config.durability == Durability::Fsync,
    };
    Ok(Arc::new(EngineLog::open(dir, &options, identity)?))
}

fn replica_config(
    config: &NodeConfig,
    group: u32,
    voters: Vec<u64>,
    log_tail_lost: bool,
) -> ReplicaConfig {
    let bounds = Bounds::of(config);
    ReplicaConfig {
        partitions: config.partitions,
        tick_ms: config.tick_ms,
        election_ticks: config.election_ticks as usize,
        heartbeat_ticks: config.heartbeat_ticks as usize,
        shares_heartbeats: heartbeat::can_be_shared(config.heartbeat_ticks, config.election_ticks),
        sends_in_bulk: true,
        run_limit_steps: config.run_limit_steps,
        result_bytes_max: config.result_bytes_max,
        write_set_bytes_max: config.write_set_bytes_max as usize,
        batch_bytes_max: config.batch_bytes_max as usize,
        batches_in_flight_max: config.batches_in_flight_max as usize,
        queue_max: config.queue_max as usize,
        locks_max: config.locks_max as usize,
        changes_bytes_max: config.changes_bytes_max as usize,
        log_bytes_max: config.log_bytes_max,
        overlay_bytes_max: config.tip_bytes_max as usize,
        log_cache_bytes_max: bounds.log_cache_bytes as usize,
        uncommitted_bytes_max: bounds.replica_queue_bytes as usize,
        apply_backlog_bytes_max: bounds.replica_queue_bytes,
        watched_bytes_max: bounds.replica_queue_bytes as usize,
        is_memory_short: memory::is_short,
        sessions_max: config.sessions_max as usize,
        reply_bytes_max: config.reply_bytes_max as usize,
        durability: match config.durability {
            Durability::Fsync => partition::Durability::Fsync,
            Durability::Memory => partition::Durability::Memory,
        },
        log_tail_lost,
        seed: rand::random(),
        clock: crate::timer::statement_clock(),
        ..ReplicaConfig::new(config.node_id, group, voters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{PROTOCOL_OLDEST, VersionFile};

    #[test]
    fn an_older_directory_has_the_oldest_writable_version_before_its_log_opens() {
        let temporary = tempfile::tempdir().unwrap();
        let config = NodeConfig {
            data_dir: temporary.path().to_path_buf(),
            ..NodeConfig::default()
        };
        let dir = DataDir::open(&config).unwrap();
        std::fs::write(dir.path().join(VersionFile::NAME), "floor 13\nactive 13\n").unwrap();
        let mut stored = None;
        let opened = open(
            &config,
            &dir,
            Box::new(|_, _| {
                stored = VersionFile::read(dir.path()).ok();
                Err(Error::internal("the log does not open"))
            }),
        );
        assert!(opened.is_err());
        let expected = VersionFile {
            floor: PROTOCOL_OLDEST,
            active: PROTOCOL_OLDEST,
        };
        assert_eq!(stored, Some(expected));
    }
}
