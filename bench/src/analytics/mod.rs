//! Five analytical queries over one large table, one at a time on one connection.
//!
//! The tables stay in the schema `bench_analytics`, and a later run with the same number of rows
//! reuses them. Every result is compared with the one that `expected.rs` computes.

mod expected;

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::Serialize;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::{Progress, Target};

/// The join must stay within a node's default `read_rows_max`.
pub const ROWS_MAX: u32 = 50_000_000;
/// Orders that one transaction stores.
const BATCH_ROWS: u32 = 20_000;
const RUNS_MIN: usize = 3;

const TABLES: &str = include_str!("../../sql/analytics/tables.sql");
const ORDERS: &str = include_str!("../../sql/analytics/orders.sql");
const QUERIES: &str = include_str!("../../sql/analytics/queries.sql");

/// The result of a run, as `--json` prints it.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub bench: &'static str,
    pub target: String,
    pub target_version: String,
    pub rows: u32,
    /// 0 if the tables of an earlier run were reused.
    pub load_s: f64,
    pub queries: Vec<Timing>,
    /// Of the queries' medians.
    pub geometric_mean_ms: f64,
}

/// The latencies of one query, from sending its text to receiving its last row.
#[derive(Clone, Debug, Serialize)]
pub struct Timing {
    pub name: &'static str,
    pub runs: usize,
    pub median_ms: f64,
    pub min_ms: f64,
    pub max_ms: f64,
}

/// Loads `rows` orders unless they are there. Runs each query for a fifth of `duration`, and at
/// least three times. A wrong result is an error.
pub async fn run(
    target: &Target,
    rows: u32,
    duration: Duration,
    progress: Progress<'_>,
) -> anyhow::Result<Report> {
    ensure!(target.peer.is_none(), "analytics needs a database");
    ensure!(
        (1..=ROWS_MAX).contains(&rows),
        "the number of rows must be from 1 to {ROWS_MAX}"
    );
    let client = target.connect().await?.client;
    let mut load_s = 0.0;
    if !is_loaded(&client, rows).await? {
        let start = Instant::now();
        let loaded = load(&client, rows, progress).await;
        loaded.context("cannot load the tables")?;
        load_s = start.elapsed().as_secs_f64();
    }
    let search_path = "SET search_path = bench_analytics";
    client.batch_execute(search_path).await?;
    progress("computing the expected results".into());
    let expected = tokio::task::spawn_blocking(move || expected::results(rows)).await?;
    let share = duration / expected.len() as u32;
    let mut queries = Vec::new();
    let sections = QUERIES.split("-- name: ");
    for (name, sql) in sections.filter_map(|section| section.split_once('\n')) {
        let timing = time(&client, (name, sql), &expected[name], share, progress).await;
        queries.push(timing.with_context(|| format!("query {name}"))?);
    }
    let logarithms: f64 = queries.iter().map(|query| query.median_ms.ln()).sum();
    Ok(Report {
        bench: "analytics",
        target: target.name.clone(),
        target_version: target.version().await?,
        rows,
        load_s,
        geometric_mean_ms: (logarithms / queries.len() as f64).exp(),
        queries,
    })
}

async fn is_loaded(client: &Client, rows: u32) -> anyhow::Result<bool> {
    let exists = "SELECT to_regclass('bench_analytics.loaded') IS NOT NULL";
    let loaded = "SELECT orders FROM bench_analytics.loaded";
    Ok(texts(&client.simple_query(exists).await?) == ["t"]
        && texts(&client.simple_query(loaded).await?) == [rows.to_string()])
}

async fn load(client: &Client, rows: u32, progress: Progress<'_>) -> anyhow::Result<()> {
    client.batch_execute(TABLES).await?;
    let insert = client.prepare(ORDERS).await?;
    for first in (1..=rows).step_by(BATCH_ROWS as usize) {
        progress(format!("loading row {first} of {rows}"));
        let last = rows.min(first + BATCH_ROWS - 1);
        let (first, last) = (i64::from(first), i64::from(last));
        client.execute(&insert, &[&first, &last]).await?;
    }
    progress("analysing the tables".into());
    let vacuum = "VACUUM (ANALYZE) bench_analytics.orders, bench_analytics.customers";
    client.batch_execute(vacuum).await?;
    let mark = "INSERT INTO bench_analytics.loaded VALUES ($1)";
    client.execute(mark, &[&i64::from(rows)]).await?;
    Ok(())
}

async fn time(
    client: &Client,
    (name, sql): (&'static str, &str),
    expected: &[String],
    duration: Duration,
    progress: Progress<'_>,
) -> anyhow::Result<Timing> {
    let (end, mut times_ms) = (Instant::now() + duration, Vec::new());
    while times_ms.len() < RUNS_MIN || Instant::now() < end {
        progress(format!("query {name}, run {}", times_ms.len() + 1));
        let start = Instant::now();
        let messages = client.simple_query(sql).await?;
        times_ms.push(start.elapsed().as_secs_f64() * 1000.0);
        check(&texts(&messages), expected)?;
    }
    times_ms.sort_by(f64::total_cmp);
    let runs = times_ms.len();
    Ok(Timing {
        name,
        runs,
        median_ms: f64::midpoint(times_ms[(runs - 1) / 2], times_ms[runs / 2]),
        min_ms: times_ms[0],
        max_ms: times_ms[runs - 1],
    })
}

fn check(found: &[String], expected: &[String]) -> anyhow::Result<()> {
    let mut indexes = 0..found.len().max(expected.len());
    let Some(at) = indexes.find(|at| found.get(*at) != expected.get(*at)) else {
        return Ok(());
    };
    let [found, expected] =
        [found, expected].map(|rows| rows.get(at).map_or("no row", String::as_str));
    bail!(
        "wrong result in row {}: got {found}, expected {expected}. If the tables were changed, \
         drop the schema bench_analytics",
        at + 1
    )
}

/// The values of each row, joined by `|`.
fn texts(messages: &[SimpleQueryMessage]) -> Vec<String> {
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    let values = rows.map(|row| (0..row.len()).map(|at| row.get(at).unwrap_or("NULL")));
    values.map(|row| Vec::from_iter(row).join("|")).collect()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (target, version) = (&self.target, &self.target_version);
        writeln!(f, "analytics on {target} ({version})")?;
        match self.load_s > 0.0 {
            true => writeln!(f, "{} rows, loaded in {:.1} s", self.rows, self.load_s)?,
            false => writeln!(f, "{} rows, reused from an earlier run", self.rows)?,
        }
        writeln!(f, "query       runs   median ms      min ms      max ms")?;
        for query in &self.queries {
            writeln!(
                f,
                "{:<10}{:>6}{:>12.1}{:>12.1}{:>12.1}",
                query.name, query.runs, query.median_ms, query.min_ms, query.max_ms
            )?;
        }
        write!(f, "geometric mean  {:>12.1}", self.geometric_mean_ms)
    }
}
