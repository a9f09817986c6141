//! Merges the objects that a branch has created, changed or dropped.
//!
//! An object is merged whole, and only if the trunk has left it alone. Ids are unique in the cluster,
//! so it keeps its oid and its storage id. The rows of a new or rewritten table are all in the delta,
//! and are merged as inserts. A table that keeps its storage first gets the branch's rows. The merge
//! then builds its new indexes and checks its new constraints on the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::conflicts::Subject;
use super::object_rights::ObjectRights;
use super::target::has_columns_of;
use super::{Goal, Merge};
use crate::catalog::{Catalog, ColumnDef, Index, Object, Table};
use crate::exec::branch::{OwnObjects, acting, handle_for, own_objects};
use crate::exec::{ExecCtx, capture, rebuild, validate_foreign_key};
use crate::plan::Link;
use crate::{bind, extensions};
use kernel_base::error::Result;

/// What a branch has done to a table of its base.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It has only added columns, defaults, indexes or constraints, which fit any rows or fail.
    Extended,
    Altered,
    /// Its rows have a new storage id.
    Rewritten,
    Dropped,
}

#[derive(Default)]
pub(super) struct SchemaChanges {
    objects: OwnObjects,
    /// By storage id, each without the indexes and checks that wait for its rows. Empty after a conflict.
    tables: BTreeMap<u32, Arc<Table>>,
    /// Each table as it is in the base.
    pub fates: Vec<(Arc<Table>, Fate)>,
}

impl SchemaChanges {
    pub fn has(&self, oid: u32) -> bool {
        self.objects.contains_key(&oid)
    }

    pub fn table(&self, id: u32) -> Option<&Arc<Table>> {
        self.tables.get(&id)
    }
}

fn version(object: Option<&Object>) -> Option<u64> {
    object.map(|object| object.meta().version)
}

fn described(object: &Object) -> String {
    format!("{} {}", object.kind(), object.name())
}

/// None if the change concerns no row.
fn fate(old: &Table, new: Option<&Arc<Table>>) -> Option<Fate> {
    let new = match new {
        None => return Some(Fate::Dropped),
        Some(new) if new.id != old.id => return Some(Fate::Rewritten),
        Some(new) if new.materialized.is_some() => return Some(Fate::Altered),
        Some(new) => new,
    };
    let mut rest = Table {
        meta: old.meta.clone(),
        referenced_by: old.referenced_by.clone(),
        ..Table::clone(new)
    };
    if rest == *old {
        return None;
    }
    let is_extension_of = |new: &ColumnDef, old: &ColumnDef| {
        let without_additions = ColumnDef {
            not_null: new.not_null && old.not_null,
            default: old.default.clone(),
            comment: old.comment.clone(),
            ..new.clone()
        };
        without_additions == *old && (old.default.is_none() || old.default == new.default)
    };
    let mut columns = new.visible_columns().iter().zip(old.visible_columns());
    let has_old_parts = columns.all(|(new, old)| is_extension_of(new, old))
        && old
            .indexes
            .iter()
            .all(|index| new.indexes.iter().any(|kept| kept.id == index.id))
        && old.checks.iter().all(|check| new.checks.contains(check))
        && old
            .foreign_keys
            .iter()
            .all(|key| new.foreign_keys.contains(key));
    rest = Table {
        columns: old.columns.clone(),
        stored_fields: old.stored_fields.clone(),
        primary_key: old.primary_key.clone(),
        indexes: old.indexes.clone(),
        key_indexes: old.key_indexes.clone(),
        checks: old.checks.clone(),
        foreign_keys: old.foreign_keys.clone(),
        next_index_id: old.next_index_id,
        ..rest
    };
    Some(if has_old_parts && rest == *old {
        Fate::Extended
    } else {
        Fate::Altered
    })
}

