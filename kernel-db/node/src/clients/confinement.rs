//! The role of a confined connection, which a worker opens for a task that has one database.
//!
//! Such a connection is that of an ordinary role from its login on. So `RESET ROLE` gives it nothing,
//! and what it creates never runs with a superuser's privileges.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_sql::catalog::{BOOTSTRAP_ROLE, Catalog, DATABASE_OWNER_ROLE, Database, Role, denied};
use kernel_sql::settings::ROLE;

/// The role that takes the place of `login`. That is `wanted`, or the login's usual role if `wanted` is
/// empty. The database's owner replaces a superuser.
pub fn role<'a>(
    catalog: &'a Catalog,
    login: Option<&Arc<Role>>,
    wanted: &str,
    database: &Database,
) -> Result<&'a Arc<Role>> {
    let login_oid = login.map_or(BOOTSTRAP_ROLE, |role| role.meta.oid);
    let usual = login.and_then(|role| role.settings.get(ROLE));
    let name = Some(wanted).filter(|name| !name.is_empty());
    let mut oid = match name.or(usual.map(String::as_str)) {
        Some(name) => catalog.existing_role(name)?.meta.oid,
        None => login_oid,
    };
    if !catalog.is_member(login_oid, oid) {
        return Err(denied(format!(
            "permission denied to set role \"{wanted}\""
        )));
    } else if catalog.is_superuser_role(oid) {
        oid = database.meta.owner;
    }
    let reaches_further = |oid| {
        let role = catalog
            .role_by_oid(oid)
            .filter(|_| oid != DATABASE_OWNER_ROLE);
        role.is_some_and(|role| role.superuser || role.create_role || role.is_predefined())
    };
    let is_ordinary = !catalog
        .memberships(oid, false)
        .into_iter()
        .any(reaches_further);
    catalog
        .role_by_oid(oid)
        .filter(|_| is_ordinary)
        .ok_or_else(|| {
            let name = &database.name;
            denied(format!(
                "a confined connection to database \"{name}\" needs a role that is no administrator"
            ))
            .hint(
                "name such a role in the URL, or make it the owner of the database and its tables",
            )
        })
}
