//! Deals a node's replicas to its event loops, and opens those of each loop.

use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::NodeConfig;
use crate::event_loop::loops::{Job, Loops};
use crate::event_loop::{EventLoop, Opener, Quarantined, Siblings};
use kernel_base::error::Result;
use kernel_host::disk::threads::{Report, Threads};
use kernel_host::peers::Peers;
use kernel_host::storage::Storage;

/// An event loop whose replicas are not open yet. It can move to its thread.
pub struct PlannedLoop {
    pub index: usize,
    storage: Arc<Storage>,
    loops: Arc<Loops>,
    threads: Threads,
    reports: UnboundedReceiver<Report>,
    jobs: UnboundedReceiver<Job>,
}

/// An event loop whose replicas are open and whose tasks have not started.
pub struct OpenLoop {
    pub config: Rc<NodeConfig>,
    pub event_loop: Rc<EventLoop>,
    pub peers: Rc<Peers>,
    pub reports: UnboundedReceiver<Report>,
    pub jobs: UnboundedReceiver<Job>,
}

/// Decides the number of loops, and starts the disk threads.
pub fn plan_loops(storage: &Arc<Storage>) -> Result<(Arc<Loops>, Vec<PlannedLoop>)> {
    let grown = NodeConfig {
        partitions: storage.placement.partitions(),
        ..storage.config.clone()
    };
    let nodes = storage.placement.nodes().len();
    let (loops, jobs) = Loops::new(&grown, nodes, Arc::clone(&storage.node));
    let (senders, reports): (_, Vec<_>) = jobs.iter().map(|_| unbounded_channel()).unzip();
    let threads = Threads::start_all(&storage.log, grown.commit_round(), senders)?;
    let parts = threads.into_iter().zip(reports).zip(jobs).enumerate();
    let planned = parts.map(|(index, ((threads, reports), jobs))| PlannedLoop {
        index,
        storage: Arc::clone(storage),
        loops: Arc::clone(&loops),
        threads,
        reports,
        jobs,
    });
    let planned = planned.collect();
    Ok((loops, planned))
}

impl PlannedLoop {
    /// Opens the loop's stores and replicas. It must run on the loop's thread.
    pub fn open(self) -> Result<OpenLoop> {
        let storage = &self.storage;
        let mut replicas = Vec::new();
        let mut damaged = Vec::new();
        let mut groups = Vec::new();
        for group in storage.placement.groups() {
            if self.loops.owner(group) == self.index && storage.has_replica(group)? {
                groups.push(group);
            }
        }
        for (group, store) in storage.open_stores(&groups) {
            match store {
                Ok(store) => replicas.push((group, storage.open_replica(group, &store)?, store)),
                Err(error)
                    if error.sqlstate() == sqlstate::DATA_CORRUPTED
                        && storage.can_rebuild(group) =>
                {
                    damaged.push((group, error));
                }
                Err(error) => return Err(error),
            }
        }
        let peers = storage.peers(self.index);
        let opening = Arc::clone(storage);
        let opener: Opener = Box::new(move |group| {
            let store = opening.open_store(group)?;
            Ok((opening.open_replica(group, &store)?, store))
        });
        let event_loop = EventLoop::new(
            replicas,
            opener,
            self.threads,
            Rc::clone(&peers),
            storage.placement.for_loop(storage.config.partitions),
            Siblings::new(self.loops, self.index),
            storage.config.tick_ms,
        );
        for (group, damage) in damaged {
            let storage = Arc::clone(storage);
            let delete = Box::new(move || storage.delete_unopened(group));
            event_loop.hold(group, Quarantined::Unopened(delete), &damage);
        }
        event_loop
            .groups()
            .keys()
            .for_each(|group| event_loop.announce(*group));
        Ok(OpenLoop {
            config: Rc::new(storage.config.clone()),
            event_loop,
            peers,
            reports: self.reports,
            jobs: self.jobs,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use kernel_host::disk::datadir::DataDir;
    use kernel_host::storage::{open, open_log};
    use kernel_replication::raft::member_id;
    use kernel_storage::format::Identity;

    /// Opens a node and closes it again.
    fn restart(config: &Rc<NodeConfig>) {
        let dir = DataDir::open(config).unwrap();
        let log = |dir: &Path, identity| open_log(config, dir, identity);
        let storage = Arc::new(open(config, &dir, Box::new(log)).unwrap());
        let (_, planned) = plan_loops(&storage).unwrap();
        for running in planned {
            running.open().unwrap().event_loop.stop();
        }
        storage.remove_orphans();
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