/// True if whatever was defined over `then` means the same over `now`.
fn has_interface_of(now: &Object, then: &Object) -> bool {
    let is_in_place = (now.name(), now.meta().parent) == (then.name(), then.meta().parent);
    is_in_place
        && match (now, then) {
            (Object::Table(now), Object::Table(then)) => {
                let mut columns = now.columns.iter().zip(then.visible_columns());
                has_columns_of(now, then) && columns.all(|(new, old)| new.name == old.name)
            }
            (Object::View(now), Object::View(then)) => now.columns.starts_with(&then.columns),
            (Object::Enum(now), Object::Enum(then)) => {
                then.labels.iter().all(|label| now.labels.contains(label))
            }
            (Object::Composite(_) | Object::Domain(_), _) => {
                version(Some(now)) == version(Some(then))
            }
            _ => true,
        }
}

/// True if a foreign key to `then` can refer to `now`.
fn has_keys_of(now: &Table, then: &Table) -> bool {
    let is_kept = |old: &Index| now.indexes.iter().any(|new| new.id == old.id);
    (&now.primary_key, now.cluster_local) == (&then.primary_key, then.cluster_local)
        && then.indexes.iter().all(is_kept)
}

/// The definition with which the rows of the delta are written.
fn for_rows(new: &Table, old: Option<&Arc<Table>>) -> Arc<Table> {
    let mut table = new.clone();
    table.checks.retain(|check| !check.not_valid);
    if let Some(old) = old.filter(|old| old.id == new.id) {
        table.indexes.retain(|index| index.id < old.next_index_id);
        table
            .key_indexes
            .retain(|index| index.id < old.next_index_id);
    }
    Arc::new(table)
}

impl Merge {
    /// Gives the transaction the branch's objects, or notes their conflicts.
    pub(super) fn merge_schema(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let objects = own_objects(self.record.branch, self.source.store(ctx))?;
        let mut objects = self.base.lasting(objects);
        let referenced = self.take_referenced(&mut objects);
        if objects.is_empty() {
            return Ok(());
        }
        let mut merged = Catalog::clone(&self.trunk);
        for (oid, object) in objects.iter().chain(&referenced) {
            match object {
                Some(object) => merged.install(object.clone()),
                None => drop(merged.uninstall(*oid)),
            }
        }
        self.schema.objects = objects.clone();
        let earlier_conflicts = self.conflicts.count;
        for (oid, new) in &objects {
            if let Some(reason) = self.obstacle(*oid, new.as_ref(), &merged)
                && let Some(object) = new.as_ref().or(self.base.then.object(*oid)).cloned()
            {
                self.add_object_conflict(&object, reason);
            }
        }
        if self.conflicts.count > earlier_conflicts {
            return self.require_no_conflict();
        }
        self.note_tables(&objects);
        if matches!(self.goal, Goal::List) {
            self.today = Arc::new(merged);
            return Ok(());
        }
        let rights = ObjectRights {
            role: self.role,
            trunk: &self.trunk,
            merged: &Arc::new(merged),
            objects: &objects,
        };
        rights.require()?;
        objects.extend(referenced);
        extensions::merge_objects(objects, &self.record.name, ctx)?;
        self.today = Arc::clone(ctx.catalog());
        // The events of its new rows follow.
        let mut rewritten = self
            .schema
            .fates
            .iter()
            .filter(|(_, fate)| *fate == Fate::Rewritten);
        rewritten.try_for_each(|(table, _)| {
            let catalog = handle_for(&self.today, table, self.role);
            acting(&catalog, ctx, |ctx| capture::truncate(table, ctx))
        })
    }

    /// Removes the tables of which only the list of referring tables has changed. Returns each as
    /// the trunk has it, with that change. A table whose keys may no longer fit stays, and conflicts.
    fn take_referenced(&self, objects: &mut OwnObjects) -> OwnObjects {
        let mut referenced = OwnObjects::new();
        objects.retain(|oid, ours| {
            let versions = [
                self.base.then.object(*oid),
                ours.as_ref(),
                self.trunk.object(*oid),
            ];
            let [Some(base), Some(ours), Some(theirs)] = versions else {
                return true;
            };
            let tables = [base, ours, theirs].map(Object::as_table);
            let [Some(base_table), Some(ours), Some(table)] = tables else {
                return true;
            };
            if !ours.differs_only_in_referrers(base_table)
                || !has_interface_of(theirs, base)
                || !has_keys_of(table, base_table)
            {
                return true;
            }
            let mut table = Table::clone(table);
            let was_there = |child: &u32| base_table.referenced_by.contains(child);
            let children = &mut table.referenced_by;
            children.retain(|child| !was_there(child) || ours.referenced_by.contains(child));
            children.extend(ours.referenced_by.iter().filter(|child| !was_there(child)));
            referenced.insert(*oid, Some(table.into()));
            false
        });
        referenced
    }

