//! `dbos backup`. Each test backs up the cluster `default`, and restores into other clusters.

mod bucket;
mod contents;
pub mod continuous;
mod directories;
mod drills;
pub mod faults;
mod flaky_bucket;
mod partial;
mod refusals;
pub mod stores;
mod values;

use crate::site::{Site, tree};

/// About 200 bytes in each row.
fn fill(site: &Site, rows: u32) {
    let create = "CREATE TABLE big (k int PRIMARY KEY, v text)";
    let insert = format!(
        "INSERT INTO big SELECT n, repeat(md5(n::text), 6) FROM generate_series(1, {rows}) n"
    );
    site.sql("default", create);
    site.sql("default", &insert);
}

const DIGEST: &str = "SELECT count(*), md5(string_agg(k || v, '' ORDER BY k)) FROM big";
