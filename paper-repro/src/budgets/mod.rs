//! `paper-repro budgets`: what one operation costs a node, in counts that noise hardly moves.
//!
//! A node with one replica runs the load of each of the [`rows`] under callgrind, which counts its
//! instructions. Another node runs the load at full speed, for its wake-ups and syncs: callgrind
//! runs one thread at a time and would change both. Rows of one durability share these two nodes,
//! because a start under callgrind takes seconds.
//!
//! A count comes from three kinds of window after a warm-up: a short series of operations, a long
//! one, and an idle time. The difference of the first two removes what a series costs once, such as
//! pgbench's login. The third gives the rate of the timers' work, which is subtracted too. The two
//! that are subtracted run twice, and the lower count is taken. Background work that falls into one
//! of them would otherwise make the operation look cheaper.
//!
//! The node is about fifty times slower under callgrind. All requests that are in flight then
//! arrive before its next turn, and share one log entry in each partition. The batches thus vary
//! little, and each line shows their number.
//!
//! A row of the client's count runs the load generator under callgrind instead. The rows of a leader
//! and of a follower run three nodes, and count one of them.
//!
//! The rows of bulk changes count only [`requests`], at full speed. The rows of [`everyday`]
//! statements run at full speed too, on three replicas.

mod callgrind;
mod driver;
mod everyday;
mod node;
mod requests;
mod rows;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use dbos_client::Transport;
use futures::future::try_join_all;
use serde::Serialize;

use self::callgrind::Callgrind;
use self::driver::Driver;
use self::node::{Home, LOG_WRITES, Node};
use self::rows::{Row, Side, Work};
use crate::action::block_on;
use crate::figures::{number, rounded};
use crate::metrics::SYNCS;
use crate::pgbench;

/// After a series, the node applies and syncs its last entries within this time.
const SETTLE: Duration = Duration::from_millis(250);
/// It covers each of the node's frequent timers at least once.
const IDLE: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct Args {
    /// Measure only the rows whose names contain one of these texts
    filter: Vec<String>,
    /// The binary of the node [default: the dbos beside this program]
    #[arg(long)]
    dbos: Option<PathBuf>,
    /// Event loops of the node; 0 is the node's default
    #[arg(long, default_value_t = 0)]
    cores: u32,
    /// Keep callgrind's profile of each row as FOLDER/NAME.callgrind
    #[arg(long, value_name = "FOLDER")]
    profiles: Option<PathBuf>,
    /// Print one line of JSON for each row
    #[arg(long)]
    json: bool,
    /// First port for the node
    #[arg(long, default_value_t = 23_000)]
    port: u16,
    /// Be the load generator of the one named row, for the node at this URL
    #[arg(long, hide = true)]
    client_of: Option<String>,
}

/// Instructions, log entries, wake-ups and syncs.
type Counts = [f64; 4];

/// One line of the output. The counts are per `unit`.
#[derive(Serialize)]
struct Line {
    name: &'static str,
    unit: &'static str,
    instructions: u64,
    /// Of the run that has counted the instructions.
    entries: f64,
    wakeups: f64,
    syncs: f64,
    instructions_max: u64,
    /// The operations in the row's profile.
    operations: u64,
}

impl Line {
    fn new(row: &Row, counts: Counts) -> Self {
        let [instructions, others @ ..] = counts.map(|count| count.max(0.0) / f64::from(row.units));
        let [entries, wakeups, syncs] = others.map(|count| (count * 100.0).round() / 100.0);
        Self {
            name: row.name,
            unit: row.unit,
            instructions: instructions.round() as u64,
            entries,
            wakeups,
            syncs,
            instructions_max: row.instructions_max,
            operations: row.operations,
        }
    }

    fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(self)?);
        } else {
            let instructions = number(self.instructions as f64);
            let [entries, wakeups, syncs] = [self.entries, self.wakeups, self.syncs].map(rounded);
            print_cells([
                self.name,
                &instructions,
                &entries,
                &wakeups,
                &syncs,
                self.unit,
            ]);
        }
        Ok(())
    }
}

fn print_cells([name, instructions, entries, wakeups, syncs, unit]: [&str; 6]) {
    println!("{name:19} {instructions:>12} {entries:>8} {wakeups:>8} {syncs:>6}  {unit}");
}

