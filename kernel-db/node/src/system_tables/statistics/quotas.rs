//! `dbos.quotas`.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;

use super::{Rows, unsigned};
use crate::system_tables::int8;
use kernel_host::resources::accounts;
use kernel_sql::Value;
use kernel_sql::catalog::Catalog;

/// One row per role on this node: its oid, its connections and its statements' bytes.
pub(super) fn account_parts() -> Rows {
    let all = accounts::all().into_iter();
    let numbers = all.map(|own| {
        [
            own.role.into(),
            own.connections(),
            own.bytes.load(Relaxed).max(0) as u64,
        ]
    });
    numbers.map(|row| row.map(int8).into()).collect()
}

/// Four rows for each role that can have quotas. The busiest node gives the use of the first two.
pub(super) fn rows(parts: &Rows, stored: &HashMap<u32, u64>, catalog: &Catalog) -> Rows {
    let mut rows = Rows::new();
    for role in catalog.roles().filter(|role| !role.is_predefined()) {
        let (oid, quotas) = (role.meta.oid, &role.quotas);
        if catalog
            .quota_holder(oid)
            .is_none_or(|holder| holder.meta.oid != oid)
        {
            continue;
        }
        let own = parts
            .iter()
            .filter(|part| part.first().map(unsigned) == Some(oid.into()));
        let most = |column: usize| {
            own.clone()
                .filter_map(|part| part.get(column))
                .map(unsigned)
                .max()
                .unwrap_or(0)
        };
        let stored = stored.get(&oid).copied().unwrap_or(0);
        for (name, limit, used) in [
            ("connections", quotas.connections, Some(most(1))),
            ("statement_memory", quotas.statement_memory, Some(most(2))),
            ("statement_timeout", quotas.statement_timeout, None),
            ("storage", quotas.storage, Some(stored)),
        ] {
            rows.push(vec![
                role.name.as_str().into(),
                name.into(),
                limit.map_or(Value::Null, int8),
                used.map_or(Value::Null, int8),
            ]);
        }
    }
    rows
}
