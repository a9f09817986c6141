//! Memory and rate of one node over ten minutes of each service's load.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use bench::Kind;
use bench::files::{self, Layout};
use bench::load::TIMELINE_STEP;
use bench::messages;
use bench::sched::{self, Policy};

use super::messages::ROUND;
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, list, number, recovery};
use crate::action::{Action, Load, Outcome};
use crate::record::{Metric, Results, Row, Status};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const IN_FLIGHT: u32 = 64;
const CONNECTIONS: u32 = 4;
/// Series, in the order in which they run on the same node.
const LOADS: [&str; 3] = [
    "FIFO scheduling",
    "messages",
    "random 4 KiB writes to files",
];
const BOUND: &str = "allowed by its configuration";
/// Parts of the run: memory is read at the end of each.
const PARTS: u32 = 10;
const MIB: f64 = (1 << 20) as f64;
/// MiB of a partition that no setting names: log cache, log that is not committed, log that is not applied.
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

fn length(scale: Scale) -> Duration {
    match scale {
        Scale::Smoke => Duration::from_secs(2),
        Scale::Default | Scale::Full => Duration::from_secs(600),
    }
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
    began: &OnceLock<Instant>,
    over: &AtomicBool,
) -> anyhow::Result<Vec<Row>> {
    let start = recovery::begin(began, over).context("the load did not begin")?;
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
            ..ROUND
        }),
        Kind::Fs {
            shape: write,
            layout: Layout::of(write, Some(4096)),
            cache_bytes: 0,
        },
    ]
}

fn action(kind: Kind, length: Duration) -> Action {
    Box::new(move |systems| {
        let system = System::one(Fsync);
        let cluster = systems.cluster(&system)?;
        let (pids, port) = (cluster.pids()?, cluster.setting("metrics_port")? as u16);
        let load = Load {
            system,
            kind: kind.clone(),
            connections: CONNECTIONS,
            in_flight: IN_FLIGHT,
            rate: None,
            duration: length,
        };
        let (began, over) = (OnceLock::new(), AtomicBool::new(false));
        let (ran, watched) = std::thread::scope(|scope| {
            let watcher = scope.spawn(|| watch(&pids, port, length, &began, &over));
            let ran = load.run(systems, &began);
            over.store(true, Ordering::SeqCst);
            (ran, watcher.join())
        });
        let (run, errors) = ran?;
        let memory = watched.map_err(|_| anyhow::anyhow!("the sampling thread panicked"))??;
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
        Ok(Outcome {
            rows,
            version: run.report.target_version,
            latency: Some(run.latency),
            errors,
        })
    })
}

