//! Deferred checks, and the modes that SET CONSTRAINTS has chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rpds::ListSync;

use super::ExecCtx;
use super::deferrable_keys::{self, Duplicate};
use super::foreign_keys::Checks;
use crate::Value;
use crate::catalog::Deferral;
use crate::plan::Link;
use kernel_base::error::{Error, Result};

/// A foreign key, as [`Link::id`] names it.
type KeyId = (u32, u16);

/// A deferrable constraint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConstraintId {
    ForeignKey(KeyId),
    /// The object id of a table, and the id of its index.
    Unique {
        table: u32,
        index: u16,
    },
}

impl ConstraintId {
    fn of(duplicate: &Duplicate) -> Self {
        Self::Unique {
            table: duplicate.table,
            index: duplicate.index,
        }
    }
}

/// The deferred checks of a transaction. A savepoint keeps a clone, which is cheap.
#[derive(Clone, Debug, Default)]
pub struct Deferred(Option<Arc<State>>);

#[derive(Clone, Debug, Default)]
struct State {
    /// The mode of SET CONSTRAINTS ALL: true for DEFERRED.
    all: Option<bool>,
    /// The modes that were set by name since then.
    named: BTreeMap<ConstraintId, bool>,
    /// COPY is running: every foreign key from a table to itself is deferred.
    self_references: bool,
    /// A statement has written rows that its role may not read, so errors quote no values.
    hides_rows: bool,
    /// Newest first.
    pending: ListSync<Pending>,
    /// Newest first.
    duplicates: ListSync<Arc<Duplicate>>,
}

#[derive(Clone, Debug)]
struct Pending {
    id: KeyId,
    /// The table that was written.
    table: u32,
    removed: bool,
    keys: Arc<[Vec<Value>]>,
}

impl Deferred {
    /// True if it has neither checks nor modes.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// True if a check must run before the transaction commits.
    pub fn has_checks(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|state| !state.pending.is_empty() || !state.duplicates.is_empty())
    }

    /// True if a write to the table with this object id has a check pending.
    pub fn has_checks_of(&self, table: u32) -> bool {
        let mut pending = self.0.iter().flat_map(|state| state.pending.iter());
        let mut duplicates = self.0.iter().flat_map(|state| state.duplicates.iter());
        pending.any(|pending| pending.table == table) || duplicates.any(|key| key.table == table)
    }

    /// Called after a statement whose errors must not quote rows.
    pub(crate) fn hide_rows(&mut self) {
        if self.has_checks() {
            self.state().hides_rows = true;
        }
    }

    pub(super) fn defers(&self, link: &Link) -> bool {
        let is_copying = self.0.as_ref().is_some_and(|state| state.self_references);
        is_copying && link.child.table.object_id() == link.parent.table.object_id()
            || self.is_deferred(link)
    }

    /// COPY inserts in several statements, but a row may refer to any row of the same COPY. It defers
    /// these checks with `SET CONSTRAINTS pg_catalog.self_references`.
    pub fn set_self_references(deferred: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
        ctx.state.deferred.state().self_references = deferred;
        if deferred {
            return Ok(());
        }
        let modes = &ctx.state.deferred;
        let pending = modes.0.iter().flat_map(|state| state.pending.iter());
        let tables: BTreeSet<u32> = pending.map(|pending| pending.id.0).collect();
        let (catalog, mut due) = (ctx.catalog(), Vec::new());
        for table in tables.iter().filter_map(|id| catalog.table_by_oid(*id)) {
            let links = Link::outgoing(catalog, table)?;
            due.extend(
                links
                    .iter()
                    .filter(|link| !modes.is_deferred(link))
                    .map(|link| ConstraintId::ForeignKey(link.id())),
            );
        }
        run(|id| due.contains(&id), ctx)
    }

    pub(super) fn defers_duplicate(&self, duplicate: &Duplicate) -> bool {
        self.is_deferred_as(ConstraintId::of(duplicate), duplicate.deferral)
    }

    fn is_deferred(&self, link: &Link) -> bool {
        self.is_deferred_as(ConstraintId::ForeignKey(link.id()), link.key.deferral)
    }

    fn is_deferred_as(&self, id: ConstraintId, declared: Deferral) -> bool {
        self.chosen(id)
            .filter(|_| declared != Deferral::NotDeferrable)
            .unwrap_or(declared == Deferral::InitiallyDeferred)
    }

    fn chosen(&self, id: ConstraintId) -> Option<bool> {
        let state = self.0.as_ref()?;
        state.named.get(&id).copied().or(state.all)
    }

    fn state(&mut self) -> &mut State {
        Arc::make_mut(self.0.get_or_insert_default())
    }

    pub(super) fn add_duplicate(&mut self, duplicate: Box<Duplicate>) {
        self.state().duplicates.push_front_mut(duplicate.into());
    }

    pub(super) fn add(&mut self, checks: Checks) {
        let side = match checks.removed {
            true => &checks.link.parent,
            false => &checks.link.child,
        };
        self.state().pending.push_front_mut(Pending {
            id: checks.link.id(),
            table: side.table.object_id(),
            removed: checks.removed,
            keys: checks.keys.into(),
        });
    }
}

