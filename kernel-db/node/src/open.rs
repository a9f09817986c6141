//! Opens what a node has on disk: the log, a store per replica, and the replicas on top of them.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::core::{Core, Opener};
use super::datadir::DataDir;
use super::peers::Peers;
use super::placement::Placement;
use super::threads::{Report, Threads};
use super::{Durability, NodeConfig, State};
use kernel_base::error::{Error, Result};
use kernel_replication::partition::{self, Replica, ReplicaConfig, Unsent};
use kernel_replication::raft::member_id;
use kernel_storage::engine::{EngineLog, EngineLogOptions};
use kernel_storage::format::Identity;
use kernel_storage::rocks::RocksShared;
use kernel_storage::{LogStore, LogWrite};

/// Opens log, stores and replicas; `open_log` is given the log's directory and whose it is.
pub fn open(
    config: &Rc<NodeConfig>,
    dir: &DataDir,
    shared: &RocksShared,
    open_log: impl FnOnce(&Path, Identity) -> Result<Arc<dyn LogStore>>,
) -> Result<(Rc<Core>, Rc<Peers>, UnboundedReceiver<Report>)> {
    let cluster = config.cluster_number();
    let number =
        u32::try_from(config.node_id).map_err(|_| Error::new("F0000", "node_id is too large"))?;
    let log = open_log(&dir.log(), Identity { cluster, number })?;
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
    let peers = Peers::new(config, dir.disk, &placement.nodes());
    let budgets = (shared.clone(), Arc::clone(&peers.unsent));
    let opener = opener(config, dir, &log, budgets, (founds, tail_lost));
    let mut replicas = Vec::new();
    for group in placement.groups() {
        // What was made here later is here still; what the configuration places here is made at the first start.
        let placed = founds && founders(config, group).contains(&config.node_id);
        if dir.state(group).exists() || placed {
            let (replica, store) = opener(group)?;
            replicas.push((group, replica, store));
        } else {
            finish_drop(&*log, config.node_id, group, &dir.state(group))?;
        }
    }
    if let Err(error) = log.remove_orphans() {
        tracing::warn!("unused log files stay on disk until the next start: {error}");
    }
    let (sender, reports) = unbounded_channel();
    let threads = Threads::start(Arc::clone(&log), config.commit_round(), sender)?;
    Ok((
        Core::new(replicas, opener, log, threads, Rc::clone(&peers), placement),
        peers,
        reports,
    ))
}

/// Memory that the state stores of a node share.
pub fn shared(config: &NodeConfig) -> RocksShared {
    RocksShared::new(
        (config.block_cache_bytes + config.write_buffer_bytes) as usize,
        config.write_buffer_bytes as usize,
    )
}

/// Opens the replica of a group. One that is not placed here by the configuration is a member of nothing until its leader
/// fills it; so is any, unless this node `founds` the cluster.
fn opener(
    config: &Rc<NodeConfig>,
    dir: &DataDir,
    log: &Arc<dyn LogStore>,
    (shared, unsent): (RocksShared, Arc<Unsent>),
    (founds, tail_lost): (bool, bool),
) -> Opener {
    let (config, log) = (Rc::clone(config), Arc::clone(log));
    let states = dir.states();
    Box::new(move |group| {
        let identity = Identity {
            cluster: config.cluster_number(),
            number: group,
        };
        let state_dir = states.join(group.to_string());
        finish_drop(&*log, config.node_id, group, &state_dir)?;
        let store = Arc::new(State::open(&state_dir, &shared, identity)?);
        let voters = match founds && is_new(&*log, group)? {
            true => founders(&config, group),
            false => Vec::new(),
        };
        store.found(&voters)?;
        let replica_config = ReplicaConfig {
            unsent: Arc::clone(&unsent),
            ..replica_config(&config, group, voters, tail_lost)
        };
        let replica = Replica::new(replica_config, Arc::clone(&store), Arc::clone(&log))?;
        Ok((replica, store))
    })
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

/// The log store of a real node.
pub fn open_log(config: &NodeConfig, dir: &Path, identity: Identity) -> Result<Arc<dyn LogStore>> {
    // Entries live until their partition is flushed. With less room than that the log would rewrite them, to free the files they are in.
    let live = config.flush_log_bytes * u64::from(config.partitions);
    let options = EngineLogOptions {
        purge_bytes: (live + live / 2).clamp(LOG_BYTES_MIN, LOG_BYTES_MAX),
        prefill_bytes: match config.durability {
            Durability::Fsync => config.log_prefill_bytes,
            Durability::Memory => 0,
        },
        fill_ahead: config.durability == Durability::Fsync,
        ..EngineLogOptions::default()
    };
    Ok(Arc::new(EngineLog::open(dir, &options, identity)?))
}

fn replica_config(
    config: &NodeConfig,
    group: u32,
    voters: Vec<u64>,
    log_tail_lost: bool,
) -> ReplicaConfig {
    ReplicaConfig {
        partitions: config.partitions,
        tick_ms: config.tick_ms,
        election_ticks: config.election_ticks as usize,
        heartbeat_ticks: config.heartbeat_ticks as usize,
        run_limit_steps: config.run_limit_steps,
        result_bytes_max: config.result_bytes_max,
        write_set_bytes_max: config.write_set_bytes_max as usize,
        batch_bytes_max: config.batch_bytes_max as usize,
        batches_in_flight_max: config.batches_in_flight_max as usize,
        queue_max: config.queue_max as usize,
        locks_max: config.locks_max as usize,
        changes_bytes_max: config.changes_bytes_max as usize,
        log_bytes_max: config.log_bytes_max,
        tip_bytes_max: config.tip_bytes_max as usize,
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

    /// Opens a node and closes it again.
    fn restart(config: &Rc<NodeConfig>) {
        let dir = DataDir::open(config).unwrap();
        let log = |dir: &Path, identity| open_log(config, dir, identity);
        let (core, _, _) = open(config, &dir, &shared(config), log).unwrap();
        core.stop();
    }

    #[tokio::test]
    async fn a_start_removes_orphaned_log_files_and_half_dropped_replicas() {
        let dir = tempfile::tempdir().unwrap();
        let config = Rc::new(NodeConfig {
            data_dir: dir.path().to_path_buf(),
            partitions: 1,
            log_prefill_bytes: 0,
            // The configuration places no replica on a node that joins.
            join: true,
            ..NodeConfig::default()
        });
        restart(&config);
        let log_file = |seq: u64| {
            dir.path()
                .join(format!("log/raft-engine/{seq:016}.raftlog"))
        };
        std::fs::copy(log_file(1), log_file(3)).unwrap();
        let dropped = dir.path().join("state/dropped-1");
        std::fs::create_dir_all(dropped.join("rocksdb")).unwrap();

        restart(&config);
        assert!(!log_file(1).exists() && log_file(3).exists());
        assert!(!dropped.exists() && !dir.path().join("state/1").exists());
        let identity = Identity {
            cluster: config.cluster_number(),
            number: 1,
        };
        let log = open_log(&config, &dir.path().join("log"), identity).unwrap();
        assert_eq!(log.member(1).unwrap(), Some(member_id::dropped(1)));
    }
}
