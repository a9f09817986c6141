//! ALTER DEFAULT PRIVILEGES.

use super::grant::{acl_kind, edit_acl, named_privileges};
use super::role::changeable_role;
use super::{grantees, known_role, require_member};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Acl, AclKind, DefaultAcl, no_schema};
use kernel_sql_syntax::ddl::access::DefaultPrivileges;

impl DdlStatement for DefaultPrivileges {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let kind = acl_kind(self.kind);
        if kind == AclKind::Schema && !self.schemas.is_empty() {
            let message = "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS";
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
        }
        let privileges = named_privileges(&self.terms, kind.all())?;
        let grantees = grantees(change, &self.terms.grantees)?;
        let database = change.catalog.scope().database;
        let mut places = Vec::from_iter(self.schemas.is_empty().then_some(database));
        for name in &self.schemas {
            let schema = change.catalog.schema(name).ok_or_else(|| no_schema(name))?;
            places.push(schema.meta.oid);
        }
        for spec in &self.roles {
            let Some(owner) = known_role(change, spec)? else {
                continue;
            };
            require_member(&change.catalog, owner)?;
            let mut role = changeable_role(&change.catalog, owner)?;
            role.default_acls = change.catalog.default_acls(&role).cloned().collect();
            for &within in &places {
                let initial = match within == database {
                    true => kind.initial(owner),
                    false => Acl::default(),
                };
                let mut acl = role.default_acl(within, kind).unwrap_or(&initial).clone();
                edit_acl(&self.terms, &mut acl, owner, &grantees, privileges)?;
                let lists = &mut role.default_acls;
                lists.retain(|own| (own.within, own.kind) != (within, kind));
                if !acl.grants_the_same(&initial) {
                    lists.push(DefaultAcl { within, kind, acl });
                }
            }
            change.catalog.put(role);
        }
        Ok("ALTER DEFAULT PRIVILEGES".to_string())
    }
}
