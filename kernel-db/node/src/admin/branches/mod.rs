//! The life of branches.
//!
//! * This file creates them, and pins their bases. A merge and a drop are SQL statements.
//! * `keeper` ends the expired ones, deletes the deltas of the ended ones, and enforces the sizes.
//! * `erase` repeats an erasure inside them.

mod erase;
mod keeper;

use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::snapshots::{CREATION_TIMEOUT, NamedSnapshots, after, no_snapshot};
use crate::cluster::{Cluster, Kept, KeptList, Reach, Schema, Snapshots};
use crate::system_tables::ClusterStatus;
use kernel_base::branch::registry::{HOME, Kind, Record};
use kernel_base::branch::{Branch, Lane};
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::version_of;
use kernel_base::transaction::Store;
use kernel_sql::catalog::{Catalog, READ_DROPPED_TABLE};
use kernel_sql::cluster::NewBranch;
use kernel_sql::transaction::{schema_changed, schema_version_key};

const BRANCHES_MAX: usize = 4096;
/// For a role that is no superuser.
const BRANCHES_OF_ROLE_MAX: usize = 1024;
/// A new branch gets one of so many lowest free numbers, so concurrent ones seldom want the same.
const NUMBERS_OFFERED: u64 = 32;
/// The base of a brief branch is pinned at this age.
const BRIEF: Duration = Duration::from_secs(10);
/// Under a shorter history window, no branch counts as brief.
const WINDOW_MIN_S: u64 = 60;

pub struct BranchJobs {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    status: Rc<ClusterStatus>,
    named: Rc<NamedSnapshots>,
}

fn wrong_state(message: &str) -> Error {
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

impl BranchJobs {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        status: &Rc<ClusterStatus>,
        named: &Rc<NamedSnapshots>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            status: Rc::clone(status),
            named: Rc::clone(named),
        })
    }

    /// Returns the stamp of the base. After a crash, the first entry of the list expires, or the
    /// keeper completes it.
    pub async fn create(&self, new: NewBranch) -> Result<u64> {
        self.named.require_available()?;
        let (id, deadline) = (new.record.branch.id, Instant::now() + CREATION_TIMEOUT / 2);
        let stamp = Some(new.record.branch.stamp).filter(|stamp| *stamp > 0);
        if new.is_brief
            && stamp.is_none()
            && new.snapshot.is_none()
            && self.cluster.config.history_window_s >= WINDOW_MIN_S
        {
            return Ok(self.register(new.record, None, deadline).await?.stamp);
        }
        let snapshot = new.snapshot.as_deref();
        let kept = self
            .snapshots
            .change_kept(deadline, |list, _| announce(list, id, snapshot, stamp));
        let kept = Some(kept.await?).filter(|kept| kept.stamp.is_some());
        let registered = self.register(new.record, kept, deadline).await;
        let is_own = |kept: &Kept| kept.is_branch && kept.id == id;
        let complete = |list: &mut KeptList, _: &mut _| {
            match &registered {
                // The entry is gone if the branch has ended already.
                Ok(branch) if list.moments.iter().any(is_own) => pin(list, *branch),
                Err(error) if error.class() != kernel_base::Class::Unknown => {
                    list.moments
                        .retain(|kept| !is_own(kept) || kept.expires_us.is_none());
                }
                _ => {}
            }
            Ok(())
        };
        let completed = self.snapshots.change_kept(deadline, complete).await;
        registered.and_then(|branch| completed.map(|()| branch.stamp))
    }

    /// `base` is None for a branch of the present.
    async fn register(
        &self,
        mut record: Record,
        base: Option<Kept>,
        deadline: Instant,
    ) -> Result<Branch> {
        loop {
            let catalog = self.schema.catalog();
            if catalog
                .layout()
                .is_some_and(|layout| layout.growth.is_some())
            {
                return Err(wrong_state(
                    "no branch can be created during a repartitioning",
                ));
            }
            let (stamp, then) = match &base {
                Some(kept) => (
                    kept.stamp.unwrap_or(0),
                    self.snapshots.catalog_of(kept, deadline).await?,
                ),
                None => (self.snapshots.fresh_stamp(deadline).await?, catalog.clone()),
            };
            // The version row that `insert` checks does not show every change.
            if base.is_none() {
                let version = self.schema.version_at(stamp, deadline).await?;
                if version > then.version && Instant::now() >= deadline {
                    return Err(schema_changed(then.version, version));
                } else if version > then.version {
                    self.schema.refresh(deadline).await?;
                    continue;
                }
            }
            let partitions = self.snapshots.partitions_in(&catalog);
            if self.snapshots.partitions_in(&then) != partitions {
                let error = wrong_state("the cluster was repartitioned after that snapshot");
                return Err(error.hint(READ_DROPPED_TABLE));
            }
            (record.branch.stamp, record.branch.partitions) = (stamp, partitions);
            record.schema_version = then.version;
            let new = record.clone();
            let inserted = self
                .schema
                .branches
                .transact((Reach::Registry, deadline), move |store, _| {
                    insert(new.clone(), &catalog, store)
                });
            match inserted.await {
                Err(error)
                    if error.is_retry(sqlstate::SCHEMA_CHANGED) && Instant::now() < deadline =>
                {
                    self.schema.refresh(deadline).await?;
                }
                done => return done,
            }
        }
    }

    /// Pins the bases of those of `records` that have no lasting pin.
    async fn pin_all(&self, records: &[Record], deadline: Instant) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let list = self.snapshots.kept(deadline).await?;
        let lasting = list
            .moments
            .iter()
            .filter(|kept| kept.is_branch && kept.expires_us.is_none());
        let pinned: HashSet<u64> = lasting.map(|kept| kept.id).collect();
        let missing = || {
            records
                .iter()
                .filter(|record| !pinned.contains(&record.branch.id))
        };
        if missing().next().is_none() {
            return Ok(());
        }
        let change = |list: &mut KeptList, _: &mut _| {
            missing().for_each(|record| pin(list, record.branch));
            Ok(())
        };
        self.snapshots.change_kept(deadline, change).await
    }

    /// Before a purge or an erasure: no branch relies on the history window, and no ended one has rows.
    pub async fn prepare_purge(&self, deadline: Instant) -> Result<()> {
        let branches = &self.schema.branches;
        self.pin_all(&branches.list(Kind::Open, deadline).await?, deadline)
            .await?;
        self.delete_ended(branches.list(Kind::Ended, deadline).await?, i64::MAX)
            .await
    }
}

