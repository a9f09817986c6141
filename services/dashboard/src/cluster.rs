//! What the dashboard needs to know about its cluster, apart from SQL.

use std::path::PathBuf;
use std::process::Command;

use serde::{Deserialize, Serialize};

/// The cluster behind a dashboard. The methods may read files, but must not wait for a node.
pub trait Cluster: Send + Sync + 'static {
    /// The name in the page header.
    fn name(&self) -> String;

    /// What the commands that the pages suggest need to reach this cluster, such as ` --name a`.
    fn flags(&self) -> String;

    /// The connection strings of the current nodes.
    fn urls(&self) -> Vec<String>;

    /// Connection strings that log in as `role`, if the dashboard has the means to.
    fn urls_as(&self, role: &str) -> Result<Vec<String>, String>;

    /// True if the cluster is known to admit every Unix user of this machine without a login.
    fn admits_local_users(&self) -> bool {
        false
    }

    /// True if users may log in with a password.
    fn has_logins(&self) -> bool {
        false
    }

    /// Connection strings that succeed only if a node accepts this password.
    fn urls_with_password(&self, _role: &str, _password: &str) -> Vec<String> {
        Vec::new()
    }

    /// A PEM file with the certificate chain and the key for HTTPS.
    fn certificate(&self) -> Option<PathBuf> {
        None
    }

    /// The nodes' processes. Empty unless the cluster is local.
    fn processes(&self) -> Vec<Process>;

    /// The command that applies `action` to a node. `None` unless the cluster is local.
    fn node_command(&self, action: NodeAction, node: u16) -> Option<Command>;
}

/// The process of one node of a local cluster.
#[derive(Debug, Serialize)]
pub struct Process {
    pub node: u16,
    pub state: ProcessState,
    /// `None` while the node is stopped.
    pub pid: Option<u32>,
    /// The last lines of a stopped node's log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    Running,
    Paused,
    Stopped,
}

/// The `dbos cluster` command of the same name.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeAction {
    Kill,
    Pause,
    Resume,
    Restart,
}
