//! Transfers between accounts, within a partition and between two: the artifact's volt-partition-bench.

use bench::Kind;

use super::shares::{self, NONE};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE};
use crate::action::Load;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const CONNECTIONS: u32 = 4;
const POSTGRES_CONNECTIONS: u32 = 16;
const IN_FLIGHT: u32 = 64;

/// So many that PostgreSQL hardly ever has two transfers that wait for each other, which takes it a second to notice; at full scale as many as
/// the papers'.
fn accounts(scale: Scale) -> u32 {
    match scale {
        Scale::Smoke | Scale::Default => 10_000,
        Scale::Full => 1_000,
    }
}
const HOT: &str = "one hot account";

fn series(system: &System, hot: bool) -> String {
    match hot {
        true => format!("{}, {HOT}", system.name()),
        false => system.name(),
    }
}

/// `share`: of the transfers that go between partitions.
pub fn load(scale: Scale, system: System, hot: bool, share: f64) -> Load {
    Load {
        connections: match system {
            System::Postgres => POSTGRES_CONNECTIONS,
            _ => CONNECTIONS,
        },
        system,
        kind: Kind::Txn {
            multi_partition: share,
            accounts: accounts(scale),
            hot,
        },
        in_flight: IN_FLIGHT,
        rate: None,
        duration: scale.duration(),
    }
}

pub fn experiment(scale: Scale) -> Experiment {
    let swept = shares::swept(scale, shares::PAPERS);
    let mut points = Vec::new();
    for share in &swept {
        for (system, hot) in [
            (System::one(Fsync), false),
            (System::one(Memory), false),
            (System::Postgres, false),
            (System::one(Fsync), true),
            (System::one(Memory), true),
            (System::Postgres, true),
        ] {
            let load = |share| load(scale, system.clone(), hot, share);
            points.push(shares::point(series(&system, hot), *share, load));
        }
    }
    Experiment {
        name: "transfers",
        title: "Transfers against their share between two partitions",
        claim: "The papers' artifact moves money within a partition or between two. No result is \
                published.",
        papers: "1,000 accounts on one or more hosts of 10 partitions; the share of single-partition transfers from 0 to 1; \
                 60 s.",
        ours: format!(
            "A share of the transfers ({}) spans two of {} partitions; {} accounts, {IN_FLIGHT} \
             calls in flight. In the hot series one account is part of every transfer. The sum of \
             all balances is checked after each run.",
            shares::told(&swept),
            scale.partitions(),
            accounts(scale)
        ),
        differ: "There are more accounts, except at full scale, because PostgreSQL waits a second \
                 before it detects a deadlock. PostgreSQL has no partitions.",
        unit: "transfers/s",
        x: Axis {
            label: "share between two partitions",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P99)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let at = |system: &System, hot, x| results.at(&series(system, hot), x, Metric::Value);
    let memory = System::one(Memory);
    let ends = (at(&memory, false, 1.0), at(&memory, false, NONE));
    let against = |what, hot, x| {
        let pair = (
            at(&System::one(Fsync), hot, x),
            at(&System::Postgres, hot, x),
        );
        Finding::ratio(results.unit, what, NO_FIGURE, pair)
    };
    let volatile = (at(&memory, true, NONE), at(&System::Postgres, true, NONE));
    vec![
        Finding::ratio(
            results.unit,
            "Transfers between partitions vs within one, one node, memory",
            NO_FIGURE,
            ends,
        )
        .of(&memory.name(), Some(1.0)),
        against(
            "Transfers within partitions, one node, fsync, vs PostgreSQL",
            false,
            NONE,
        ),
        against(
            "Transfers between partitions, one node, fsync, vs PostgreSQL",
            false,
            1.0,
        ),
        against(
            "Transfers on one hot account, one node, fsync, vs PostgreSQL",
            true,
            NONE,
        ),
        Finding::ratio(
            results.unit,
            "Transfers on one hot account, one node, memory, vs durable PostgreSQL",
            NO_FIGURE,
            volatile,
        ),
    ]
}
