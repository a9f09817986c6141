//! GRANT and REVOKE of roles.

use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{DATABASE_OWNER_ROLE, denied};
use kernel_sql_syntax::ddl::access::{Membership, RoleSpec};

impl DdlStatement for Membership {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        for name in &self.roles {
            let role = change.known_role(&RoleSpec::Named(name.clone()))?;
            for member in &self.members {
                match (role, change.known_role(member)?) {
                    (Some(role), Some(member)) if self.is_grant => {
                        change.add_member(role, member, self.admin)?;
                    }
                    (Some(role), Some(member)) => change.remove_member(role, member, self.admin)?,
                    _ => {}
                }
            }
        }
        let verb = if self.is_grant { "GRANT" } else { "REVOKE" };
        Ok(format!("{verb} ROLE"))
    }
}

impl Change<'_> {
    fn require_admin(&self, role: u32) -> Result<()> {
        if self.catalog.is_superuser_role(role) {
            return self.catalog.require_superuser("alter superuser roles");
        }
        let is_admin = self.catalog.is_admin(self.catalog.current_role(), role);
        if is_admin || self.has_attribute(|own| own.create_role) {
            return Ok(());
        }
        let name = self.role_name(role);
        Err(denied(format!("must have admin option on role \"{name}\"")))
    }

    pub(super) fn add_member(&mut self, role: u32, member: u32, admin: bool) -> Result<()> {
        self.require_admin(role)?;
        let name = self.role_name(role).to_string();
        let mut member = self.changeable_role(member)?;
        if role == DATABASE_OWNER_ROLE {
            let message = format!("role \"{name}\" cannot have explicit members");
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
        }
        let above = self.catalog.memberships(role, false);
        if above.contains(&member.meta.oid) {
            let message = format!("role \"{name}\" is a member of role \"{}\"", member.name);
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
        }
        // A member of a superuser's role can become that superuser.
        if above.iter().any(|own| self.catalog.is_superuser_role(*own)) {
            self.catalog.require_superuser("alter superuser roles")?;
        }
        match member.member_of.get(&role) {
            Some(&has_option) if has_option || !admin => {
                let own = &member.name;
                let message = format!("role \"{own}\" is already a member of role \"{name}\"");
                self.tell(sqlstate::SUCCESSFUL_COMPLETION, message);
            }
            _ => {
                member.member_of.insert(role, admin);
                self.catalog.put(member);
            }
        }
        Ok(())
    }

    fn remove_member(&mut self, role: u32, member: u32, only_option: bool) -> Result<()> {
        self.require_admin(role)?;
        let mut member = self.changeable_role(member)?;
        if member.member_of.remove(&role).is_none() {
            let (own, name) = (&member.name, self.role_name(role));
            let message = format!("role \"{own}\" is not a member of role \"{name}\"");
            self.warn(sqlstate::WARNING, message);
            return Ok(());
        }
        if only_option {
            member.member_of.insert(role, false);
        }
        self.catalog.put(member);
        Ok(())
    }
}
