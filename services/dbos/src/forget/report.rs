//! What `dbos forget` has done, and what is left.

use serde::Serialize;

use super::purge::{NodeReport, PurgeReport};
use crate::escape;
use crate::exit::tell;

#[derive(Default, Serialize)]
pub struct Report {
    pub subjects: Vec<String>,
    pub complete: bool,
    /// Why it is not complete.
    pub obstacles: Vec<String>,
    /// Deleted rows that may have been a subject's under an earlier key. Their events stay.
    pub uncertain: Vec<String>,
    pub rows: u64,
    pub events: i64,
    pub recorded_calls: i64,
    pub archived_events: u64,
    pub parquet_files: u64,
    pub nodes: Vec<NodeReport>,
    pub backups: Vec<Backup>,
}

#[derive(Serialize)]
pub struct Backup {
    pub directory: String,
    /// False without an error if the backups are not on this machine.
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
    pub fn print(&self, as_json: bool) {
        for backup in self.backups.iter().filter(|own| !own.updated) {
            tell(format!(
                "warning: the backups in {} were not reached; if they still exist, run \
                 `dbos governance update-backup` on them",
                backup.directory
            ));
        }
        for row in &self.uncertain {
            tell(format!(
                "warning: the events of {} stay: the transaction that deleted this row inserted one \
                 of the subject, with other values",
                escape::line(row)
            ));
        }
        if as_json {
            return println!("{}", serde_json::json!(self));
        }
        let purged = self.nodes.iter().filter(|node| node.complete).count();
        println!("live rows        {}", self.rows);
        println!("events           {}", self.events);
        println!("recorded calls   {}", self.recorded_calls);
        println!("archived events  {}", self.archived_events);
        println!("nodes purged     {purged} of {}", self.nodes.len());
        for backup in self.backups.iter().filter(|own| own.updated) {
            let directory = escape::line(&backup.directory);
            println!("the backups in {directory} keep their files; a restore repeats the erasure");
        }
        if self.complete {
            println!(
                "the erasure of {} is complete",
                escape::line(&self.subjects.join(", "))
            );
        }
    }
}
