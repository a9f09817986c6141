//! Node processes of the `dbos` binary with a proxy between each two of them.

use std::future::poll_fn;
use std::ops::{Deref, DerefMut, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use testkit::{Configs, NodeProcesses, Program, Signal};
use tokio_postgres::Client;

use super::proxy::Network;
use crate::disks::Disk;

pub const PARTITIONS: u32 = 4;

/// Data and logs are kept if the test fails.
pub struct Cluster {
    processes: NodeProcesses,
    pub network: Arc<Network>,
    /// By node, or empty. Data on them is not kept.
    pub disks: Vec<Disk>,
}

impl Deref for Cluster {
    type Target = NodeProcesses;

    fn deref(&self) -> &NodeProcesses {
        &self.processes
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut NodeProcesses {
        &mut self.processes
    }
}

impl Cluster {
    pub async fn start(nodes: u64) -> Self {
        Self::start_on(nodes, Vec::new()).await
    }

    pub async fn start_on(nodes: u64, disks: Vec<Disk>) -> Self {
        let configs = Configs::new(nodes, PARTITIONS, 3).with("cluster = 'torture'");
        let peers = configs.ids().map(|node| (node, configs.peer(node)));
        let network = Arc::new(Network::start(&peers.collect()).await);
        for node in configs.ids() {
            // The nodes differ, so Raft messages also arrive at loops that do not own their groups.
            let cores = super::setting("TORTURE_CORES").unwrap_or(1 + node % 3);
            configs.set(node, &format!("cores = {cores}"));
            configs.route(node, |other| network.address(node, other));
        }
        for (node, disk) in (1..).zip(&disks) {
            configs.set(
                node,
                &format!("data_dir = '{}/data'", disk.path().display()),
            );
        }
        let mut processes = NodeProcesses::new(configs, Program::Dbos);
        processes.spawn_all();
        Self {
            processes,
            network,
            disks,
        }
    }

    pub fn nodes(&self) -> RangeInclusive<u64> {
        self.configs().ids()
    }

    pub fn url(&self, node: u64) -> String {
        self.configs().url(node)
    }

    pub fn urls(&self) -> Vec<String> {
        self.nodes().map(|node| self.url(node)).collect()
    }

    /// Sends SIGTERM and returns the exit code. The proxies keep running meanwhile.
    pub async fn stop(&mut self, node: u64) -> Option<i32> {
        self.signal(node, Signal::TERM);
        self.ended(node).await
    }

    /// Fails the test.
    pub fn give_up(&self, why: &str) -> ! {
        let dir = self.configs().dir().display();
        panic!("{why}; data and logs are in {dir}")
    }
}

/// `None` if there is no answer within a second.
pub async fn connect(url: &str) -> Option<Client> {
    let login = dbos_client::Login::parse(url).unwrap();
    let connecting = tokio::time::timeout(Duration::from_secs(1), login.connect());
    let (client, mut driver) = connecting.await.ok()?.ok()?;
    tokio::spawn(
        async move { while let Some(Ok(_)) = poll_fn(|cx| driver.poll_message(cx)).await {} },
    );
    Some(client)
}
