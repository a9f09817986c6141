//! Decides how a statement runs so that each of its parts sees the rows that PostgreSQL shows it.
//!
//! A statement's scans, its subqueries and its `STABLE` functions see the tables as they were when
//! it began. A `VOLATILE` function sees every write so far. Most statements get this for free: they
//! read first and then write, in batches. The others need one or both of these:
//!
//! * **Row order** ([`RowRules::in_order`]): each row is written before the next one is computed.
//!   This is for a volatile function that can reach a table which the statement writes.
//! * **A snapshot** (`exec/snapshot.rs`) of each table that the statement may read after a write
//!   to it.
//!
//! A function can reach each table that its compilation has looked up. That includes the tables of
//! its callees, triggers and foreign keys. A function that writes is assumed to write all of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::sites::Found;
use super::{Conflict, ConflictAction, Expr, InsertSource, Plan, RowRules};
use crate::catalog::{Catalog, Dependencies, Flag, FunctionDef, Key};
use crate::functions::Volatility;

/// A set of tables, by storage id.
#[derive(Clone, Debug, Default)]
pub struct Tables {
    is_all: bool,
    ids: BTreeSet<u32>,
}

impl Tables {
    pub fn of(ids: impl IntoIterator<Item = u32>) -> Self {
        Self {
            is_all: false,
            ids: ids.into_iter().collect(),
        }
    }

    pub fn contains(&self, id: u32) -> bool {
        self.is_all || self.ids.contains(&id)
    }

    pub fn is_empty(&self) -> bool {
        !self.is_all && self.ids.is_empty()
    }

    pub fn union(mut self, other: &Self) -> Self {
        self.is_all |= other.is_all;
        self.ids.extend(&other.ids);
        self
    }

    fn intersection(&self, other: &Self) -> Self {
        let ids = self.ids.union(&other.ids).copied();
        Self {
            is_all: self.is_all && other.is_all,
            ..Self::of(ids.filter(|id| self.contains(*id) && other.contains(*id)))
        }
    }

    fn meets(&self, other: &Self) -> bool {
        !self.intersection(other).is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    Expression,
    BeforeRow,
    BeforeStatement,
    After,
}

/// A function that a statement calls, and that may use tables.
pub struct Callee {
    id: u32,
    caller: Caller,
    is_volatile: bool,
    writes: bool,
    tables: Tables,
}

impl Callee {
    pub(super) fn new(def: &FunctionDef, writes: bool, catalog: &Arc<Catalog>) -> Self {
        let caller = match def.trigger.as_ref().map(|call| &call.trigger) {
            None => Caller::Expression,
            Some(trigger) if !trigger.is_before => Caller::After,
            Some(trigger) if trigger.is_per_row => Caller::BeforeRow,
            Some(_) => Caller::BeforeStatement,
        };
        Self {
            id: def.id,
            caller,
            is_volatile: def.options.volatility == Volatility::Volatile,
            writes,
            tables: reach(def, catalog),
        }
    }

    /// True if another call of `def` adds nothing to this one.
    pub(super) fn stands_for(&self, def: &FunctionDef) -> bool {
        self.id == def.id && self.caller == Caller::Expression && def.trigger.is_none()
    }
}

fn reach(def: &FunctionDef, catalog: &Arc<Catalog>) -> Tables {
    let all = Tables {
        is_all: true,
        ..Tables::default()
    };
    if def.compiling() {
        return all;
    }
    let (_, read) = Dependencies::record(catalog, || def.compiled(catalog).is_ok());
    if read.has(Flag::DYNAMIC) || read.contains(Key::ALL) {
        return all;
    }
    let oids = read.keys().filter_map(Key::oid);
    Tables::of(oids.filter_map(|oid| Some(catalog.table_by_oid(oid)?.id)))
}

/// The tables that the chosen callees can reach.
fn reached(found: &Found<'_>, is_chosen: impl Fn(&Callee) -> bool) -> Tables {
    let chosen = found.callees.iter().filter(|callee| is_chosen(callee));
    chosen.fold(Tables::default(), |all, callee| all.union(&callee.tables))
}

fn stable_reads(found: &Found<'_>) -> Tables {
    reached(found, |callee| !callee.is_volatile)
}

/// What the statement's expressions may write.
fn call_writes(found: &Found<'_>) -> Tables {
    reached(found, |c| c.writes && c.caller == Caller::Expression)
}

fn is_before_trigger(callee: &Callee) -> bool {
    matches!(callee.caller, Caller::BeforeRow | Caller::BeforeStatement)
}

impl Plan {
    /// The tables that its scans and its stable functions read.
    pub fn tables_read(&self, catalog: &Arc<Catalog>) -> Tables {
        let mut found = Found::new(catalog);
        found.plan(self);
        Tables::of(found.tables.iter().copied()).union(&stable_reads(&found))
    }

    /// Marks the writes that need row order. Returns the tables of the statement's snapshot, if it
    /// needs one. `found` is the result of a walk over this plan.
    pub fn plan_visibility(&mut self, found: &Found<'_>, catalog: &Arc<Catalog>) -> Option<Tables> {
        let Self::With(with) = self else {
            let tables = self.snapshot_tables(found, catalog);
            return (!tables.is_empty()).then_some(tables);
        };
        // `Part::used_later` covers the scans of later parts, but not their functions.
        let targets = with.parts.iter().filter_map(|part| part.plan.rules());
        let written = Tables::of(targets.map(|rules| rules.table.id));
        let written = written.union(&reached(found, |callee| callee.writes));
        let mut tables = stable_reads(found).intersection(&written);
        for part in &mut with.parts {
            let mut found = Found::new(catalog);
            found.plan(&part.plan);
            tables = tables.union(&part.plan.snapshot_tables(&found, catalog));
        }
        Some(tables)
    }

