//! What `dbos forget` has done, and what is left.

use dbos_operation::{Failure, Result};
use serde::Serialize;

use super::purge::{NodeReport, PurgeReport};

#[derive(Default, Serialize)]
pub struct Report {
    pub subjects: Vec<String>,
    pub complete: bool,
    /// Why it is not complete.
    pub obstacles: Vec<String>,
    /// Deleted rows that may have been a subject's under an earlier key. Their events stay.
    pub uncertain: Vec<String>,
    pub rows: u64,
    /// The named snapshots that were searched.
    pub snapshots: u64,
    pub unsearched: Vec<Unsearched>,
    pub events: i64,
    pub recorded_calls: i64,
    pub archived_events: u64,
    pub parquet_files: u64,
    pub nodes: Vec<NodeReport>,
    pub backups: Vec<Backup>,
}

/// A dropped table that a snapshot holds without marks.
#[derive(Serialize)]
pub struct Unsearched {
    pub snapshot: String,
    pub table: String,
}

impl Unsearched {
    pub(super) fn obstacle(&self) -> String {
        let Self { snapshot, table } = self;
        format!(
            "the snapshot {snapshot} holds the dropped table {table} without marks: run \
             `dbos snapshot rm`, or pass --keep-uncertain if that table has no personal data"
        )
    }
}

#[derive(Serialize)]
pub struct Backup {
    pub directory: String,
    /// False without an error if the user has chosen to skip the store.
    pub updated: bool,
    pub error: Option<String>,
}

impl PurgeReport {
    /// None if the purge is complete.
    pub fn obstacle(&self) -> Option<String> {
        let of_node =
            |own: &NodeReport| Some(format!("{} (node {})", own.waiting_for.as_ref()?, own.node));
        let nodes = self.nodes.iter().filter_map(of_node);
        let causes: Vec<String> = self.waiting_for.clone().into_iter().chain(nodes).collect();
        (!self.complete).then(|| format!("the nodes are waiting for {}", causes.join(", ")))
    }
}

impl Report {
    /// Fails unless the erasure is complete.
    pub fn outcome(&self) -> Result<()> {
        if self.complete {
            return Ok(());
        }
        Err(Failure::new(self.obstacles.join("; ")).hint(super::AGAIN))
    }
}
