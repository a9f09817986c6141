//! Kills, pauses, resumes and restarts a node of a local cluster.

use std::process::Stdio;

use serde::Deserialize;

use crate::cluster::{Cluster, NodeAction, ProcessState};
use crate::error::{Error, Result};

#[derive(Deserialize)]
pub struct Action {
    command: NodeAction,
    node: u16,
    seen: Seen,
}

/// The node's process, as the page has shown it.
#[derive(Deserialize)]
struct Seen {
    state: ProcessState,
    pid: Option<u32>,
}

impl Action {
    /// Blocks its thread until the command has ended.
    pub fn run(&self, cluster: &dyn Cluster) -> Result<String> {
        let mut command = cluster
            .node_command(self.command, self.node)
            .ok_or_else(|| Error::refused("only a local cluster's nodes can be controlled"))?;
        let has_changed = cluster.processes().iter().any(|process| {
            process.node == self.node
                && (process.state != self.seen.state || process.pid != self.seen.pid)
        });
        if has_changed {
            return Err(Error::outdated("the node"));
        }
        let output = command.stdin(Stdio::null()).output();
        let output = output.map_err(|error| Error::refused(format!("cannot run dbos: {error}")))?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false => Err(Error::refused(text(&output.stderr))),
        }
    }
}
