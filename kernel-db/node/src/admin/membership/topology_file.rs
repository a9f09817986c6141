//! Saves the topology on another thread, so that a stalled disk does not silence the event loop.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use crate::cluster::Cluster;
use kernel_host::disk::datadir;
use kernel_host::tasks::spawn_blocking;

/// The loop waits this long, so a working disk has the file before the node acknowledges it.
/// A node that starts with an older file asks its peers.
const WAIT_MAX: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct TopologyFile {
    /// A save has not read the topology yet, so no further one is needed.
    is_queued: Arc<AtomicBool>,
}

impl TopologyFile {
    pub fn save(&self, cluster: &Cluster) {
        if self.is_queued.swap(true, Ordering::SeqCst) {
            return;
        }
        let (loops, disk) = (
            Arc::clone(cluster.event_loop.loops()),
            cluster.event_loop.disk_watch(),
        );
        let (placement, directory) = (cluster.placement.clone(), cluster.config.data_dir.clone());
        let (is_queued, (done, saved)) = (Arc::clone(&self.is_queued), mpsc::channel());
        spawn_blocking(move || {
            // Any loop may adopt a newer topology meanwhile, so the file gets the newest.
            let _writing = loops.node.topology_file.lock();
            is_queued.store(false, Ordering::SeqCst);
            let _write = disk.writes.begin();
            if let Err(error) = datadir::keep_topology(&directory, &placement.topology()) {
                tracing::warn!("could not save the topology: {error}");
            }
            let _ = done.send(());
        });
        let _ = saved.recv_timeout(WAIT_MAX);
    }
}
