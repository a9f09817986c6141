//! `dbos.memory` and `dbos.memory_uses`.

use std::collections::BTreeMap;

use super::{ClusterStatus, Rows, quotas, unsigned};
use crate::event_loop::loops::FIRST;
use crate::system_tables::int8;
use kernel_host::resources::memory;
use kernel_sql::Value;

/// This node's row of `dbos.memory`.
pub(super) fn budget_row(node: u64) -> Vec<Value> {
    let (limit, used, refusals) = memory::usage();
    let accounts = quotas::account_parts();
    let statements = accounts.iter().map(|row| unsigned(&row[2])).sum();
    let mut row = vec![Value::Int4(node as i32)];
    row.extend([limit, used, statements, refusals].map(int8));
    row
}

impl ClusterStatus {
    /// The uses of this loop's replicas. The first loop adds those of the node as a whole.
    pub(super) fn memory_use_parts(&self) -> Rows {
        let event_loop = &self.cluster.event_loop;
        let mut uses = event_loop.memory_uses();
        if event_loop.index() == FIRST {
            uses.extend(event_loop.loops().node.memory_uses.measure());
        }
        let node = Value::Int4(self.cluster.config.node_id as i32);
        let rows = uses.into_iter().map(|part| {
            let bound = part.bound_bytes.map_or(Value::Null, int8);
            vec![node.clone(), part.name.into(), int8(part.bytes), bound]
        });
        rows.collect()
    }
}

/// Sums the parts of each node and use.
pub(super) fn use_rows(parts: &Rows) -> Rows {
    let mut sums: BTreeMap<_, Vec<Value>> = BTreeMap::new();
    for part in parts {
        let [node, name, bytes, bound] = &part[..] else {
            continue;
        };
        let sum = sums.entry((node.as_int(), name.as_str()));
        let row = sum.or_insert_with(|| vec![node.clone(), name.clone(), int8(0), Value::Null]);
        row[2] = int8(unsigned(&row[2]) + unsigned(bytes));
        if !bound.is_null() {
            row[3] = int8(unsigned(&row[3]) + unsigned(bound));
        }
    }
    sums.into_values().collect()
}
