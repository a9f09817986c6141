//! Who a statement runs as, and what that role may do.
//!
//! The binder checks privileges while it plans. The [`Actor`] is part of the [`NameScope`], so two
//! roles never share a plan. Each check looks up the roles that decide it, so GRANT, REVOKE and
//! ALTER ROLE invalidate a plan like any schema change. A cached plan therefore runs without checks.
//!
//! An actor holds role names as the connection has set them. They are verified at each use, so a
//! setting alone never gives a privilege.

use std::sync::Arc;

use super::Actor;
use super::held::LATER_RIGHT;
use super::role::{BOOTSTRAP_ROLE, MONITOR_ROLE, PUBLIC_ROLE, READ_ALL_ROLE, WRITE_ALL_ROLE};
use super::since::Right;
use super::{
    AclKind, Catalog, DEFAULT_DATABASE, Database, Meta, NameScope, Object, Privileges, Role,
    Secured, Table, is_built_in_schema,
};
use kernel_base::error::{Error, Result};
use kernel_base::owner;

/// The role of an actor that is not valid. It has only the privileges of PUBLIC.
const NOBODY: u32 = u32::MAX;

/// 42501.
pub fn denied(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
}

impl Secured<'_> {
    pub fn denied(self) -> Error {
        denied(format!("permission denied for {} {}", self.noun, self.name))
    }

    /// For a role that has the right today, but did not have it at the time that it reads.
    pub fn denied_then(self) -> Error {
        self.denied().hint(LATER_RIGHT)
    }
}

impl Catalog {
    /// The role of `session_user`.
    pub fn session_role(&self, actor: &Actor) -> Result<u32> {
        let login = match actor.login {
            0 => BOOTSTRAP_ROLE,
            login => login,
        };
        let Some(name) = &actor.session else {
            return Ok(login);
        };
        let wanted = self.role_to_set(name)?;
        match wanted == login || self.is_superuser_role(login) {
            true => Ok(wanted),
            false => Err(denied(format!(
                "permission denied to set session authorization \"{name}\""
            ))),
        }
    }

    /// The role of `current_user`. Errors: 22023 for an unknown name, 42501.
    pub fn acting_role(&self, actor: &Actor) -> Result<u32> {
        if let Some(definer) = actor.definer {
            return Ok(definer);
        }
        let session = self.session_role(actor)?;
        let Some(name) = &actor.role else {
            return Ok(session);
        };
        let wanted = self.role_to_set(name)?;
        match self.is_member(session, wanted) {
            true => Ok(wanted),
            false => Err(denied(format!("permission denied to set role \"{name}\""))),
        }
    }

    fn role_to_set(&self, name: &str) -> Result<u32> {
        let found = self
            .existing_role(name)
            .map_err(|e| e.recode(sqlstate::INVALID_PARAMETER_VALUE));
        found.map(|role| role.meta.oid)
    }

    /// The role whose privileges an actor has. A membership may have been revoked since SET ROLE.
    pub fn role_of(&self, actor: &Actor) -> u32 {
        self.acting_role(actor).unwrap_or(NOBODY)
    }

    /// The role of this handle's scope.
    pub fn current_role(&self) -> u32 {
        self.role_of(&self.scope.actor)
    }

    pub fn is_superuser(&self) -> bool {
        self.is_superuser_role(self.current_role())
    }

    /// `action` completes "must be superuser to ...".
    pub fn require_superuser(&self, action: &str) -> Result<()> {
        match self.is_superuser() {
            true => Ok(()),
            false => Err(denied(format!("must be superuser to {action}"))),
        }
    }

    /// True if `role` may see what other roles do.
    pub fn may_monitor(&self, role: u32) -> bool {
        self.has_privileges_of(role, MONITOR_ROLE)
    }

    /// The same objects and search path for another actor.
    pub fn acting_as(self: &Arc<Self>, actor: Actor) -> Arc<Self> {
        let scope = NameScope::clone(&self.scope);
        self.scoped(&Arc::new(NameScope { actor, ..scope }))
    }

