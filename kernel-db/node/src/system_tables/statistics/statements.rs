//! `dbos.statement_statistics`.

use std::collections::BTreeMap;

use super::{Rows, procedures, unsigned};
use crate::gateway::StatementCounter;
use crate::system_tables::int8;
use kernel_host::monitor::Totals;
use kernel_sql::Value;
use kernel_sql::catalog::Catalog;

/// One row per statement: fingerprint, role, database, the plan's version, text, plan and totals.
pub(super) fn parts(counter: &StatementCounter) -> Rows {
    let usage = counter.usage.borrow();
    let rows = usage.statements.by_key.iter().map(|(key, own)| {
        let head = [
            Value::Int8(key.fingerprint.cast_signed()),
            int8(key.role.into()),
            int8(key.database.into()),
            int8(own.version.unwrap_or(0)),
            own.query.as_str().into(),
            own.plan.as_str().into(),
        ];
        head.into_iter()
            .chain(procedures::encode(&own.totals))
            .collect()
    });
    rows.collect()
}

/// Sums the parts. Each statement shows its newest plan.
pub(super) fn rows(mut parts: Rows, catalog: &Catalog) -> Rows {
    let role_name = |oid| {
        Value::from(
            catalog
                .role_by_oid(unsigned(oid) as u32)
                .map(|own| own.name.clone()),
        )
    };
    let name = |oid| {
        catalog
            .object(unsigned(oid) as u32)
            .map_or(Value::Null, |own| own.name().into())
    };
    let mut merged: BTreeMap<_, (Vec<Value>, Totals)> = BTreeMap::new();
    parts.sort_by_key(|part| part.get(3).map(unsigned));
    for ([id, role, database, _, query, plan], numbers) in
        parts.iter().filter_map(|part| part.split_first_chunk())
    {
        let (head, totals) = merged
            .entry([id, role, database].map(Value::as_int))
            .or_default();
        *head = vec![
            id.clone(),
            role_name(role),
            name(database),
            query.clone(),
            plan.clone(),
        ];
        procedures::add(totals, numbers);
    }
    merged
        .into_values()
        .map(|(head, totals)| [&head[..], &procedures::columns(&totals)].concat())
        .collect()
}
