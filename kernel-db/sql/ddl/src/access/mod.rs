//! Statements about access: roles, memberships, privileges, owners and policies.
//!
//! The rules are those of PostgreSQL 15. There is one addition for clusters without authentication,
//! whose users need no role: if such a user names a role that does not exist, the statement skips
//! that role with a warning. A dump from another server therefore loads.

mod audit;
mod defaults;
mod grant;
mod membership;
mod owner;
mod policy;
mod role;
mod scram;

pub(crate) use role::role_uses;

use super::Change;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{BOOTSTRAP_ROLE, PUBLIC_ROLE};
use kernel_sql_syntax::ddl::access::RoleSpec;

impl Change<'_> {
    /// The oid of a role; 42704 if there is none.
    fn role_oid(&self, spec: &RoleSpec) -> Result<u32> {
        let named = |name| self.catalog.existing_role(name).map(|role| role.meta.oid);
        match spec {
            RoleSpec::Current => self.catalog.acting_role(&self.catalog.scope().actor),
            RoleSpec::Session => self.catalog.session_role(&self.session_actor()),
            RoleSpec::Public => named("public"),
            RoleSpec::Named(name) => named(name),
        }
    }

    fn session_actor(&self) -> kernel_sql_engine::catalog::Actor {
        let context = self.env.context.as_deref();
        context
            .map(kernel_sql_engine::catalog::Actor::of)
            .unwrap_or_default()
    }

    /// As `role_oid`. None if a user without a role names one that does not exist.
    pub(super) fn known_role(&mut self, spec: &RoleSpec) -> Result<Option<u32>> {
        match (self.role_oid(spec), spec) {
            (Err(_), RoleSpec::Named(name)) if self.catalog.scope().actor.is_anonymous() => {
                if name == self.env.user() {
                    return Ok(Some(BOOTSTRAP_ROLE));
                }
                self.warn(
                    sqlstate::UNDEFINED_OBJECT,
                    format!("role \"{name}\" does not exist, skipping"),
                );
                Ok(None)
            }
            (found, _) => found.map(Some),
        }
    }

    /// The roles of a list that may include PUBLIC.
    fn grantees(&mut self, specs: &[RoleSpec]) -> Result<Vec<u32>> {
        let mut roles = Vec::with_capacity(specs.len());
        for spec in specs {
            match spec {
                RoleSpec::Public => roles.push(PUBLIC_ROLE),
                spec => roles.extend(self.known_role(spec)?),
            }
        }
        Ok(roles)
    }

    fn role_name(&self, oid: u32) -> &str {
        let role = self.catalog.role_by_oid(oid);
        role.map_or("unknown", |role| &role.name)
    }

    /// 42501 unless the current role could SET ROLE to `role`.
    pub(super) fn require_member(&self, role: u32) -> Result<()> {
        if self.catalog.is_member(self.catalog.current_role(), role) {
            return Ok(());
        }
        let name = self.role_name(role);
        Err(kernel_sql_engine::catalog::denied(format!(
            "must be member of role \"{name}\""
        )))
    }
}
