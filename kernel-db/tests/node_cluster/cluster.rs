//! Clusters of node processes.
//!
//! A node is this test binary run once more: the ignored test `node_process` runs the node whose configuration the
//! environment names.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::sync::Arc;

use kernel_db::node::{Durability, NodeAddress, NodeConfig};
use kernel_db::storage::LogStore;
use kernel_db::storage::engine::{EngineLog, EngineLogOptions};
pub use testkit::PATIENCE;
pub use testkit::sql::{eventually, first, query, state};
use testkit::{Configs, NodeProcesses, Program, Signal};
use tokio_postgres::Client;

use crate::disk::BreakableDisk;

/// Of 50 ms, so that no leader is deposed because the machine stands still.
const STEADY_TICKS: u64 = 60;

/// A file beside the configuration: while it is there, fdatasync of the node's log fails.
pub const SYNC_FAILS: &str = "sync-fails";
/// While this file is there, fdatasync of the node's log does not return.
pub const SYNC_HANGS: &str = "sync-hangs";
/// With a node's number behind it: while it is there, whoever reads that node's log panics.
pub const READ_PANICS: &str = "read-panics-";

#[test]
#[ignore = "not a test: the body of a child process"]
fn node_process() {
    let Some(path) = testkit::child_config() else {
        return;
    };
    let config = NodeConfig::load(&path).unwrap();
    let disk = Arc::new(BreakableDisk {
        broken: path.with_file_name(SYNC_FAILS),
        hangs: [
            path.with_file_name(SYNC_HANGS),
            path.with_extension(SYNC_HANGS),
        ],
        panics: path.with_file_name(format!("{READ_PANICS}{}", config.node_id)),
    });
    let open_log = move |dir: &Path, identity| -> kernel_db::Result<Arc<dyn LogStore>> {
        let log = EngineLog::open_on(dir, &EngineLogOptions::default(), identity, disk)?;
        Ok(Arc::new(log))
    };
    if let Err(error) = kernel_db::node::run_on(config, kernel_db::node::terminated(), open_log) {
        eprintln!("{error}");
        std::process::exit(1);
    }
}

/// [`NodeProcesses`] on a [`BreakableDisk`], with typed access to their configurations.
pub struct Cluster {
    processes: NodeProcesses,
    pub nodes: Vec<NodeAddress>,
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
    /// For tests of failovers: elections come as soon as they do by default.
    pub fn start(nodes: usize, partitions: u32, replicas: u32, durability: Durability) -> Self {
        Self::prepare(nodes, partitions, replicas, durability).started()
    }

    /// For tests of all else: leaders stay.
    pub fn steady(nodes: usize, partitions: u32, replicas: u32, durability: Durability) -> Self {
        Self::prepare_steady(nodes, partitions, replicas, durability).started()
    }

    /// Configurations only.
    pub fn prepare(nodes: usize, partitions: u32, replicas: u32, durability: Durability) -> Self {
        let ticks = NodeConfig::default().election_ticks;
        Self::prepare_with(nodes, partitions, replicas, durability, ticks)
    }

    /// Configurations only, of which leaders stay.
    pub fn prepare_steady(
        nodes: usize,
        partitions: u32,
        replicas: u32,
        durability: Durability,
    ) -> Self {
        Self::prepare_with(nodes, partitions, replicas, durability, STEADY_TICKS)
    }

    fn prepare_with(
        nodes: usize,
        partitions: u32,
        replicas: u32,
        durability: Durability,
        election_ticks: u64,
    ) -> Self {
        let configs = Configs::new(nodes as u64, partitions, replicas);
        let cluster = Self {
            nodes: NodeConfig::load(&configs.path(1)).unwrap().nodes,
            processes: NodeProcesses::new(configs, Program::Test("cluster::node_process")),
        };
        cluster.configured(|config| {
            config.durability = durability;
            config.election_ticks = election_ticks;
            // Several elections, on a machine that stands still for seconds.
            config.leader_wait_ms = 20_000;
        })
    }

    /// Changes the configuration of all nodes, before they start.
    pub fn configured(self, change: impl Fn(&mut NodeConfig)) -> Self {
        for node in &self.nodes {
            let path = self.configs().path(node.id);
            let text = std::fs::read_to_string(&path).unwrap();
            let mut config = NodeConfig::from_toml(&text).unwrap();
            change(&mut config);
            std::fs::write(&path, config.to_toml()).unwrap();
        }
        self
    }

    pub fn started(mut self) -> Self {
        self.spawn_all();
        self
    }

    /// Holds configurations, logs and data.
    pub fn dir(&self) -> &Path {
        self.configs().dir()
    }

    /// Sends the signal `STOP`, `CONT` or `TERM`.
    pub fn signal(&self, id: u64, name: &str) {
        let signal = match name {
            "STOP" => Signal::STOP,
            "CONT" => Signal::CONT,
            "TERM" => Signal::TERM,
            other => panic!("unknown signal {other}"),
        };
        self.processes.signal(id, signal);
    }

    /// Where a node's SQL clients connect.
    pub fn address(&self, id: u64) -> SocketAddr {
        self.nodes[id as usize - 1].sql
    }

    pub async fn try_connect(&self, id: u64) -> Result<Client, tokio_postgres::Error> {
        testkit::sql::try_connect(&self.configs().url(id)).await
    }

    /// The node that leads `partition`.
    pub async fn leader(&self, client: &Client, partition: u32) -> u64 {
        let sql = format!("SELECT leader FROM dbos.partitions WHERE partition_id = {partition}");
        let leader = eventually(client, &sql, |leader| !leader.is_empty()).await;
        leader.parse().unwrap()
    }

    pub fn logs(&self) -> String {
        self.configs().logs()
    }
}

/// Waits until a statement that begins so runs at some node.
pub async fn until_runs(client: &Client, statement: &str) {
    let like = format!("query LIKE '{statement}%'");
    let sql = format!("SELECT count(*) FROM dbos.statements WHERE {like}");
    eventually(client, &sql, |running| running == "1").await;
}

/// A time to go back to, behind all that was acknowledged.
pub async fn stamp(client: &Client) -> String {
    let sql = "SELECT stamp FROM dbos.clock";
    eventually(client, sql, |stamp| !stamp.is_empty()).await
}
