//! What a few transfers between partitions cost. Runs of one kind differ by more than that: here short runs with and without them
//! follow each other, and their ratio counts.

use std::sync::OnceLock;
use std::time::Duration;

use super::transfers::load;
use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, papers, show};
use crate::action::{Action, Outcome};
use crate::record::{Metric, Results, Row};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

/// Shares of transfers between partitions.
const SHARES: [f64; 2] = [papers::HALVED_AT, 0.01];
const LONGEST: Duration = Duration::from_millis(500);

fn pairs(scale: Scale) -> u32 {
    match scale {
        Scale::Smoke => 1,
        Scale::Default | Scale::Full => 15,
    }
}

/// The median of the pairs' ratios.
fn action(scale: Scale, share: f64) -> Action {
    Box::new(move |systems| {
        let (mut left, mut errors, mut version) = (Vec::new(), Vec::new(), String::new());
        let mut row = Row {
            x: share,
            ..Row::default()
        };
        for pair in 0..pairs(scale) {
            // Every other pair goes backwards.
            let order = match pair % 2 {
                0 => [0.0, share],
                _ => [share, 0.0],
            };
            let (mut without, mut with) = (1.0, 0.0);
            for share in order {
                let mut load = load(scale, System::one(Memory), false, share);
                load.duration = load.duration.min(LONGEST);
                let (run, failed) = load.run(systems, &OnceLock::new())?;
                match share == 0.0 {
                    true => without = run.report.throughput_per_s.max(1.0),
                    false => with = run.report.throughput_per_s,
                }
                row.count += run.latency.len();
                row.errors += run.report.errors;
                errors.extend(failed);
                version = run.report.target_version;
            }
            left.push(with / without * 100.0);
        }
        left.sort_by(f64::total_cmp);
        row.value = left[left.len() / 2];
        Ok(Outcome {
            rows: vec![row],
            version,
            latency: None,
            errors,
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let series = System::one(Memory).name();
    let time = LONGEST * pairs(scale) * 3;
    let point = |share: f64| Point::new(&series, share, action(scale, share)).lasting(time);
    Experiment {
        name: "transfers-few",
        title: "What a few transfers between partitions cost",
        claim: "Multi-partition transactions are expensive: a share of 0.1 % halves throughput \
                (CIDR).",
        papers: "VoltDB; 1,000 accounts on one or more hosts of 10 partitions.",
        ours: format!(
            "One node with {} partitions, in memory. Each value is the median ratio of {} pairs \
             of consecutive runs of {} s, one with such transfers and one without.",
            scale.partitions(),
            pairs(scale),
            scale.duration().min(LONGEST).as_secs_f64()
        ),
        differ: "The papers' figure is for scheduling calls, not transfers.",
        unit: "% of the rate without any",
        x: Axis {
            label: "share between two partitions",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::new(Metric::Value).with(papers::at("papers", papers::HALVED_AT, 50.0))],
        points: SHARES.into_iter().map(point).collect(),
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let series = System::one(Memory).name();
    let of_share = |share: f64| {
        let (left, percent) = (results.at(&series, share, Metric::Value), share * 100.0);
        Finding::new(
            &format!("Transfer rate left when {percent} % span two partitions, one node, memory"),
            "50 % at a share of 0.1 %",
            left.map(|left| format!("{} %", show(left))),
        )
    };
    SHARES.into_iter().map(of_share).collect()
}