    fn is_changed_on_trunk(&self, oid: u32) -> bool {
        version(self.trunk.object(oid)) != version(self.base.then.object(oid))
    }

    /// Why the object cannot be merged. `new` is None if the branch has dropped it.
    fn obstacle(&self, oid: u32, new: Option<&Object>, merged: &Catalog) -> Option<String> {
        if self.is_changed_on_trunk(oid) {
            let verb = self
                .trunk
                .object(oid)
                .map_or("dropped it", |_| "changed its definition");
            return Some(format!("the trunk has {verb}"));
        } else if self.base.rules.substitutes.contains_key(&oid) {
            return Some("it belongs to a service".to_owned());
        }
        let is_new_on_trunk = |other: &&Object| {
            !self.schema.has(other.oid()) && self.is_changed_on_trunk(other.oid())
        };
        if let Some(then) = self.base.then.object(oid) {
            let is_in_place = new.is_some_and(|new| new.name() == then.name());
            let is_moved_schema = then.as_schema().is_some() && !is_in_place;
            let children = is_moved_schema.then(|| self.trunk.children(oid));
            let mut users = self
                .trunk
                .dependents(oid)
                .chain(children.into_iter().flatten());
            if let Some(user) = users.find(is_new_on_trunk) {
                let user = described(user);
                return Some(format!(
                    "the trunk has created or changed {user}, which depends on it"
                ));
            }
        }
        let new = new?;
        if let Some(other) = merged.namesakes(new).iter().copied().find(is_new_on_trunk) {
            return Some(format!(
                "the trunk has given its name to {}",
                described(other)
            ));
        }
        self.changed_dependency(new).map(|used| {
            format!(
                "the trunk has dropped or changed {}, which it needs",
                described(used)
            )
        })
    }

    /// An object of the base that `object` needs, and that the trunk no longer has in that form.
    fn changed_dependency(&self, object: &Object) -> Option<&Object> {
        let meta = object.meta();
        let then = &self.base.then;
        let mut used = BTreeSet::from_iter(meta.depends.iter().copied().chain([meta.parent]));
        used.extend(
            meta.depends
                .iter()
                .filter_map(|oid| Some(then.object(*oid)?.meta().parent)),
        );
        let gone_role = |oid: &u32| self.trunk.role_by_oid(*oid).is_none();
        let grants = meta.all_grants();
        let policies = object
            .as_table()
            .into_iter()
            .flat_map(|table| &table.row_security.policies);
        let roles = grants.map(|grant| grant.grantee).chain([meta.owner]);
        used.extend(
            roles
                .chain(policies.flat_map(|policy| policy.roles.clone()))
                .filter(gone_role),
        );
        let used = used.into_iter().filter(|oid| !self.schema.has(*oid));
        used.filter_map(|oid| then.object(oid)).find(|then| {
            let now = self.trunk.object(then.oid());
            now.is_none_or(|now| then.as_database().is_none() && !has_interface_of(now, then))
        })
    }

