//! The options `CONNECTION LIMIT` and `QUOTA` of a role.

use super::role_oid;
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::catalog::{BOOTSTRAP_ROLE, Role};
use kernel_sql_syntax::ddl::access::RoleSpec;
use kernel_sql_types::settings::{STATEMENT_TIMEOUT, check};

pub(super) fn set_quota(
    change: &Change<'_>,
    role: &mut Role,
    name: &str,
    value: Option<&str>,
) -> Result<()> {
    // As in PostgreSQL, CREATEROLE is enough for a connection limit.
    if name != "connections" {
        change.catalog.require_superuser("change a quota")?;
    }
    if value.is_some() {
        check_possible(role)?;
        if name == STATEMENT_TIMEOUT && !change.may_write(Format::TimeoutQuotas) {
            let error = Error::unsupported("the quota statement_timeout during an upgrade");
            return Err(error.hint("finish the upgrade"));
        }
        if let Some(holder) = role
            .quotas
            .shared_with
            .and_then(|oid| change.catalog.role_by_oid(oid))
        {
            let message = format!(
                "role \"{}\" uses the quotas of \"{}\"",
                role.name, holder.name
            );
            return Err(
                Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("change those, or end that with QUOTA OF and the role's own name"),
            );
        }
    }
    let quotas = &mut role.quotas;
    let field = quotas.named(name)?;
    let parse = match name {
        "connections" => connections,
        STATEMENT_TIMEOUT => milliseconds,
        _ => bytes,
    };
    *field = value.map(parse).transpose()?;
    if quotas.storage.is_none() {
        (quotas.external_storage, quotas.measured_storage) = (None, None);
    }
    Ok(())
}

/// `QUOTA OF holder`. A role that names itself has its own quotas again.
pub(super) fn share_quotas(
    change: &mut Change<'_>,
    role: &mut Role,
    holder: &RoleSpec,
) -> Result<()> {
    change.catalog.require_superuser("change a quota")?;
    check_possible(role)?;
    let named = Some(role_oid(change, holder)?).filter(|oid| *oid != role.meta.oid);
    let holder = named.and_then(|oid| change.catalog.quota_holder(oid));
    let holder = holder
        .map(|holder| holder.meta.oid)
        .filter(|oid| *oid != role.meta.oid);
    if holder.is_some() {
        role.quotas = Default::default();
    }
    role.quotas.shared_with = holder;
    Ok(())
}

fn check_possible(role: &Role) -> Result<()> {
    if role.meta.oid == BOOTSTRAP_ROLE {
        return Err(Error::unsupported("a quota of the role \"dbos\"")
            .hint("the system services run as that role; create a role for each user"));
    }
    Ok(())
}

fn connections(text: &str) -> Result<u64> {
    let limit = text
        .parse::<i32>()
        .ok()
        .and_then(|limit| u64::try_from(limit).ok());
    limit.ok_or_else(|| Error::invalid_parameter(format!("invalid connection limit: {text}")))
}

fn milliseconds(text: &str) -> Result<u64> {
    let ms = check(STATEMENT_TIMEOUT, Some(text))?.and_then(|ms| ms.parse().ok());
    ms.filter(|ms| *ms > 0).ok_or_else(|| {
        Error::invalid_parameter("the quota statement_timeout must be at least 1 ms")
            .hint("NONE removes a quota")
    })
}

fn bytes(text: &str) -> Result<u64> {
    let bytes = kernel_sql_engine::functions::size_bytes(text)?;
    u64::try_from(bytes).map_err(|_| Error::invalid_parameter("a quota cannot be negative"))
}
