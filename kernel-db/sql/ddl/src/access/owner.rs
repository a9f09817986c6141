//! OWNER TO, REASSIGN OWNED and DROP OWNED.

use std::sync::Arc;

use super::grant::{revoke_dependent, with_acl};
use super::role::has_attribute;
use super::{known_role, require_member, role_name, role_oid};
use crate::dependents::still_needed;
use crate::namespace::{describe, remove_objects, remove_schemas};
use crate::tables::{Target, complete, owned_sequences};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Acl, BOOTSTRAP_ROLE, Catalog, Grant, Object, Privileges, Role, Secured, denied,
};
use kernel_sql_syntax::ddl::access::{OwnedObjects, RoleSpec};

impl DdlStatement for OwnedObjects {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        match self {
            Self::Reassign(roles, new) => {
                let (roles, new) = (controlled_roles(change, roles)?, role_oid(change, new)?);
                require_privileges_of(&change.catalog, new)?;
                for object in reached_objects(&change.catalog) {
                    if roles.contains(&object.meta().owner) {
                        put_owner(change, &object, new);
                    }
                }
                Ok("REASSIGN OWNED".to_string())
            }
            Self::Drop { roles, cascade } => {
                let roles = controlled_roles(change, roles)?;
                drop_owned(change, &roles, *cascade)?;
                for object in reached_objects(&change.catalog) {
                    revoke_all_on(change, &object, &roles)?;
                    remove_from_policies(change, object.oid(), &roles)?;
                }
                remove_from_defaults(change, &roles);
                Ok("DROP OWNED".to_string())
            }
        }
    }
}

