//! `dbos.procedures` and `dbos.procedure_latencies`.

use std::collections::BTreeMap;

use super::{ClusterStatus, Rows, unsigned};
use crate::system_tables::int8;
use kernel_host::monitor::Totals;
use kernel_sql::Value;

impl ClusterStatus {
    /// One row per function: database, name and totals.
    pub(super) fn procedure_parts(&self) -> Rows {
        let (usage, catalog) = (self.counter.usage.borrow(), self.schema.catalog());
        let rows = usage.procedures.totals(&catalog).map(|(name, totals)| {
            let names = [name.database, name.qualified].map(Value::from);
            names.into_iter().chain(encode(totals)).collect()
        });
        rows.collect()
    }
}

/// Calls, errors, total and longest time in microseconds, and then the upper bound and the count of
/// each bucket.
pub(super) fn encode(totals: &Totals) -> impl Iterator<Item = Value> {
    let sums = [
        totals.calls,
        totals.errors,
        totals.total_us,
        totals.latencies.max_us,
    ];
    sums.into_iter()
        .chain(totals.latencies.buckets().flat_map(<[u64; 2]>::from))
        .map(int8)
}

/// Adds the result of [`encode`].
pub(super) fn add(totals: &mut Totals, numbers: &[Value]) {
    let Some(([calls, errors, total, max], buckets)) = numbers.split_first_chunk() else {
        return;
    };
    totals.calls += unsigned(calls);
    totals.errors += unsigned(errors);
    totals.total_us += unsigned(total);
    totals.latencies.max_us = totals.latencies.max_us.max(unsigned(max));
    for [upper, count] in buckets.as_chunks().0 {
        totals
            .latencies
            .add_bucket(unsigned(upper), unsigned(count));
    }
}

/// The columns from `calls` to `max_ms`.
pub(super) fn columns(totals: &Totals) -> [Value; 6] {
    let latencies = &totals.latencies;
    let median = latencies.quantile_ms(0.5);
    [
        int8(totals.calls),
        int8(totals.errors),
        milliseconds(totals.total_us),
        median.map_or(Value::Null, Value::Float8),
        (latencies.quantile_ms(0.99)).map_or(Value::Null, Value::Float8),
        median.map_or(Value::Null, |_| milliseconds(latencies.max_us)),
    ]
}

/// Sums the parts by database and name.
fn merged(parts: &Rows) -> BTreeMap<(&str, &str), Totals> {
    let mut merged: BTreeMap<_, Totals> = BTreeMap::new();
    for part in parts {
        let Some(([database, name], numbers)) = part.split_first_chunk() else {
            continue;
        };
        let key = database.as_str().zip(name.as_str()).unwrap_or_default();
        add(merged.entry(key).or_default(), numbers);
    }
    merged
}

fn milliseconds(us: u64) -> Value {
    Value::Float8(us as f64 / 1000.0)
}

pub(super) fn totals(parts: &Rows) -> Rows {
    let rows = merged(parts).into_iter().map(|((database, name), totals)| {
        [database, name]
            .map(Value::from)
            .into_iter()
            .chain(columns(&totals))
            .collect()
    });
    rows.collect()
}

pub(super) fn latencies(parts: &Rows) -> Rows {
    let mut rows = Rows::new();
    for ((database, name), totals) in merged(parts) {
        let (database, name) = (Value::from(database), Value::from(name));
        rows.extend(totals.latencies.buckets().map(|(upper_us, calls)| {
            let bound = milliseconds(upper_us);
            vec![database.clone(), name.clone(), bound, int8(calls)]
        }));
    }
    rows
}