/// Measures and prints the selected rows. Returns false if one exceeds its bound.
pub fn run(args: &Args) -> anyhow::Result<bool> {
    let all = rows::all();
    Transport::Tcp.select();
    if let Some(url) = &args.client_of {
        let row = all.iter().find(|row| args.filter == [row.name]);
        block_on(driver::serve(url, row.context("name one row")?))??;
        return Ok(true);
    }
    let selected = rows::select(&all, &args.filter)?;
    let dbos = match &args.dbos {
        Some(dbos) => dbos.clone(),
        None => std::env::current_exe()?.with_file_name("dbos"),
    };
    let dbos = dbos
        .canonicalize()
        .with_context(|| format!("cannot find {}", dbos.display()))?;
    let mut within_bounds = true;
    if !selected.rows.is_empty() {
        within_bounds &= count_instructions(&dbos, &selected.rows, args)?;
    }
    if !selected.changes.is_empty() {
        within_bounds &= block_on(requests::run(&dbos, &selected.changes, args))??;
    }
    if !selected.everyday.is_empty() {
        within_bounds &= everyday::run(&dbos, &selected.everyday, args)?;
    }
    Ok(within_bounds)
}

/// Measures and prints `selected`. Returns false if a row exceeds its bound.
fn count_instructions(dbos: &Path, selected: &[&Row], args: &Args) -> anyhow::Result<bool> {
    callgrind::require_valgrind()?;
    if !args.json {
        print_cells([
            "name",
            "instructions",
            "entries",
            "wake-ups",
            "syncs",
            "per",
        ]);
    }
    let mut within_bounds = true;
    let mut report = |row: &Row, counts: Counts| -> anyhow::Result<()> {
        let line = Line::new(row, counts);
        line.print(args.json)?;
        if line.instructions > row.instructions_max {
            let bound = number(row.instructions_max as f64);
            eprintln!("{} exceeds its bound of {bound} instructions", row.name);
            within_bounds = false;
        }
        Ok(())
    };
    let setup = |row: &Row| (row.durability, row.side.nodes(), row.side == Side::Client);
    for rows in selected.chunk_by(|a, b| setup(a) == setup(b)) {
        let home = || Home::create(dbos, rows[0].side, rows[0].durability, args);
        block_on(async {
            let others = at_full_speed(&home()?, rows).await?;
            let home = home()?;
            // The tables and procedures are installed at full speed too.
            let mut nodes = installed(&home, rows).await?;
            let mut counters = Vec::new();
            if rows[0].side != Side::Client {
                drop(nodes);
                (nodes, counters) = home.start_under_callgrind().await?;
                try_join_all(nodes.iter().map(Node::await_first_scan)).await?;
            }
            for (row, [wakeups, syncs]) in rows.iter().zip(others) {
                let counted = instructions(&home, &mut counters, row, args).await;
                let [instructions, entries] = counted.context(row.name)?;
                report(row, [instructions, entries, wakeups, syncs])?;
            }
            anyhow::Ok(())
        })??;
    }
    Ok(within_bounds)
}

fn has_pgbench(rows: &[&Row]) -> bool {
    rows.iter().any(|row| matches!(row.work, Work::Pgbench(_)))
}

/// Starts the nodes, and creates the tables and procedures that `rows` need.
async fn installed(home: &Home, rows: &[&Row]) -> anyhow::Result<Vec<Node>> {
    let nodes = home.start().await?;
    if has_pgbench(rows) {
        // Keys that are added afterwards would leave old tables for the node to reclaim.
        pgbench::initialise(&home.url, "--init-steps=dtpG")?;
    }
    if rows.iter().any(|row| matches!(row.work, Work::Script(_))) {
        pgbench::script(
            &home.url,
            "simple",
            rows::SETUP,
            &["--transactions=1".into()],
        )?;
    }
    for row in rows {
        let driver = Driver::prepare(&home.target(), &row.work, 1).await;
        driver.context(row.name)?.finish().await?;
    }
    Ok(nodes)
}