    pub(super) fn rules(&self) -> Option<&RowRules> {
        match self {
            Self::Insert(insert) => Some(&insert.rules),
            Self::Update(update) => Some(&update.rules),
            Self::Delete(delete) => Some(&delete.rules),
            _ => None,
        }
    }

    /// True if the statement itself changes rows.
    pub fn changes_rows(&self) -> bool {
        match self {
            Self::With(_) => true,
            Self::Explain(explain) => explain.plan.changes_rows(),
            _ => self.rules().is_some(),
        }
    }

    fn snapshot_tables(&mut self, found: &Found<'_>, catalog: &Arc<Catalog>) -> Tables {
        let has_policies = self.rules().is_some_and(|rules| rules.policies.is_some());
        if !found.calls && !has_policies {
            return Tables::default();
        }
        let mut scans = found.tables.clone();
        if let Self::Insert(insert) = self
            && let Some(target) = scans.iter().position(|id| *id == insert.rules.table.id)
        {
            scans.swap_remove(target);
        }
        let reads = Tables::of(scans).union(&stable_reads(found));
        let in_order = self.choose_order(found, catalog);
        let Some(rules) = self.rules() else {
            return reads.intersection(&call_writes(found));
        };
        let target = Tables::of([rules.table.id]);
        let trigger_writes = reached(found, |c| c.writes && is_before_trigger(c));
        if in_order {
            let written = call_writes(found).union(&target).union(&trigger_writes);
            return reads.intersection(&written);
        }
        // The search for rows ends before the first write, so only the work for each row can meet
        // one. The executor evaluates subqueries first, except in policies and beside triggers.
        let mut per_row = Found::new(catalog);
        rules.expressions().for_each(|expr| per_row.expr(expr));
        let policy_scans = per_row.tables.len();
        self.row_expressions(&mut |expr| per_row.expr(expr));
        let stable_triggers = reached(found, |c| !c.is_volatile && c.caller != Caller::Expression);
        let stable = stable_reads(&per_row).union(&stable_triggers);
        let late = Tables::of(per_row.tables.iter().copied()).union(&stable);
        let after_own_writes = if rules.has_before_row_trigger() {
            late.clone()
        } else {
            Tables::of(per_row.tables[..policy_scans].iter().copied()).union(&stable)
        };
        (reads.intersection(&call_writes(found)))
            .union(&after_own_writes.intersection(&target))
            .union(&late.intersection(&trigger_writes))
    }

    /// True if the search of an UPDATE or a DELETE calls a function that sees the statement's writes.
    fn searches_with_volatile_call(&self, catalog: &Arc<Catalog>) -> bool {
        let (steps, filter) = match self {
            Self::Update(update) => (&update.steps, &update.filter),
            Self::Delete(delete) => (&delete.steps, &delete.filter),
            _ => return false,
        };
        let mut search = Found::new(catalog);
        search.steps(steps);
        filter.iter().for_each(|expr| search.expr(expr));
        search.callees.iter().any(|callee| callee.is_volatile)
    }

    /// Sets [`RowRules::interleaves_search`]. Sets and returns [`RowRules::in_order`].
    fn choose_order(&mut self, found: &Found<'_>, catalog: &Arc<Catalog>) -> bool {
        let writes = |callee: &Callee| callee.writes && callee.caller != Caller::After;
        let must_interleave =
            found.callees.iter().any(writes) || self.searches_with_volatile_call(catalog);
        let (rules, subqueries) = match self {
            Self::Insert(insert) => (&mut insert.rules, &mut insert.subqueries),
            Self::Update(update) => (&mut update.rules, &mut update.subqueries),
            Self::Delete(delete) => (&mut delete.rules, &mut delete.subqueries),
            _ => return false,
        };
        let target = rules.table.id;
        let interferes = |a: &Callee, b: &Callee| {
            !std::ptr::eq(a, b)
                && b.caller != Caller::After
                && (a.writes || b.writes)
                && a.tables.meets(&b.tables)
        };
        let needs_order = |callee: &Callee| match callee.caller {
            Caller::Expression if callee.is_volatile || callee.writes => {
                let mut others = found.callees.iter();
                callee.tables.contains(target) || others.any(|other| interferes(callee, other))
            }
            // Subqueries would postpone the writes that the trigger must see.
            Caller::BeforeRow => *subqueries && callee.tables.contains(target),
            _ => false,
        };
        let in_order = found.callees.iter().any(needs_order);
        rules.in_order = in_order;
        rules.interleaves_search = in_order && must_interleave;
        *subqueries &= !in_order;
        in_order
    }

    /// Calls `f` with what a write evaluates for each row, apart from its rules.
    fn row_expressions(&self, f: &mut dyn FnMut(&Expr)) {
        let returning = match self {
            Self::Insert(insert) => {
                match &insert.source {
                    InsertSource::Values(rows) => rows.iter().flatten().for_each(&mut *f),
                    InsertSource::Query { columns, .. } => columns.iter().for_each(&mut *f),
                }
                if let Some(Conflict {
                    action:
                        ConflictAction::Update {
                            assignments,
                            filter,
                        },
                    ..
                }) = &insert.conflict
                {
                    assignments.iter().for_each(|a| f(&a.value));
                    filter.iter().for_each(&mut *f);
                }
                &insert.returning
            }
            Self::Update(update) => {
                update.assignments.iter().for_each(|a| f(&a.value));
                &update.returning
            }
            Self::Delete(delete) => &delete.returning,
            _ => return,
        };
        returning.iter().flatten().for_each(f);
    }
}
