//! Statements about access: roles, memberships, privileges, owners and policies.
//!
//! The rules are those of PostgreSQL 15. There is one addition for clusters without authentication,
//! until a user creates the first role there: a statement that names a role that does not exist
//! skips that role with a warning. A dump from another server therefore loads.

mod audit;
mod column_grants;
mod defaults;
mod grant;
mod membership;
mod owner;
mod policy;
mod quota;
mod role;
mod scram;
mod since;

pub(crate) use audit::audit_access;
pub(crate) use owner::change_owner;
pub(crate) use policy::{follow_columns_in, follow_policies};
pub(crate) use role::{has_attribute, role_uses};
pub(crate) use since::date_rights;

use super::Change;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{BOOTSTRAP_ROLE, Catalog, PUBLIC_ROLE};
use kernel_sql_syntax::ddl::access::RoleSpec;

/// The oid of a role; 42704 if there is none.
fn role_oid(change: &Change<'_>, spec: &RoleSpec) -> Result<u32> {
    let named = |name| change.catalog.existing_role(name).map(|role| role.meta.oid);
    match spec {
        RoleSpec::Current => change.catalog.acting_role(&change.catalog.scope().actor),
        RoleSpec::Session => change.catalog.session_role(&session_actor(change)),
        RoleSpec::Public => named("public"),
        RoleSpec::Named(name) => named(name),
    }
}

fn session_actor(change: &Change<'_>) -> kernel_sql_engine::catalog::Actor {
    let context = change.env.context.as_deref();
    context
        .map(kernel_sql_engine::catalog::Actor::of)
        .unwrap_or_default()
}

/// As `role_oid`. None if the role does not exist, and the cluster accepts its name anyway.
pub(crate) fn known_role(change: &mut Change<'_>, spec: &RoleSpec) -> Result<Option<u32>> {
    match (role_oid(change, spec), spec) {
        (Err(error), RoleSpec::Named(name)) if change.catalog.scope().actor.is_anonymous() => {
            if name == change.env.user() {
                return Ok(Some(BOOTSTRAP_ROLE));
            }
            if change.catalog.refuses_unknown_role(name) {
                return Err(error);
            }
            change.warn(
                sqlstate::UNDEFINED_OBJECT,
                format!("role \"{name}\" does not exist, skipping"),
            );
            Ok(None)
        }
        (found, _) => found.map(Some),
    }
}

/// The roles of a list that may include PUBLIC.
fn grantees(change: &mut Change<'_>, specs: &[RoleSpec]) -> Result<Vec<u32>> {
    let mut roles = Vec::with_capacity(specs.len());
    for spec in specs {
        match spec {
            RoleSpec::Public => roles.push(PUBLIC_ROLE),
            spec => roles.extend(known_role(change, spec)?),
        }
    }
    Ok(roles)
}

fn role_name(catalog: &Catalog, oid: u32) -> &str {
    let role = catalog.role_by_oid(oid);
    role.map_or("unknown", |role| &role.name)
}

/// 42501 unless the current role could SET ROLE to `role`.
pub(crate) fn require_member(catalog: &Catalog, role: u32) -> Result<()> {
    if catalog.is_member(catalog.current_role(), role) {
        return Ok(());
    }
    let name = role_name(catalog, role);
    Err(kernel_sql_engine::catalog::denied(format!(
        "must be member of role \"{name}\""
    )))
}
