//! The gateways of the branches that this event loop serves.
//!
//! A branch has a gateway of its own, over its own [`Schema`](crate::cluster::Schema), so its
//! statements take the same paths as the trunk's. The loop opens it for the first connection or
//! forwarded request, and closes it soon after the last. Meanwhile it is a registered
//! [reader](kernel_base::branch::reads).

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{FutureExt, LocalBoxFuture};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::Gateway;
use super::plans::PlanCache;
use crate::cluster::{MAINTENANCE_TIMEOUT, Reach};
use crate::protocol::{Execute, answer};
use kernel_base::branch::reads::ReadLog;
use kernel_base::branch::registry::{HOME, Kind, Record};
use kernel_base::branch::{BRANCH, ended};
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_host::tasks::spawn_local;
use kernel_sql::exec::branch::{hide_personal_keys, require_owner};

/// A branch is closed when it was unused between two such checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// In every so many checks, the loop asks whether a branch that is in use has ended.
const CHECKS_PER_LOOKUP: u32 = 8;

pub struct BranchGateways {
    trunk: Rc<Gateway>,
    /// Most branches have the same catalogue.
    plans: Rc<RefCell<PlanCache>>,
    /// By the branch's id.
    open: RefCell<HashMap<u64, Rc<OpenBranch>>>,
}

/// The branch stays open while a connection or a request holds this.
pub struct OpenBranch {
    pub record: Record,
    reader: u64,
    gateway: OnceCell<Rc<Gateway>>,
    was_used: Cell<bool>,
}

fn deadline() -> Instant {
    Instant::now() + MAINTENANCE_TIMEOUT
}

impl BranchGateways {
    pub fn new(trunk: &Rc<Gateway>) -> Rc<Self> {
        Rc::new(Self {
            trunk: Rc::clone(trunk),
            plans: Rc::new(RefCell::new(PlanCache::new(trunk.config.plan_cache_max))),
            open: RefCell::default(),
        })
    }

    /// The gateway of an open branch. The branch stays open while the caller holds it.
    pub fn get(&self, id: u64) -> Option<Rc<Gateway>> {
        let open = Rc::clone(self.open.borrow().get(&id)?);
        open.was_used.set(true);
        open.gateway.get().cloned()
    }

    /// Opens a branch for a connection of `role`.
    pub async fn enter(self: &Rc<Self>, name: &str, role: u32) -> Result<Rc<OpenBranch>> {
        let record = self.trunk.schema.branches.find(name, deadline()).await?;
        require_owner(&self.trunk.schema.catalog(), role, &record)?;
        let open = self.entry(record);
        self.load(&open)
            .await?
            .schema
            .follow_trunk(deadline())
            .await?;
        Ok(open)
    }

    fn entry(self: &Rc<Self>, record: Record) -> Rc<OpenBranch> {
        let (mut all, branch) = (self.open.borrow_mut(), record.branch);
        Rc::clone(all.entry(branch.id).or_insert_with(|| {
            let open = Rc::new(OpenBranch {
                record,
                reader: rand::random(),
                gateway: OnceCell::new(),
                was_used: Cell::new(true),
            });
            let readers = &self.trunk.schema.branches.readers;
            readers
                .borrow_mut()
                .insert(open.reader, (branch, ReadLog::open(branch)));
            spawn_local(Rc::clone(self).watch(Rc::clone(&open)));
            open
        }))
    }

    async fn load(&self, open: &OpenBranch) -> Result<Rc<Gateway>> {
        let (trunk, branch) = (&self.trunk.schema, open.record.branch);
        let key = Kind::Reader.key_of(branch, &open.reader.to_be_bytes());
        let load = async || {
            let registered =
                trunk
                    .branches
                    .transact((Reach::Registry, deadline()), move |store, _| {
                        branch.hold(0, store)?;
                        store.put(&key, Bytes::new(), HOME)
                    });
            let (registered, schema) =
                tokio::join!(registered, trunk.for_branch(&open.record, deadline()));
            registered
                .and(schema)
                .map(|schema| self.trunk.with_schema(schema, &self.plans))
        };
        open.gateway.get_or_try_init(load).await.cloned()
    }

