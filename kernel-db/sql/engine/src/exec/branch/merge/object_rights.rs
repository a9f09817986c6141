//! Checks that the merging role could make each change of the schema on today's trunk.
//!
//! The role must own an object. It needs no right for a change that follows from that of an object
//! which it owns, as with CASCADE or a rename.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::catalog::{Catalog, Object, Privileges, Table, denied};
use crate::exec::branch::{OwnObjects, database_of, handle_in};
use kernel_base::error::Result;

pub(super) struct ObjectRights<'a> {
    pub role: u32,
    pub trunk: &'a Arc<Catalog>,
    /// The trunk with `objects`.
    pub merged: &'a Arc<Catalog>,
    pub objects: &'a OwnObjects,
}

/// True if the table has lost foreign keys, and differs in nothing else.
fn has_only_lost_keys(old: &Table, new: &Table) -> bool {
    let rest = Table {
        meta: old.meta.clone(),
        foreign_keys: old.foreign_keys.clone(),
        key_indexes: old.key_indexes.clone(),
        referenced_by: old.referenced_by.clone(),
        ..new.clone()
    };
    rest == *old
        && new
            .foreign_keys
            .iter()
            .all(|key| old.foreign_keys.contains(key))
}

impl ObjectRights<'_> {
    /// 42501 if a right is missing.
    pub fn require(&self) -> Result<()> {
        if self.trunk.is_superuser_role(self.role) {
            return Ok(());
        }
        let permitted = self.permitted();
        for (oid, new) in self.objects {
            let old = self.trunk.object(*oid);
            let Some(object) = new.as_ref().or(old) else {
                continue;
            };
            let parent = object.meta().parent;
            let parent = self.trunk.object(parent).or(self.merged.object(parent));
            let is_dropped_by_schema_owner = new.is_none() && parent.is_some_and(|p| self.owns(p));
            if !permitted.contains(oid) && !is_dropped_by_schema_owner {
                let message = format!("must be owner of {} {}", object.kind(), object.name());
                return Err(denied(message));
            }
            if let Some(new) = new {
                self.require_uses(old, new)?;
            }
        }
        Ok(())
    }

    fn owns(&self, object: &Object) -> bool {
        let owner = object
            .secured()
            .map_or(object.meta().owner, |secured| secured.owner());
        self.rights_at(object).has_privileges_of(self.role, owner)
    }

    /// A handle in the object's database, on which the members of `pg_database_owner` depend.
    fn rights_at(&self, object: &Object) -> Arc<Catalog> {
        let is_in_new_schema = database_of(self.trunk, object.meta().parent).0 == 0;
        let catalog = if is_in_new_schema {
            self.merged
        } else {
            self.trunk
        };
        handle_in(catalog, object.meta(), self.role)
    }

    /// The changed objects that the role owns, and those whose change follows from theirs.
    fn permitted(&self) -> BTreeSet<u32> {
        let mut permitted = BTreeSet::new();
        for (oid, new) in self.objects {
            let mut versions = [self.trunk.object(*oid), new.as_ref()]
                .into_iter()
                .flatten();
            permitted.extend(versions.all(|object| self.owns(object)).then_some(*oid));
        }
        let mut causes = Vec::from_iter(permitted.iter().copied());
        while let Some(cause) = causes.pop() {
            let children = self.trunk.table_by_oid(cause).into_iter();
            let children = children.flat_map(|table| &table.referenced_by);
            permitted.extend(children.filter(|child| {
                let [old, new] = [self.trunk, self.merged].map(|all| all.table_by_oid(**child));
                (old.zip(new)).is_some_and(|(old, new)| has_only_lost_keys(old, new))
            }));
            for user in self.trunk.dependents(cause) {
                let Some(new) = self.objects.get(&user.oid()) else {
                    continue;
                };
                let is_type = matches!(user, Object::Domain(_) | Object::Composite(_));
                if self.may_follow(cause, user, new.as_ref())
                    && permitted.insert(user.oid())
                    && (new.is_none() || is_type)
                {
                    causes.push(user.oid());
                }
            }
        }
        permitted
    }

    /// True if a change of `cause` could have turned `old`, which depends on it, into `new`.
    fn may_follow(&self, cause: u32, old: &Object, new: Option<&Object>) -> bool {
        let table = old.as_table().filter(|table| table.materialized.is_none());
        let Some(new) = new else {
            return table.is_none();
        };
        let rights = |object: &Object| (object.meta().owner, object.meta().acl.clone());
        let is_referenced =
            table.is_some_and(|table| table.foreign_keys.iter().any(|key| key.parent == cause));
        let has_same_list = |(number, _): (u16, _)| {
            old.meta().column_acls.get(&number) == new.meta().column_acls.get(&number)
        };
        rights(old) == rights(new) && new.fields().into_iter().all(has_same_list) && !is_referenced
    }

    /// The rights on the object's new schema, and on the tables to which its new keys refer.
    fn require_uses(&self, old: Option<&Object>, new: &Object) -> Result<()> {
        let require = |oid, privilege, columns: &[u16]| {
            let secured = self.merged.object(oid).and_then(Object::secured);
            secured.map_or(Ok(()), |secured| {
                self.rights_at(new).require_on_columns(
                    self.role,
                    secured,
                    privilege,
                    columns.iter().copied(),
                )
            })
        };
        if old.map(|old| old.meta().parent) != Some(new.meta().parent) {
            require(new.meta().parent, Privileges::CREATE, &[])?;
        }
        let keys = |object: Option<&Object>| {
            let keys = object.and_then(Object::as_table).into_iter();
            let keys = keys.flat_map(|table| &table.foreign_keys);
            BTreeSet::from_iter(keys.map(|key| (key.id, key.parent, key.parent_columns.clone())))
        };
        for (_, parent, columns) in &keys(Some(new)) - &keys(old) {
            require(parent, Privileges::REFERENCES, &columns)?;
        }
        Ok(())
    }
}