/// The wake-ups and the syncs of one operation of each row.
async fn at_full_speed(home: &Home, rows: &[&Row]) -> anyhow::Result<Vec<[f64; 2]>> {
    let nodes = installed(home, rows).await?;
    let mut all = Vec::new();
    for row in rows {
        let driver = Driver::prepare(&home.target(), &row.work, row.operations).await?;
        let place = home.place_of(row.side).await?;
        let read = || Ok([nodes[place].wakeups()?, home.metric(place, SYNCS)?]);
        let counts = per_operation(driver, row.operations, read).await;
        all.push(counts.context(row.name)?);
    }
    Ok(all)
}

/// The instructions and the log entries of one operation. Without the nodes' counters, the
/// instructions are the client's.
async fn instructions(
    home: &Home,
    of_nodes: &mut [Callgrind],
    row: &Row,
    args: &Args,
) -> anyhow::Result<[f64; 2]> {
    let mut of_client = None;
    let driver;
    if of_nodes.is_empty() {
        let counter;
        (driver, counter) = Driver::under_callgrind(&home.url, row, home.folder()).await?;
        of_client = Some(counter);
    } else {
        driver = Driver::prepare(&home.target(), &row.work, row.operations / 4).await?;
    }
    let place = home.place_of(row.side).await?;
    let counter = of_client.as_mut().unwrap_or_else(|| &mut of_nodes[place]);
    counter.instrument(true)?;
    let first = counter.dumps;
    let read = || Ok([counter.instructions()?, home.metric(place, LOG_WRITES)?]);
    let counts = per_operation(driver, row.operations, read).await?;
    if row.side != Side::Client {
        counter.instrument(false)?;
    }
    ensure!(
        home.place_of(row.side).await? == place,
        "the leader has moved"
    );
    if let Some(folder) = &args.profiles {
        std::fs::create_dir_all(folder)?;
        let kept = folder.join(format!("{}.callgrind", row.name));
        std::fs::copy(counter.profile(first + LONG_WINDOW), kept)?;
    }
    Ok(counts)
}

/// The number of the reading that ends the long series in [`per_operation`], from 1.
const LONG_WINDOW: u32 = 4;

/// What one operation adds to the counters that `read` returns.
async fn per_operation<const N: usize>(
    mut driver: Driver,
    operations: u64,
    mut read: impl FnMut() -> anyhow::Result<[f64; N]>,
) -> anyhow::Result<[f64; N]> {
    let few = operations.div_ceil(10);
    let (mut windows, mut before, mut start) = (Vec::new(), [0.0; N], Instant::now());
    // The first window is not used. In it, callgrind translates the code that the load runs.
    for operations in [few, few, few, operations, 0, 0] {
        if operations > 0 {
            driver.run(operations).await?;
        }
        tokio::time::sleep(if operations > 0 { SETTLE } else { IDLE }).await;
        let (seconds, after) = (start.elapsed().as_secs_f64(), read()?);
        let counts: [f64; N] = std::array::from_fn(|at| after[at] - before[at]);
        windows.push((counts, seconds));
        (before, start) = (after, Instant::now());
    }
    driver.finish().await?;
    Ok(std::array::from_fn(|at| {
        let window = |number: usize| (windows[number].0[at], windows[number].1);
        let short = lower(window(1), window(2));
        let idle = lower(window(4), window(5));
        difference(short, window(3), idle) / (operations - few) as f64
    }))
}

/// The window with the lower count.
fn lower(first: (f64, f64), second: (f64, f64)) -> (f64, f64) {
    if second.0 < first.0 { second } else { first }
}

/// What the long window counted beyond the short one, less the idle work of the additional time.
/// Each window is a count and its seconds.
fn difference(short: (f64, f64), long: (f64, f64), idle: (f64, f64)) -> f64 {
    long.0 - short.0 - idle.0 / idle.1 * (long.1 - short.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_login_nor_the_timers_count() {
        let (login, timers_per_s, operation) = (5000.0, 300.0, 7.0);
        let series = |count: f64, s: f64| (login + timers_per_s * s + operation * count, s);
        let idle = (timers_per_s * 2.0, 2.0);
        let counted = difference(series(10.0, 1.0), series(100.0, 4.0), idle);
        assert_eq!(counted, 90.0 * operation);
    }
}
