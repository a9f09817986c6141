//! `dbos history bench`: the ten queries on the archive, and on the same rows in PostgreSQL.
//!
//! PostgreSQL gets the derived tables too, with indexes and with functions that use them. It also
//! stands in for the kernel, so the archive's times include its checks of permissions and arguments.

mod generate;
mod load;

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::row::{OwnedRow, RowConverter, SortField};
use datafusion::prelude::SessionContext;
use dbos_client::Target;
use dbos_client::local_postgres::{LocalPostgres, Settings};
use serde_json::{Value, json};
use tokio_postgres::Client;

use super::functions::{parse, plan, register};
use crate::archive::columns::{DAY, format_time};
use crate::archive::fetch::to_batch;
use crate::archive::{Archive, sql};
use crate::cli::until_signal;
use crate::output::{print_rows, tell};
use generate::Workload;

const COLUMNS: [&str; 8] = [
    "query",
    "rows",
    "history_first_ms",
    "history_ms",
    "postgres_ms",
    "ratio",
    "ratio_min",
    "ratio_max",
];

#[derive(clap::Args)]
pub struct Args {
    /// The number of events; each million takes about 600 MB in the temporary directory
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(10_000..=1_000_000_000))]
    events: u32,
    /// How often each query runs on both systems
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=100))]
    pairs: u16,
    /// Selects the generated events
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// One run of a query on each system.
struct Pair {
    rows: usize,
    history_ms: f64,
    postgres_ms: f64,
}

impl Pair {
    fn ratio(&self) -> f64 {
        self.postgres_ms / self.history_ms
    }
}

fn settings(cores: usize) -> Settings {
    let workers = cores.to_string();
    let config = [
        ("shared_buffers", "4GB"),
        ("effective_cache_size", "12GB"),
        ("work_mem", "512MB"),
        ("maintenance_work_mem", "1GB"),
        ("random_page_cost", "1.1"),
        ("max_parallel_workers_per_gather", &workers),
        ("max_parallel_maintenance_workers", &workers),
        ("jit", "off"),
        ("fsync", "off"),
        ("autovacuum", "off"),
        ("check_function_bodies", "off"),
        ("timezone", "UTC"),
    ];
    Settings {
        parent: None,
        config: config
            .map(|(name, value)| (name.into(), value.into()))
            .into(),
    }
}

pub async fn run(args: Args, json: bool) -> Result<()> {
    // Dropping the measurement stops PostgreSQL and deletes the files.
    let rows = until_signal(measure(&args)).await?.context("interrupted")?;
    print_rows(json, &COLUMNS, &rows?)
}

async fn measure(args: &Args) -> Result<Vec<Vec<Value>>> {
    let cores = std::thread::available_parallelism()?.get();
    let (postgres, root) = (
        LocalPostgres::start(&settings(cores))?,
        tempfile::tempdir()?,
    );
    let target = Target::parse(&postgres.url())?;
    let ends_at = chrono::Utc::now().timestamp_micros();
    let workload = Workload {
        events: args.events as usize,
        seed: args.seed,
        ends_at,
    };
    load::load(workload, &root.path().canonicalize()?, &target, cores).await?;
    let client = Arc::new(crate::kernel::connect(&target).await?);
    let mut results = Vec::new();
    let queries = sql!("bench/queries").replace("A WEEK AGO", &format_time(ends_at - 7 * DAY));
    for (name, query) in queries
        .split("-- name: ")
        .skip(1)
        .filter_map(|q| q.split_once('\n'))
    {
        tell(format!("running query {name}"));
        let mut pairs = Vec::new();
        for _ in 0..args.pairs {
            pairs.push(
                run_pair(query, &client)
                    .await
                    .with_context(|| format!("query {name}"))?,
            );
        }
        results.push((name, pairs));
    }
    Ok(report(&results))
}

async fn run_pair(query: &str, client: &Arc<Client>) -> Result<Pair> {
    let start = Instant::now();
    let context = SessionContext::new();
    register(&context, &Archive::new(client.clone(), None));
    let planned = plan(&context, parse(query)?).await?;
    let schema = planned.schema().inner().clone();
    let ours = planned.collect().await?;
    let history_ms = start.elapsed().as_secs_f64() * 1000.0;
    let start = Instant::now();
    let theirs = client.query_typed(query, &[]).await?;
    let postgres_ms = start.elapsed().as_secs_f64() * 1000.0;
    let (ours, theirs) = (sorted(&ours)?, sorted(&[to_batch(&schema, &theirs)?])?);
    let rows = ours.len();
    ensure!(
        ours == theirs,
        "the archive's {rows} rows differ from PostgreSQL's {}",
        theirs.len()
    );
    Ok(Pair {
        rows,
        history_ms,
        postgres_ms,
    })
}

fn sorted(batches: &[RecordBatch]) -> Result<Vec<OwnedRow>> {
    let mut all = Vec::new();
    for batch in batches {
        let fields = batch
            .columns()
            .iter()
            .map(|c| SortField::new(c.data_type().clone()));
        let rows = RowConverter::new(fields.collect())?.convert_columns(batch.columns())?;
        all.extend(rows.iter().map(|row| row.owned()));
    }
    all.sort();
    Ok(all)
}

fn rounded(value: f64) -> Value {
    json!((value * 100.0).round() / 100.0)
}

/// The median, the least and the greatest.
fn spread(values: impl Iterator<Item = f64>) -> [Value; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    [
        values[last / 2].midpoint(values[last.div_ceil(2)]),
        values[0],
        values[last],
    ]
    .map(rounded)
}

fn line(name: &str, pairs: &[Pair]) -> Vec<Value> {
    let [history, ..] = spread(pairs.iter().map(|pair| pair.history_ms));
    let [postgres, ..] = spread(pairs.iter().map(|pair| pair.postgres_ms));
    let mut line = vec![
        json!(name),
        json!(pairs[0].rows),
        rounded(pairs[0].history_ms),
        history,
        postgres,
    ];
    line.extend(spread(pairs.iter().map(Pair::ratio)));
    line
}

fn report(results: &[(&str, Vec<Pair>)]) -> Vec<Vec<Value>> {
    let overall = (0..results[0].1.len()).map(|number| {
        let pairs = || results.iter().map(|(_, pairs)| &pairs[number]);
        let mean = |ms: fn(&Pair) -> f64| {
            (pairs().map(ms).map(f64::ln).sum::<f64>() / results.len() as f64).exp()
        };
        Pair {
            rows: pairs().map(|pair| pair.rows).sum(),
            history_ms: mean(|pair| pair.history_ms),
            postgres_ms: mean(|pair| pair.postgres_ms),
        }
    });
    let lines = results.iter().map(|(name, pairs)| line(name, pairs));
    lines
        .chain([line("geometric mean", &overall.collect::<Vec<_>>())])
        .collect()
}
