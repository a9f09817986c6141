//! The state that all event loops of a node share with each other and with its threads.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};

use crossbeam::utils::CachePadded;

use crate::NodeConfig;
use crate::disk::change_buffer::ChangeBuffer;
use crate::disk::holds::HistoryHolds;
use crate::disk::open_snapshots::OpenSnapshots;
use crate::monitor::History;
use crate::peers::versions::StoredVersions;
use crate::problems::Problems;
use crate::resources::uses::Uses;
use crate::restart::Restart;
use kernel_base::journal::TermIndexes;
use kernel_base::unsent::Unsent;
use pg_wire::tls::Certificates;

pub struct Shared {
    /// The highest timestamp that any loop has seen.
    pub seen: Arc<CachePadded<AtomicU64>>,
    /// Memory of results that wait for the node's clients.
    pub unsent: Arc<Unsent>,
    /// Held while a loop writes the file `TOPOLOGY`.
    pub topology_file: Mutex<()>,
    pub history: Arc<History>,
    /// Only a secure node has them.
    pub certificates: Option<Arc<Certificates>>,
    pub versions: Arc<StoredVersions>,
    pub holds: HistoryHolds,
    pub open_snapshots: OpenSnapshots,
    pub changes: Arc<ChangeBuffer>,
    pub journal_indexes: Arc<TermIndexes>,
    pub restart: Restart,
    /// The node has begun to stop, and wants no further leadership.
    pub is_stopping: AtomicBool,
    pub problems: Arc<Problems>,
    pub memory_uses: Uses,
}

impl Shared {
    pub fn new(
        config: &NodeConfig,
        certificates: Option<Arc<Certificates>>,
        versions: StoredVersions,
    ) -> Self {
        Self {
            seen: Arc::default(),
            unsent: Unsent::new(config.unsent_bytes_max as usize),
            topology_file: Mutex::default(),
            history: Arc::new(History::new(config.node_id)),
            certificates,
            versions: Arc::new(versions),
            holds: HistoryHolds::default(),
            open_snapshots: OpenSnapshots::default(),
            changes: Arc::new(ChangeBuffer::new(config.backup_buffer_bytes as usize)),
            journal_indexes: Arc::default(),
            restart: Restart::default(),
            is_stopping: AtomicBool::new(false),
            problems: Arc::default(),
            memory_uses: Uses::default(),
        }
    }
}
