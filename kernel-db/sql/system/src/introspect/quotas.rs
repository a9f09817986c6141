//! The functions through which a service extends a role's storage quota to its own tables.

use std::sync::Arc;

use super::functions::stable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Role};
use kernel_sql_engine::functions::overload::Overload;
use kernel_sql_engine::functions::{FnCtx, catalog_of};
use kernel_sql_types::DataType::{Bool, Int8, Text};
use kernel_sql_types::Value;

pub(crate) static FUNCTIONS: &[Overload] = &[
    stable("dbos_quota", &[Text, Text], Int8, quota),
    stable("dbos_quota_holder", &[Text], Text, |args, ctx| {
        Ok(holder(catalog_of(ctx), &args[0]).map_or(Value::Null, |role| role.name.as_str().into()))
    }),
    stable("dbos_require_storage", &[Text], Bool, |args, ctx| {
        let full = holder(catalog_of(ctx), &args[0]).filter(|role| role.quotas.is_storage_full());
        full.map_or(Ok(Value::Bool(true)), |role| Err(role.over_storage_quota()))
    }),
];

fn holder<'c>(catalog: &'c Catalog, name: &Value) -> Option<&'c Arc<Role>> {
    let Value::Text(name) = name else { return None };
    catalog.quota_holder(catalog.role(name)?.meta.oid)
}

fn quota(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let Value::Text(name) = &args[1] else {
        return Err(Error::internal("the name of a quota is no text"));
    };
    let mut quotas = holder(catalog_of(ctx), &args[0])
        .map(|role| role.quotas.clone())
        .unwrap_or_default();
    Ok(quotas
        .named(name)?
        .map_or(Value::Null, |limit| Value::Int8(limit as i64)))
}