    /// A handle for the kernel's work on a table. Code that the table's owner has written, such as
    /// an index expression, must not run with the privileges of whoever started that work.
    pub fn as_owner_of(self: &Arc<Self>, table: &Table) -> Arc<Self> {
        match self.current_role() == table.meta.owner {
            true => Arc::clone(self),
            false => self.acting_as(Actor::definer(table.meta.owner)),
        }
    }

    /// A handle for binding text that never runs. Its search path has only the schemas that this
    /// handle's role may use, so names mean the same.
    pub fn unrestricted(self: &Arc<Self>) -> Arc<Self> {
        if self.is_superuser() {
            return Arc::clone(self);
        }
        let mut scope = NameScope::clone(&self.scope);
        scope.path.retain(|name| self.may_search(name));
        scope.actor = Actor::definer(BOOTSTRAP_ROLE);
        self.scoped(&Arc::new(scope))
    }

    /// The privileges that `role` holds on an object, and those that it may grant.
    pub fn privileges(&self, role: u32, object: Secured<'_>) -> (Privileges, Privileges) {
        self.privileges_at(role, object, self.rights_version)
    }

    /// As `privileges`, without those that began after `version`.
    pub(super) fn privileges_at(
        &self,
        role: u32,
        object: Secured<'_>,
        version: Option<u64>,
    ) -> (Privileges, Privileges) {
        let all = object.all();
        if self.is_superuser_role(role) {
            return (all, all);
        }
        let mut roles = self.memberships_at(role, true, version);
        roles.extend(
            self.was_public(role, object, version)
                .then_some(PUBLIC_ROLE),
        );
        let (mut held, mut options) = (Privileges::NONE, Privileges::NONE);
        for grant in self.grants_at(object, version).entries() {
            if roles.contains(&grant.grantee) {
                (held, options) = (held | grant.privileges, options | grant.options);
            }
        }
        if roles.contains(&object.owner()) && self.had(object.meta, Right::Ownership, version) {
            options = all;
        }
        let writes = Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE;
        for (predefined, on_rows) in [
            (READ_ALL_ROLE, Privileges::SELECT),
            (WRITE_ALL_ROLE, writes),
        ] {
            held = match object.kind {
                _ if !roles.contains(&predefined) => held,
                AclKind::Schema => held | Privileges::USAGE,
                _ => held | (on_rows & all),
            };
        }
        (held, options)
    }

    /// True if `role` holds at least one of the privileges.
    pub fn allows(&self, role: u32, object: Secured<'_>, any: Privileges) -> bool {
        self.scope.actor.exempt == Some(object.meta.oid)
            || self.privileges(role, object).0.intersects(any) && !self.lends_later(object)
    }

    /// As `allows`, but later rights count too.
    pub(super) fn allows_today(&self, role: u32, object: Secured<'_>, any: Privileges) -> bool {
        self.privileges_at(role, object, None).0.intersects(any)
    }

    /// 42501 unless `role` holds at least one of the privileges.
    pub fn require_of(&self, role: u32, object: Secured<'_>, any: Privileges) -> Result<()> {
        if self.allows(role, object, any) {
            Ok(())
        } else if self.allows_today(role, object, any) {
            Err(object.denied_then())
        } else {
            Err(object.denied())
        }
    }

    /// 42501 unless the current role holds one of the privileges, and may use the object's schema.
    pub fn require(&self, object: Secured<'_>, any: Privileges) -> Result<()> {
        self.require_visible(object.meta)?;
        self.require_of(self.current_role(), object, any)
    }

    /// True if a statement stores its values in `table` without the columns' type modifiers.
    pub(crate) fn writes_verbatim(&self, table: &Table) -> bool {
        self.scope.is_verbatim && self.owns(self.current_role(), table.secured())
    }

    /// 42501 unless the current role acts as the object's owner, and may use its schema.
    pub fn require_owner(&self, object: Secured<'_>) -> Result<()> {
        self.require_visible(object.meta)?;
        if self.owns(self.current_role(), object) {
            return Ok(());
        }
        let error = denied(format!("must be owner of {} {}", object.noun, object.name));
        if self.owned_at(self.current_role(), object, None) {
            return Err(error.hint(LATER_RIGHT));
        }
        Err(error)
    }