    fn note_tables(&mut self, objects: &OwnObjects) {
        let mut types = Vec::new();
        for (oid, new) in objects {
            let new_table = new.as_ref().and_then(Object::as_table);
            let old = self.trunk.table_by_oid(*oid);
            self.schema
                .tables
                .extend(new_table.map(|new| (new.id, for_rows(new, old))));
            let fate = old.and_then(|old| Some((Arc::clone(old), fate(old, new_table)?)));
            self.schema.fates.extend(fate);
            let changes_values = match self.trunk.object(*oid) {
                Some(Object::Domain(_) | Object::Composite(_)) => true,
                Some(Object::Enum(old)) => !matches!(new, Some(Object::Enum(new))
                    if old.labels.iter().all(|label| new.labels.contains(label))),
                _ => false,
            };
            types.extend(changes_values.then_some(*oid));
        }
        // The trunk's new values of a changed type have not passed that change.
        let mut seen = BTreeSet::new();
        while let Some(oid) = types.pop() {
            for user in self
                .trunk
                .dependents(oid)
                .filter(|user| seen.insert(user.oid()))
            {
                match user {
                    Object::Table(table) => {
                        let fates = &mut self.schema.fates;
                        fates.retain(|(listed, fate)| {
                            listed.id != table.id || *fate != Fate::Extended
                        });
                        if fates.iter().all(|(listed, _)| listed.id != table.id) {
                            fates.push((Arc::clone(table), Fate::Altered));
                        }
                    }
                    Object::Domain(_) | Object::Composite(_) => types.push(user.oid()),
                    _ => {}
                }
            }
        }
    }

    /// The tables that the branch has changed, each before and after the merge.
    fn redefined_tables(&self) -> Vec<(Arc<Table>, Arc<Table>)> {
        let both = |table: &Arc<Table>| {
            let [old, new] =
                [&self.trunk, &self.today].map(|catalog| catalog.table_by_oid(table.meta.oid));
            old.cloned().zip(new.cloned())
        };
        self.schema.tables.values().filter_map(both).collect()
    }

    /// Runs work on all rows of a table, as its owner.
    fn over_rows(
        &mut self,
        table: &Arc<Table>,
        ctx: &mut ExecCtx<'_>,
        work: impl FnOnce(&Arc<Catalog>, &mut ExecCtx<'_>) -> Result<()>,
    ) -> Result<()> {
        let catalog = handle_for(&self.today, table, table.meta.owner);
        acting(&catalog, ctx, |ctx| work(&catalog, ctx))
            .or_else(|error| self.violated(table, Subject::NO_ROW, error))
    }

    pub(super) fn build_indexes(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        for (old, new) in self.redefined_tables() {
            let added = new
                .all_indexes()
                .filter(|index| index.id >= old.next_index_id);
            for index in added.filter(|_| old.id == new.id) {
                self.over_rows(&new, ctx, |catalog, ctx| {
                    rebuild::build_index(&bind::table_rules(catalog, &new)?, index, ctx)
                })?;
            }
        }
        Ok(())
    }

    /// Checks the new constraints of the tables that have kept their rows, and the foreign keys
    /// that refer to a rewritten table.
    pub(super) fn check_constraints(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        for (old, new) in self.redefined_tables() {
            let mut links = Link::incoming(&self.today, &new)?;
            if old.id == new.id {
                links = Link::outgoing(&self.today, &new)?;
                let is_checked = |id| {
                    old.foreign_keys
                        .iter()
                        .any(|key| key.id == id && !key.not_valid)
                };
                links.retain(|link| !is_checked(link.key.id));
                self.check_rows(&old, &new, ctx)?;
            }
            for link in links.iter().filter(|link| !link.key.not_valid) {
                self.over_rows(&link.child.table, ctx, |_, ctx| {
                    validate_foreign_key(link, ctx)
                })?;
            }
        }
        Ok(())
    }

    fn check_rows(&mut self, old: &Table, new: &Arc<Table>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut added = new.checks.clone();
        added.retain(|check| !check.not_valid && !old.checks.contains(check));
        let requires_value = |(at, column): (usize, &ColumnDef)| {
            let before = old
                .position_of(new.number_of(at))
                .map(|at| old.columns[at].not_null);
            column.not_null && !before.unwrap_or(column.missing.is_some())
        };
        if added.is_empty() && !new.visible_columns().iter().enumerate().any(requires_value) {
            return Ok(());
        }
        self.over_rows(new, ctx, |catalog, ctx| {
            let mut rules = bind::table_rules(catalog, new)?;
            rules
                .checks
                .retain(|(name, _)| added.iter().any(|check| check.name == *name));
            rebuild::validate_rows(&rules, ctx)
        })
    }
}
