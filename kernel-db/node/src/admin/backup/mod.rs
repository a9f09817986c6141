//! The node's half of `dbos backup`.
//!
//! The node keeps no state between two steps, so the command may continue on any node.

mod changes;
mod restore;
mod rows;
mod snapshot;

use std::rc::Rc;

use crate::clients::AuditLog;
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::gateway::InternalSql;

/// Runs the steps of backups and restores.
pub struct Backups {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    sql: Rc<InternalSql>,
    audit: Rc<AuditLog>,
}

impl Backups {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        sql: &Rc<InternalSql>,
        audit: &Rc<AuditLog>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            sql: Rc::clone(sql),
            audit: Rc::clone(audit),
        })
    }
}
