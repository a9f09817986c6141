//! Memory and rate of one node over ten minutes of each service's load.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use bench::Kind;
use bench::files::{self, Layout};
use bench::load::TIMELINE_STEP;
use bench::messages;
use bench::sched::{self, Policy};

use super::data::{Data, bars};
use super::{FURTHER, Figure, Plan, Table, View, rounded, runs};
use crate::action::{Action, Outcome};
use crate::plan::Point;
use crate::plot::{Panel, Series, XAxis};
use crate::record::{Row, Spread};
use crate::scale::Scale;
use crate::systems::{Cluster, System};

/// Series, in the order in which they run on the same node.
const LOADS: [&str; 3] = [
    "DBOS, FIFO scheduling",
    "DBOS, messages",
    "DBOS, file writes",
];
const BOUND: &str = "memory_bytes_max";
/// The node's budget. Each load alone makes more data, so the caches have to give way.
const BUDGET_MIB: u32 = 512;
/// Parts of the run: memory is read at the end of each.
const PARTS: u32 = 10;
const MIB: f64 = (1 << 20) as f64;
/// The node's caches and queues of a MiB or more, as `name=bytes name=bytes`.
const USES: &str = "SELECT string_agg(name || '=' || bytes::text, ' ' ORDER BY name) AS uses \
                    FROM dbos.memory_uses WHERE bytes >= 1048576";

pub const FIGURE: Figure = Figure {
    name: "memory",
    title: "Memory and rate in long runs",
    differ: "Each load runs once, so a change of the machine's speed looks like one of the node's. \
             The figure `aged` excludes that.",
    unit: "MiB",
    plan,
    view,
    ..FURTHER
};

fn node() -> System {
    System::own("long", 1)
}

/// The x at the end of each part.
fn minutes(length: Duration) -> impl Iterator<Item = f64> {
    (1..=PARTS).map(move |part| (length * part / PARTS).as_secs_f64() / 60.0)
}

/// MiB of physical memory that processes have.
fn resident_mib(pids: &[u32]) -> anyhow::Result<f64> {
    let mut kib = 0.0;
    for pid in pids {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let value = line.and_then(|line| line.split_whitespace().next());
        kib += value
            .context("no VmRSS in /proc/PID/status")?
            .parse::<f64>()?;
    }
    Ok(kib / 1024.0)
}

/// The MiB of each use in the result of [`USES`].
fn counted(uses: &str) -> Vec<(String, f64)> {
    let parse = |text: &str| {
        let (name, bytes) = text.split_once('=')?;
        Some((name.to_string(), bytes.parse::<f64>().ok()? / MIB))
    };
    uses.split(' ').filter_map(parse).collect()
}

/// Memory at the end of each part of the load, or of the load if that is earlier.
fn watch(
    cluster: &Cluster,
    pids: &[u32],
    length: Duration,
    start: Instant,
    over: &AtomicBool,
) -> anyhow::Result<Vec<Row>> {
    let mut found = Vec::new();
    for part in 1..=PARTS {
        while start.elapsed() < length * part / PARTS && !over.load(Ordering::SeqCst) {
            std::thread::sleep(TIMELINE_STEP);
        }
        let value = resident_mib(pids)?;
        // Without an answer the run still counts.
        let uses = cluster.sql(USES).unwrap_or_default();
        found.push(Row {
            value,
            memory: counted(uses["uses"].as_str().unwrap_or_default()),
            ..Row::default()
        });
    }
    Ok(found)
}

/// In the order of [`LOADS`].
fn kinds() -> [Kind; 3] {
    let write = files::Shape::Write;
    [
        Kind::Sched(sched::Spec {
            rows_stay: true,
            ..sched::Spec::new(Policy::Fifo)
        }),
        Kind::Ipc(messages::Spec {
            shape: messages::Shape::SendReceive,
            size: 64,
            outstanding: 1,
            at_most_once: false,
            pairs: 1,
            receivers: 1,
        }),
        runs::files(write, Layout::of(write, Some(4096))),
    ]
}

