//! The catalogue of a branch at one event loop. It follows the trunk's, version by version.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use tokio::time::Instant;

use super::Schema;
use crate::cluster::Reach;
use crate::cluster::branches::{Catalogues, SharedBase};
use kernel_base::branch::Branch;
use kernel_base::branch::registry::Record;
use kernel_base::error::Result;
use kernel_host::tasks::join_all;
use kernel_sql::exec::branch::own_objects;

pub struct OfBranch {
    pub branch: Branch,
    pub shared: Rc<SharedBase>,
    pub(super) trunk: Rc<Schema>,
    last: RefCell<Option<Catalogues>>,
}

impl Schema {
    /// This must be the trunk's.
    pub async fn for_branch(
        self: &Rc<Self>,
        record: &Record,
        deadline: Instant,
    ) -> Result<Rc<Self>> {
        self.catch_up(record.schema_version, deadline).await?;
        let own = OfBranch {
            branch: record.branch,
            shared: self.branches.base(record, self.catalog(), deadline).await?,
            trunk: Rc::clone(self),
            last: RefCell::default(),
        };
        let schema = Rc::new(Self {
            cluster: Rc::clone(&self.cluster),
            txns: Rc::clone(&self.txns),
            snapshots: Rc::clone(&self.snapshots),
            branches: Rc::clone(&self.branches),
            catalog: RefCell::default(),
            since: Cell::new(self.since.get()),
            large_refresh: Default::default(),
            spare_ids: Rc::clone(&self.spare_ids),
            followers: RefCell::default(),
            of_branch: Some(own),
        });
        self.followers
            .borrow_mut()
            .retain(|other| other.strong_count() > 0);
        self.followers.borrow_mut().push(Rc::downgrade(&schema));
        schema.follow_trunk(deadline).await.map(|()| schema)
    }

    /// Brings a branch's catalogue to the version that this loop has of the trunk's.
    pub async fn follow_trunk(&self, deadline: Instant) -> Result<()> {
        let Some(own) = &self.of_branch else {
            return Ok(());
        };
        let (today, branch) = (own.trunk.catalog(), own.branch);
        let is_behind = || today.version > self.catalog.borrow().version;
        if !is_behind() {
            return Ok(());
        }
        let read = self
            .branches
            .transact((Reach::Registry, deadline), move |store, _| {
                own_objects(branch, store)
            });
        let objects = read.await?;
        if is_behind() {
            let next = own.shared.catalog(today, &objects, own.last.take());
            *self.catalog.borrow_mut() = Arc::clone(&next.0);
            own.last.replace(Some(next));
            self.since.set(own.trunk.since.get());
        }
        Ok(())
    }

    /// As `catch_up`, for the trunk and all branches that this loop serves.
    pub(super) async fn catch_up_loop(&self, version: u64, deadline: Instant) -> Result<()> {
        let trunk = self.of_branch.as_ref().map_or(self, |own| &own.trunk);
        trunk.catch_up(version, deadline).await?;
        let all = Vec::from_iter(trunk.followers.borrow().iter().filter_map(Weak::upgrade));
        let followed = join_all(all.iter().map(|schema| schema.follow_trunk(deadline))).await;
        followed.into_iter().collect()
    }
}
