//! The operations whose costs are counted, and their regression bounds.

use anyhow::ensure;
use bench::messages::Shape::PingPong;
use bench::messages::{self, Shape};
use bench::{Kind, files, queues};

use super::everyday::{BUDGETS, Budget};
use super::requests::{CHANGES, Change};
use crate::figures::runs;
use crate::systems::Durability::{self, Fsync, Memory};

pub const SETUP: &str = include_str!("scripts/setup.sql");
const INDEX_LOOKUP: &str = include_str!("scripts/index_lookup.sql");
const MIXED: &str = include_str!("scripts/mixed.sql");

const BATCH: u32 = 20;
const RECEIVERS: u32 = 40;
const SENDERS: u32 = 10;
const SMALL: usize = 64;
const LARGE: usize = 8192;

pub enum Work {
    Bench {
        kind: Kind,
        in_flight: u32,
    },
    /// One client runs pgbench's built-in transaction with this protocol.
    Pgbench(&'static str),
    /// One client runs this script of pgbench with prepared statements, on the table of [`SETUP`].
    Script(&'static str),
}

/// Whose instructions a row counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The only node.
    Node,
    Client,
    /// Of three nodes, which hold one partition.
    Leader,
    Follower,
}

impl Side {
    pub fn nodes(self) -> u16 {
        match self {
            Self::Node | Self::Client => 1,
            Self::Leader | Self::Follower => 3,
        }
    }
}

pub struct Row {
    pub name: &'static str,
    /// What one unit is, for the output.
    pub unit: &'static str,
    pub work: Work,
    pub durability: Durability,
    /// Operations of the long series, which should take a few seconds under callgrind.
    pub operations: u64,
    pub side: Side,
    /// The units in one operation.
    pub units: u32,
    /// A release build that needs more per unit has regressed.
    pub instructions_max: u64,
}

impl Row {
    fn new(name: &'static str, unit: &'static str, work: Work, operations: u64) -> Self {
        Self {
            name,
            unit,
            work,
            durability: Memory,
            operations,
            side: Side::Node,
            units: 1,
            instructions_max: 0,
        }
    }
}

fn alone(kind: Kind) -> Work {
    Work::Bench { kind, in_flight: 1 }
}

/// As in Figures 6 to 8.
fn at_most_once(shape: Shape, size: usize) -> messages::Spec {
    messages::Spec {
        shape,
        size,
        outstanding: BATCH,
        pairs: 1,
        receivers: RECEIVERS,
        at_most_once: true,
    }
}

fn exactly_once(shape: Shape, size: usize) -> messages::Spec {
    messages::Spec {
        at_most_once: false,
        ..at_most_once(shape, size)
    }
}

fn rounds(name: &'static str, spec: messages::Spec, senders: u32, instructions_max: u64) -> Row {
    let work = Work::Bench {
        kind: Kind::Ipc(spec),
        in_flight: senders,
    };
    Row {
        instructions_max,
        ..Row::new(name, "round", work, if senders > 1 { 1000 } else { 400 })
    }
}

fn fan_out(name: &'static str, shape: Shape, instructions_max: u64) -> Row {
    Row {
        unit: "message",
        units: 2 * RECEIVERS,
        operations: 50,
        ..rounds(name, at_most_once(shape, SMALL), 1, instructions_max)
    }
}

fn fifo(in_flight: u32) -> Work {
    let kind = runs::fifo();
    Work::Bench { kind, in_flight }
}

fn replicated(name: &'static str, side: Side, in_flight: u32, instructions_max: u64) -> Row {
    let operations = if in_flight == 1 { 400 } else { 3200 };
    Row {
        durability: Fsync,
        side,
        instructions_max,
        ..Row::new(name, "call", fifo(in_flight), operations)
    }
}

fn queue(name: &'static str, shape: queues::Shape) -> Row {
    let work = alone(Kind::Queue(queues::Spec {
        shape,
        size: 256,
        stored: 0,
        consumers: 0,
    }));
    Row {
        durability: Fsync,
        units: queues::BATCH as u32,
        ..Row::new(name, "message", work, 20)
    }
}

/// As in Figure 10.
fn blocks(name: &'static str, shape: files::Shape, instructions_max: u64) -> Row {
    let layout = files::Layout::of(shape, None);
    let work = alone(runs::files_by(files::Calls::Paper, shape, layout));
    Row {
        units: files::MIX as u32,
        instructions_max,
        ..Row::new(name, "block", work, 200)
    }
}

pub fn all() -> Vec<Row> {
    let pgbench = |name, protocol| Row {
        durability: Fsync,
        ..Row::new(name, "transaction", Work::Pgbench(protocol), 100)
    };
    vec![
        rounds("ping-pong", at_most_once(PingPong, SMALL), 1, 118_000),
        rounds(
            "ping-pong-10",
            at_most_once(PingPong, SMALL),
            SENDERS,
            84_000,
        ),
        rounds(
            "ping-pong-10-8k",
            at_most_once(PingPong, LARGE),
            SENDERS,
            100_000,
        ),
        rounds(
            "ping-pong-stored",
            exactly_once(PingPong, SMALL),
            1,
            122_000,
        ),
        rounds(
            "ping-pong-stored-8k",
            exactly_once(PingPong, LARGE),
            1,
            183_000,
        ),
        rounds("batch", at_most_once(Shape::Batch, SMALL), 1, 144_000),
        rounds("batch-8k", at_most_once(Shape::Batch, LARGE), 1, 672_000),
        fan_out("fan-out", Shape::FanOut, 27_000),
        fan_out("fan-out-shared", Shape::FanOutShared, 25_500),
        Row {
            instructions_max: 64_000,
            ..Row::new("fifo-1", "call", fifo(1), 1000)
        },
        Row {
            instructions_max: 40_500,
            ..Row::new("fifo-64", "call", fifo(64), 3200)
        },
        Row {
            side: Side::Client,
            ..rounds("ping-pong-client", at_most_once(PingPong, SMALL), 1, 26_300)
        },
        Row {
            instructions_max: 63_000,
            ..queue("queue", queues::Shape::Batch)
        },
        Row {
            operations: 100,
            instructions_max: 21_000,
            ..queue("queue-packed", queues::Shape::Packed)
        },
        Row {
            instructions_max: 375_000,
            ..pgbench("pgbench-prepared", "prepared")
        },
        Row {
            instructions_max: 430_000,
            ..pgbench("pgbench-simple", "simple")
        },
        Row {
            durability: Fsync,
            instructions_max: 40_000,
            ..Row::new("index-lookup", "query", Work::Script(INDEX_LOOKUP), 4000)
        },
        Row {
            durability: Fsync,
            instructions_max: 2_780_000,
            ..Row::new("mixed", "transaction", Work::Script(MIXED), 100)
        },
        blocks("write-1x20", files::Shape::Write1x20, 17_500),
        blocks("write-20x1", files::Shape::Write20x1, 30_500),
        replicated("leader-1", Side::Leader, 1, 95_000),
        replicated("leader-64", Side::Leader, 64, 43_000),
        replicated("follower-1", Side::Follower, 1, 37_000),
        replicated("follower-64", Side::Follower, 64, 8_400),
    ]
}

fn names(rows: &[Row]) -> Vec<&'static str> {
    let changes = CHANGES.map(|(name, _)| name);
    let everyday = BUDGETS.map(|budget| budget.name);
    let rows = rows.iter().map(|row| row.name);
    rows.chain(changes).chain(everyday).collect()
}