fn action(kind: Kind, length: Duration) -> Action {
    Box::new(move |systems| {
        let cluster = systems.prepared(&node(), |_, cluster| {
            cluster.set("memory_bytes_max", BUDGET_MIB << 20)
        })?;
        let pids = cluster.pids()?;
        let watch = |start, over: &AtomicBool| watch(&cluster, &pids, length, start, over);
        let load = runs::load(node(), kind.clone(), 64, length);
        let (run, errors, memory) = load.run_beside(systems, watch)?;
        let steps = (length / PARTS).as_millis() / TIMELINE_STEP.as_millis();
        let counts = run.timeline.chunks(steps as usize);
        let parts = minutes(length).zip(memory).zip(counts);
        let mut rows: Vec<Row> = parts
            .map(|((x, memory), counts)| Row {
                x,
                count: counts.iter().sum(),
                ..memory
            })
            .collect();
        if let Some(first) = rows.first_mut() {
            first.errors = run.report.errors;
        }
        Ok(Outcome::of_run(run, rows, errors))
    })
}

fn bound(length: Duration) -> Outcome {
    runs::outcome(1, minutes(length).map(|x| (x, BUDGET_MIB.into())), "")
}

fn plan(scale: Scale) -> Plan {
    let length = Duration::from_secs(scale.one_of(2, 600));
    let loads = LOADS.into_iter().zip(kinds());
    let loads =
        loads.map(|(series, kind)| Point::new(series, 0.0, action(kind, length)).lasting(length));
    let bound = Point::new(BOUND, 0.0, Box::new(move |_| Ok(bound(length))));
    let ours = format!(
        "One durable node runs FIFO scheduling, then messages, then random writes of 4 KiB, each \
         for {} s with 64 calls in flight. Its `memory_bytes_max` is {BUDGET_MIB} MiB. The memory is \
         the process's resident set. The table has the rows of `dbos.memory_uses` at the end of \
         each load.",
        length.as_secs()
    );
    Plan::new(ours, loads.chain([bound]).map(Point::once).collect(), 60)
}

fn view(data: &Data<'_>) -> View {
    let (mut rates, mut rows, mut sentences) = (Vec::new(), Vec::new(), Vec::new());
    for load in LOADS {
        let Some(run) = data.results.counting(load).pop() else {
            continue;
        };
        let (first, last) = (&run.rows[0], &run.rows[run.rows.len() - 1]);
        let rate = |row: &Row| (row.x, Spread::exactly(row.count as f64 / (first.x * 60.0)));
        rates.push(Series {
            name: load.into(),
            points: run.rows.iter().map(rate).collect(),
        });
        let rest = last.value - last.memory.iter().map(|(_, mib)| mib).sum::<f64>();
        let rest = [("the rest, with the program's own pages".to_string(), rest)];
        let parts = last.memory.iter().chain(&rest);
        rows.extend(parts.map(|(part, mib)| vec![load.into(), part.clone(), rounded(*mib)]));
        let [mib, left] = [last.value, last.count as f64 / first.count.max(1) as f64].map(rounded);
        sentences.push(format!(
            "“{load}” ends with {mib} MiB, at {left} × its first rate."
        ));
    }
    let panel = |y_label, series| Panel {
        x_label: "minutes",
        x: XAxis::Linear,
        ..bars(&[], y_label, series)
    };
    View {
        summary: (!sentences.is_empty()).then(|| sentences.join(" ")),
        panels: vec![panel("MiB", data.values()), panel("operations/s", rates)],
        table: Some(Table {
            head: vec!["Load", "Part of the memory", "MiB"],
            rows,
        }),
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn memory_its_parts_and_the_change_of_the_rate_are_reported() {
        let uses = "column_cache=10485760 log_cache=2097152";
        let row = |(x, count)| Row {
            x,
            count,
            value: 100.0,
            memory: counted(uses),
            ..Row::default()
        };
        let mut run = record(LOADS[1], 0.0, 1, 0.0, 1);
        run.rows = [(1.0, 600), (2.0, 300)].map(row).into();
        let results = &results(vec![run]);
        let view = view(&Data { results, cores: 2 });
        assert_eq!(
            view.summary.unwrap(),
            "“DBOS, messages” ends with 100 MiB, at 0.50 × its first rate."
        );
        assert_eq!(view.panels[1].series[0].points[1].1.median, 5.0);
        let rows = view.table.unwrap().rows;
        let mib: Vec<&str> = rows.iter().map(|row| row[2].as_str()).collect();
        assert_eq!(mib, ["10", "2", "88"]);
    }
}