/// ALTER ... OWNER TO. The caller has checked that the current role owns the object.
pub(crate) fn change_owner(change: &mut Change<'_>, object: &Object, new: &RoleSpec) -> Result<()> {
    let Some(new) = known_role(change, new)? else {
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
    require_member(&change.catalog, new)?;
    // The new owner must have been able to create the object.
    let parent = change.catalog.object(object.meta().parent);
    match parent.and_then(Object::secured) {
        _ if change.catalog.is_superuser() => {}
        Some(parent) if object.as_schema().is_some() => {
            change.catalog.require(parent, Privileges::CREATE)?;
        }
        Some(parent) => change.catalog.require_of(new, parent, Privileges::CREATE)?,
        None if has_attribute(&change.catalog, |role| role.create_db) => {}
        None => return Err(denied("permission denied to change owner of database")),
    }
    for sequence in owned_sequences(&change.catalog, object.oid()) {
        put_owner(change, &Object::Sequence(sequence), new);
    }
    put_owner(change, object, new);
    Ok(())
}

fn put_owner(change: &mut Change<'_>, object: &Object, new: u32) {
    let Some(secured) = object.secured() else {
        return;
    };
    let mut changed = object.clone();
    if let Object::Function(def) = &mut changed {
        Arc::make_mut(def).options.owner = None;
    }
    let (meta, acl) = (changed.meta_mut(), secured.explicit_acl());
    meta.acl = acl.map(|acl| acl.with_owner(secured.owner(), new));
    for acl in meta.column_acls.values_mut() {
        *acl = acl.with_owner(secured.owner(), new);
    }
    meta.owner = new;
    change.catalog.put(changed);
}

fn require_privileges_of(catalog: &Catalog, role: u32) -> Result<()> {
    if catalog.has_privileges_of(catalog.current_role(), role) {
        return Ok(());
    }
    let name = role_name(catalog, role);
    let message = format!("permission denied: must have the privileges of role \"{name}\"");
    Err(denied(message))
}

fn controlled_roles(change: &Change<'_>, specs: &[RoleSpec]) -> Result<Vec<u32>> {
    let controlled = |spec| {
        let oid = role_oid(change, spec)?;
        require_privileges_of(&change.catalog, oid)?;
        let role = change.catalog.role_by_oid(oid);
        if oid == BOOTSTRAP_ROLE || role.is_some_and(|role| role.is_predefined()) {
            let name = role_name(&change.catalog, oid);
            let message = format!("the system requires the objects of role {name}");
            return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
        Ok(oid)
    };
    specs.iter().map(controlled).collect()
}

fn reached_objects(catalog: &Catalog) -> Vec<Object> {
    let schemas = catalog.children(catalog.scope().database);
    let own = schemas.flat_map(|schema| catalog.children(schema.oid()).chain([schema]));
    let databases = catalog.databases().cloned().map(Object::Database);
    own.cloned().chain(databases).collect()
}

fn drop_owned(change: &mut Change<'_>, roles: &[u32], cascade: bool) -> Result<()> {
    let is_owned = |object: &Object| roles.contains(&object.meta().owner);
    let mut owned = reached_objects(&change.catalog);
    owned.retain(|object| is_owned(object) && object.as_database().is_none());
    for object in owned.iter().filter(|_| !cascade) {
        let dependents = change.catalog.dependents(object.oid());
        let mut dependents = dependents.chain(change.catalog.children(object.oid()));
        if let Some(other) = dependents.find(|other| !is_owned(other)) {
            let [what, other] = [object, other].map(|own| describe(&change.catalog, own));
            return Err(still_needed(&what)
                .detail(format!("{other} depends on {what}"))
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
    }
    let (schemas, others): (Vec<_>, _) = owned.into_iter().partition(|o| o.as_schema().is_some());
    remove_objects(change, others)?;
    remove_schemas(change, &schemas.iter().map(Object::oid).collect::<Vec<_>>())
}

fn revoke_all_on(change: &mut Change<'_>, object: &Object, roles: &[u32]) -> Result<()> {
    let Some(secured) = object.secured() else {
        return Ok(());
    };
    let mut changed = None;
    if secured.meta.acl.is_some()
        && let Some(acl) = without_roles(&change.catalog, secured, roles)?
    {
        changed = Some(with_acl(object, acl));
    }
    for &number in secured.meta.column_acls.keys() {
        if let Some(acl) = without_roles(&change.catalog, secured.column(number), roles)? {
            let changed = changed.get_or_insert_with(|| object.clone());
            changed.meta_mut().set_column_acl(number, acl);
        }
    }
    if let Some(changed) = changed {
        change.catalog.put(changed);
    }
    Ok(())
}

/// The object's list without the grants to and by the roles. None if it has no such grant.
fn without_roles(catalog: &Catalog, secured: Secured<'_>, roles: &[u32]) -> Result<Option<Acl>> {
    let old = secured.acl();
    let mut acl = Acl::clone(&old);
    let is_lost = |grant: &&Grant| {
        let is_owners = |role| role == secured.owner();
        let mut parties = [grant.grantee, grant.grantor].into_iter();
        parties.any(|role| roles.contains(&role) && !is_owners(role))
    };
    for grant in old.entries().iter().filter(is_lost) {
        acl.revoke(*grant);
    }
    if acl == *old {
        return Ok(None);
    }
    revoke_dependent(catalog, secured, &mut acl, true)?;
    Ok(Some(acl))
}

/// A policy without roles is dropped.
fn remove_from_policies(change: &mut Change<'_>, oid: u32, roles: &[u32]) -> Result<()> {
    let table = change.catalog.table_by_oid(oid).into_iter();
    let mut named = table.flat_map(|t| &t.row_security.policies);
    if !named.any(|policy| policy.roles.iter().any(|role| roles.contains(role))) {
        return Ok(());
    }
    drop(named);
    change.revise(oid, |table| {
        table.row_security.policies.retain_mut(|policy| {
            policy.roles.retain(|role| !roles.contains(role));
            !policy.roles.is_empty()
        });
    })?;
    complete(change, Target::existing(oid))
}

fn remove_from_defaults(change: &mut Change<'_>, roles: &[u32]) {
    let all: Vec<Arc<Role>> = change.catalog.roles().cloned().collect();
    for old in all {
        let mut role = Role::clone(&old);
        role.default_acls.retain_mut(|list| {
            if !change.catalog.is_in_current_database(list.within) {
                return true;
            }
            for grant in list.acl.entries().to_vec() {
                if roles.contains(&grant.grantee) {
                    list.acl.revoke(grant);
                }
            }
            let is_database = list.within == change.catalog.scope().database;
            !roles.contains(&old.meta.oid) && (is_database || !list.acl.entries().is_empty())
        });
        if role != *old {
            change.catalog.put(role);
        }
    }
}