/// The rows of each kind.
pub struct Selected<'a> {
    pub rows: Vec<&'a Row>,
    pub changes: Vec<Change>,
    pub everyday: Vec<Budget>,
}

/// The rows whose names contain a text of `filter`, or all if it is empty.
pub fn select<'a>(all: &'a [Row], filter: &[String]) -> anyhow::Result<Selected<'a>> {
    let names = names(all);
    for text in filter {
        let is_known = names.iter().any(|name| name.contains(text));
        ensure!(
            is_known,
            "no row {text:?}; choose from {}",
            names.join(", ")
        );
    }
    let is_selected =
        |name: &str| filter.is_empty() || filter.iter().any(|text| name.contains(text));
    let rows = all.iter().filter(|row| is_selected(row.name));
    let changes = CHANGES.into_iter().filter(|(name, _)| is_selected(name));
    let everyday = BUDGETS.into_iter().filter(|of| is_selected(of.name));
    Ok(Selected {
        rows: rows.collect(),
        changes: changes.collect(),
        everyday: everyday.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_selects_by_a_part_of_the_name() {
        let all = all();
        let names = |filter: &[&str]| {
            let filter: Vec<String> = filter.iter().map(ToString::to_string).collect();
            let selected = select(&all, &filter)?;
            let rows = selected.rows.iter().map(|row| row.name);
            let changes = selected.changes.iter().map(|(name, _)| *name);
            let everyday = selected.everyday.iter().map(|budget| budget.name);
            anyhow::Ok(Vec::from_iter(rows.chain(changes).chain(everyday)))
        };
        assert_eq!(names(&[]).unwrap(), super::names(&all));
        assert_eq!(names(&["idle"]).unwrap(), ["everyday-idle"]);
        assert_eq!(names(&["cascade"]).unwrap(), ["bulk-cascade"]);
        assert_eq!(
            names(&["queue", "fifo"]).unwrap(),
            ["fifo-1", "fifo-64", "queue", "queue-packed"]
        );
        let error = names(&["fifo", "lifo"]).unwrap_err().to_string();
        assert!(error.starts_with("no row \"lifo\""), "{error}");
    }

    #[test]
    fn the_contributors_guide_lists_every_row() {
        let guide = include_str!("../../../docs/contributing/measuring.md");
        for name in names(&all()) {
            assert!(guide.contains(&format!("`{name}`")), "{name}");
        }
    }
}
