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
mod parse_grant;
mod parse_policy;
mod parse_role;
mod policy;
mod role;
mod scram;

pub(crate) use role::role_uses;

use std::sync::Arc;

use sqlparser::parser::Parser;

use super::namespace::parse::{Parsed, eat, name, skip_rest};
use super::{Change, DdlStatement, Parse};
use crate::catalog::{BOOTSTRAP_ROLE, PUBLIC_ROLE};
use kernel_base::error::{Error, Result};

type Statement = Arc<dyn DdlStatement>;

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    if let Some(statement) = parse_role::try_parse(p)? {
        return Ok(Some(statement));
    }
    if let Some(statement) = parse_grant::try_parse(p)? {
        return Ok(Some(statement));
    }
    parse_policy::try_parse(p)
}

/// A form that is recognised in order to be refused.
#[derive(Debug)]
struct Refused(Error);

impl DdlStatement for Refused {
    fn apply(&self, _: &mut Change<'_>) -> Result<String> {
        Err(self.0.clone())
    }
}

fn refused(p: &mut Parser<'_>, error: Error) -> Statement {
    skip_rest(p, Arc::new(Refused(error)))
}

/// A role as a statement names it.
#[derive(Clone, Debug)]
pub(super) enum RoleSpec {
    Public,
    Current,
    Session,
    Named(String),
}

impl RoleSpec {
    pub fn parse(p: &mut Parser<'_>) -> Parsed<Self> {
        if eat(p, "current_user") || eat(p, "current_role") {
            return Ok(Self::Current);
        }
        if eat(p, "session_user") {
            return Ok(Self::Session);
        }
        Ok(match name(p)? {
            name if name == "public" => Self::Public,
            name => Self::Named(name),
        })
    }
}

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

    fn session_actor(&self) -> crate::catalog::Actor {
        let context = self.env.context.as_deref();
        context.map(crate::catalog::Actor::of).unwrap_or_default()
    }

    /// As `role_oid`. None if a user without a role names one that does not exist.
    pub(super) fn known_role(&mut self, spec: &RoleSpec) -> Result<Option<u32>> {
        match (self.role_oid(spec), spec) {
            (Err(_), RoleSpec::Named(name)) if self.catalog.scope().actor.is_anonymous() => {
                if name == self.env.user() {
                    return Ok(Some(BOOTSTRAP_ROLE));
                }
                self.warn("42704", format!("role \"{name}\" does not exist, skipping"));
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
        Err(crate::catalog::denied(format!(
            "must be member of role \"{name}\""
        )))
    }
}
