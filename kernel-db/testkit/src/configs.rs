//! Configuration files for the nodes of a test cluster.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use toml::Table;

use crate::free_ports;

/// A temporary directory with `ID.toml` for each node. A node keeps its data in `ID/` and its trace
/// in `ID.log`. The directory is removed on drop, unless the test has failed.
///
/// Nodes have the default settings, except that they do not preallocate log files. A single
/// node has two event loops, so that tests cover several loops on any machine.
pub struct Configs {
    dir: TempDir,
    nodes: u64,
    first_port: u16,
}

impl Configs {
    /// Nodes 1 to `nodes` on free ports, with `replicas` copies of each partition.
    pub fn new(nodes: u64, partitions: u32, replicas: u32) -> Self {
        let dir = tempfile::Builder::new().prefix("dbos-nodes-").tempdir();
        let configs = Self {
            dir: dir.expect("a temporary directory"),
            nodes,
            first_port: free_ports(2 * nodes as u16),
        };
        for id in configs.ids() {
            let text = format!(
                "node_id = {id}
                 data_dir = '{id}'
                 log_file = '{id}.log'
                 partitions = {partitions}
                 replicas = {replicas}
                 log_prefill_bytes = 0"
            );
            fs::write(configs.path(id), text).expect("a configuration file");
            configs.route(id, |peer| configs.peer(peer));
        }
        if nodes == 1 {
            configs.set(1, "cores = 2");
        }
        configs
    }

    /// Applies `settings`, which are lines of TOML, to every node.
    pub fn with(self, settings: &str) -> Self {
        self.ids().for_each(|id| self.set(id, settings));
        self
    }

    /// Applies `settings`, which are lines of TOML, to one node from its next start.
    pub fn set(&self, id: u64, settings: &str) {
        let parse = |text: &str| text.parse::<Table>().unwrap_or_else(|e| panic!("{e}"));
        let mut table = parse(&fs::read_to_string(self.path(id)).expect("a configuration file"));
        table.extend(parse(settings));
        fs::write(self.path(id), table.to_string()).expect("a configuration file");
    }

    /// Makes node `id` reach each other node at `address(other)`, such as a proxy.
    pub fn route(&self, id: u64, address: impl Fn(u64) -> SocketAddr) {
        let entry = |other: u64| {
            let sql = self.sql(other);
            let peer = match other == id {
                true => self.peer(id),
                false => address(other),
            };
            format!("{{ id = {other}, sql = '{sql}', peer = '{peer}' }}")
        };
        let entries: Vec<String> = self.ids().map(entry).collect();
        self.set(id, &format!("nodes = [{}]", entries.join(", ")));
    }

    pub fn ids(&self) -> RangeInclusive<u64> {
        1..=self.nodes
    }

    /// The directory with all configurations, traces and data.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The configuration file of a node.
    pub fn path(&self, id: u64) -> PathBuf {
        self.dir().join(format!("{id}.toml"))
    }

    /// Where a node listens for SQL clients.
    pub fn sql(&self, id: u64) -> SocketAddr {
        self.address(id, 0)
    }

    /// Where a node listens for other nodes.
    pub fn peer(&self, id: u64) -> SocketAddr {
        self.address(id, 1)
    }

    fn address(&self, id: u64, offset: u16) -> SocketAddr {
        assert!(self.ids().contains(&id), "there is no node {id}");
        let port = self.first_port + 2 * (id as u16 - 1) + offset;
        (Ipv4Addr::LOCALHOST, port).into()
    }

    /// The connection string of a node.
    pub fn url(&self, id: u64) -> String {
        format!("postgres://dbos@{}/dbos", self.sql(id))
    }

    /// The traces of all nodes so far.
    pub fn logs(&self) -> String {
        let log = |id| fs::read_to_string(self.dir().join(format!("{id}.log"))).unwrap_or_default();
        self.ids().map(log).collect::<Vec<_>>().join("\n---\n")
    }
}

impl Drop for Configs {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.dir.disable_cleanup(true);
            eprintln!("data and logs are kept in {}", self.dir().display());
        }
    }
}
