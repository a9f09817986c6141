//! Enforcement of foreign keys.
//!
//! A write that affects a foreign key queues a [`Reference`]. At the end of the statement, a
//! [`Firing`] runs the referential actions, and then runs or defers the checks.
//!
//! Every check tests the same condition for one key: no child row has the key, or a parent row has
//! it. So a check stays correct whatever the transaction did to the rows after queueing it.
//!
//! Two rules make this safe at every isolation level:
//!
//! * A transaction that writes a child row locks the parent row FOR KEY SHARE before it commits.
//! * A transaction that removes a parent key locks the row FOR UPDATE, and then reads the newest
//!   child rows, including those that were committed after its snapshot.

mod action;
mod orphans;
mod probe;

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;
use std::sync::Arc;

use super::events::Event;
use super::writer::BATCH_ROWS;
use super::{ExecCtx, triggers, violations};
use crate::catalog::{ReferentialAction, Table};
use crate::plan::{Link, RowRules, Side, is_identical};
use crate::{Value, bind, codec, text};
use action::Action;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Property;
pub use orphans::orphans;
use probe::Wanted;

/// A write that one foreign key must react to.
pub(super) struct Reference {
    link: Arc<Link>,
    key: Vec<Value>,
    cause: Cause,
}

enum Cause {
    ChildWritten,
    ParentDeleted,
    /// The parent's new key.
    ParentUpdated(Vec<Value>),
}

/// Keys of one foreign key to check, in the order of their events.
pub(super) struct Checks {
    pub link: Arc<Link>,
    /// The keys were removed from the parent table. Otherwise they were written to the child.
    pub removed: bool,
    pub keys: Vec<Vec<Value>>,
}

fn key_of(side: &Side, row: &[Value]) -> Vec<Value> {
    let mut key: Vec<Value> = side.columns.iter().map(|c| row[*c].clone()).collect();
    for field in &side.text_fields {
        key[*field] = text::to_text(&key[*field]).map_or(Value::Null, Value::from);
    }
    key
}

fn differs(side: &Side, old: &[Value], new: &[Value]) -> bool {
    side.columns.iter().any(|c| old[*c] != new[*c])
        || !side.text_fields.is_empty() && key_of(side, old) != key_of(side, new)
}

/// The key of a child row, unless its NULLs exempt it from the constraint.
fn constrained_key(link: &Link, row: &[Value]) -> Option<Vec<Value>> {
    let columns = &link.child.columns;
    let nulls = columns.iter().filter(|c| row[**c].is_null()).count();
    let constrained = nulls == 0 || link.key.match_full && nulls < columns.len();
    constrained.then(|| key_of(&link.child, row))
}

/// Queues the events of a write: an insert has no `old` row, and a delete has no `new` row.
#[inline]
pub(super) fn note(
    rules: &RowRules,
    old: Option<&[Value]>,
    new: Option<&[Value]>,
    ctx: &mut ExecCtx<'_>,
) {
    if let Some(old) = old {
        note_parent(rules, old, new, ctx);
    }
    let Some(new) = new else { return };
    for link in rules.parents.iter().filter(|link| !link.key.ignores_child) {
        if old.is_none_or(|old| differs(&link.child, old, new))
            && let Some(key) = constrained_key(link, new)
        {
            let (link, cause) = (Arc::clone(link), Cause::ChildWritten);
            ctx.events
                .push(Event::Reference(Reference { link, key, cause }));
        }
    }
}

fn note_parent(rules: &RowRules, old: &[Value], new: Option<&[Value]>, ctx: &mut ExecCtx<'_>) {
    for link in rules
        .children
        .iter()
        .filter(|link| !link.key.ignores_parent)
    {
        // As in PostgreSQL, the actions also follow a change to an equal value, such as 1.0 to 1.00.
        let columns = &link.parent.columns;
        let cause = match new {
            None => Cause::ParentDeleted,
            Some(new) if columns.iter().any(|c| !is_identical(&old[*c], &new[*c])) => {
                Cause::ParentUpdated(key_of(&link.parent, new))
            }
            Some(_) => continue,
        };
        let key = key_of(&link.parent, old);
        if !key.iter().any(Value::is_null) {
            let link = Arc::clone(link);
            ctx.events
                .push(Event::Reference(Reference { link, key, cause }));
        }
    }
}

/// Checks the events from `first` on, which have no actions. It defers nothing and returns every
/// violation, each with the table that was written.
pub(super) fn violations(first: usize, ctx: &mut ExecCtx<'_>) -> Result<Vec<(Arc<Table>, Error)>> {
    let mut found = Vec::new();
    for event in ctx.events.split_off(first) {
        let Event::Reference(Reference { link, key, cause }) = event else {
            return Err(Error::internal("a merge has deferred a unique key"));
        };
        let removed = !matches!(cause, Cause::ChildWritten);
        let table = Arc::clone(if removed {
            &link.parent.table
        } else {
            &link.child.table
        });
        let keys = vec![key];
        match (Checks {
            link,
            removed,
            keys,
        })
        .run(ctx)
        {
            Err(error) if error.sqlstate() == sqlstate::FOREIGN_KEY_VIOLATION => {
                found.push((table, error));
            }
            result => result?,
        }
    }
    Ok(found)
}

/// The actions and checks at the end of one statement.
#[derive(Default)]
pub(super) struct Firing {
    /// The rules of the tables that actions have changed, by foreign key and whether they delete.
    rules: HashMap<((u32, u16), bool), RowRules>,
    checks: Vec<Checks>,
}

