//! Roles and their memberships. Roles belong to the cluster, not to a database.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::names::Space;
use super::since::Right;
use super::{Acl, AclKind, Catalog, Meta, Object};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::DEFAULT_USER;

/// The grantee that stands for all roles.
pub const PUBLIC_ROLE: u32 = 0;
/// The oid of the superuser `dbos`. The role exists in every cluster, and is stored once it is altered.
pub const BOOTSTRAP_ROLE: u32 = 92;
/// `pg_database_owner`. Its only member is the owner of the current database.
pub const DATABASE_OWNER_ROLE: u32 = 93;
pub const READ_ALL_ROLE: u32 = 94;
pub const WRITE_ALL_ROLE: u32 = 95;
/// `pg_monitor`. It sees the statements of all connections, and the audit table.
pub const MONITOR_ROLE: u32 = 96;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    pub meta: Meta,
    pub name: String,
    pub superuser: bool,
    /// The role has the privileges of the roles that it is a member of, without SET ROLE.
    pub inherit: bool,
    pub create_role: bool,
    pub create_db: bool,
    pub login: bool,
    pub bypass_rls: bool,
    /// A SCRAM-SHA-256 verifier in PostgreSQL's format.
    pub password: Option<String>,
    /// When the password expires, in microseconds since the Unix epoch.
    pub valid_until_us: Option<i64>,
    /// The direct memberships, by the oid of the granted role. True means WITH ADMIN OPTION.
    pub member_of: BTreeMap<u32, bool>,
    /// The defaults of new connections, from ALTER ROLE ... SET.
    pub settings: BTreeMap<String, String>,
    pub default_acls: Vec<DefaultAcl>,
    #[serde(skip_serializing_if = "super::Quotas::is_empty")]
    pub quotas: super::Quotas,
}

/// The result of ALTER DEFAULT PRIVILEGES for the objects that one role creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultAcl {
    /// A database or a schema. A database's list replaces the initial one, and a schema's adds to it.
    pub within: u32,
    pub kind: AclKind,
    pub acl: Acl,
}

impl Role {
    /// True for the roles whose names start with `pg_`.
    pub fn is_predefined(&self) -> bool {
        (DATABASE_OWNER_ROLE..=MONITOR_ROLE).contains(&self.meta.oid)
    }

    /// False for the built-in roles, and for the groups that system services create.
    pub fn is_made_by_user(&self) -> bool {
        let is_built_in = self.meta.oid == BOOTSTRAP_ROLE || self.is_predefined();
        let is_system_group = self.name.starts_with("dbos_") && !self.login;
        !is_built_in && !is_system_group
    }

    pub fn default_acl(&self, within: u32, kind: AclKind) -> Option<&Acl> {
        let mut all = self.default_acls.iter();
        let found = all.find(|own| (own.within, own.kind) == (within, kind));
        found.map(|own| &own.acl)
    }
}

static BUILT_IN: LazyLock<[Arc<Role>; 5]> = LazyLock::new(|| {
    let role = |(oid, name): (u32, &str)| {
        let is_bootstrap = oid == BOOTSTRAP_ROLE;
        Arc::new(Role {
            meta: Meta::new(oid, 0),
            name: name.to_string(),
            superuser: is_bootstrap,
            inherit: true,
            create_role: is_bootstrap,
            create_db: is_bootstrap,
            login: is_bootstrap,
            bypass_rls: is_bootstrap,
            ..Role::default()
        })
    };
    [
        (BOOTSTRAP_ROLE, DEFAULT_USER),
        (DATABASE_OWNER_ROLE, "pg_database_owner"),
        (READ_ALL_ROLE, "pg_read_all_data"),
        (WRITE_ALL_ROLE, "pg_write_all_data"),
        (MONITOR_ROLE, "pg_monitor"),
    ]
    .map(role)
});

impl Catalog {
    /// The role whose storage quota bounds the table, if there is one.
    pub fn storage_payer(&self, table: &super::Table) -> Option<Arc<Role>> {
        let holder = self.quota_holder(table.meta.owner);
        holder.filter(|role| role.quotas.storage.is_some()).cloned()
    }

    /// The milliseconds that a statement of `role` may run.
    pub fn statement_timeout_quota(&self, role: u32) -> Option<u64> {
        self.quota_holder(role)?.quotas.statement_timeout
    }

    /// The role whose quotas apply to `role`. None for `dbos`, which has none.
    pub fn quota_holder(&self, role: u32) -> Option<&Arc<Role>> {
        if role == 0 || role == BOOTSTRAP_ROLE {
            return None;
        }
        let own = self.role_by_oid(role)?;
        let shared = own.quotas.shared_with.and_then(|oid| self.role_by_oid(oid));
        shared.or(Some(own))
    }