    /// The gateway for a request that another node has admitted.
    async fn serving(self: Rc<Self>, context: Arc<Context>) -> Result<Rc<Gateway>> {
        let name = context.setting(BRANCH).unwrap_or_default();
        let record = self.trunk.schema.branches.find(name, deadline()).await?;
        if Some(record.branch) != context.branch {
            return Err(ended());
        }
        self.load(&self.entry(record)).await
    }

    /// As [`Gateway::run_forwarded`], for a request of a branch.
    pub fn run_forwarded(
        self: &Rc<Self>,
        execute: Execute,
        cancel: Arc<AtomicBool>,
    ) -> Result<LocalBoxFuture<'static, Result<answer::Body>>> {
        let (context, _) = self.trunk.contexts.borrow_mut().decode(&execute.context)?;
        let run = |gateway: Rc<Gateway>| {
            let response = gateway.run_forwarded(execute, cancel);
            response.inspect(move |_| drop(gateway))
        };
        if let Some(gateway) = context.branch.and_then(|branch| self.get(branch.id)) {
            return Ok(run(gateway).boxed_local());
        }
        let serving = Rc::clone(self).serving(context);
        Ok(async move { run(serving.await?).await }.boxed_local())
    }

    /// The gateway for a forwarded statement, which cannot wait. A later one finds its branch open.
    pub(super) fn for_statement(self: &Rc<Self>, context: &Arc<Context>) -> Option<Rc<Gateway>> {
        let Some(branch) = context.branch else {
            return Some(Rc::clone(&self.trunk));
        };
        let gateway = self.get(branch.id);
        if gateway.is_none() {
            spawn_local(Rc::clone(self).serving(Arc::clone(context)).map(drop));
        }
        gateway
    }

    /// Closes the branch when it is unused, and ends its connections when it has ended.
    async fn watch(self: Rc<Self>, open: Rc<OpenBranch>) {
        let (branches, record) = (&self.trunk.schema.branches, &open.record);
        for check in (0..CHECKS_PER_LOOKUP).rev().cycle() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            // The list and this task hold the entry, and the entry holds the gateway.
            let is_held = Rc::strong_count(&open) > 2
                || open
                    .gateway
                    .get()
                    .is_some_and(|gateway| Rc::strong_count(gateway) > 1);
            if !open.was_used.replace(is_held) && !is_held {
                break;
            }
            let has_ended = check == 0
                && (branches.has_ended(record.branch, deadline()).await).unwrap_or(false);
            if has_ended {
                self.trunk.connections.terminate_in_branch(record.branch.id);
            }
        }
        self.open.borrow_mut().remove(&record.branch.id);
        while let Err(error) = self.store_reads(&open).await
            && error.sqlstate() != sqlstate::UNDEFINED_OBJECT
        {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        branches.readers.borrow_mut().remove(&open.reader);
    }

    async fn store_reads(&self, open: &OpenBranch) -> Result<()> {
        let (branch, catalog) = (open.record.branch, self.trunk.schema.catalog());
        let mut tables = ReadLog::open(branch).tables();
        tables
            .iter_mut()
            .for_each(|reads| hide_personal_keys(&catalog, reads));
        let key = Kind::Reader.key_of(branch, &open.reader.to_be_bytes());
        let stored = self.trunk.schema.branches.transact(
            (Reach::Registry, deadline()),
            move |store, mut budget| {
                branch.hold(0, store)?;
                budget.leave_event_loop()?;
                tables
                    .iter()
                    .try_for_each(|reads| reads.clone().store(branch, store))?;
                store.delete(&key, HOME)
            },
        );
        stored.await
    }
}
