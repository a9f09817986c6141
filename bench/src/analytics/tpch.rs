//! A workload derived from TPC-H, which is a benchmark and a trademark of the Transaction
//! Processing Performance Council.
//!
//! The data generator and the 22 query texts come from DuckDB's extension `tpch` at run time. The
//! queries have fixed parameters and there are no refresh functions, so the times are not
//! comparable with published TPC-H results.

use std::path::Path;

use anyhow::ensure;

use super::generated::{Generator, Key, Schema};
use super::workload::{Query, Shape, Tables, Workload};
use crate::Progress;

/// The smallest scale factor at which the generator's keys are unique, and the largest that a
/// node's default `read_rows_max` allows.
pub const SCALES: std::ops::RangeInclusive<f64> = 0.01..=10.0;
pub(super) const CREDIT: &str = "Derived from TPC-H of the Transaction Processing Performance \
    Council, with data and queries from DuckDB's extension tpch. Not comparable with TPC-H results.";

const KEYS: [Key; 8] = [
    ("region", "r_regionkey"),
    ("nation", "n_nationkey"),
    ("supplier", "s_suppkey"),
    ("customer", "c_custkey"),
    ("part", "p_partkey"),
    ("partsupp", "ps_partkey, ps_suppkey"),
    ("orders", "o_orderkey"),
    ("lineitem", "l_orderkey, l_linenumber"),
];

/// The first sort column of the queries whose order is not total.
fn tie_column(number: usize) -> Option<usize> {
    match number {
        3 | 11 => Some(1),
        10 => Some(2),
        18 => Some(4),
        _ => None,
    }
}

impl Workload {
    /// TPC-H at a scale factor. `python` must have DuckDB.
    pub async fn tpch(scale: f64, python: &Path, progress: Progress<'_>) -> anyhow::Result<Self> {
        ensure!(SCALES.contains(&scale), "the scale must be in {SCALES:?}");
        let mut generator = Generator::start(python).await?;
        progress(format!("generating TPC-H at scale {scale}"));
        generator
            .texts(&format!("CALL dbgen(sf = {scale})"))
            .await?;
        let rows = generator.texts("SELECT count(*) FROM lineitem").await?;
        let texts = "SELECT query FROM tpch_queries() ORDER BY query_nr";
        let query = |(number, sql): (usize, String)| Query {
            tie_column: tie_column(number),
            ..Query::new(format!("Q{number}"), sql)
        };
        let mut queries = Vec::from_iter((1..).zip(generator.texts(texts).await?).map(query));
        let schema = Schema {
            indexes: include_str!("../../sql/analytics/tpch/indexes.sql"),
            server: String::new(),
            duckdb: String::new(),
        };
        let tables = generator.finish(&KEYS, schema, &mut queries, progress);
        Ok(Self {
            shape: Shape::Tpch,
            rows: rows.concat().parse()?,
            scale: Some(scale),
            tables: Tables::Generated(tables.await?),
            queries,
        })
    }
}
