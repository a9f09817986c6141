//! A node of the kernel as a process of its own, asked through its PostgreSQL protocol.
//!
//! The node is this test binary run once more: the ignored test `node_process` runs the node whose configuration the
//! environment names.

use kernel_db::node::NodeConfig;
use testkit::{Configs, NodeProcesses, Program};
use tokio::runtime::Runtime;
use tokio_postgres::Client;

use crate::Side;
use crate::outcome::Outcome;
use crate::postgres::{RESET, outcome_of};

#[test]
#[ignore = "not a test: the body of a child process"]
fn node_process() {
    let Some(path) = testkit::child_config() else {
        return;
    };
    let config = NodeConfig::load(&path).unwrap();
    if let Err(error) = kernel_db::node::run(config, kernel_db::node::terminated()) {
        eprintln!("{error}");
        std::process::exit(1);
    }
}

/// A cluster of one node, killed and removed when dropped.
pub struct Server {
    runtime: Runtime,
    node: Node,
}

pub struct Node {
    process: NodeProcesses,
    pub client: Client,
}

impl Server {
    pub fn start(partitions: u32) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let node = runtime.block_on(start(partitions));
        Self { runtime, node }
    }

    /// Its statements run in [`HOME`].
    pub fn start_in_home(partitions: u32) -> Self {
        let mut server = Self::start(partitions);
        let client = server.runtime.block_on(create_home(&server.node.process));
        server.node.client = client;
        server
    }
}

/// A database whose tables live in one partition. That is not partition 0, which would hide a slot
/// that is 0 by mistake. The tables of the database `dbos` are spread.
pub const HOME: &str = "home";

/// Creates [`HOME`], and connects to it.
pub async fn create_home(cluster: &NodeProcesses) -> Client {
    let admin = cluster.connect(1).await;
    let behind = "SELECT count(*) FROM dbos.versions WHERE active < newest";
    testkit::sql::eventually(&admin, behind, |count| count == "0").await;
    for name in ["in_partition_0", HOME] {
        testkit::sql::query(&admin, &format!("CREATE DATABASE {name}")).await;
    }
    let address = cluster.configs().sql(1);
    testkit::sql::connect(&format!("postgres://dbos@{address}/{HOME}")).await
}

impl Side for Server {
    fn reset(&mut self) {
        let emptied = self.node.client.batch_execute(RESET);
        self.runtime.block_on(emptied).expect("a fresh schema");
    }

    fn run(&mut self, sql: &str) -> Outcome {
        outcome_of(self.runtime.block_on(self.node.client.simple_query(sql)))
    }
}

pub async fn start(partitions: u32) -> Node {
    let configs = Configs::new(1, partitions, 1).with("durability = 'memory'");
    let mut process = NodeProcesses::new(configs, Program::Test("server::node_process"));
    process.spawn(1);
    let client = process.connect(1).await;
    process.ready(&client).await;
    Node { process, client }
}
