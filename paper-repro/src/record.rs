//! What one run of one point gave, and all runs of an experiment together.
//!
//! Records are appended to `runs.jsonl` as they come, so an interrupted program goes on where it stopped. CSV files, plots
//! and the report are made from them.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::path::Path;

use anyhow::Context;
pub use bench::plot::Spread;
use bench::{Latency, Processors};
use serde::{Deserialize, Serialize};

use crate::plan::Experiment;

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Ok,
    /// The system is not on this machine; why.
    NotInstalled(String),
    /// What went wrong.
    Failed(String),
}

impl Status {
    pub fn text(&self) -> String {
        match self {
            Self::Ok => "ok".into(),
            Self::NotInstalled(why) => format!("not installed: {why}"),
            Self::Failed(why) => format!("failed: {why}"),
        }
    }
}

/// Operations through a client's cache: so many, and nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Timed {
    pub count: u64,
    pub p50_ns: u64,
    pub p99_ns: u64,
}

/// Operations answered from memory, and those that asked the cluster, also while the cache was filled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cache {
    pub hits: Option<Timed>,
    pub misses: Option<Timed>,
}

/// One line of a CSV file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Row {
    pub x: f64,
    /// Operations counted.
    pub count: u64,
    pub errors: u64,
    /// In the experiment's unit.
    pub value: f64,
    /// Microseconds.
    pub latency: Option<Latency>,
    /// Microseconds by which the generator started operations late.
    #[serde(default)]
    pub start_delay_p99: Option<u64>,
    /// Median microseconds of an fdatasync before and after.
    pub fdatasync: Option<(u64, u64)>,
    /// 99th percentile.
    #[serde(default)]
    pub fdatasync_p99: Option<(u64, u64)>,
    /// Of load generators.
    #[serde(default)]
    pub processors: Option<Processors>,
    /// Of clients that have one.
    #[serde(default)]
    pub cache: Option<Cache>,
    /// Parts of a node's memory that it counts itself, MiB.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory: Vec<(String, f64)>,
    /// Further values of the run, each under a name that ends in its unit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub measures: Vec<(String, f64)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    pub experiment: String,
    pub series: String,
    pub x: f64,
    /// Of `x`, where it is a category.
    pub label: String,
    /// From 1.
    pub repeat: u32,
    pub status: Status,
    /// One, or one per moment of a time line.
    pub rows: Vec<Row>,
    /// What the system says of itself.
    pub version: String,
    /// The first errors, word for word.
    pub errors: Vec<String>,
    /// What the whole run took: waiting for quiet processors, filling tables, warm-up, load and check.
    #[serde(default)]
    pub seconds: f64,
}

impl Record {
    pub fn is_of(&self, series: &str, x: f64) -> bool {
        self.series == series && self.x == x
    }

    /// What went wrong, if something did. That this machine does not have a peer is recorded as such, and no fault.
    pub fn fault(&self) -> Option<String> {
        let sum = |of: fn(&Row) -> u64| self.rows.iter().map(of).sum::<u64>();
        let errors = sum(|row| row.errors);
        match &self.status {
            Status::NotInstalled(_) => None,
            Status::Failed(why) => Some(why.clone()),
            Status::Ok if errors > 0 => {
                Some(format!("{errors} errors: {}", self.errors.join("; ")))
            }
            Status::Ok if sum(|row| row.count) == 0 => Some("nothing was counted".into()),
            Status::Ok => None,
        }
    }
}

/// What is plotted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    Value,
    P50,
    P99,
    StartDelayP99,
    /// Microseconds of processor time per operation.
    Cpu,
    /// One of [`Row::measures`].
    Named(&'static str),
}

impl Metric {
    pub fn of(self, row: &Row) -> Option<f64> {
        match self {
            Self::Value => Some(row.value),
            Self::P50 => row.latency.map(|l| l.p50 as f64),
            Self::P99 => row.latency.map(|l| l.p99 as f64),
            Self::StartDelayP99 => row.start_delay_p99.map(|us| us as f64),
            Self::Cpu => {
                let threads = &row.processors.as_ref()?.threads;
                Some(threads.iter().map(|thread| thread.run_us).sum())
            }
            Self::Named(name) => {
                let (_, value) = row.measures.iter().find(|(other, _)| other == name)?;
                Some(*value)
            }
        }
    }
}

/// All records of one experiment.
#[derive(Default)]
pub struct Results {
    /// The last of each run.
    pub records: Vec<Record>,
    /// Attempts in which something went wrong, and whose run was done again.
    pub before: Vec<Record>,
    /// What their values count.
    pub unit: &'static str,
}

impl Results {
    pub fn of(experiment: &Experiment, all: &[Record]) -> Self {
        let own = all.iter().filter(|r| r.experiment == experiment.name());
        let mut results = Self {
            unit: experiment.figure.unit,
            ..Self::default()
        };
        for record in own {
            let same = |r: &Record| r.repeat == record.repeat && r.is_of(&record.series, record.x);
            match results.records.iter_mut().find(|r| same(r)) {
                Some(last) => results.before.push(std::mem::replace(last, record.clone())),
                None => results.records.push(record.clone()),
            }
        }
        results
    }

