//! What a report shows besides the rows of the CSV files: origin, durations, CPU use and profiles.
//!
//! It is published as `run.json`. With the CSV files, it is enough to render the report again.

use bench::Thread;
use serde::{Deserialize, Serialize};

use crate::machine::Machine;
use crate::plan::Experiment;
use crate::profile::Profile;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::verify;

pub const FILE: &str = "run.json";

#[derive(Serialize, Deserialize)]
pub struct RunInfo {
    pub scale: Scale,
    /// Runs of each point.
    pub repeats: u32,
    pub machine: Machine,
    /// One line for each attempt that failed and was repeated.
    pub failed_attempts: Vec<String>,
    /// One for each experiment that has records.
    pub experiments: Vec<Usage>,
    pub profiles: Vec<Profile>,
}

/// The time that an experiment took.
#[derive(Serialize, Deserialize)]
pub struct Usage {
    pub name: String,
    /// All of its runs, with setup and checks.
    pub seconds: f64,
    pub cpu: Vec<CpuUse>,
}

/// CPU use in the median run of one point.
#[derive(Serialize, Deserialize)]
pub struct CpuUse {
    pub series: String,
    pub label: String,
    /// Share of all processors' time in which they ran threads.
    pub busy: f64,
    /// Share that the hypervisor gave to other machines.
    pub stolen: f64,
    /// Per operation.
    pub wakeups: f64,
    /// Time per operation that runnable threads waited for a processor.
    pub wait_us: f64,
    /// Each thread's name and its microseconds per operation.
    pub threads: String,
}

impl RunInfo {
    /// `results` has one entry for each of `experiments`.
    pub fn new(
        (scale, repeats): (Scale, u32),
        machine: &Machine,
        experiments: &[Experiment],
        results: &[Results],
        profiles: Vec<Profile>,
    ) -> Self {
        let all = || experiments.iter().zip(results);
        Self {
            scale,
            repeats,
            machine: machine.clone(),
            failed_attempts: all().flat_map(|(e, r)| verify::before(e, r)).collect(),
            experiments: all().map(|(e, r)| Usage::new(e, r)).collect(),
            profiles,
        }
    }

    pub fn usage(&self, experiment: &str) -> Option<&Usage> {
        self.experiments.iter().find(|of| of.name == experiment)
    }
}

impl Usage {
    fn new(experiment: &Experiment, results: &Results) -> Self {
        let mut cpu = Vec::new();
        for series in results.series() {
            for (x, _) in results.spreads(series, Metric::Value) {
                let Some(processors) = results.processors(series, x) else {
                    continue;
                };
                let mut points = experiment.points.iter();
                let point = points.find(|p| p.series == series && p.x == x);
                let sum = |of: fn(&Thread) -> f64| processors.threads.iter().map(of).sum::<f64>();
                cpu.push(CpuUse {
                    series: series.into(),
                    label: point.map_or_else(|| x.to_string(), |point| point.label.clone()),
                    busy: processors.busy,
                    stolen: processors.stolen,
                    wakeups: sum(|thread| thread.turns),
                    wait_us: sum(|thread| thread.wait_us),
                    threads: processors.to_string(),
                });
            }
        }
        Self {
            name: experiment.name().into(),
            seconds: results.seconds(),
            cpu,
        }
    }
}
