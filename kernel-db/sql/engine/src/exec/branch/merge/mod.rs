//! Applies a branch to the trunk, inside the caller's transaction.
//!
//! 1. The merge fences the branch. It takes over the objects that the branch has created, changed or
//!    dropped, unless the trunk has changed them too (`schema`).
//! 2. It locks the trunk's row of each change (`compare`). A row that differs from the base is a
//!    conflict, unless its service combines the two changes. So is any change of the trunk in a table
//!    that the branch has truncated or altered (`whole_tables`).
//! 3. A serializable merge also compares what the branch has read (`reads`).
//! 4. It removes the old rows and index entries, and only then writes the new ones (`apply`). So two
//!    rows may exchange a unique value. No trigger fires, because the delta has what they wrote.
//! 5. It builds new indexes, checks constraints and policies, and lets the services finish their rows.
//!
//! Each row is checked with the rights of the role that wrote it. Every read locks the newest row, so
//! the result is the same at all isolation levels.
//!
//! The same steps list a branch's conflicts and rebase it: see [`Goal`]. In these modules, "the
//! trunk" is whatever the executor's store shows. During a rebase that is the new branch.

mod apply;
mod choices;
mod compare;
mod conflicts;
mod object_rights;
mod reads;
mod rebase;
mod schema;
mod target;
mod whole_tables;

use std::collections::HashSet;
use std::sync::Arc;

use super::{Base, handle_in, require_owner, require_trunk};
use crate::Value;
use crate::catalog::{Catalog, Object};
use crate::cluster::cluster;
use crate::exec::{ExecCtx, capture, rollback_to};
use apply::Queues;
use choices::Choices;
pub use conflicts::Conflict;
use conflicts::Conflicts;
use kernel_base::branch::reads::Unstored;
use kernel_base::branch::registry::{Mark, Record};
use kernel_base::branch::{Changes, Pages, Space};
use kernel_base::error::{Error, Result};
use kernel_base::notifications::{self, Notification};
use kernel_base::transaction::{Store, StoreMode};
use reads::Validation;
pub use rebase::{replace, take_changes, visit_delta};
use schema::SchemaChanges;
use target::Targets;

enum Goal {
    /// Apply everything, or fail.
    Merge,
    /// Apply everything, and note each conflict and each broken constraint. The caller undoes that.
    Check,
    /// Only compare, at a snapshot and without locks.
    List,
    /// Apply everything to a new branch, with the user's choices for the conflicts.
    Rebase(Choices),
}

/// Where the delta and the base are read.
enum Source {
    /// The executor's store is the trunk's.
    Executor,
    Snapshot(Box<dyn Store + Send>),
}

impl Source {
    fn store<'s>(&'s mut self, ctx: &'s mut ExecCtx<'_>) -> &'s mut dyn Store {
        match self {
            Self::Executor => &mut *ctx.store,
            Self::Snapshot(store) => &mut **store,
        }
    }
}

struct Merge {
    goal: Goal,
    record: Record,
    base: Arc<Base>,
    source: Source,
    /// The trunk's catalogue before the merge, and with the branch's objects.
    trunk: Arc<Catalog>,
    today: Arc<Catalog>,
    /// The role that merges.
    role: u32,
    schema: SchemaChanges,
    targets: Targets,
    validation: Validation,
    queues: Queues,
    /// The storage ids of the tables in which the branch has updated a row.
    updated: HashSet<u32>,
    rows: i64,
    conflicts: Conflicts,
}