    /// 42501 unless the current role may use the schema that holds an object.
    pub fn require_visible(&self, meta: &Meta) -> Result<()> {
        if self.is_superuser() {
            return Ok(());
        }
        if let Some(version) = self.rights_version
            && !self.could_connect(version)
            && let Some(database) = self.secured_database()
        {
            return Err(database.denied_then());
        }
        match self.object(meta.parent).and_then(Object::as_schema) {
            Some(schema) if Some(&schema.name) != self.scope.temp.as_ref() => {
                self.require_of(self.current_role(), schema.secured(), Privileges::USAGE)
            }
            _ => Ok(()),
        }
    }

    /// The handle's database, unless it was dropped.
    pub fn secured_database(&self) -> Option<Secured<'_>> {
        self.current_database().map(|database| database.secured())
    }

    /// 42501 unless the current role may create schemas.
    pub fn require_schema_creator(&self) -> Result<()> {
        let database = self.secured_database();
        database.map_or(Ok(()), |own| self.require(own, Privileges::CREATE))
    }

    /// As [`Catalog::require_owner`]. The owner of a schema may also drop what it holds.
    pub fn require_droppable(&self, object: Secured<'_>) -> Result<()> {
        let schema = self.object(object.meta.parent).and_then(Object::as_schema);
        match schema {
            Some(schema) if self.owns(self.current_role(), schema.secured()) => Ok(()),
            _ => self.require_owner(object),
        }
    }

    /// False for a schema that the search path skips, because the current role may not use it.
    pub fn may_search(&self, name: &str) -> bool {
        if name == super::PG_TEMP || self.is_superuser() {
            return true;
        }
        match self.schema(name) {
            Some(schema) => {
                self.allows_today(self.current_role(), schema.secured(), Privileges::USAGE)
            }
            None => is_built_in_schema(name),
        }
    }

    /// The [`Meta`] of an object that the current role creates, with its default privileges.
    pub fn new_meta(&self, oid: u32, parent: u32, kind: AclKind) -> Meta {
        self.new_meta_of(self.current_role(), oid, parent, kind)
    }

    pub fn new_meta_of(&self, owner: u32, oid: u32, parent: u32, kind: AclKind) -> Meta {
        let role = self.role_by_oid(owner);
        let default = |within| role.and_then(|role| role.default_acl(within, kind));
        let mut acl = default(self.scope.database).cloned();
        if let Some(added) = default(parent).filter(|_| parent != self.scope.database) {
            let acl = acl.get_or_insert_with(|| kind.initial(owner));
            added.entries().iter().for_each(|grant| acl.grant(*grant));
        }
        Meta {
            owner,
            acl,
            ..Meta::new(oid, parent)
        }
    }

    /// On a cluster without logins, every name is valid until a user has created a role. From then
    /// on a misspelt name would escape that role's limits, so only the owner's names stay valid.
    pub fn refuses_unknown_role(&self, name: &str) -> bool {
        let default = self.object(DEFAULT_DATABASE).and_then(Object::as_database);
        !owner::is_alias(name)
            && (default.is_some_and(|database| database.had_roles)
                || self.roles().any(|role| role.is_made_by_user()))
    }

    /// The role under which `user` connects to `database`. None means a superuser without a
    /// role, which is admitted only where nobody is `authenticated`. Errors: 28000, 42501.
    pub fn admit(
        &self,
        user: &str,
        database: &Database,
        authenticated: bool,
    ) -> Result<Option<&Arc<Role>>> {
        let refused = |why: &str| {
            Err(Error::new(
                sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
                format!("role \"{user}\" {why}"),
            ))
        };
        match self.role(user) {
            None if authenticated || self.refuses_unknown_role(user) => refused("does not exist"),
            None => Ok(None),
            Some(role) if role.meta.oid == BOOTSTRAP_ROLE && !authenticated => Ok(None),
            Some(role) if !role.login => refused("is not permitted to log in"),
            Some(role) if !self.allows(role.meta.oid, database.secured(), Privileges::CONNECT) => {
                let message = format!("permission denied for database \"{}\"", database.name);
                Err(denied(message).detail("User does not have CONNECT privilege."))
            }
            role => Ok(role),
        }
    }
}
