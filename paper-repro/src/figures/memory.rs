//! Memory and rate of one node over ten minutes of each service's load.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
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
use crate::systems::{System, Systems};

/// Series, in the order in which they run on the same node.
const LOADS: [&str; 3] = [
    "DBOS, FIFO scheduling",
    "DBOS, messages",
    "DBOS, file writes",
];
const BOUND: &str = "sum of the configured limits";
/// Parts of the run: memory is read at the end of each.
const PARTS: u32 = 10;
const MIB: f64 = (1 << 20) as f64;
/// MiB of a partition that no setting names: log cache, log that is not committed, log that is not
/// applied.
const LOG_MIB: f64 = 16.0 + 64.0 + 64.0;
/// Parts of its memory that a node counts: their names at `GET /metrics`, and here.
const COUNTED: [(&str, &str); 6] = [
    ("dbos_group_tip_bytes", "rows"),
    ("dbos_state_recent_bytes", "changes for RocksDB"),
    ("dbos_state_cache_bytes", "state files"),
    ("dbos_group_reply_bytes", "recorded replies"),
    ("raft_engine_memory_usage", "index of the log"),
    ("dbos_request_bytes", "clients' messages"),
];
/// A node that is busy answers late.
const PATIENCE: Duration = Duration::from_secs(5);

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

/// What a node tells Prometheus.
fn metrics(port: u16) -> std::io::Result<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}

/// MiB of each of [`COUNTED`], all partitions together.
fn counted(metrics: &str) -> Vec<(String, f64)> {
    let bytes = |name: &str| {
        let value = |line: &str| {
            let (sample, value) = line.rsplit_once(' ')?;
            let of = sample.split('{').next()?;
            (of == name).then_some(value)?.parse::<f64>().ok()
        };
        metrics.lines().filter_map(value).sum::<f64>()
    };
    let all = COUNTED.iter();
    all.map(|(name, part)| ((*part).to_string(), bytes(name) / MIB))
        .collect()
}

/// Memory at the end of each part of the load, or of the load if that is earlier.
fn watch(
    pids: &[u32],
    port: u16,
    length: Duration,
    start: Instant,
    over: &AtomicBool,
) -> anyhow::Result<Vec<Row>> {
    let mut found = Vec::new();
    for part in 1..=PARTS {
        while start.elapsed() < length * part / PARTS && !over.load(Ordering::SeqCst) {
            std::thread::sleep(TIMELINE_STEP);
        }
        found.push(Row {
            value: resident_mib(pids)?,
            // Without an answer the run still counts.
            memory: metrics(port).map_or_else(|_| Vec::new(), |text| counted(&text)),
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
        let cluster = systems.cluster(&node())?;
        let (pids, port) = (cluster.pids()?, cluster.setting("metrics_port")? as u16);
        let watch = |start, over: &AtomicBool| watch(&pids, port, length, start, over);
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

/// The sum of the configured limits of the buffers and caches that these loads can fill.
fn bound(systems: &mut Systems, length: Duration) -> anyhow::Result<Outcome> {
    let cluster = systems.cluster(&node())?;
    let mib = |name| anyhow::Ok(cluster.setting(name)? / MIB);
    let of_partition = mib("tip_bytes_max")? + mib("reply_bytes_max")? + LOG_MIB;
    let shared = mib("block_cache_bytes")? + 2.0 * mib("write_buffer_bytes")?;
    let all = cluster.setting("partitions")? * of_partition + shared + mib("request_bytes_max")?;
    Ok(runs::outcome(1, minutes(length).map(|x| (x, all)), ""))
}

fn plan(scale: Scale) -> Plan {
    let length = Duration::from_secs(scale.one_of(2, 600));
    let loads = LOADS.into_iter().zip(kinds());
    let loads =
        loads.map(|(series, kind)| Point::new(series, 0.0, action(kind, length)).lasting(length));
    let bound = Point::new(BOUND, 0.0, Box::new(move |systems| bound(systems, length)));
    let ours = format!(
        "One durable node runs FIFO scheduling, then messages, then random writes of 4 KiB, each \
         for {} s with 64 calls in flight. The memory is the process's resident set. The table has \
         the parts that the node counts, at the end of each load.",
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
        let rest = [("not counted: log cache, allocator".to_string(), rest)];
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
        let metrics = "HTTP/1.1 200 OK\r\n\r\n# HELP dbos_group_tip_bytes Bytes of rows\n\
            dbos_group_tip_bytes{group=\"0\"} 1048576\ndbos_group_tip_bytes{group=\"1\"} 9437184\n\
            dbos_request_bytes 2097152\ndbos_requests_total 7\n";
        let row = |(x, count)| Row {
            x,
            count,
            value: 100.0,
            memory: counted(metrics),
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
        assert_eq!(mib, ["10", "0", "0", "0", "0", "2", "88"]);
    }
}
