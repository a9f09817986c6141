//! OWNER TO, REASSIGN OWNED and DROP OWNED.

use std::sync::Arc;

use crate::namespace::describe;
use crate::tables::Target;
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{BOOTSTRAP_ROLE, Grant, Object, Privileges, Role, denied};
use kernel_sql_syntax::ddl::access::{OwnedObjects, RoleSpec};

impl DdlStatement for OwnedObjects {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        match self {
            Self::Reassign(roles, new) => {
                let (roles, new) = (change.controlled_roles(roles)?, change.role_oid(new)?);
                change.require_privileges_of(new)?;
                for object in change.reached_objects() {
                    if roles.contains(&object.meta().owner) {
                        change.put_owner(&object, new);
                    }
                }
                Ok("REASSIGN OWNED".to_string())
            }
            Self::Drop { roles, cascade } => {
                let roles = change.controlled_roles(roles)?;
                change.drop_owned(&roles, *cascade)?;
                for object in change.reached_objects() {
                    change.revoke_all_on(&object, &roles)?;
                    change.remove_from_policies(object.oid(), &roles)?;
                }
                change.remove_from_defaults(&roles);
                Ok("DROP OWNED".to_string())
            }
        }
    }
}

impl Change<'_> {
    /// ALTER ... OWNER TO. The caller has checked that the current role owns the object.
    pub(crate) fn change_owner(&mut self, object: &Object, new: &RoleSpec) -> Result<()> {
        let Some(new) = self.known_role(new)? else {
            return Ok(());
        };
        if object.secured().is_some_and(|own| own.owner() == new) {
            return Ok(());
        }
        if object.as_sequence().is_some_and(|own| own.owner.is_some()) {
            let message = format!("cannot change owner of sequence \"{}\"", object.name());
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                .detail("The sequence is linked to a table."));
        }
        self.require_member(new)?;
        // The new owner must have been able to create the object.
        let parent = self.catalog.object(object.meta().parent);
        match parent.and_then(Object::secured) {
            _ if self.catalog.is_superuser() => {}
            Some(parent) if object.as_schema().is_some() => {
                self.catalog.require(parent, Privileges::CREATE)?;
            }
            Some(parent) => self.catalog.require_of(new, parent, Privileges::CREATE)?,
            None if self.has_attribute(|role| role.create_db) => {}
            None => return Err(denied("permission denied to change owner of database")),
        }
        for sequence in self.owned_sequences(object.oid()) {
            self.put_owner(&Object::Sequence(sequence), new);
        }
        self.put_owner(object, new);
        Ok(())
    }

    fn put_owner(&mut self, object: &Object, new: u32) {
        let Some(secured) = object.secured() else {
            return;
        };
        let mut changed = object.clone();
        if let Object::Function(def) = &mut changed {
            Arc::make_mut(def).options.owner = None;
        }
        let (meta, acl) = (changed.meta_mut(), secured.explicit_acl());
        meta.acl = acl.map(|acl| acl.with_owner(secured.owner(), new));
        meta.owner = new;
        self.catalog.put(changed);
    }

    fn require_privileges_of(&self, role: u32) -> Result<()> {
        if (self.catalog).has_privileges_of(self.catalog.current_role(), role) {
            return Ok(());
        }
        let name = self.role_name(role);
        let message = format!("permission denied: must have the privileges of role \"{name}\"");
        Err(denied(message))
    }

    fn controlled_roles(&self, specs: &[RoleSpec]) -> Result<Vec<u32>> {
        let controlled = |spec| {
            let oid = self.role_oid(spec)?;
            self.require_privileges_of(oid)?;
            let role = self.catalog.role_by_oid(oid);
            if oid == BOOTSTRAP_ROLE || role.is_some_and(|role| role.is_predefined()) {
                let name = self.role_name(oid);
                let message = format!("the system requires the objects of role {name}");
                return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
            }
            Ok(oid)
        };
        specs.iter().map(controlled).collect()
    }

    fn reached_objects(&self) -> Vec<Object> {
        let catalog = &self.catalog;
        let schemas = catalog.children(catalog.scope().database);
        let own = schemas.flat_map(|schema| catalog.children(schema.oid()).chain([schema]));
        let databases = catalog.databases().cloned().map(Object::Database);
        own.cloned().chain(databases).collect()
    }

    fn drop_owned(&mut self, roles: &[u32], cascade: bool) -> Result<()> {
        let is_owned = |object: &Object| roles.contains(&object.meta().owner);
        let mut owned = self.reached_objects();
        owned.retain(|object| is_owned(object) && object.as_database().is_none());
        for object in owned.iter().filter(|_| !cascade) {
            let dependents = self.catalog.dependents(object.oid());
            let mut dependents = dependents.chain(self.catalog.children(object.oid()));
            if let Some(other) = dependents.find(|other| !is_owned(other)) {
                let [what, other] = [object, other].map(|own| describe(&self.catalog, own));
                let message = format!("cannot drop {what} because other objects depend on it");
                return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .detail(format!("{other} depends on {what}"))
                    .hint("Use DROP ... CASCADE to drop the dependent objects too."));
            }
        }
        let (schemas, others): (Vec<_>, _) =
            owned.into_iter().partition(|o| o.as_schema().is_some());
        self.remove_objects(others)?;
        self.remove_schemas(&schemas.iter().map(Object::oid).collect::<Vec<_>>())
    }

    fn revoke_all_on(&mut self, object: &Object, roles: &[u32]) -> Result<()> {
        let (Some(secured), Some(old)) = (object.secured(), &object.meta().acl) else {
            return Ok(());
        };
        let mut acl = old.clone();
        let is_lost = |grant: &&Grant| {
            let is_owners = |role| role == secured.owner();
            let mut parties = [grant.grantee, grant.grantor].into_iter();
            parties.any(|role| roles.contains(&role) && !is_owners(role))
        };
        for grant in old.entries().iter().filter(is_lost) {
            acl.revoke(*grant);
        }
        if acl != *old {
            self.revoke_dependent(secured, &mut acl, true)?;
            self.put_acl(object, acl);
        }
        Ok(())
    }

    /// A policy without roles is dropped.
    fn remove_from_policies(&mut self, oid: u32, roles: &[u32]) -> Result<()> {
        let table = self.catalog.table_by_oid(oid).into_iter();
        let mut named = table.flat_map(|t| &t.row_security.policies);
        if !named.any(|policy| policy.roles.iter().any(|role| roles.contains(role))) {
            return Ok(());
        }
        drop(named);
        self.revise(oid, |table| {
            table.row_security.policies.retain_mut(|policy| {
                policy.roles.retain(|role| !roles.contains(role));
                !policy.roles.is_empty()
            });
        })?;
        self.complete(Target::existing(oid))
    }

    fn remove_from_defaults(&mut self, roles: &[u32]) {
        let all: Vec<Arc<Role>> = self.catalog.roles().cloned().collect();
        for old in all {
            let mut role = Role::clone(&old);
            role.default_acls.retain_mut(|list| {
                if !self.catalog.is_in_current_database(list.within) {
                    return true;
                }
                for grant in list.acl.entries().to_vec() {
                    if roles.contains(&grant.grantee) {
                        list.acl.revoke(grant);
                    }
                }
                let is_database = list.within == self.catalog.scope().database;
                !roles.contains(&old.meta.oid) && (is_database || !list.acl.entries().is_empty())
            });
            if role != *old {
                self.catalog.put(role);
            }
        }
    }
}
