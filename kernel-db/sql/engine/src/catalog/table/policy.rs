//! Row-level security: the policies of a table, and the roles to which they apply.

use serde::{Deserialize, Serialize};

use super::Table;
use crate::catalog::PolicyCommand;
use crate::catalog::since::Right;
use crate::catalog::{Catalog, Key, PUBLIC_ROLE, dependencies};

/// Each condition is stored like a view, as `SELECT 1 FROM table WHERE condition`. Its names are
/// therefore qualified, and follow renames.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: String,
    pub command: PolicyCommand,
    /// A row must pass one permissive policy and all restrictive ones.
    pub is_permissive: bool,
    pub roles: Vec<u32>,
    /// USING: the existing rows that the command reaches.
    pub using: Option<String>,
    /// WITH CHECK: the rows that the command may write. `using` stands in if there is none.
    pub check: Option<String>,
}

impl Policy {
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        self.using.iter().chain(&self.check)
    }

    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.using.iter_mut().chain(&mut self.check)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RowSecurity {
    pub is_enabled: bool,
    /// The policies apply to the table's owner too.
    pub is_forced: bool,
    /// In the order of their names.
    pub policies: Vec<Policy>,
}

impl RowSecurity {
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

/// Policies that a role's rows must pass.
#[derive(Clone, Copy)]
pub enum Restriction<'a> {
    Today(&'a RowSecurity),
    /// Those of the earlier time that is read. None if they are no longer known.
    Then(Option<&'a RowSecurity>),
}

impl Catalog {
    /// True if the table's policies restrict `role`.
    pub fn is_restricted(&self, role: u32, table: &Table) -> bool {
        !self.restrictions(role, table).is_empty()
    }

    pub fn restrictions<'t>(&self, role: u32, table: &'t Table) -> Vec<Restriction<'t>> {
        self.restrictions_at(role, table, self.rights_version)
    }

    pub(in crate::catalog) fn restrictions_at<'t>(
        &self,
        role: u32,
        table: &'t Table,
        version: Option<u64>,
    ) -> Vec<Restriction<'t>> {
        let today = &table.row_security;
        let since = &table.meta.since;
        let then = version.and_then(|version| since.policies_at(version));
        if version.is_some() && !since.is_empty() {
            dependencies::note(|| Key::RIGHTS_VERSION);
        }
        let then = then.filter(|then| then.is_none_or(|own| own.is_enabled && own != today));
        if !today.is_enabled && then.is_none()
            || self.scope().actor.exempt == Some(table.meta.oid)
            || self.is_superuser_role(role)
        {
            return Vec::new();
        }
        let own = self.role_by_oid(role);
        if own.is_some_and(|own| own.bypass_rls && self.had(&own.meta, Right::BypassRls, version)) {
            return Vec::new();
        }
        let is_owner = self.owned_at(role, table.secured(), version);
        let applies = today.is_enabled && (today.is_forced || !is_owner);
        let today = applies.then_some(Restriction::Today(today));
        let then = then.filter(|_| !is_owner).map(Restriction::Then);
        today.into_iter().chain(then).collect()
    }

    /// The policies for one role and command. In the past, a permissive one needs a membership of
    /// then and today, and a restrictive one either.
    pub fn policies<'t>(
        &self,
        role: u32,
        security: &'t RowSecurity,
        command: PolicyCommand,
    ) -> Vec<&'t Policy> {
        let admitted = self.memberships(role, true);
        let mut bound = self.memberships_at(role, true, None);
        if let Some(version) = self.rights_version {
            dependencies::note(|| Key::RIGHTS_VERSION);
            bound.extend(self.reachable(role, |member| {
                let groups = member.member_of.keys().filter(|_| member.inherit).copied();
                groups
                    .chain(member.meta.since.left_after(version))
                    .collect()
            }));
        }
        let applies = |policy: &&Policy| {
            let roles = if policy.is_permissive {
                &admitted
            } else {
                &bound
            };
            let is_named = |own: &u32| *own == PUBLIC_ROLE || roles.contains(own);
            [command, PolicyCommand::All].contains(&policy.command)
                && policy.roles.iter().any(is_named)
        };
        security.policies.iter().filter(applies).collect()
    }
}