impl Firing {
    /// Runs the actions of `events`, and collects their checks.
    pub fn round(&mut self, events: Vec<Reference>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut groups: Vec<Vec<Reference>> = Vec::new();
        let mut positions = HashMap::new();
        for event in events {
            let kind = (event.link.id(), discriminant(&event.cause));
            let position = *positions.entry(kind).or_insert(groups.len());
            if position == groups.len() {
                groups.push(Vec::new());
            }
            groups[position].push(event);
        }
        for events in groups {
            self.handle(events, ctx)?;
        }
        Ok(())
    }

    /// Runs or defers the checks of all rounds.
    pub fn check(self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        for checks in self.checks {
            if ctx.state.deferred.defers(&checks.link) {
                ctx.state.deferred.add(checks);
            } else {
                checks.run(ctx)?;
            }
        }
        Ok(())
    }

    /// Handles events that have the same foreign key and the same kind of cause.
    fn handle(&mut self, events: Vec<Reference>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        use ReferentialAction::{Cascade, NoAction, Restrict, SetDefault, SetNull};
        let Some(Reference { link, cause, .. }) = events.first() else {
            return Ok(());
        };
        let link = Arc::clone(link);
        let (action, removed) = match cause {
            Cause::ChildWritten => (NoAction, false),
            Cause::ParentDeleted => (link.key.on_delete, true),
            Cause::ParentUpdated(_) => (link.key.on_update, true),
        };
        for batch in events.chunks(BATCH_ROWS) {
            match action {
                NoAction => {}
                Restrict => {
                    let keys: Vec<&[Value]> = batch.iter().map(|e| &e.key[..]).collect();
                    refuse_children(&link, &keys, ctx)?;
                }
                Cascade | SetNull | SetDefault => self.act(&link, action, batch, ctx)?,
            }
        }
        // A default may be the removed key itself.
        if matches!(action, NoAction | SetDefault) {
            let mut seen = HashSet::new();
            let keys = events.into_iter().map(|event| event.key);
            let keys = keys.filter(|key| seen.insert(codec::key::encode(key, &[])));
            let keys = keys.collect();
            self.checks.push(Checks {
                link,
                removed,
                keys,
            });
        }
        Ok(())
    }

    /// Deletes or updates the child rows of `events`.
    fn act(
        &mut self,
        link: &Link,
        action: ReferentialAction,
        events: &[Reference],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        use std::collections::hash_map::Entry;
        let keys: Vec<&[Value]> = events.iter().map(|event| &event.key[..]).collect();
        let found = probe::children(link, &keys, Wanted::All, ctx)?;
        if found.is_empty() {
            return Ok(());
        }
        let deleted = matches!(events[0].cause, Cause::ParentDeleted);
        let deletes = deleted && action == ReferentialAction::Cascade;
        let rules = match self.rules.entry((link.id(), deletes)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(free) => {
                let rules = bind::action_rules(&ctx.acting_catalog(), &link.child, deletes)?;
                triggers::begin_statement(&rules, ctx)?;
                free.insert(rules)
            }
        };
        let defaults = match action {
            ReferentialAction::SetDefault => {
                bind::column_defaults(&ctx.acting_catalog(), &link.child)?
            }
            _ => Vec::new(),
        };
        let action = Action {
            link,
            kind: action,
            deletes,
            rules,
            defaults,
            events,
        };
        action.run(&found, ctx)
    }
}

/// 23503 if a child row has one of `keys`.
fn refuse_children(link: &Link, keys: &[&[Value]], ctx: &mut ExecCtx<'_>) -> Result<()> {
    match probe::children(link, keys, Wanted::Any, ctx)?.first() {
        Some((key, _)) => Err(violations::still_referenced(link, keys[*key])),
        None => Ok(()),
    }
}

impl Checks {
    pub fn run(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let link = &self.link;
        for batch in self.keys.chunks(BATCH_ROWS) {
            let orphaned = probe::without_parent(link, batch, ctx)?;
            if self.removed {
                refuse_children(link, &orphaned, ctx)?;
                continue;
            }
            if orphaned.len() > 1 {
                probe::prefetch(&link.child, orphaned.iter().copied(), ctx)?;
            }
            for key in orphaned {
                // The transaction may have changed or deleted the child row since.
                if !probe::has_child(link, key, ctx)? {
                    continue;
                }
                let was_there = ctx.store.has(Property::SeesOneMoment)
                    && !key.iter().any(Value::is_null)
                    && probe::first_row(&link.parent, key, false, ctx)?.is_some();
                return Err(match was_there {
                    true => Error::retry(
                        sqlstate::SERIALIZATION_FAILURE,
                        "could not serialize access due to concurrent update",
                    ),
                    false => violations::parent_missing(link, key),
                });
            }
        }
        Ok(())
    }
}

/// 23503 unless every row of the child table has its parent. Both tables must be locked.
pub fn validate_foreign_key(link: &Link, ctx: &mut ExecCtx<'_>) -> Result<()> {
    /// Verified keys that are remembered.
    const VERIFIED_MAX: usize = 1 << 16;
    let mut verified = HashSet::new();
    super::rebuild::each_row(&link.child.table, ctx, &mut |ctx, row| {
        let Some(key) = constrained_key(link, row) else {
            return Ok(());
        };
        if verified.len() == VERIFIED_MAX {
            verified.clear();
        }
        if verified.insert(codec::key::encode(&key, &[]))
            && (key.iter().any(Value::is_null)
                || probe::first_row(&link.parent, &key, false, ctx)?.is_none())
        {
            return Err(violations::parent_missing(link, &key));
        }
        Ok(())
    })
}