    pub fn role(&self, name: &str) -> Option<&Arc<Role>> {
        let oid = match BUILT_IN.iter().find(|role| role.name == name) {
            Some(built_in) => built_in.meta.oid,
            None => *self.names.named(Space::Role, 0, name).first()?,
        };
        self.role_by_oid(oid)
    }

    /// 42704 if there is no such role.
    pub fn existing_role(&self, name: &str) -> Result<&Arc<Role>> {
        let missing = || {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("role \"{name}\" does not exist"),
            )
        };
        self.role(name).ok_or_else(missing)
    }

    pub fn role_by_oid(&self, oid: u32) -> Option<&Arc<Role>> {
        let stored = self.object(oid).and_then(Object::as_role);
        stored.or_else(|| BUILT_IN.iter().find(|role| role.meta.oid == oid))
    }

    /// All roles: the built-in ones, then the others by name.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        let stored = self.within(Space::Role, 0).filter_map(Object::as_role);
        let built_in = (BOOTSTRAP_ROLE..=MONITOR_ROLE).filter_map(|oid| self.role_by_oid(oid));
        built_in.chain(stored.filter(|role| role.meta.oid != BOOTSTRAP_ROLE))
    }

    /// A role's default privileges, without those for a schema or a database that was dropped.
    pub fn default_acls<'a>(&'a self, role: &'a Role) -> impl Iterator<Item = &'a DefaultAcl> {
        role.default_acls.iter().filter(|list| {
            let place = self.object(list.within);
            place.is_some_and(|own| own.as_database().is_none_or(|database| !database.dropped))
        })
    }

    /// True for the handle's database and its schemas.
    pub fn is_in_current_database(&self, oid: u32) -> bool {
        let parent = self.object(oid).map(|object| object.meta().parent);
        oid == self.scope.database || parent == Some(self.scope.database)
    }

    /// The role `dbos` stays a superuser, so its statements do not depend on the role's row.
    pub fn is_superuser_role(&self, role: u32) -> bool {
        role == BOOTSTRAP_ROLE || self.role_by_oid(role).is_some_and(|role| role.superuser)
    }

    /// `role` and the roles that it is a member of, directly or not. With `inherited`, only those
    /// whose privileges it has.
    pub fn memberships(&self, role: u32, inherited: bool) -> Vec<u32> {
        self.memberships_at(role, inherited, self.rights_version)
    }

    /// As `memberships`, without those that began after `version`.
    pub(super) fn memberships_at(
        &self,
        role: u32,
        inherited: bool,
        version: Option<u64>,
    ) -> Vec<u32> {
        let database = self.current_database().map(|database| &database.meta);
        self.reachable(role, |member| {
            let had = |right| self.had(&member.meta, right, version);
            if inherited && !(member.inherit && had(Right::Inheritance)) {
                return Vec::new();
            }
            let is_owned = |database: &Meta| {
                database.owner == member.meta.oid && self.had(database, Right::Ownership, version)
            };
            let implicit = database
                .is_some_and(is_owned)
                .then_some(DATABASE_OWNER_ROLE);
            let granted = member.member_of.keys().copied();
            let granted = granted.filter(|role| had(Right::Membership(*role)));
            granted.chain(implicit).collect()
        })
    }

    /// `role`, and all roles to which `next` leads from it.
    pub(super) fn reachable(&self, role: u32, next: impl Fn(&Role) -> Vec<u32>) -> Vec<u32> {
        let mut found = vec![role];
        let mut visited = 0;
        while let Some(&oid) = found.get(visited) {
            visited += 1;
            for other in self.role_by_oid(oid).map_or(Vec::new(), |own| next(own)) {
                if !found.contains(&other) {
                    found.push(other);
                }
            }
        }
        found
    }

    /// True if `role` may SET ROLE to `other`.
    pub fn is_member(&self, role: u32, other: u32) -> bool {
        self.is_superuser_role(role) || self.memberships(role, false).contains(&other)
    }

    pub fn has_privileges_of(&self, role: u32, other: u32) -> bool {
        self.is_superuser_role(role) || self.memberships(role, true).contains(&other)
    }

    /// True if `role` has the admin option on `other`.
    pub fn is_admin(&self, role: u32, other: u32) -> bool {
        let has_option = |oid: u32| {
            let member = self.role_by_oid(oid);
            member.is_some_and(|member| member.member_of.get(&other) == Some(&true))
        };
        self.is_superuser_role(role) || self.memberships(role, false).into_iter().any(has_option)
    }
}