    /// The least and the most runs that count for a point; none where nothing was measured.
    pub fn runs(&self) -> Option<(usize, usize)> {
        let mut counts: Vec<((&str, u64), usize)> = Vec::new();
        let series = self.series().into_iter();
        for record in series.flat_map(|series| self.counting(series)) {
            let point = (record.series.as_str(), record.x.to_bits());
            match counts.iter_mut().find(|(known, _)| *known == point) {
                Some((_, count)) => *count += 1,
                None => counts.push((point, 1)),
            }
        }
        let counts = || counts.iter().map(|(_, count)| *count);
        counts().min().zip(counts().max())
    }

    /// Seconds that all runs took.
    pub fn seconds(&self) -> f64 {
        self.records.iter().map(|record| record.seconds).sum()
    }

    /// Series in the order of their first record.
    pub fn series(&self) -> Vec<&str> {
        let mut names: Vec<&str> = Vec::new();
        for record in &self.records {
            if !names.contains(&record.series.as_str()) {
                names.push(&record.series);
            }
        }
        names
    }

    /// The records of a series whose runs did not fail.
    pub fn counting(&self, series: &str) -> Vec<&Record> {
        let ok = |r: &&Record| r.series == series && r.status == Status::Ok;
        self.records.iter().filter(ok).collect()
    }

    /// Median and spread over the repeats at each x, in the order of x.
    pub fn spreads(&self, series: &str, metric: Metric) -> Vec<(f64, Spread)> {
        let rows = self
            .counting(series)
            .into_iter()
            .flat_map(|record| &record.rows);
        let mut values: Vec<(f64, f64)> = rows
            .filter_map(|row| Some((row.x, metric.of(row)?)))
            .collect();
        values.sort_by(|a, b| a.0.total_cmp(&b.0));
        let spread =
            |at: &[(f64, f64)]| Some((at[0].0, Spread::of(at.iter().map(|v| v.1).collect())?));
        values
            .chunk_by(|a, b| a.0 == b.0)
            .filter_map(spread)
            .collect()
    }

    pub fn at(&self, series: &str, x: f64, metric: Metric) -> Option<Spread> {
        let all = self.spreads(series, metric);
        all.into_iter().find(|(at, _)| *at == x).map(|(_, s)| s)
    }

    /// The largest median of a series, and where it is.
    pub fn best_at(&self, series: &str, metric: Metric) -> Option<(f64, Spread)> {
        let all = self.spreads(series, metric).into_iter();
        all.max_by(|a, b| a.1.median.total_cmp(&b.1.median))
    }

    /// What the processors did in the run in the middle of those of a series at x.
    pub fn processors(&self, series: &str, x: f64) -> Option<&Processors> {
        let rows = self
            .counting(series)
            .into_iter()
            .flat_map(|record| &record.rows);
        let mut rows: Vec<&Row> = rows.filter(|row| row.x == x).collect();
        rows.sort_by(|a, b| a.value.total_cmp(&b.value));
        rows.get(rows.len() / 2)?.processors.as_ref()
    }

    /// Why a series has no numbers, if it has none.
    pub fn missing(&self, series: &str) -> Option<String> {
        let of = |r: &&Record| r.series == series;
        let mut all = self.records.iter().filter(of);
        if all.clone().any(|r| r.status == Status::Ok) {
            return None;
        }
        let first = all.next();
        Some(first.map_or("not measured".into(), |r| r.status.text()))
    }
}

/// The records of a results folder: those there, and appending.
pub struct Journal {
    file: File,
    pub records: Vec<Record>,
}

