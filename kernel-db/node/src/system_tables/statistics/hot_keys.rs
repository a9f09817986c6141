//! `dbos.hot_keys`.

use std::collections::BTreeMap;

use super::{ClusterStatus, Rows};
use kernel_host::monitor::ObjectName;
use kernel_sql::Value;

const ROWS_MAX: usize = 100;

impl ClusterStatus {
    /// This loop's hottest keys, with the columns of the table.
    pub(super) fn hot_key_parts(&self) -> Rows {
        let (hottest, catalog) = (
            self.counter.usage.borrow().hot_keys.hottest(),
            self.schema.catalog(),
        );
        let rows = hottest.into_iter().filter_map(|hot| {
            let name = ObjectName::of(&catalog, hot.subject)?;
            Some(vec![
                Value::Int4(self.cluster.placement.group_of(hot.slot) as i32 - 1),
                Value::from(hot.key),
                Value::from(name.qualified),
                Value::Float8(hot.calls_per_s),
                Value::from(name.database),
            ])
        });
        rows.collect()
    }
}

/// Sums the rates of equal keys, and keeps the highest.
pub(super) fn rows(parts: &Rows) -> Rows {
    let mut sums = BTreeMap::new();
    for part in parts {
        if let [partition, key, name, Value::Float8(rate), database] = &part[..] {
            let texts = [key, name, database].map(Value::as_str);
            let sum = sums.entry((partition.as_int(), texts));
            sum.or_insert((0.0_f64, part)).0 += rate;
        }
    }
    let mut sums: Vec<_> = sums.into_values().collect();
    sums.sort_by(|a, b| b.0.total_cmp(&a.0));
    let rows = sums.into_iter().take(ROWS_MAX).map(|(rate, part)| {
        let mut row = part.clone();
        row[3] = Value::Float8((rate * 100.0).round() / 100.0);
        row
    });
    rows.collect()
}
