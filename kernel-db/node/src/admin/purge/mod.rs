//! A purge removes overwritten, deleted, truncated and dropped data from the files of all nodes.
//!
//! * `driver` runs the steps of one purge, as a task of the event loop that was asked.
//! * `work` has its replicated writes.
//! * `local` rewrites the files of one node.
//!
//! Every step may be repeated. A purge ends with its node's process, and a later purge covers
//! everything that an earlier one would have covered.
//!
//! Left out on purpose: memory, the disk blocks of deleted files, and nodes that have left the
//! cluster.

mod driver;
mod local;
mod work;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use serde::Serialize;
use tokio::task::JoinHandle;

use super::branches::BranchJobs;
use super::membership::Membership;
use crate::admin::snapshots::NamedSnapshots;
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::protocol::PROTOCOL;
use kernel_base::error::{Error, Result};
pub use work::PurgeWork;

/// An event loop remembers this many purges. A further one ends the oldest.
const PURGES_MAX: usize = 64;

/// The result of `PURGE STATUS`. Each `waiting_for` continues the words "waiting for".
#[derive(Default, Serialize)]
struct Report {
    /// The history watermark, or 0 until the driver has chosen it.
    stamp: u64,
    complete: bool,
    waiting_for: Option<String>,
    nodes: Vec<NodeReport>,
}

#[derive(Serialize)]
struct NodeReport {
    node: u64,
    complete: bool,
    waiting_for: Option<String>,
}

struct Purge {
    id: i64,
    report: Rc<RefCell<Report>>,
    task: JoinHandle<()>,
}

/// Drives the purges that began on this event loop, and does this node's part in any purge.
pub struct Purges {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    membership: Rc<Membership>,
    named: Rc<NamedSnapshots>,
    branches: Rc<BranchJobs>,
    /// The oldest comes first.
    driven: RefCell<VecDeque<Purge>>,
    /// On the first loop: what the node's log was last rewritten for. The lock also lets only one
    /// rewrite of the node's files run at a time.
    log_goal: tokio::sync::Mutex<Option<local::Goal>>,
}

impl Purges {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        membership: &Rc<Membership>,
        named: &Rc<NamedSnapshots>,
        branches: &Rc<BranchJobs>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            membership: Rc::clone(membership),
            named: Rc::clone(named),
            branches: Rc::clone(branches),
            driven: RefCell::default(),
            log_goal: tokio::sync::Mutex::default(),
        })
    }

    /// Starts a purge and returns its id.
    pub fn begin(self: &Rc<Self>) -> Result<i64> {
        if self.cluster.event_loop.loops().node.versions.get().active < PROTOCOL {
            let message = "cannot purge during an upgrade";
            return Err(
                Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("upgrade all nodes first; `dbos cluster rm N` removes one that is gone for good"),
            );
        }
        let (id, report) = (rand::random_range(1..i64::MAX), Rc::default());
        let task = tokio::task::spawn_local(driver::run(Rc::clone(self), Rc::clone(&report)));
        let mut driven = self.driven.borrow_mut();
        if driven.len() == PURGES_MAX
            && let Some(oldest) = driven.pop_front()
        {
            oldest.task.abort();
        }
        driven.push_back(Purge { id, report, task });
        Ok(id)
    }

    /// The purge's report as JSON.
    pub fn status(&self, id: i64) -> Result<String> {
        let driven = self.driven.borrow();
        let Some(purge) = driven.iter().find(|purge| purge.id == id) else {
            return Err(Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("purge {id} does not exist"),
            )
            .hint("ask on the connection that began it, or begin a new one"));
        };
        serde_json::to_string(&*purge.report.borrow()).map_err(|e| Error::internal(e.to_string()))
    }
}