/// Calls `work` while no transaction writes in the branch, and while every read locks.
fn fenced<T>(
    name: &str,
    ctx: &mut ExecCtx<'_>,
    work: impl FnOnce(Record, &mut ExecCtx<'_>) -> Result<T>,
) -> Result<T> {
    require_trunk(ctx.env, "merge or drop a branch")?;
    ctx.require_read_write("merge or drop a branch")?;
    ctx.env.budget.leave_event_loop()?;
    let lock = ctx.store.will_lock(None);
    ctx.store.set(StoreMode::ReadNewest(true));
    let result = Record::find(name, ctx.store).and_then(|record| {
        require_owner(ctx.catalog(), ctx.role(), &record)?;
        record.branch.fence(ctx.store)?;
        work(record, ctx)
    });
    ctx.store.set(StoreMode::ReadNewest(false));
    ctx.store.will_lock(lock);
    result
}

/// `dbos_drop_branch`.
pub fn discard(name: &str, ctx: &mut ExecCtx<'_>) -> Result<()> {
    fenced(name, ctx, |record, ctx| {
        record.end(ctx.env.wall_us, ctx.store)
    })
}

/// `dbos_guard_branch`: makes the merge serializable, `always` or if the branch has taken locks.
pub fn guard(name: &str, always: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    fenced(name, ctx, |record, ctx| {
        let mark = if always {
            Mark::Serializable
        } else {
            Mark::Atomic
        };
        mark.set(record.branch, ctx.store)
    })
}

/// `dbos_merge_branch`. Returns the number of the rows that it has changed.
pub fn merge(name: &str, is_serializable: bool, ctx: &mut ExecCtx<'_>) -> Result<i64> {
    let merged = fenced(name, ctx, |record, ctx| {
        let mut merge = Merge::new(Goal::Merge, record, Source::Executor, ctx)?;
        merge.run(is_serializable, ctx)?;
        merge.announce(ctx)?;
        merge.record.end(ctx.env.wall_us, ctx.store)?;
        Ok(merge.rows)
    });
    merged.map_err(|error| without_rows(error, ctx))
}

/// `dbos_check_merge`: all conflicts and broken constraints as a JSON list. Only its locks stay.
pub fn check(name: &str, is_serializable: bool, ctx: &mut ExecCtx<'_>) -> Result<String> {
    let checked = fenced(name, ctx, |record, ctx| {
        capture::store_writes(ctx)?;
        let savepoint = ctx.store.savepoint();
        let state = ctx.state.clone();
        let mut merge = Merge::new(Goal::Check, record, Source::Executor, ctx)?;
        merge.run(is_serializable, ctx)?;
        rollback_to(savepoint, ctx)?;
        ctx.state = state;
        Ok(merge.conflicts.to_json())
    });
    checked.map_err(|error| without_rows(error, ctx))
}

/// `dbos_branch_conflicts`: the rows and objects that both sides have changed. `snapshot` is the trunk's.
pub fn conflicts(
    record: Record,
    snapshot: &mut dyn Store,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Conflict>> {
    require_trunk(ctx.env, "list the conflicts of a branch")?;
    let mut merge = Merge::new(Goal::List, record, Source::Executor, ctx)?;
    let catalog = Arc::clone(ctx.catalog());
    let ctx = &mut ExecCtx::new(snapshot, ctx.env, &catalog, ctx.system);
    let compared = merge.compare_all(ctx);
    capture::finish(compared, ctx)?;
    Ok(merge.conflicts.into_listed())
}

/// `dbos_branch_stale_reads`: the trunk's changes in what the branch of a job has read. `snapshot` is
/// the trunk's, and not older than `unstored`.
pub fn stale_reads(
    record: Record,
    unstored: Unstored,
    snapshot: &mut dyn Store,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Conflict>> {
    require_trunk(ctx.env, "list the changed inputs of a branch")?;
    let mut merge = Merge::new(Goal::List, record, Source::Executor, ctx)?;
    let catalog = Arc::clone(ctx.catalog());
    let ctx = &mut ExecCtx::new(snapshot, ctx.env, &catalog, ctx.system);
    let compared = merge.list_stale_reads(unstored, ctx);
    capture::finish(compared, ctx)?;
    Ok(merge.conflicts.into_listed())
}

/// True if no policy and no purpose hides a row from the role.
fn sees_all(catalog: &Catalog, role: u32) -> bool {
    catalog.is_superuser_role(role) && catalog.scope().purpose.is_none()
}

/// The detail of a violated constraint quotes a row.
fn without_rows(error: Error, ctx: &ExecCtx<'_>) -> Error {
    if error.subject().is_some() && !sees_all(ctx.catalog(), ctx.role()) {
        error.without_detail()
    } else {
        error
    }
}

impl Merge {
    fn new(goal: Goal, record: Record, source: Source, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        ctx.env.budget.earn_time();
        Ok(Self {
            base: cluster(ctx)?.branch_base(&record)?,
            conflicts: Conflicts::new(&goal),
            goal,
            record,
            source,
            trunk: Arc::clone(ctx.catalog()),
            today: Arc::clone(ctx.catalog()),
            role: ctx.role(),
            schema: SchemaChanges::default(),
            targets: Targets::default(),
            validation: Validation::default(),
            queues: Queues::default(),
            updated: HashSet::new(),
            rows: 0,
        })
    }

    fn run(&mut self, is_serializable: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.begin_validation(is_serializable, ctx)?;
        self.compare_all(ctx)?;
        self.validate(ctx)?;
        self.write_all(ctx)
    }

    fn compare_all(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.merge_schema(ctx)?;
        let mut changes = Changes::all(self.record.branch);
        if self.takes_locks() {
            changes.expect(ctx.store)?;
        }
        while let Some(page) = changes.next(self.source.store(ctx))? {
            self.compare(page, ctx)?;
        }
        self.compare_whole_tables(ctx)
    }

    /// True if the merge works on the trunk's newest rows.
    fn takes_locks(&self) -> bool {
        matches!(self.goal, Goal::Merge | Goal::Check)
    }

    /// Sends the branch's notifications, and tells the services of the merge.
    fn announce(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let bounds = self
            .record
            .branch
            .services_lane()
            .bounds(Space::Notifications, None);
        let mut pages = Pages::new(bounds, Some(notifications::SLOT));
        while let Some(page) = pages.next(ctx.store)? {
            for (_, row) in page {
                ctx.state.outbox.add(Notification::from_bytes(&row)?)?;
            }
        }
        let transaction_id = ctx.state.captured.transaction;
        let owner = self.today.role_by_oid(self.record.owner);
        let facts = serde_json::json!({
            "name": self.record.name,
            "owner": owner.map(|role| &role.name),
            "transaction_id": transaction_id,
        });
        let facts = Value::Jsonb(crate::json::canonical(&facts.to_string())?.into());
        for oid in &self.base.rules.recorders {
            if let Some(def) = self.today.object(*oid).and_then(Object::as_function) {
                let catalog = handle_in(&self.today, &def.meta, self.role);
                super::acting(&catalog, ctx, |ctx| {
                    target::call(&catalog, &catalog.callable(def), vec![facts.clone()], ctx)
                })?;
            }
        }
        Ok(())
    }
}
