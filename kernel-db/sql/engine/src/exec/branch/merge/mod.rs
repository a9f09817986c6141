//! Applies a branch to the trunk, inside the caller's transaction.
//!
//! 1. The merge fences the branch, and locks the trunk's row of each change (`compare`). A row that
//!    differs from the base is a conflict, unless its service combines the two changes.
//! 2. It removes the old rows and index entries, and only then writes the new ones (`apply`). So two
//!    rows may exchange a unique value. No trigger fires, because the delta has what they wrote.
//! 3. It checks foreign keys and policies, and lets the services finish their rows.
//!
//! Each row is checked with the rights of the role that wrote it. Every read locks the newest row, so
//! the result is the same at all isolation levels.

mod apply;
mod compare;
mod target;

use std::sync::Arc;

use super::{Base, own_objects, require_owner, require_trunk};
use crate::Value;
use crate::catalog::{Catalog, Privileges, Table};
use crate::cluster::cluster;
use crate::exec::spool::Spool;
use crate::exec::{ExecCtx, foreign_keys};
use kernel_base::branch::registry::Record;
use kernel_base::branch::{Changes, Pages, Space};
use kernel_base::error::{Error, Result};
use kernel_base::notifications::{self, Notification};
use kernel_base::transaction::StoreMode;
use kernel_sql_types::quote::qualified;
use target::Targets;

/// The conflicts that an error lists.
const LISTED_MAX: usize = 100;

struct Merge {
    record: Record,
    base: Arc<Base>,
    today: Arc<Catalog>,
    /// The role that merges.
    role: u32,
    targets: Targets,
    /// Each row of these has the number of its target, the trunk's row and the new one.
    removals: Spool,
    writes: Spool,
    /// The deleted rows, and then the others, that have a policy or a finisher.
    checks: [Spool; 2],
    /// The rows that a policy hides on the trunk. Other merged rows may give the right to change them.
    denied: Spool,
    rows: i64,
    conflicts: Conflicts,
}

#[derive(Default)]
struct Conflicts {
    count: u64,
    listed: Vec<String>,
}

/// Ends the branch, and calls `work` before it does.
fn end<T>(
    name: &str,
    ctx: &mut ExecCtx<'_>,
    work: impl FnOnce(&Record, &mut ExecCtx<'_>) -> Result<T>,
) -> Result<T> {
    require_trunk(ctx.env, "merge or drop a branch")?;
    ctx.require_read_write("merge or drop a branch")?;
    ctx.env.budget.leave_event_loop()?;
    let lock = ctx.store.will_lock(None);
    ctx.store.set(StoreMode::ReadNewest(true));
    let result = Record::find(name, ctx.store).and_then(|record| {
        require_owner(ctx.catalog(), ctx.role(), &record)?;
        record.branch.fence(ctx.store)?;
        let done = work(&record, ctx)?;
        record.end(ctx.env.wall_us, ctx.store).map(|()| done)
    });
    ctx.store.set(StoreMode::ReadNewest(false));
    ctx.store.will_lock(lock);
    result
}

/// `dbos_drop_branch`.
pub fn discard(name: &str, ctx: &mut ExecCtx<'_>) -> Result<()> {
    end(name, ctx, |_, _| Ok(()))
}

/// `dbos_merge_branch`. Returns the number of the rows that it has changed.
pub fn merge(name: &str, is_serializable: bool, ctx: &mut ExecCtx<'_>) -> Result<i64> {
    let (today, role) = (Arc::clone(ctx.catalog()), ctx.role());
    let sees_all = today.is_superuser_role(role) && today.scope().purpose.is_none();
    let merged = end(name, ctx, |record, ctx| {
        let merge = Merge {
            record: record.clone(),
            base: cluster(ctx)?.branch_base(record)?,
            today,
            role,
            targets: Targets::default(),
            removals: Spool::default(),
            writes: Spool::default(),
            checks: Default::default(),
            denied: Spool::default(),
            rows: 0,
            conflicts: Conflicts::default(),
        };
        merge.run(is_serializable, ctx)
    });
    // The detail of a violated constraint quotes a row.
    merged.map_err(|error| {
        if error.subject().is_some() && !sees_all {
            error.without_detail()
        } else {
            error
        }
    })
}

impl Merge {
    fn run(mut self, is_serializable: bool, ctx: &mut ExecCtx<'_>) -> Result<i64> {
        self.require_same_schema(ctx)?;
        let mut changes = Changes::all(self.record.branch);
        changes.expect(ctx.store)?;
        while let Some(page) = changes.next(ctx.store)? {
            self.compare(page, ctx)?;
        }
        if is_serializable && self.conflicts.count == 0 {
            self.compare_reads(ctx)?;
        }
        self.require_no_conflict()?;
        let first_event = ctx.events.len();
        self.apply(ctx)?;
        foreign_keys::fire(first_event, ctx)?;
        self.finish(ctx)?;
        self.require_no_conflict()?;
        let bounds = (self.record.branch.services_lane()).bounds(Space::Notifications, None);
        let mut pages = Pages::new(bounds, Some(notifications::SLOT));
        while let Some(page) = pages.next(ctx.store)? {
            for (_, row) in page {
                ctx.state.outbox.add(Notification::from_bytes(&row)?)?;
            }
        }
        Ok(self.rows)
    }

    fn require_same_schema(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let changed = self
            .base
            .schema_changes(&own_objects(self.record.branch, ctx.store)?);
        let Some(first) = changed.first() else {
            return Ok(());
        };
        let name = &self.record.name;
        let message =
            format!("branch \"{name}\" has changed the schema ({first}), so it cannot be merged");
        Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
            .hint("run the schema change on the trunk, and drop the branch"))
    }

    /// `row` names the conflict's key, if the role that merges may see it. `is_own`: that role, or
    /// one of which it is a member, has written the row.
    fn add_conflict(
        &mut self,
        table: &Table,
        (row, is_own): (Option<&[Value]>, bool),
        reason: &str,
    ) -> Result<()> {
        let (today, role) = (&self.today, self.role);
        let is_visible = today.allows(role, table.secured(), Privileges::SELECT)
            && (is_own || !today.is_restricted(role, table))
            && (table.personal.is_none() || today.scope().purpose.is_none());
        let key = row
            .filter(|_| is_visible)
            .map(|row| super::key_json(table, row));
        let key = key.transpose()?.unwrap_or_else(|| "null".into());
        let [database, name, reason] = [
            super::database_of(&self.base.then, table).1,
            &qualified(&table.schema, &table.name),
            reason,
        ]
        .map(serde_json::Value::from);
        let text = format!(
            r#"{{"database": {database}, "table": {name}, "key": {key}, "reason": {reason}}}"#
        );
        let Conflicts { count, listed } = &mut self.conflicts;
        if !listed.contains(&text) {
            *count += 1;
            listed.extend((listed.len() < LISTED_MAX).then_some(text));
        }
        Ok(())
    }

    fn require_no_conflict(&self) -> Result<()> {
        let (Conflicts { count, listed }, name) = (&self.conflicts, &self.record.name);
        let conflicts = match count {
            0 => return Ok(()),
            1 => "1 conflict".to_owned(),
            _ => format!("{count} conflicts"),
        };
        let message =
            format!("branch \"{name}\" has {conflicts} with the trunk, so nothing was merged");
        Err(Error::new(sqlstate::MERGE_CONFLICT, message)
            .detail(format!("[{}]", listed.join(",\n")))
            .hint("drop the branch, and repeat its work in a new one"))
    }
}
