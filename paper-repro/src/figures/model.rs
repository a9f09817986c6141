//! A model of larger clusters, from the measured cost of one operation.
//!
//! Each resource bounds the rate: its capacity divided by what one operation uses of it. The
//! lowest bound is the projected rate, and its resource is the first bottleneck. The model leaves
//! out skew, contention, and every cost that grows with the number of nodes.

use std::sync::OnceLock;

use anyhow::{Context, ensure};
use bench::Kind;
use bench::messages;
use dbos_client::Transport;

use super::data::{Data, lines};
use super::view::cell;
use super::{BEYOND, Figure, Plan, Table, View, disk_share, rounded, runs};
use crate::action::{LONGEST, Load, Outcome};
use crate::plan::Point;
use crate::plot::{Panel, Series};
use crate::probe;
use crate::record::Spread;
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::{System, Systems};

/// The paper's machine.
const MACHINE_CORES: u32 = 40;
const NETWORK_BYTES_S: f64 = 25e9 / 8.0;
/// The paper's 80 and 320 cores, and 1,000 nodes.
const MACHINES: [u32; 3] = [2, 8, 1000];
/// The most that the setting `partitions` accepts. One event loop leads each partition.
const PARTITIONS_MAX: f64 = 1024.0;
/// An assumption, near the list price of a cloud machine.
const DOLLARS_PER_CORE_HOUR: f64 = 0.04;
const OPERATIONS: [&str; 5] = [
    "schedule a task, memory",
    "schedule a task, 3 replicas",
    "transfer across partitions, 3 replicas",
    "message and reply, memory",
    "write 1 MiB, fsync",
];
const DISK: &str = "disk, MiB/s";

pub const FIGURE: Figure = Figure {
    name: "model",
    title: "A model of larger clusters",
    differ: "Nothing here was measured beyond one machine. The model assumes an even load, clients \
             on other machines, and the same cost per operation at every size. It leaves out \
             heartbeats and connections between all pairs of nodes, hot keys, and compaction in \
             long runs, so its rates are upper bounds. It sets no bound on latency, so they cannot \
             be compared with the paper's rates or with Figure 5.",
    unit: "CPU µs at x=0; event loop µs at 1; network bytes at 2; disk bytes at 3",
    plan,
    view,
    ..BEYOND
};

/// What one operation uses, on all nodes together.
#[derive(Clone, Copy)]
struct Cost {
    cpu_us: f64,
    event_loop_us: f64,
    network_bytes: f64,
    disk_bytes: f64,
}

impl Cost {
    fn measured(data: &Data<'_>, operation: &str) -> Option<Self> {
        let at = |x| Some(data.value((operation, x))?.median);
        Some(Self {
            cpu_us: at(0.0)?,
            event_loop_us: at(1.0)?,
            network_bytes: at(2.0)?,
            disk_bytes: at(3.0)?,
        })
    }

    /// Operations per second on `machines`, and the resource that limits them.
    fn projected(self, machines: u32, disk_bytes_s: f64) -> (f64, &'static str) {
        let machines = f64::from(machines);
        let bounds = [
            (machines * NETWORK_BYTES_S / self.network_bytes, "network"),
            (machines * disk_bytes_s / self.disk_bytes, "disk"),
            (PARTITIONS_MAX * 1e6 / self.event_loop_us, "partition limit"),
        ];
        let cpu = (
            machines * f64::from(MACHINE_CORES) * 1e6 / self.cpu_us,
            "CPU",
        );
        let lower = |a: (f64, &'static str), b: (f64, &'static str)| if b.0 < a.0 { b } else { a };
        bounds.into_iter().fold(cpu, lower)
    }
}

/// The number after `label` in a file of /proc.
fn counter(path: &str, label: &str) -> anyhow::Result<f64> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    let line = text
        .lines()
        .find_map(|line| line.trim_start().strip_prefix(label));
    let number = line.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    number.with_context(|| format!("{path} has no counter {label}"))
}

/// Bytes that crossed the loopback, and bytes that the nodes wrote to storage.
fn bytes(nodes: &[u32]) -> anyhow::Result<(f64, f64)> {
    let written = nodes
        .iter()
        .map(|pid| counter(&format!("/proc/{pid}/io"), "write_bytes:"));
    let written: anyhow::Result<f64> = written.sum();
    Ok((counter("/proc/net/dev", "lo:")?, written?))
}

fn measure(systems: &mut Systems, load: &Load) -> anyhow::Result<Outcome> {
    let nodes = systems.cluster(&load.system)?.pids()?;
    let before = bytes(&nodes)?;
    let (run, errors) = runs::on_new_keys(load).run(systems, &OnceLock::new())?;
    let after = bytes(&nodes)?;
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    let Some(processors) = run.report.processors else {
        // No operation ended in time, so the run was too short for this machine.
        ensure!(
            load.duration < LONGEST,
            "no operation ended in {:?}",
            load.duration
        );
        let duration = load.duration * 4;
        return measure(
            systems,
            &Load {
                duration,
                ..load.clone()
            },
        );
    };
    let time_us = |counts: fn(&str) -> bool| -> f64 {
        let threads = processors
            .threads
            .iter()
            .filter(|thread| counts(&thread.name));
        threads.map(|thread| thread.run_us).sum()
    };
    // The byte counters also cover the warm-up.
    let operations: u64 = run.timeline.iter().sum();
    let costs = [
        time_us(|name| name.starts_with("dbos")),
        time_us(|name| name == "dbos" || name == "dbos loop"),
        (after.0 - before.0) / operations as f64,
        (after.1 - before.1) / operations as f64,
    ];
    let values = (0..).map(f64::from).zip(costs);
    Ok(runs::outcome(
        operations,
        values,
        &run.report.target_version,
    ))
}

