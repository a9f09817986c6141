//! Every measurement: the paper's nine results, what the paper lacks, a model, further loads, and
//! the costs of features.
//!
//! A [`Figure`]'s `plan` lists the runs, and its `view` turns their records into panels, checks and
//! a table. A view reads nothing but the records, so the published CSV files are enough to render
//! it again. "The paper" is PVLDB 15(1), and "CIDR" is the paper of CIDR 2022.
//!
//! The paper's figures and those in [`COMPARED`] and [`PUBLISHED_COSTS`] are published. Together they
//! must run within 90 minutes, so a new one replaces another. Add a figure only for a claim that a
//! paper or the manual makes.
//!
//! To add a figure, build its points with [`runs`], take a view from [`chart`] or write one, and
//! list it in [`ALL`]. A point may run the load generator or any program, and may give any value,
//! such as a count per operation. Start the names of our own series with "DBOS": `--base` repeats
//! those on the other binary.

mod analytics;
mod archive;
mod branches;
mod chart;
mod code_size;
mod continuous;
mod cores;
mod costs;
mod dashboard;
mod data;
mod disk_share;
mod durability;
mod engine;
mod everyday;
mod failover;
mod floor;
mod idle;
mod jobs;
mod large_statements;
mod lineage;
mod loads;
mod memory;
mod messages;
mod metadata;
mod migrations;
mod model;
mod mount;
mod mount_peers;
mod orders;
mod papers;
mod parallel_files;
mod pgbench;
mod random_blocks;
pub mod runs;
mod scheduler;
mod scheduling;
mod search;
mod services;
mod snapshot_reads;
mod tenants;
#[cfg(test)]
mod tests;
mod tpcb;
mod view;
mod worker_loss;
mod workflows_go;

use std::time::Duration;

pub use chart::against_base;
pub use data::Data;
pub use view::{Check, Table, Verdict, View, number, ranged, rounded};

use crate::plan::Point;
use crate::scale::Scale;

/// The name under which ONLY= selects all that docs/report has.
pub const PUBLISHED: &str = "published";

/// The figures of the report's second page, in its order.
pub const COMPARED: [&str; 13] = [
    everyday::FIGURE.name,
    large_statements::FIGURE.name,
    durability::FIGURE.name,
    failover::FIGURE.name,
    jobs::FIGURE.name,
    loads::MESSAGE_PATTERNS.name,
    services::QUEUES.name,
    mount::FIGURE.name,
    services::WORKFLOWS.name,
    services::TRANSFERS.name,
    analytics::FIGURE.name,
    code_size::FIGURE.name,
    model::FIGURE.name,
];

/// The other costs are within the noise of their runs, or take too long to measure.
const PUBLISHED_COSTS: [&str; 5] = [
    costs::PROVENANCE.name,
    costs::REPARTITION.name,
    tenants::FAIRNESS.name,
    tenants::SANDBOX.name,
    branches::STATEMENT_COST.name,
];

/// The kind of a figure, and its group for ONLY=.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A figure or table of the paper, under its number there. It gets a verdict.
    Paper(&'static str),
    /// What the paper does not measure.
    Beyond,
    /// A load outside the main comparisons.
    Further,
    /// The same load with and without a feature.
    Cost,
}

impl Part {
    /// The name under which ONLY= selects all figures of the part.
    pub fn group(self) -> &'static str {
        match self {
            Self::Paper(_) => "paper",
            Self::Beyond => "beyond",
            Self::Further => "further",
            Self::Cost => "costs",
        }
    }
}

