//! What a report shows besides the rows of the CSV files: origin, durations, CPU use and profiles.
//!
//! It is published as `run.json`. With the CSV files, it is enough to render the report again.

use anyhow::ensure;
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
    /// The day of the last run, in UTC.
    #[serde(default)]
    pub date: String,
    /// Experiments that an earlier or a later run has measured. All others are of the commit in `machine`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub updates: Vec<Update>,
    /// One line for each attempt that failed and was repeated.
    pub failed_attempts: Vec<String>,
    /// One for each experiment that has records.
    pub experiments: Vec<Usage>,
    pub profiles: Vec<Profile>,
}

/// Another run of some experiments, with the same scale, number of cores and file system.
#[derive(Clone, Serialize, Deserialize)]
pub struct Update {
    pub commit: String,
    pub date: String,
    /// None if it is the report's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processor: Option<String>,
    pub repeats: u32,
    pub experiments: Vec<String>,
}

impl Update {
    /// As "commit 0123 (2026-01-31)". It also names a processor that is not the report's.
    fn origin(&self) -> String {
        let processor = self.processor.as_ref().map(|name| format!(", on {name}"));
        let (commit, date) = (&self.commit, &self.date);
        format!("commit {commit} ({date}{})", processor.unwrap_or_default())
    }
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
        (machine, date): (&Machine, &str),
        experiments: &[Experiment],
        results: &[Results],
        profiles: Vec<Profile>,
    ) -> Self {
        let all = || experiments.iter().zip(results);
        Self {
            scale,
            repeats,
            machine: machine.clone(),
            date: date.into(),
            updates: Vec::new(),
            failed_attempts: all().flat_map(|(e, r)| verify::before(e, r)).collect(),
            experiments: all().map(|(e, r)| Usage::new(e, r)).collect(),
            profiles,
        }
    }

    pub fn usage(&self, experiment: &str) -> Option<&Usage> {
        self.experiments.iter().find(|of| of.name == experiment)
    }

    pub fn update_of(&self, experiment: &str) -> Option<&Update> {
        let has = |update: &&Update| update.experiments.iter().any(|name| name == experiment);
        self.updates.iter().find(has)
    }

    pub fn repeats_of(&self, experiment: &str) -> u32 {
        self.update_of(experiment)
            .map_or(self.repeats, |update| update.repeats)
    }

    /// As "commit 0123 (2026-01-31)".
    pub fn origin(&self) -> String {
        format!("commit {} ({})", self.machine.commit, self.date)
    }

    pub fn origin_of(&self, experiment: &str) -> String {
        let update = self.update_of(experiment);
        update.map_or_else(|| self.origin(), Update::origin)
    }

    /// As `origin_of`, but the updates of `among` that share another processor form one phrase:
    /// "commit 0123 or 4567 (on Other)".
    pub fn joint_origin_of(&self, experiment: &str, among: &[&str]) -> String {
        let processor = self
            .update_of(experiment)
            .and_then(|update| update.processor.as_ref());
        let Some(processor) = processor else {
            return self.origin_of(experiment);
        };
        let is_alike = |update: &&Update| {
            update.processor.as_ref() == Some(processor)
                && update
                    .experiments
                    .iter()
                    .any(|name| among.contains(&name.as_str()))
        };
        let alike = self.updates.iter().filter(is_alike);
        let commits: Vec<&str> = alike.map(|update| update.commit.as_str()).collect();
        if commits.len() == 1 {
            return self.origin_of(experiment);
        }
        format!("commit {} (on {processor})", commits.join(" or "))
    }

    /// The report's own run with the experiments that remain of it, and then the updates.
    pub fn runs(&self) -> Vec<Update> {
        let names = self.experiments.iter().map(|of| of.name.clone());
        let first = Update {
            commit: self.machine.commit.clone(),
            date: self.date.clone(),
            processor: None,
            repeats: self.repeats,
            experiments: names
                .filter(|name| self.update_of(name).is_none())
                .collect(),
        };
        [vec![first], self.updates.clone()].concat()
    }

    /// The time that all experiments took.
    pub fn minutes(&self) -> f64 {
        self.experiments.iter().map(|of| of.seconds).sum::<f64>() / 60.0
    }

    /// Forgets all experiments but `names`.
    pub fn retain(&mut self, names: &[&str]) {
        self.failed_attempts
            .retain(|line| names.contains(&experiment_of(line)));
        self.experiments
            .retain(|of| names.contains(&of.name.as_str()));
        self.profiles
            .retain(|of| names.contains(&of.experiment.as_str()));
    }

    fn check_setup(&self, later: &Self) -> anyhow::Result<()> {
        let setup = |run: &Self| {
            let (scale, machine) = (run.scale.name(), &run.machine);
            let (cores, file_system) = (machine.cores, &machine.file_system);
            format!("the scale {scale} on {cores} cores and {file_system}")
        };
        let (committed, new) = (setup(self), setup(later));
        ensure!(
            committed == new,
            "cannot publish: the report has {committed}, and this run has {new}; \
             to start a new report, delete docs/report/{FILE} and publish without ONLY="
        );
        Ok(())
    }

    fn take_entries(&mut self, other: &mut Self, names: &[&str]) {
        let chosen = |name: &str| names.contains(&name);
        let is_chosen = |line: &String| chosen(experiment_of(line));
        replace(
            &mut self.failed_attempts,
            &mut other.failed_attempts,
            is_chosen,
        );
        replace(&mut self.experiments, &mut other.experiments, |of| {
            chosen(&of.name)
        });
        replace(&mut self.profiles, &mut other.profiles, |of| {
            chosen(&of.experiment)
        });
    }

    /// Adds the experiments `names` of `earlier`, each with the commit that measured it.
    pub fn keep(&mut self, mut earlier: Self, names: &[&str]) -> anyhow::Result<()> {
        if names.is_empty() {
            return Ok(());
        }
        earlier.check_setup(self)?;
        for mut run in earlier.runs() {
            run.experiments
                .retain(|name| names.contains(&name.as_str()));
            let processor = run
                .processor
                .unwrap_or_else(|| earlier.machine.processor.clone());
            run.processor = Some(processor).filter(|own| *own != self.machine.processor);
            if !run.experiments.is_empty() {
                self.updates.push(run);
            }
        }
        self.take_entries(&mut earlier, names);
        Ok(())
    }

    /// Replaces the entries of the experiments `names` with those of `later`.
    pub fn update(&mut self, mut later: Self, names: &[&str]) -> anyhow::Result<()> {
        self.check_setup(&later)?;
        self.take_entries(&mut later, names);
        for update in &mut self.updates {
            update
                .experiments
                .retain(|name| !names.contains(&name.as_str()));
        }
        self.updates.retain(|update| !update.experiments.is_empty());
        self.updates.push(Update {
            commit: later.machine.commit,
            date: later.date,
            processor: Some(later.machine.processor).filter(|own| *own != self.machine.processor),
            repeats: later.repeats,
            experiments: names.iter().map(ToString::to_string).collect(),
        });
        Ok(())
    }
}

/// A failed attempt's line starts with its experiment.
fn experiment_of(line: &str) -> &str {
    line.split(':').next().unwrap_or_default()
}

/// Replaces the chosen items of `all` with the chosen items of `other`.
fn replace<T>(all: &mut Vec<T>, other: &mut Vec<T>, chosen: impl Fn(&T) -> bool) {
    all.retain(|item| !chosen(item));
    all.extend(other.drain(..).filter(chosen));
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
