//! Row-level security: the policies of a table, and the roles to which they apply.

use serde::{Deserialize, Serialize};

use super::Table;
use crate::catalog::PolicyCommand;
use crate::catalog::{Catalog, PUBLIC_ROLE};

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

impl Catalog {
    /// True if the table's policies restrict `role`.
    pub fn is_restricted(&self, role: u32, table: &Table) -> bool {
        let security = &table.row_security;
        security.is_enabled
            && self.scope().actor.exempt != Some(table.meta.oid)
            && !self.is_superuser_role(role)
            && !self.role_by_oid(role).is_some_and(|role| role.bypass_rls)
            && (security.is_forced || !self.has_privileges_of(role, table.meta.owner))
    }

    /// The policies of a table for one role and command.
    pub fn policies<'t>(
        &self,
        role: u32,
        table: &'t Table,
        command: PolicyCommand,
    ) -> Vec<&'t Policy> {
        let mut roles = self.memberships(role, true);
        roles.push(PUBLIC_ROLE);
        let applies = |policy: &&Policy| {
            [command, PolicyCommand::All].contains(&policy.command)
                && policy.roles.iter().any(|own| roles.contains(own))
        };
        table.row_security.policies.iter().filter(applies).collect()
    }
}
