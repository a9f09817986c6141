//! What everyday statements cost the default cluster: three nodes, four partitions, three replicas.
//!
//! The nodes have their default settings and run at full speed. They have no workers, whose
//! heartbeats would add to the counts. A count is the sum over all nodes, less what they count in
//! the same time without a client.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use serde::Serialize;

use super::node::{FIRST_SCAN, wakeups};
use super::{Args, IDLE, SETTLE};
use crate::everyday::{Database, Layout, Load, Size, loads};
use crate::figures::number;
use crate::metrics::{self, SYNCS};
use crate::programs::Programs;
use crate::systems::Durability::Fsync;
use crate::systems::{Cluster, System, Systems};

const PARTITIONS: u32 = 4;
const SIZE: Size = Size {
    transactions: 1000,
    branches: 1,
    initialised_branches: 1,
    items: 200,
    migrations: 100,
};
const IDLE_CLUSTER: System = System::Cluster {
    nodes: 9,
    partitions: Some(64),
    replicas: 3,
    durability: Fsync,
};
const IDLE_MEASURED: Duration = Duration::from_secs(10);

/// What all nodes count while a load runs.
#[derive(Clone, Copy)]
enum Counter {
    Entries,
    Syncs,
    Wakeups,
}

impl Counter {
    const ALL: [Self; 3] = [Self::Entries, Self::Syncs, Self::Wakeups];

    fn name(self) -> &'static str {
        match self {
            Self::Entries => "entries",
            Self::Syncs => "syncs",
            Self::Wakeups => "wake-ups",
        }
    }
}

#[derive(Clone, Copy)]
enum Measure {
    /// Counters per operation, each with its bound.
    Counters(Load, Layout, &'static [(Counter, f64)]),
    /// The executor's steps for the query of `pg_attribute`.
    Steps { max: f64 },
    /// The cores that [`IDLE_CLUSTER`] uses.
    IdleCores { max: f64 },
}

#[derive(Clone, Copy)]
pub struct Budget {
    pub name: &'static str,
    /// What one operation is, for the output.
    unit: &'static str,
    measure: Measure,
}

const fn at_home(
    name: &'static str,
    unit: &'static str,
    load: Load,
    bounds: &'static [(Counter, f64)],
) -> Budget {
    Budget {
        name,
        unit,
        measure: Measure::Counters(load, Layout::Default, bounds),
    }
}

const ONE_ENTRY: &[(Counter, f64)] = &[(Counter::Entries, 1.05)];

pub const BUDGETS: [Budget; 11] = [
    at_home(
        "everyday-insert",
        "INSERT",
        loads::INSERT_SERIAL,
        &[
            (Counter::Entries, 1.05),
            (Counter::Syncs, 2.2),
            (Counter::Wakeups, 11.5),
        ],
    ),
    at_home("everyday-unique", "INSERT", loads::INSERT_UNIQUE, ONE_ENTRY),
    at_home(
        "everyday-foreign",
        "INSERT",
        loads::INSERT_FOREIGN,
        ONE_ENTRY,
    ),
    at_home(
        "everyday-pgbench",
        "transaction",
        loads::PGBENCH_1,
        ONE_ENTRY,
    ),
    Budget {
        name: "everyday-spread-insert",
        unit: "INSERT",
        measure: Measure::Counters(loads::INSERT_SERIAL, Layout::Spread, ONE_ENTRY),
    },
    Budget {
        name: "everyday-spread-join",
        unit: "query",
        measure: Measure::Counters(loads::JOIN, Layout::Spread, &[(Counter::Wakeups, 12.0)]),
    },
    Budget {
        name: "everyday-attributes",
        unit: "query",
        measure: Measure::Steps { max: 500.0 },
    },
    at_home(
        "everyday-migrate-begin",
        "migration",
        loads::MIGRATIONS_BEGIN,
        &[(Counter::Entries, 4.1)],
    ),
    at_home(
        "everyday-migrate-plain",
        "migration",
        loads::MIGRATIONS,
        &[(Counter::Entries, 11.0)],
    ),
    at_home(
        "everyday-temporary",
        "table",
        loads::TEMPORARY_TABLE,
        &[(Counter::Entries, 2.3)],
    ),
    Budget {
        name: "everyday-idle",
        unit: "nine nodes",
        measure: Measure::IdleCores { max: 0.1 },
    },
];

/// One count of a budget.
struct Count {
    name: &'static str,
    value: f64,
    max: f64,
}

#[derive(Serialize)]
struct Line {
    name: &'static str,
    unit: &'static str,
    count: &'static str,
    value: f64,
    max: f64,
}

/// Measures and prints `budgets`. Returns false if a count exceeds its bound.
pub fn run(dbos: &Path, budgets: &[Budget], args: &Args) -> anyhow::Result<bool> {
    let folder = tempfile::Builder::new()
        .prefix("dbos-bench-budgets-")
        .tempdir_in(bench::peers::on_disk())?;
    let clusters = folder.path().join("clusters");
    let mut systems = Systems::new(Programs::only(dbos), clusters, args.port, PARTITIONS)?;
    if !args.json {
        print_cells(["name", "count", "value", "bound", "per"]);
    }
    let mut within_bounds = true;
    for budget in budgets {
        for count in measure(&mut systems, budget.measure).context(budget.name)? {
            let line = Line {
                name: budget.name,
                unit: budget.unit,
                count: count.name,
                value: (count.value.max(0.0) * 100.0).round() / 100.0,
                max: count.max,
            };
            if args.json {
                println!("{}", serde_json::to_string(&line)?);
            } else {
                let [value, max] = [line.value, line.max].map(number);
                print_cells([line.name, line.count, &value, &max, line.unit]);
            }
            if line.value > line.max {
                eprintln!(
                    "{} exceeds its bound of {} {}",
                    line.name, line.max, line.count
                );
                within_bounds = false;
            }
        }
    }
    Ok(within_bounds)
}

fn print_cells([name, count, value, max, unit]: [&str; 5]) {
    println!("{name:23} {count:8} {value:>8} {max:>6}  {unit}");
}

fn measure(systems: &mut Systems, measure: Measure) -> anyhow::Result<Vec<Count>> {
    let only = |name, value, max| vec![Count { name, value, max }];
    Ok(match measure {
        Measure::Counters(load, layout, bounds) => {
            let values = per_operation(systems, &load, layout)?;
            let count = |&(counter, max): &(Counter, f64)| Count {
                name: counter.name(),
                value: values[counter as usize],
                max,
            };
            bounds.iter().map(count).collect()
        }
        Measure::Steps { max } => only("steps", steps(systems)?, max),
        Measure::IdleCores { max } => only("cores", idle_cores(systems)?, max),
    })
}

/// The counters of all nodes at one time, in the order of [`Counter::ALL`].
struct Reading {
    at: Instant,
    counts: [f64; 3],
}

impl Reading {
    fn take(cluster: &Cluster, pids: &[u32]) -> anyhow::Result<Self> {
        let mut counts = [0.0; 3];
        for counter in Counter::ALL {
            counts[counter as usize] = match counter {
                Counter::Entries => cluster.log_entries()?,
                Counter::Syncs => cluster.metric(SYNCS)?,
                Counter::Wakeups => {
                    let each = pids.iter().map(|pid| wakeups(*pid));
                    each.sum::<anyhow::Result<f64>>()?
                }
            };
        }
        let at = Instant::now();
        Ok(Self { at, counts })
    }

