//! The figures of the report: the paper's nine, what the paper lacks, and a model.
//!
//! A [`Figure`] is one experiment with its presentation. Its `plan` lists the runs, and its `view`
//! turns their records into panels, checks and ratios. A view reads nothing but the records, so
//! the published CSV files are enough to render it again. "The paper" is PVLDB 15(1).

mod analytics;
mod cores;
mod data;
mod durability;
mod failover;
mod jobs;
mod messages;
mod metadata;
mod model;
mod mount;
mod parallel_files;
mod pgbench;
mod random_blocks;
mod runs;
mod scheduling;
mod services;
#[cfg(test)]
mod tests;
mod view;

use std::time::Duration;

pub use data::Data;
pub use view::{Check, Comparison, Table, Verdict, View, ranged, rounded};

use crate::experiments::{Axis, AxisKind, Experiment, Point};
use crate::scale::Scale;

/// The section of the report that shows a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A figure or table of the paper, under its number there. It gets a verdict.
    Paper(&'static str),
    /// What the paper does not measure.
    Beyond,
    /// Measured only for a row of the speed table.
    Speed,
    Model,
}

pub struct Figure {
    /// Of its files, and for ONLY=.
    pub name: &'static str,
    pub part: Part,
    pub title: &'static str,
    /// The paper's result and setup. Both are empty outside [`Part::Paper`].
    pub claim: &'static str,
    pub papers: &'static str,
    /// How this setup differs from the paper's, or what limits the measurement.
    pub differ: &'static str,
    /// What the column `value` of its CSV file counts.
    pub unit: &'static str,
    /// The series and x of a run to repeat under `perf`.
    pub profiled: Option<(&'static str, f64)>,
    pub plan: fn(Scale) -> Plan,
    pub view: fn(&Data<'_>) -> View,
}

/// The runs of a figure at one scale.
pub struct Plan {
    /// Describes the setup.
    pub ours: String,
    pub points: Vec<Point>,
    /// Planned seconds to start and stop the systems, and to load data that all runs share.
    pub setup_s: u64,
}

/// In the order in which they run and appear.
pub const ALL: [&Figure; 22] = [
    &scheduling::FIGURE,
    &messages::PING_PONG,
    &messages::BATCH,
    &messages::FAN_OUT,
    &random_blocks::FIGURE,
    &parallel_files::BY_CLIENTS,
    &parallel_files::BY_NODES,
    &metadata::CREATE_DELETE,
    &metadata::AGGREGATE,
    &durability::FIGURE,
    &failover::FIGURE,
    &services::TRANSFERS,
    &jobs::FIGURE,
    &mount::FIGURE,
    &services::QUEUES,
    &services::WORKFLOWS,
    &analytics::FIGURE,
    &pgbench::FIGURE,
    &cores::FIGURE,
    &parallel_files::OF_DISK,
    &model::FIGURE,
    &analytics::GROWTH,
];

/// The figure of an experiment. A sweep has none.
pub fn find(name: &str) -> Option<&'static Figure> {
    ALL.into_iter().find(|figure| figure.name == name)
}

/// Whether a report may be published without this experiment's systems. Mounting needs a device
/// and rights that no script can fetch.
pub fn is_optional(name: &str) -> bool {
    name == mount::FIGURE.name
}

impl Figure {
    pub fn experiment(&self, scale: Scale) -> Experiment {
        let plan = (self.plan)(scale);
        Experiment {
            name: self.name,
            title: self.title,
            claim: self.claim,
            papers: self.papers,
            ours: plan.ours,
            differ: self.differ,
            unit: self.unit,
            x: Axis {
                label: "",
                kind: AxisKind::Category,
            },
            charts: Vec::new(),
            points: plan.points,
            conclude: |_| Vec::new(),
        }
    }

    /// The time that the figure should take on two cores.
    pub fn planned(&self, scale: Scale, repeats: u32) -> Duration {
        let plan = (self.plan)(scale);
        let runs = plan.points.iter().map(|p| p.planned * p.runs(repeats));
        runs.sum::<Duration>() + Duration::from_secs(plan.setup_s)
    }

    /// The paper's number with the title, or the title alone.
    pub fn heading(&self) -> String {
        match self.part {
            Part::Paper(number) => format!("{number}: {}", self.title),
            _ => self.title.into(),
        }
    }
}
