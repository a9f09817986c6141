//! The two systems: a node in this process, and a private PostgreSQL.

use kernel_db::node::NodeConfig;
use testkit::{Configs, LocalPostgres, NodeThread};

/// After this time PostgreSQL looks for a deadlock and aborts the transaction that waited first.
/// The other transaction must be waiting by then.
const DEADLOCK_TIMEOUT: &str = "4s";

/// A node whose four partitions have leaders.
pub async fn node() -> NodeThread {
    let node = NodeThread::start(Configs::new(1, 4, 1), |path, stop| {
        kernel_db::node::run(NodeConfig::load(path)?, stop)
    });
    node.ready().await;
    node
}

pub fn postgres() -> LocalPostgres {
    testkit::postgres(&[("deadlock_timeout", DEADLOCK_TIMEOUT)])
}
