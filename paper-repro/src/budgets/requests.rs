//! The requests that a bulk change sends to the partitions, for each of its rows.

use std::path::Path;

use anyhow::Context;
use dbos_client::Client;
use serde::Serialize;

use super::Args;
use super::node::Home;
use super::rows::Side;
use crate::bulk::{Operation, Psql, operations};
use crate::figures::rounded;
use crate::metrics::REQUESTS;
use crate::systems::Durability;

const ROWS: u32 = 100_000;
/// A change that needs more for each row has left the batch path.
const REQUESTS_MAX: f64 = 0.01;

/// The name of a row, and its operation.
pub type Change = (&'static str, Operation);

pub const CHANGES: [Change; 7] = [
    ("bulk-delete-unique", operations::DELETE_UNIQUE),
    ("bulk-update-unique", operations::UPDATE_UNIQUE),
    ("bulk-update-key", operations::UPDATE_KEY),
    ("bulk-cascade", operations::CASCADE),
    ("bulk-insert-unique", operations::COPY_UNIQUE),
    ("bulk-refresh", operations::REFRESH_CONCURRENTLY),
    ("bulk-rename", operations::RENAME),
];

#[derive(Serialize)]
struct Line {
    name: &'static str,
    unit: &'static str,
    requests: f64,
    requests_max: f64,
}

/// Measures and prints `changes`. Returns false if one exceeds the bound.
pub async fn run(dbos: &Path, changes: &[Change], args: &Args) -> anyhow::Result<bool> {
    let home = Home::create(dbos, Side::Node, Durability::Fsync, args)?;
    let _nodes = home.start().await?;
    dbfs::install(&Client::connect(&home.url.parse()?).await?).await?;
    if !args.json {
        print_cells("name", "requests", "per");
    }
    let mut within_bounds = true;
    for (name, operation) in changes {
        let line = Line {
            name,
            unit: "row",
            requests: requests_per_row(&home, operation).context(*name)?,
            requests_max: REQUESTS_MAX,
        };
        if args.json {
            println!("{}", serde_json::to_string(&line)?);
        } else {
            print_cells(name, &rounded(line.requests), line.unit);
        }
        if line.requests > REQUESTS_MAX {
            eprintln!("{name} exceeds its bound of {REQUESTS_MAX} requests per row");
            within_bounds = false;
        }
    }
    Ok(within_bounds)
}

fn print_cells(name: &str, requests: &str, unit: &str) {
    println!("{name:19} {requests:>12}  {unit}");
}

fn requests_per_row(home: &Home, operation: &Operation) -> anyhow::Result<f64> {
    let psql = Psql {
        url: home.url.clone(),
        folder: home.folder().into(),
        rows: ROWS,
    };
    psql.set_up(operation)?;
    let before = home.metric(0, REQUESTS)?;
    psql.run(operation)?;
    let requests = home.metric(0, REQUESTS)? - before;
    psql.check(operation)?;
    Ok(requests / f64::from(ROWS))
}
