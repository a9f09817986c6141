//! GRANT and REVOKE of roles.

use super::role::{changeable_role, has_attribute};
use super::{known_role, role_name};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, DATABASE_OWNER_ROLE, denied};
use kernel_sql_syntax::ddl::access::{Membership, RoleSpec};

impl DdlStatement for Membership {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        for name in &self.roles {
            let role = known_role(change, &RoleSpec::Named(name.clone()))?;
            for member in &self.members {
                match (role, known_role(change, member)?) {
                    (Some(role), Some(member)) if self.is_grant => {
                        add_member(change, role, member, self.admin)?;
                    }
                    (Some(role), Some(member)) => remove_member(change, role, member, self.admin)?,
                    _ => {}
                }
            }
        }
        let verb = if self.is_grant { "GRANT" } else { "REVOKE" };
        Ok(format!("{verb} ROLE"))
    }
}

fn require_admin(catalog: &Catalog, role: u32) -> Result<()> {
    if catalog.is_superuser_role(role) {
        return catalog.require_superuser("alter superuser roles");
    }
    let is_admin = catalog.is_admin(catalog.current_role(), role);
    if is_admin || has_attribute(catalog, |own| own.create_role) {
        return Ok(());
    }
    let name = role_name(catalog, role);
    Err(denied(format!("must have admin option on role \"{name}\"")))
}

pub(super) fn add_member(
    change: &mut Change<'_>,
    role: u32,
    member: u32,
    admin: bool,
) -> Result<()> {
    require_admin(&change.catalog, role)?;
    let name = role_name(&change.catalog, role).to_string();
    let mut member = changeable_role(&change.catalog, member)?;
    if role == DATABASE_OWNER_ROLE {
        let message = format!("role \"{name}\" cannot have explicit members");
        return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
    }
    let above = change.catalog.memberships(role, false);
    if above.contains(&member.meta.oid) {
        let message = format!("role \"{name}\" is a member of role \"{}\"", member.name);
        return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
    }
    // A member of a superuser's role can become that superuser.
    if above
        .iter()
        .any(|own| change.catalog.is_superuser_role(*own))
    {
        change.catalog.require_superuser("alter superuser roles")?;
    }
    match member.member_of.get(&role) {
        Some(&has_option) if has_option || !admin => {
            let own = &member.name;
            let message = format!("role \"{own}\" is already a member of role \"{name}\"");
            change.tell(message);
        }
        _ => {
            member.member_of.insert(role, admin);
            change.catalog.put(member);
        }
    }
    Ok(())
}

fn remove_member(change: &mut Change<'_>, role: u32, member: u32, only_option: bool) -> Result<()> {
    require_admin(&change.catalog, role)?;
    let mut member = changeable_role(&change.catalog, member)?;
    if member.member_of.remove(&role).is_none() {
        let (own, name) = (&member.name, role_name(&change.catalog, role));
        let message = format!("role \"{own}\" is not a member of role \"{name}\"");
        change.warn(sqlstate::WARNING, message);
        return Ok(());
    }
    if only_option {
        member.member_of.insert(role, false);
    }
    change.catalog.put(member);
    Ok(())
}