/// Adds the entry of a new branch. Without a snapshot or a given stamp it has no stamp, and stops all expiry.
fn announce(
    list: &mut KeptList,
    id: u64,
    snapshot: Option<&str>,
    given: Option<u64>,
) -> Result<Kept> {
    if let Some(known) = list
        .moments
        .iter()
        .find(|kept| kept.is_branch && kept.id == id)
    {
        return Ok(known.clone());
    }
    let source = |name| {
        list.named(name)
            .filter(|own| own.stamp.is_some())
            .ok_or_else(|| no_snapshot(name))
    };
    let stamp = snapshot
        .map(source)
        .transpose()?
        .map_or(given, |kept| kept.stamp);
    let kept = Kept {
        expires_us: Some(after(CREATION_TIMEOUT)),
        ..entry(list, id, stamp)
    };
    list.moments.push(kept.clone());
    Ok(kept)
}

fn entry(list: &KeptList, id: u64, stamp: Option<u64>) -> Kept {
    Kept {
        id,
        stamp,
        is_whole: true,
        is_branch: true,
        erasures: stamp
            .and_then(|ts| list.at(ts))
            .map_or(0, |same| same.erasures),
        ..Kept::default()
    }
}

fn pin(list: &mut KeptList, branch: Branch) {
    let kept = entry(list, branch.id, Some(branch.stamp));
    list.moments
        .retain(|old| !old.is_branch || old.id != branch.id);
    list.moments.push(kept);
}

/// DB001 unless `catalog` is still the newest, and so was the newest at the stamp too.
fn insert(mut record: Record, catalog: &Catalog, store: &mut dyn Store) -> Result<Branch> {
    let (open, ended) = (Kind::Open.records(store)?, Kind::Ended.records(store)?);
    if let Some(same) = open
        .iter()
        .find(|other| other.branch.id == record.branch.id)
    {
        return Ok(same.branch);
    }
    let owned = open
        .iter()
        .filter(|other| other.owner == record.owner)
        .count();
    let taken: HashSet<u32> = open
        .iter()
        .chain(&ended)
        .map(|other| other.branch.number)
        .collect();
    let mut free = (0..Lane::ALL.len() as u32 / 2).filter(|number| !taken.contains(number));
    let has_room = open.len() < BRANCHES_MAX
        && (owned < BRANCHES_OF_ROLE_MAX || catalog.is_superuser_role(record.owner));
    let number = free
        .nth((record.branch.id % NUMBERS_OFFERED) as usize)
        .filter(|_| has_room);
    record.branch.number = number.ok_or_else(|| {
        let message = format!("a cluster has at most {BRANCHES_MAX} branches, and a role at most {BRANCHES_OF_ROLE_MAX}");
        Error::limit_exceeded(message).hint("remove one with `dbos branch rm`")
    })?;
    record.insert(store)?;
    // The lock also keeps a repartitioning from beginning unseen.
    let version = store
        .get_referenced(&[(schema_version_key(), HOME)])?
        .pop()
        .flatten();
    match version_of(version.as_deref()) {
        version if version > catalog.version => Err(schema_changed(catalog.version, version)),
        _ => Ok(record.branch),
    }
}