/// SET CONSTRAINTS for the `named` constraints, or for all. IMMEDIATE runs their pending checks.
pub fn set_constraints(
    named: Option<&[ConstraintId]>,
    deferred: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if !deferred {
        run(|id| named.is_none_or(|named| named.contains(&id)), ctx)?;
    }
    let state = ctx.state.deferred.state();
    match named {
        Some(named) => state.named.extend(named.iter().map(|id| (*id, deferred))),
        None => (state.all, state.named) = (Some(deferred), BTreeMap::new()),
    }
    Ok(())
}

/// Runs all pending checks, at the end of a transaction.
#[inline]
pub fn check_deferred(ctx: &mut ExecCtx<'_>) -> Result<()> {
    match ctx.state.deferred.has_checks() {
        true => run(|_| true, ctx),
        false => Ok(()),
    }
}

/// Runs the pending checks of the constraints that are `due`, and forgets them if all pass.
fn run(due: impl Fn(ConstraintId) -> bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let checked = run_all_kinds(due, ctx);
    if ctx.state.deferred.state().hides_rows {
        return checked.map_err(Error::without_detail);
    }
    checked
}

fn run_all_kinds(due: impl Fn(ConstraintId) -> bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut kept = ListSync::new_sync();
    let oldest_first = ctx.state.deferred.state().duplicates.reverse();
    let mut checked = Vec::new();
    for duplicate in &oldest_first {
        if due(ConstraintId::of(duplicate)) {
            checked.push(&**duplicate);
        } else {
            kept.push_front_mut(Arc::clone(duplicate));
        }
    }
    deferrable_keys::check_all(&checked, ctx)?;
    run_foreign_keys(|id| due(ConstraintId::ForeignKey(id)), ctx)?;
    ctx.state.deferred.state().duplicates = kept;
    Ok(())
}

fn run_foreign_keys(due: impl Fn(KeyId) -> bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let oldest_first = ctx.state.deferred.state().pending.reverse();
    let mut kept = ListSync::new_sync();
    let mut merged: Vec<(KeyId, bool, Vec<Vec<Value>>)> = Vec::new();
    for pending in &oldest_first {
        if !due(pending.id) {
            kept.push_front_mut(pending.clone());
            continue;
        }
        let kind = (pending.id, pending.removed);
        match merged
            .iter_mut()
            .find(|(id, removed, _)| (*id, *removed) == kind)
        {
            Some((.., keys)) => keys.extend_from_slice(&pending.keys),
            None => merged.push((pending.id, pending.removed, pending.keys.to_vec())),
        }
    }
    for ((child, id), removed, keys) in merged {
        let catalog = Arc::clone(ctx.catalog());
        // The transaction may have dropped the table or the constraint since.
        let Some(child) = catalog.table_by_oid(child) else {
            continue;
        };
        let links = Link::outgoing(&catalog, child)?;
        if let Some(link) = links.into_iter().find(|link| link.key.id == id) {
            Checks {
                link,
                removed,
                keys,
            }
            .run(ctx)?;
        }
    }
    ctx.state.deferred.state().pending = kept;
    Ok(())
}