pub struct Figure {
    /// Of its files, and for ONLY=.
    pub name: &'static str,
    pub part: Part,
    pub title: &'static str,
    /// The paper's result and setup. Each is empty if no paper has one.
    pub claim: &'static str,
    pub papers: &'static str,
    /// For a figure of the paper: the main reason for a different result, in one sentence.
    pub why: &'static str,
    /// How this setup differs from the paper's, or what limits the measurement.
    pub differ: &'static str,
    /// What the column `value` of its CSV file counts.
    pub unit: &'static str,
    /// The series and x of a run to repeat under `perf`.
    pub profiled: Option<(&'static str, f64)>,
    /// A report may be published without it: it needs rights or programs that `make repro` lacks.
    pub optional: bool,
    /// Its runs wait for the disk, so they record the time of a sync even if they have no latencies.
    pub is_durable: bool,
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

impl Plan {
    fn new(ours: impl Into<String>, points: Vec<Point>, setup_s: u64) -> Self {
        let ours = ours.into();
        Self {
            ours,
            points,
            setup_s,
        }
    }
}

/// Default fields for a figure that the papers do not have.
const BEYOND: Figure = Figure {
    name: "",
    part: Part::Beyond,
    title: "",
    claim: "",
    papers: "",
    why: "",
    differ: "",
    unit: "tasks/s",
    profiled: None,
    optional: false,
    is_durable: false,
    plan: |_| Plan::new("", Vec::new(), 0),
    view: |_| View::default(),
};

/// Default fields for the further loads.
const FURTHER: Figure = Figure {
    part: Part::Further,
    ..BEYOND
};

/// In the order in which they run and appear.
pub const ALL: [&Figure; 70] = [
    &scheduling::FIGURE,
    &messages::PING_PONG,
    &messages::BATCH,
    &messages::FAN_OUT,
    &random_blocks::FIGURE,
    &parallel_files::BY_CLIENTS,
    &parallel_files::BY_NODES,
    &metadata::CREATE_DELETE,
    &metadata::AGGREGATE,
    &everyday::FIGURE,
    &large_statements::FIGURE,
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
    &disk_share::FIGURE,
    &model::FIGURE,
    &analytics::SCALE_1,
    &analytics::LOAD,
    &orders::FIGURE,
    &orders::GROWTH,
    &engine::FIGURE,
    &scheduler::OFFERED_LOAD,
    &scheduler::SCHEDULERS,
    &scheduler::PARTITIONS,
    &scheduler::TWO_PARTITIONS,
    &scheduler::WORKERS,
    &scheduler::SCAN,
    &worker_loss::FIGURE,
    &loads::POINT_READS,
    &tpcb::FIGURE,
    &search::FIGURE,
    &migrations::FIGURE,
    &workflows_go::FIGURE,
    &loads::MESSAGE_PATTERNS,
    &services::BACKLOG,
    &loads::BLOCK_SIZES,
    &loads::FILE_CLIENTS,
    &loads::COMMANDS,
    &mount_peers::PEERS,
    &mount_peers::DIRECTORY,
    &snapshot_reads::FIGURE,
    &lineage::FIGURE,
    &archive::FIGURE,
    &dashboard::PAGE_TIMES,
    &code_size::FIGURE,
    &memory::FIGURE,
    &idle::FIGURE,
    &costs::PROVENANCE,
    &costs::SECURITY,
    &costs::BACKUP,
    &continuous::FIGURE,
    &costs::REPARTITION,
    &costs::OLD_VERSIONS,
    &costs::COLUMN_CACHE,
    &tenants::FAIRNESS,
    &tenants::SANDBOX,
    &branches::STATEMENT_COST,
    &branches::SIZE_COST,
    &services::WORKFLOW_HISTORY,
    &branches::ATOMIC_COST,
    &costs::IDLE_BRANCHES,
    &costs::AGE,
    &dashboard::OPEN_PAGE,
];

impl Figure {
    pub fn has_name(&self, name: &str) -> bool {
        let is_group = self.part.group() == name || (name == PUBLISHED && self.is_published());
        self.name == name || is_group
    }

    pub fn is_published(&self) -> bool {
        match self.part {
            Part::Paper(_) => true,
            Part::Cost => PUBLISHED_COSTS.contains(&self.name),
            _ => COMPARED.contains(&self.name),
        }
    }

    /// Whether a whole report of this scale has the figure.
    pub fn runs_at(&self, scale: Scale) -> bool {
        scale != Scale::Default || matches!(self.part, Part::Paper(_))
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