fn plan(scale: Scale) -> Plan {
    let fifo = runs::fifo();
    let transfer = Kind::Txn {
        multi_partition: 1.0,
        accounts: 1000,
        hot: false,
    };
    let round = Kind::Ipc(messages::Spec {
        shape: messages::Shape::PingPong,
        size: 64,
        outstanding: 1,
        at_most_once: false,
        pairs: 16,
        receivers: 1,
    });
    let loads = [
        (System::one(Memory), fifo.clone(), 64),
        (System::three(Fsync), fifo, 64),
        (System::three(Fsync), transfer, 64),
        (System::one(Memory), round, 16),
        (System::one(Fsync), disk_share::large_writes(), 4),
    ];
    let (duration, mut points) = (runs::duration(scale, 700), Vec::new());
    for (series, (system, kind, in_flight)) in OPERATIONS.into_iter().zip(loads) {
        let load = runs::load(system, kind, in_flight, duration);
        let point = Point {
            action: Box::new({
                let load = load.clone();
                move |systems| measure(systems, &load)
            }),
            ..runs::point(series, 0.0, load, 300)
        };
        points.push(runs::over(Transport::Tcp, point));
    }
    let writers: f64 = 4.0;
    let bandwidth = probe::disk(writers, probe::Writes::Passes, duration);
    let disk = Point::new(DISK, writers, bandwidth);
    points.push(runs::planned(disk, duration, 0));
    let ours = format!(
        "Each operation runs at full load over TCP, while the nodes' CPU time, the loopback's \
         bytes and the nodes' disk writes are counted. A modelled machine has the paper's \
         {MACHINE_CORES} cores and 25 Gbit/s, with this machine's speed per core and one disk \
         like this one. Each resource allows its capacity divided by the cost of an operation, \
         and the lowest bound counts. A cluster has at most 1,024 partitions, so at most that \
         many event loops lead one. The price is an assumed ${DOLLARS_PER_CORE_HOUR} per \
         core-hour."
    );
    Plan::new(ours, points, 6)
}

fn row(operation: &str, cost: Cost, disk_bytes_s: f64) -> Vec<String> {
    let costs = [
        cost.cpu_us,
        cost.event_loop_us,
        cost.network_bytes,
        cost.disk_bytes,
    ];
    let mut cells = vec![operation.to_string()];
    cells.extend(costs.map(rounded));
    for machines in MACHINES {
        let (rate, limit) = cost.projected(machines, disk_bytes_s);
        let dollars_s = f64::from(machines * MACHINE_CORES) * DOLLARS_PER_CORE_HOUR / 3600.0;
        let dollars = rounded(dollars_s / rate * 1e9);
        cells.push(format!("{}/s; {limit}; ${dollars}", rounded(rate)));
    }
    cells
}

fn panel(costs: &[(&str, Cost)], disk_bytes_s: f64) -> Panel {
    let series = costs.iter().map(|(operation, cost)| {
        let point = |machines: u32| {
            let (rate, _) = cost.projected(machines, disk_bytes_s);
            (f64::from(machines * MACHINE_CORES), Spread::exactly(rate))
        };
        Series {
            name: format!("DBOS: {operation}"),
            points: [2, 8, 25, 100, 300, 1000].map(point).into(),
        }
    });
    let cores = [80, 320, 4000, 40_000];
    Panel {
        title: "Projected throughput (a model, not a measurement)",
        log_y: true,
        ..lines(
            ("cores, 40 per node", &cores),
            "operations/s",
            series.collect(),
        )
    }
}

fn view(data: &Data<'_>) -> View {
    let disk = data.best(DISK).and_then(|at| data.value(at));
    let disk_bytes_s = disk.map_or(0.0, |mib| mib.median * f64::from(1 << 20));
    let measured = |operation| Some((operation, Cost::measured(data, operation)?));
    let costs: Option<Vec<(&str, Cost)>> = OPERATIONS.into_iter().map(measured).collect();
    let Some(costs) = costs.filter(|_| disk.is_some()) else {
        return View::default();
    };
    let rows = costs
        .iter()
        .map(|(name, cost)| row(name, *cost, disk_bytes_s));
    View {
        summary: Some(format!(
            "The table has the measured cost of one operation, and three projections. Each gives \
             the rate, the first bottleneck, and the price of a billion operations. The disk \
             writes {} MiB/s.",
            cell(disk)
        )),
        panels: vec![panel(&costs, disk_bytes_s)],
        table: Some(Table {
            head: vec![
                "Operation",
                "CPU, µs",
                "Event loop, µs",
                "Network, B",
                "Disk, B",
                "80 cores",
                "320 cores",
                "1,000 nodes",
            ],
            rows: rows.collect(),
        }),
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scarcest_resource_limits_the_rate() {
        let cost = Cost {
            cpu_us: 20.0,
            event_loop_us: 10.0,
            network_bytes: 100.0,
            disk_bytes: 0.0,
        };
        assert_eq!(cost.projected(2, 1e9), (4e6, "CPU"));
        assert_eq!(cost.projected(1000, 1e9), (102.4e6, "partition limit"));
        let (network_bytes, disk_bytes) = (1e6, 1e6);
        assert_eq!(
            Cost {
                network_bytes,
                ..cost
            }
            .projected(8, 1e9),
            (25e3, "network")
        );
        assert_eq!(Cost { disk_bytes, ..cost }.projected(8, 1e9), (8e3, "disk"));
    }
}