    /// What each counter has added since `earlier`, and the seconds since then.
    fn since(&self, earlier: &Self) -> ([f64; 3], f64) {
        let added = std::array::from_fn(|at| self.counts[at] - earlier.counts[at]);
        (added, (self.at - earlier.at).as_secs_f64())
    }
}

/// Three nodes whose leaders have settled.
fn started(systems: &mut Systems) -> anyhow::Result<(Cluster, Database)> {
    let system = System::three(Fsync);
    let cluster = systems.prepared(&system, |_, _| {
        std::thread::sleep(FIRST_SCAN);
        Ok(())
    })?;
    Ok((cluster, Database::initial(systems, &system)?))
}

fn per_operation(systems: &mut Systems, load: &Load, layout: Layout) -> anyhow::Result<[f64; 3]> {
    let (cluster, initial) = started(systems)?;
    let pids = cluster.pids()?;
    let read_after = |pause| {
        std::thread::sleep(pause);
        Reading::take(&cluster, &pids)
    };
    let database = load.prepare(&initial, layout, SIZE)?;
    let mut counts = [0.0; 3];
    let timed = load.checked(&database, || {
        let first = read_after(IDLE)?;
        let before = read_after(IDLE)?;
        let timed = load.run(&database, SIZE)?;
        let after = read_after(SETTLE)?;
        let (loaded, loaded_s) = after.since(&before);
        // Background work may fall into one idle window, so the lower of two counts.
        let idle = [before.since(&first), read_after(IDLE)?.since(&after)];
        counts = std::array::from_fn(|at| {
            let [earlier, later] = idle.map(|(added, seconds)| added[at] / seconds);
            loaded[at] - earlier.min(later) * loaded_s
        });
        Ok(timed)
    })?;
    load.finish(&initial, database)?;
    Ok(counts.map(|count| count / timed.operations as f64))
}

fn steps(systems: &mut Systems) -> anyhow::Result<f64> {
    let (_, initial) = started(systems)?;
    let database = loads::ATTRIBUTES.prepare(&initial, Layout::Default, SIZE)?;
    let query = loads::ATTRIBUTES_QUERY.replace(":n", "1");
    let plan = database
        .run(&format!("EXPLAIN ANALYZE {query}"))?
        .join("\n");
    metrics::value(&plan, "Steps: ").with_context(|| format!("the plan has no steps: {plan}"))
}

fn idle_cores(systems: &mut Systems) -> anyhow::Result<f64> {
    systems.stop_all();
    let pids = systems.cluster(&IDLE_CLUSTER)?.pids()?;
    let used_s = || -> anyhow::Result<f64> {
        let mut ticks = 0;
        for pid in &pids {
            let stat = procfs::process::Process::new((*pid).try_into()?)?.stat()?;
            ticks += stat.utime + stat.stime;
        }
        Ok(ticks as f64 / procfs::ticks_per_second() as f64)
    };
    std::thread::sleep(FIRST_SCAN + IDLE * 5);
    let before = used_s()?;
    let start = Instant::now();
    std::thread::sleep(IDLE_MEASURED);
    Ok((used_s()? - before) / start.elapsed().as_secs_f64())
}
