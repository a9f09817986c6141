//! What an event loop does about a stalled disk, and the reports of that and of cut links.
//!
//! A replica on a stalled disk stands aside only while a majority of its group has healthy disks.
//! Otherwise no other leader would do better, and an election would need the slow disks too.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use kernel_api::NodeProblem;
use kernel_replication::partition::Input;
use tokio::task::{JoinHandle, spawn_blocking};

use super::EventLoop;
use super::loops::FIRST;
use crate::NodeConfig;
use kernel_host::disk::datadir;
use kernel_host::disk::stalls::{DiskState, DiskWatch, SAMPLE_INTERVAL};
use kernel_host::metronome::pause;
use kernel_host::peers::Peers;

/// A disk has stalled when one write takes this long, and at least two election timeouts.
const STALLED_AFTER: Duration = Duration::from_secs(3);

impl EventLoop {
    /// All loops of a node share it.
    pub fn disk_watch(&self) -> Arc<DiskWatch> {
        self.threads.borrow().disk_watch()
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }
}

struct Watcher<'a> {
    config: &'a NodeConfig,
    event_loop: &'a EventLoop,
    disk: Arc<DiskWatch>,
    probe: Option<JoinHandle<()>>,
    /// Groups whose replicas here stand aside.
    aside: BTreeSet<u32>,
    /// The relayed links that are reported: the peer and the relay.
    relayed: Vec<(u64, u64)>,
    /// The peers whose route is reported to drop large packets.
    dropping: Vec<(u64, SocketAddr)>,
}

/// Runs on every loop until the node stops.
pub(super) async fn watch(config: Rc<NodeConfig>, event_loop: Rc<EventLoop>) {
    let mut watcher = Watcher {
        config: &config,
        event_loop: &event_loop,
        disk: event_loop.disk_watch(),
        probe: None,
        aside: BTreeSet::new(),
        relayed: Vec::new(),
        dropping: Vec::new(),
    };
    loop {
        pause(SAMPLE_INTERVAL).await;
        watcher.sample_disk();
        if event_loop.index() == FIRST {
            watcher.report_links();
            watcher.report_dropped_packets();
        }
        watcher.stand_aside();
    }
}

impl Watcher<'_> {
    fn sample_disk(&mut self) {
        let mut sampler = self.disk.sampler();
        let (config, was_stalled) = (self.config, self.disk.is_stalled());
        let election = Duration::from_millis(config.tick_ms * config.election_ticks);
        let limit = STALLED_AFTER.max(2 * election);
        if sampler.sample(&self.disk, limit)
            && self.probe.as_ref().is_none_or(JoinHandle::is_finished)
        {
            let (disk, states) = (Arc::clone(&self.disk), datadir::states(&config.data_dir));
            self.probe = Some(spawn_blocking(move || disk.probe(&states)));
        }
        if self.disk.is_stalled() == was_stalled {
            return;
        }
        let problems = &self.event_loop.loops().node.problems;
        let (node, directory) = (config.node_id, config.data_dir.display());
        let subject = format!("node {node}");
        if was_stalled {
            problems.clear(NodeProblem::DiskStalled, &subject);
        } else {
            let cause = format!(
                "a write to {directory} has taken more than {} s",
                limit.as_secs()
            );
            let fix = format!(
                "repair the disk of node {node}: run `dmesg` and `findmnt -T {directory}` on its machine"
            );
            problems.raise(NodeProblem::DiskStalled, &subject, &cause, &fix);
        }
    }

    fn report_links(&mut self) {
        let own = self.config.node_id;
        let problems = &self.event_loop.loops().node.problems;
        let subject = |node| format!("node {own} to node {node}");
        let relayed = self.event_loop.peers.relayed();
        for &(node, _) in self.relayed.iter().filter(|link| !relayed.contains(link)) {
            problems.clear(NodeProblem::LinkCut, &subject(node));
        }
        for &(node, relay) in relayed.iter().filter(|link| !self.relayed.contains(link)) {
            let Some(address) = self.event_loop.peers.address(node) else {
                continue;
            };
            let cause = format!("node {own} reaches node {node} only through node {relay}");
            let fix = format!(
                "repair the route or firewall to {address}: run `ip route get {}` on the machine of node {own}",
                address.ip()
            );
            problems.raise(NodeProblem::LinkCut, &subject(node), &cause, &fix);
        }
        self.relayed = relayed;
    }

    fn report_dropped_packets(&mut self) {
        const KIND: NodeProblem = NodeProblem::LinkDropsPackets;
        let node = self.config.node_id;
        let problems = &self.event_loop.loops().node.problems;
        let subject = |peer: u64| format!("node {node} to node {peer}");
        let dropping = self.event_loop.peers.dropping_large_packets();
        for (peer, _) in self.dropping.iter().filter(|link| !dropping.contains(link)) {
            problems.clear(KIND, &subject(*peer));
        }
        for (peer, address) in dropping.iter().filter(|link| !self.dropping.contains(link)) {
            let cause = format!("node {node} reaches node {peer} with small packets only");
            let fix = format!(
                "lower the MTU, or let ICMP pass, on the route to {address}: run `ip route get {}` \
                 on the machine of node {node}",
                address.ip()
            );
            problems.raise(KIND, &subject(*peer), &cause, &fix);
        }
        self.dropping = dropping;
    }

    fn stand_aside(&mut self) {
        let mut aside = BTreeSet::new();
        if self.disk.is_stalled() {
            aside.extend(self.event_loop.groups().keys().copied());
            aside.retain(|group| self.has_healthy_majority(*group));
        }
        for group in aside.union(&self.aside) {
            self.event_loop
                .send(*group, Input::StandAside(aside.contains(group)));
        }
        self.aside = aside;
    }

    fn has_healthy_majority(&self, group: u32) -> bool {
        let is_healthy =
            |node: &&u64| self.event_loop.peers.disk_of(**node) == Some(DiskState::Healthy);
        let status = self.event_loop.status(group);
        status.is_some_and(|status| {
            status.voters.iter().filter(is_healthy).count() * 2 > status.voters.len()
        })
    }
}