/// The sum of the configured limits of the buffers and caches that these loads can fill.
fn bound(length: Duration) -> Action {
    Box::new(move |systems| {
        let cluster = systems.cluster(&System::one(Fsync))?;
        let mib = |name| anyhow::Ok(cluster.setting(name)? / MIB);
        let of_partition = mib("tip_bytes_max")? + mib("reply_bytes_max")? + LOG_MIB;
        let shared = mib("block_cache_bytes")? + 2.0 * mib("write_buffer_bytes")?;
        let all =
            cluster.setting("partitions")? * of_partition + shared + mib("request_bytes_max")?;
        let row = |x| Row {
            x,
            count: 1,
            value: all,
            ..Row::default()
        };
        Ok(Outcome {
            rows: minutes(length).map(row).collect(),
            version: "counted".into(),
            latency: None,
            errors: Vec::new(),
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let length = length(scale);
    Experiment {
        name: "memory",
        title: "Memory of a node over ten minutes of load",
        claim: "Nothing: the papers' database keeps all data in memory.",
        papers: "Not measured.",
        ours: format!(
            "One node with fsync runs FIFO scheduling, then messages, then random file writes, \
             once each for {} s with {IN_FLIGHT} calls in flight. The value is the resident \
             memory of the process. The limit is the sum of the configured limits of the buffers \
             and caches that these loads fill.",
            length.as_secs()
        ),
        differ: "The papers have no such experiment. Tables grow on disk, and the part held in \
                 memory is bounded.",
        unit: "MiB",
        x: Axis {
            label: "minutes",
            kind: AxisKind::Linear,
        },
        charts: vec![Chart::new(Metric::Value)],
        points: points(length),
        conclude,
    }
}

fn points(length: Duration) -> Vec<Point> {
    let bound = Point::new(BOUND, 0.0, bound(length)).once();
    let loads = LOADS.iter().zip(kinds()).map(|(series, kind)| {
        Point::new(*series, 0.0, action(kind, length))
            .once()
            .lasting(length)
    });
    std::iter::once(bound).chain(loads).collect()
}

/// One for each part of the run.
fn rows<'a>(results: &'a Results, series: &str) -> &'a [Row] {
    let mut all = results.records.iter();
    let run = all.find(|r| r.series == series && r.status == Status::Ok);
    run.map(|run| run.rows.as_slice()).unwrap_or_default()
}

/// What the memory consists of, after half of the run and at its end, if the node told.
fn consists_of(rows: &[Row]) -> Option<String> {
    let (half, end) = (rows.iter().rev().nth(rows.len() / 2)?, rows.last()?);
    if half.memory.is_empty() || end.memory.is_empty() {
        return None;
    }
    let whole = |mib: f64| number(mib.round_ties_even());
    let both = |half, end| format!("{} and {}", whole(half), whole(end));
    let parts = half.memory.iter().zip(&end.memory);
    let parts: Vec<String> = parts
        .map(|((part, half), (_, end))| format!("{part} {}", both(*half, *end)))
        .collect();
    let rest = |row: &Row| row.value - row.memory.iter().map(|(_, mib)| mib).sum::<f64>();
    Some(format!(
        "MiB at half time and at the end: {}; not counted by the node (log cache, \
         allocator) {}.",
        parts.join("; "),
        both(rest(half), rest(end))
    ))
}

/// Operations per second in each part of the run.
fn rates(rows: &[Row]) -> Vec<f64> {
    let seconds = rows.first().map_or(0.0, |row| row.x * 60.0);
    rows.iter().map(|row| row.count as f64 / seconds).collect()
}

fn conclude(results: &Results) -> Vec<Finding> {
    let medians = |series: &str| {
        let all = results.spreads(series, Metric::Value).into_iter();
        all.map(|(_, mib)| mib.median).collect::<Vec<f64>>()
    };
    let allowed = medians(BOUND).last().copied();
    let of_load = |series: &str| {
        let memory = medians(series);
        let half = memory.iter().rev().nth(memory.len() / 2);
        let most = memory.iter().copied().reduce(f64::max);
        let ends = half.zip(memory.last()).zip(most.zip(allowed));
        let measured = ends.map(|((half, end), (most, allowed))| {
            let [half, end, most, allowed] = [*half, *end, most, allowed].map(number);
            format!("{end} MiB; {half} at half time, peak {most}, limit {allowed} (one run)")
        });
        let rows = rows(results, series);
        let rates = rates(rows);
        let what = format!("Memory of one node after ten minutes of {series}, fsync");
        [
            Finding {
                detail: consists_of(rows),
                ..Finding::new(&what, NO_FIGURE, measured)
            },
            Finding::new(
                &format!("Operations/s in each of the ten minutes of {series}"),
                NO_FIGURE,
                (!rates.is_empty()).then(|| list(&rates)),
            ),
        ]
    };
    LOADS.into_iter().flat_map(of_load).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn what_memory_consists_of_is_told() {
        let text = |mib: u32| {
            format!(
                "HTTP/1.1 200 OK\r\n\r\n# HELP dbos_group_tip_bytes Bytes of rows\n\
                 dbos_group_tip_bytes{{group=\"0\"}} 1048576\ndbos_group_tip_bytes{{group=\"1\"}} {}\n\
                 dbos_request_bytes 2097152\ndbos_requests_total 7\n",
                mib << 20
            )
        };
        let row = |mib| Row {
            value: 100.0,
            memory: counted(&text(mib)),
            ..Row::default()
        };
        let told = consists_of(&[row(9), row(19)]).unwrap();
        assert!(
            told.contains(": rows 10 and 20; changes for RocksDB 0 and 0;"),
            "{told}"
        );
        assert!(told.contains("; clients' messages 2 and 2;"), "{told}");
        assert!(told.ends_with(" 88 and 78."), "{told}");
        assert_eq!(consists_of(&[Row::default(), row(1)]), None);
        assert_eq!(consists_of(&[]), None);
    }

    #[test]
    fn growth_peak_and_limit_are_reported() {
        let mut records = vec![
            record(LOADS[1], 0.0, 1, 0.0, 1),
            record(BOUND, 0.0, 1, 0.0, 1),
        ];
        let row = |(at, value): (usize, f64)| Row {
            x: at as f64 + 1.0,
            count: 600,
            value,
            ..Row::default()
        };
        records[0].rows = [1.0, 100.0, 110.0, 104.0]
            .into_iter()
            .enumerate()
            .map(row)
            .collect();
        records[1].rows = vec![row((3, 105.0))];
        let found = conclude(&results(records));
        assert_eq!(found[0].measured, "not measured");
        assert_eq!(
            found[2].measured,
            "104 MiB; 100 at half time, peak 110, limit 105 (one run)"
        );
        assert_eq!(found[3].measured, "10; 10; 10; 10");
    }
}