impl Journal {
    /// A last line that was cut off by a crash is dropped: its point is measured again. What is whole stays as it was
    /// written.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let mut file = OpenOptions::new()
            .create(true)
            .read(true)
            .append(true)
            .open(path)?;
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        let (mut records, mut whole) = (Vec::new(), 0);
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let Ok(record) = serde_json::from_slice(line) else {
                break;
            };
            if !line.ends_with(b"\n") {
                break;
            }
            records.push(record);
            whole += line.len();
        }
        file.set_len(whole as u64)
            .with_context(|| format!("writing {}", path.display()))?;
        Ok(Self { file, records })
    }

    /// Whether a run is done: one in which something went wrong stays in the journal, but is done again.
    pub fn has(&self, experiment: &str, series: &str, x: f64, repeat: u32) -> bool {
        let of =
            |r: &&Record| r.experiment == experiment && r.repeat == repeat && r.is_of(series, x);
        let mut attempts = self.records.iter().filter(of);
        attempts.any(|r| r.fault().is_none())
    }

    pub fn append(&mut self, record: Record) -> anyhow::Result<()> {
        let line = serde_json::to_string(&record)? + "\n";
        self.file.write_all(line.as_bytes())?;
        self.records.push(record);
        Ok(())
    }

    /// Forgets the other records: their points are measured again.
    pub fn keep(self, path: &Path, kept: impl Fn(&Record) -> bool) -> anyhow::Result<Self> {
        if self.records.iter().all(&kept) {
            return Ok(self);
        }
        // Line by line, as they were written: a number need not be written as it was read.
        let text = std::fs::read_to_string(path)?;
        let lines = text.lines().zip(&self.records);
        let text: String = lines
            .filter(|(_, record)| kept(record))
            .flat_map(|(line, _)| [line, "\n"])
            .collect();
        let new = path.with_extension("new");
        std::fs::write(&new, text)?;
        std::fs::rename(&new, path).with_context(|| format!("writing {}", path.display()))?;
        Self::open(path)
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::verify::tests::experiment;

    pub fn record(series: &str, x: f64, repeat: u32, value: f64, fdatasync: u64) -> Record {
        Record {
            experiment: "e".into(),
            series: series.into(),
            x,
            label: x.to_string(),
            repeat,
            status: Status::Ok,
            rows: vec![Row {
                x,
                count: 10,
                value,
                fdatasync: Some((fdatasync, 100)),
                fdatasync_p99: None,
                start_delay_p99: None,
                ..Row::default()
            }],
            version: "1".into(),
            errors: Vec::new(),
            seconds: 1.5,
        }
    }

    /// Threads by name, each with its microseconds per operation.
    pub fn processors(threads: &[(&str, f64)]) -> Processors {
        let thread = |(name, run_us): &(&str, f64)| bench::Thread {
            name: name.to_string(),
            run_us: *run_us,
            wait_us: 0.0,
            turns: 0.0,
        };
        Processors {
            busy: 0.5,
            stolen: 0.0,
            threads: threads.iter().map(thread).collect(),
        }
    }

    pub fn results(records: Vec<Record>) -> Results {
        Results {
            records,
            ..Results::default()
        }
    }

    #[test]
    fn every_run_counts_however_slow_the_disk_was() {
        let runs = [
            (1.0, 5.0, 100),
            (1.0, 1.0, 100),
            (1.0, 9.0, 900),
            (2.0, 7.0, 900),
        ];
        let results = results(
            runs.map(|(x, value, disk)| record("a", x, 1, value, disk))
                .into(),
        );
        let spread = results.at("a", 1.0, Metric::Value).unwrap();
        assert_eq!(
            (spread.median, spread.min, spread.max, spread.runs),
            (5.0, 1.0, 9.0, 3)
        );
        assert_eq!(results.best_at("a", Metric::Value).unwrap().1.median, 7.0);
        assert_eq!(results.runs(), Some((1, 3)));
    }

    #[test]
    fn a_journal_goes_on_behind_the_last_whole_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("runs.jsonl");
        let mut journal = Journal::open(&path).unwrap();
        journal.append(record("a", 1.0, 1, 5.0, 1)).unwrap();
        journal.append(record("a", 1.0, 2, 6.0, 1)).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, &text[..text.len() - 20]).unwrap();
        let mut journal = Journal::open(&path).unwrap();
        assert!(journal.has("e", "a", 1.0, 1) && !journal.has("e", "a", 1.0, 2));
        journal.append(record("a", 1.0, 2, 6.0, 1)).unwrap();
        assert_eq!(Journal::open(&path).unwrap().records.len(), 2);
        let journal = Journal::open(&path).unwrap();
        let journal = journal.keep(&path, |r| r.experiment != "e").unwrap();
        assert!(journal.records.is_empty());
        assert!(Journal::open(&path).unwrap().records.is_empty());
    }

    #[test]
    fn a_run_that_failed_is_done_again_and_not_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(&folder.path().join("runs.jsonl")).unwrap();
        let good = || record("a", 1.0, 1, 5.0, 1);
        let (mut failed, mut errors) = (good(), good());
        failed.status = Status::Failed("a task is lost".into());
        errors.rows[0].errors = 1;
        for wrong in [failed, errors] {
            journal.append(wrong).unwrap();
            assert!(!journal.has("e", "a", 1.0, 1));
        }
        journal.append(good()).unwrap();
        assert!(journal.has("e", "a", 1.0, 1));
        let results = Results::of(&experiment(), &journal.records);
        assert_eq!(results.records, [good()]);
        let told: Vec<_> = results.before.iter().filter_map(Record::fault).collect();
        assert_eq!(told, ["a task is lost", "1 errors: "]);
    }

    /// Numbers read from text are not always written as they were.
    #[test]
    fn a_journal_that_is_opened_stays_as_it_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("runs.jsonl");
        let mut journal = Journal::open(&path).unwrap();
        for number in 1..=20_000_u32 {
            let rate = f64::from(number) * 1_234.567 / 1.000_321;
            journal.append(record("a", 1.0, number, rate, 1)).unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap();
        Journal::open(&path).unwrap();
        assert!(std::fs::read_to_string(&path).unwrap() == written);
    }
}
