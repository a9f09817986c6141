//! Asks a running node, over the protocol between nodes, to change the nodes of its cluster.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;

use crate::certificates;
pub use crate::protocol::RollBack;
use crate::protocol::{
    AddNode, Admin, Answer, Call, FrameReader, Hello, PROTOCOL, PROTOCOL_OLDEST, admin, answer,
    call, encode_frame, frame, from_failure,
};
use crate::records::ChangedObject;
use crate::{NodeAddress, NodeConfig};
use kernel_base::error::{Error, Result};
use kernel_base::topology::Topology;

/// For one question.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How far a change of the nodes is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Ids of the cluster's nodes, those that are leaving included.
    pub nodes: Vec<u64>,
    pub leaving: Vec<u64>,
    /// Groups whose replicas or preferred leaders are still to move; 0 when all is done.
    pub moves_left: usize,
}

/// How far going back to an earlier time is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackProgress {
    pub stage: RollbackStage,
    /// Where to: a commit stamp, hybrid logical microseconds.
    pub to: u64,
    /// Rows and index entries staged so far.
    pub staged: u64,
    /// The last moment before it happened: going back there undoes it.
    pub before: Option<u64>,
    pub tables: Vec<RestoredTable>,
    /// The objects whose definitions have changed.
    #[serde(default)]
    pub objects: Vec<ChangedObject>,
    /// The later revocations, policies, marks and opt-outs that did not go back.
    pub kept: Vec<ChangedObject>,
    pub failure: Option<RollbackFailure>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RollbackStage {
    /// For transactions under way to end.
    #[default]
    Waiting,
    Staging,
    Deciding,
    /// It is decided.
    Settling,
    Done,
    /// Nothing has happened, unless the failure says that the outcome is unknown.
    Failed,
}

/// Rows of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredTable {
    pub table: String,
    /// Changed or deleted since: back to what they were.
    pub restored: u64,
    /// New since: gone.
    pub removed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackFailure {
    pub sqlstate: String,
    pub message: String,
    pub hint: Option<String>,
    pub unknown: bool,
}

/// A running node that is asked. `config` is any node's configuration of the cluster, `node` who is asked.
#[derive(Clone, Copy, Debug)]
pub struct Administration<'a> {
    pub config: &'a NodeConfig,
    pub node: u64,
    pub address: SocketAddr,
}

impl Administration<'_> {
    /// Adds a node, whose process should be running. 42710 if its id or addresses are taken.
    pub async fn add(&self, node: &NodeAddress) -> Result<()> {
        let add = AddNode {
            id: node.id,
            sql: node.sql.to_string(),
            peer: node.peer.to_string(),
        };
        self.ask(admin::Work::Add(add)).await.map(drop)
    }

    /// Begins to move everything away from a node. 42704 if there is none of that id, 55000 if too few nodes would be left.
    pub async fn remove(&self, node: u64) -> Result<()> {
        self.ask(admin::Work::Remove(node)).await.map(drop)
    }

    pub async fn progress(&self) -> Result<Progress> {
        let topology = Topology::from_bytes(&self.ask(admin::Work::Topology(true)).await?)?;
        Ok(Progress {
            nodes: topology.nodes.iter().map(|n| n.id).collect(),
            moves_left: topology.moves_left(),
            leaving: topology.leaving,
        })
    }

    /// Lets the node give its leaderships away; returns how many it still has.
    pub async fn hand_over(&self) -> Result<usize> {
        let left = self.ask(admin::Work::HandOver(true)).await?;
        let text = String::from_utf8_lossy(&left);
        text.parse().map_err(|_| {
            Error::internal(format!(
                "invalid response to a leadership handover: {text:?}"
            ))
        })
    }

    /// Begins a rollback. The node that is asked does the work.
    pub async fn roll_back(&self, request: RollBack) -> Result<()> {
        self.ask(admin::Work::RollBack(request)).await.map(drop)
    }

    /// How far the rollback is that the node runs, or ran last; 42704 if there is none.
    pub async fn rollback_progress(&self) -> Result<RollbackProgress> {
        let told = self.ask(admin::Work::RollbackProgress(true)).await?;
        serde_json::from_slice(&told)
            .map_err(|e| Error::internal(format!("cannot decode the rollback progress: {e}")))
    }

    async fn ask(&self, work: admin::Work) -> Result<Bytes> {
        let asked = tokio::time::timeout(TIMEOUT, self.talk(work)).await;
        asked.unwrap_or_else(|_| {
            Err(
                Error::unknown(format!("node {} does not answer", self.node))
                    .hint("check `dbos cluster status` and the node's log"),
            )
        })
    }

    async fn talk(&self, work: admin::Work) -> Result<Bytes> {
        let failed = |e: std::io::Error| {
            Error::retry(
                sqlstate::CONNECTION_FAILURE,
                format!("node {} at {}: {e}", self.node, self.address),
            )
        };
        let certificates = certificates::open(self.config)?;
        let tcp = TcpStream::connect(self.address).await.map_err(failed)?;
        let mut socket = certificates::connect(certificates.as_deref(), tcp).await?;
        let hello = Hello {
            disk: 0,
            event_loop: 0,
            protocol: PROTOCOL,
            floor: PROTOCOL_OLDEST,
            cluster: Bytes::copy_from_slice(&self.config.cluster_number().to_be_bytes()),
            from: 0,
            to: self.node,
        };
        let call = Call {
            id: 1,
            seen: 0,
            body: Some(call::Body::Admin(Admin { work: Some(work) })),
        };
        let frames = [frame::Body::Hello(hello), frame::Body::Call(call)].map(encode_frame);
        socket.send(&frames.concat()).await.map_err(failed)?;
        // It has been sent.
        let lost = |e: Error| Error::unknown(format!("node {}: {}", self.node, e.message()));
        match FrameReader::new(socket).next().await.map_err(lost)? {
            Some(frame::Body::Answer(Answer { body, .. })) => match body {
                Some(answer::Body::Reply(bytes)) => Ok(bytes),
                Some(answer::Body::Failure(failure)) => Err(from_failure(failure)),
                _ => Err(Error::internal(
                    "unexpected response to an administration request",
                )),
            },
            Some(_) => Err(Error::internal(
                "unexpected response to an administration request",
            )),
            None => Err(Error::unknown(format!(
                "node {} closed the connection before it responded",
                self.node
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The released interface lets callers spawn a request on any thread.
    #[tokio::test]
    async fn a_request_is_send_and_names_missing_certificates() {
        fn sendable<T: Send>(request: T) -> T {
            request
        }
        let dir = tempfile::tempdir().unwrap();
        let config = NodeConfig {
            tls_dir: dir.path().into(),
            ..NodeConfig::default()
        };
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let asked = Administration {
            config: &config,
            node: 1,
            address: listener.local_addr().unwrap(),
        };
        let error = sendable(asked.progress()).await.unwrap_err();
        assert!(error.message().contains("ca.crt cannot be read"), "{error}");
    }
}
