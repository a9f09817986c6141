//! `dbos governance` and `dbos forget`.

mod column_cache;
mod forget;
mod moved_rows;
mod purposes;

use crate::site::Site;

const DEFAULT: &str = "default";

/// The rows of the statements as `a,b;c,d`, with the columns in the order of their names.
#[track_caller]
fn rows(site: &Site, cluster: &str, sql: &str) -> String {
    let row = |line: &str| {
        let row: std::collections::BTreeMap<String, serde_json::Value> =
            serde_json::from_str(line).unwrap();
        let cells = row
            .values()
            .map(|cell| cell.as_str().map_or(cell.to_string(), str::to_owned));
        cells.collect::<Vec<_>>().join(",")
    };
    let rows: Vec<String> = site.sql(cluster, sql).lines().map(row).collect();
    rows.join(";")
}
