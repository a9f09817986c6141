//! Runs the points that have no record yet.
//!
//! Repeats are an experiment's outer loop and systems the inner one, so that what the machine does over minutes meets all systems alike.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::bail;
use bench::peers::NotInstalled;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Serializer, V2Serializer};
use indicatif::{ProgressBar, ProgressStyle};

use crate::action::Outcome;
use crate::experiments::{Experiment, Point};
use crate::quiet::Quiet;
use crate::record::{Journal, Record, Row, Status};
use crate::systems::Systems;
use crate::verify;

/// In the results folder.
pub const HISTOGRAMS: &str = "histograms";

/// Set by Ctrl-C.
pub static STOP: AtomicBool = AtomicBool::new(false);

/// How much is run.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    /// Runs of each point.
    pub repeats: u32,
    /// No run is begun later than this.
    pub end: Option<Instant>,
    /// Each experiment begins on fresh systems, and each run on processors that are quiet.
    pub apart: bool,
    /// Earlier records were dropped, but for those of failed runs.
    pub again: bool,
}

impl Extent {
    pub fn is_over(&self) -> bool {
        self.end.is_some_and(|end| Instant::now() >= end)
    }
}

/// Runs what is missing, and appends it to the journal. Histograms go to `out/histograms/`.
pub fn run(
    experiments: &[Experiment],
    extent: Extent,
    journal: &mut Journal,
    systems: &mut Systems,
    out: &Path,
) -> anyhow::Result<()> {
    let histograms = out.join(HISTOGRAMS);
    std::fs::create_dir_all(&histograms)?;
    let todo: Vec<Vec<(u32, &Point)>> = experiments
        .iter()
        .map(|experiment| missing(experiment, extent.repeats, journal))
        .collect();
    let seconds = todo.iter().flatten().map(|(_, point)| point.seconds);
    let bar = ProgressBar::new(seconds.sum());
    let style = "{bar:40} {percent} %, {elapsed} passed, {eta} left  {msg}";
    bar.set_style(ProgressStyle::with_template(style)?);
    for (number, (experiment, todo)) in experiments.iter().zip(todo).enumerate() {
        if todo.is_empty() {
            continue;
        }
        bar.suspend(|| {
            let (at, of, runs) = (number + 1, experiments.len(), todo.len());
            eprintln!("{at}/{of} {}: {runs} runs", experiment.name);
        });
        let mut quiet = match experiment.is_figure() {
            true => Quiet::for_figures(),
            false => Quiet::new(),
        };
        let mut todo = VecDeque::from(todo);
        while let Some((repeat, point)) = todo.pop_front() {
            go_on(extent)?;
            if extent.is_over() {
                bar.finish_and_clear();
                return Ok(());
            }
            bar.set_message(format!("{}: {}", experiment.name, point.series));
            let start = Instant::now();
            if extent.apart {
                settle(point, systems, &mut quiet);
            }
            let (mut record, histogram) = run_point(experiment.name, point, repeat, systems);
            record.seconds = start.elapsed().as_secs_f64();
            if STOP.load(Ordering::SeqCst) && record.status != Status::Ok {
                continue;
            }
            if let Status::Failed(why) = &record.status {
                bar.suspend(|| eprintln!("{}, {}: {why}", experiment.name, point.series));
            }
            if let Some(histogram) = histogram {
                save(&histograms, &record, &histogram)?;
            }
            let due = |all: &[Record]| verify::due(experiment, point, extent.repeats, all);
            let before = due(&journal.records);
            journal.append(record)?;
            // The disk was slow: one more run, behind the others.
            for further in before + 1..=due(&journal.records) {
                bar.inc_length(point.seconds);
                todo.push_back((further, point));
            }
            bar.inc(point.seconds);
        }
        if extent.apart {
            systems.stop_all();
        }
    }
    bar.finish_and_clear();
    Ok(())
}

/// Fails after Ctrl-C.
fn go_on(extent: Extent) -> anyhow::Result<()> {
    if STOP.load(Ordering::SeqCst) {
        let without = if extent.again { " without AGAIN=1" } else { "" };
        bail!("interrupted: run the same command{without} to resume");
    }
    Ok(())
}

/// Runs without a record, in their order: repeat by repeat, and last those in place of runs on a slow disk.
pub fn missing<'a>(
    experiment: &'a Experiment,
    repeats: u32,
    journal: &Journal,
) -> Vec<(u32, &'a Point)> {
    let due = |point: &Point| verify::due(experiment, point, repeats, &journal.records);
    let points = in_order(experiment).into_iter();
    let points: Vec<(&Point, u32)> = points.map(|point| (point, due(point))).collect();
    let most = points.iter().map(|(_, runs)| *runs).max().unwrap_or(0);
    let mut found = Vec::new();
    for repeat in 1..=most {
        for (point, runs) in &points {
            let done = journal.has(experiment.name, &point.series, point.x, repeat);
            if repeat <= *runs && !done {
                found.push((repeat, *point));
            }
        }
    }
    found
}

/// All series at the first x, then at the next.
fn in_order(experiment: &Experiment) -> Vec<&Point> {
    let mut points: Vec<&Point> = experiment.points.iter().collect();
    points.sort_by(|a, b| a.x.total_cmp(&b.x));
    points
}

/// Waits for what other systems still do. This one is started before: that is work too.
fn settle(point: &Point, systems: &mut Systems, quiet: &mut Quiet) {
    if let Some(load) = &point.load {
        // If it does not start, the run says why.
        let _ = systems.target(&load.system);
    }
    quiet.wait();
}

fn run_point(
    experiment: &str,
    point: &Point,
    repeat: u32,
    systems: &mut Systems,
) -> (Record, Option<Histogram<u64>>) {
    let mut record = Record {
        experiment: experiment.into(),
        series: point.series.clone(),
        x: point.x,
        label: point.label.clone(),
        repeat,
        status: Status::Ok,
        rows: Vec::new(),
        version: String::new(),
        errors: Vec::new(),
        seconds: 0.0,
    };
    let failed = |status| {
        (
            status,
            vec![Row {
                x: point.x,
                ..Row::default()
            }],
        )
    };
    let length = Duration::from_secs(point.seconds);
    let disk = |systems: &Systems| bench::fdatasync::times(systems.folder(), length).ok();
    // A load times the disk itself.
    let before = match point.load {
        Some(_) => None,
        None => disk(systems),
    };
    let mut histogram = None;
    (record.status, record.rows) = match (point.action)(systems) {
        Ok(Outcome {
            mut rows,
            version,
            latency,
            errors,
        }) => {
            record.version = version;
            record.errors = errors;
            histogram = latency;
            // What has no latencies, such as lines of SQL, does not wait for the disk.
            if let (Some(before), Some(_), Some(row)) = (before, &histogram, rows.first_mut()) {
                let after = disk(systems);
                row.fdatasync = after.map(|after| (before.p50, after.p50));
                row.fdatasync_p99 = after.map(|after| (before.p99, after.p99));
            }
            (Status::Ok, rows)
        }
        Err(error) => match error.downcast_ref::<NotInstalled>() {
            Some(missing) => failed(Status::NotInstalled(missing.0.clone())),
            None => failed(Status::Failed(format!("{error:#}"))),
        },
    };
    (record, histogram)
}

fn save(folder: &Path, record: &Record, histogram: &Histogram<u64>) -> anyhow::Result<()> {
    let plain = |text: &str| -> String {
        let keep = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
        text.chars().map(keep).collect()
    };
    let name = format!(
        "{}.{}.{}.{}.hdr",
        record.experiment,
        plain(&record.series),
        record.x,
        record.repeat
    );
    let mut bytes = Vec::new();
    V2Serializer::new()
        .serialize(histogram, &mut bytes)
        .map_err(|error| anyhow::anyhow!("a histogram cannot be written: {error:?}"))?;
    std::fs::write(folder.join(name), bytes)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::record;
    use crate::verify::tests::experiment;

    #[test]
    fn what_was_interrupted_goes_on_with_runs_in_place_of_those_on_a_slow_disk() {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(&folder.path().join("runs.jsonl")).unwrap();
        let experiment = experiment();
        let left = |journal: &Journal| -> Vec<(u32, f64)> {
            let left = missing(&experiment, 2, journal).into_iter();
            left.map(|(repeat, point)| (repeat, point.x)).collect()
        };
        journal.append(record("a", 1.0, 1, 5.0, 900)).unwrap();
        assert_eq!(left(&journal), [(1, 2.0), (2, 1.0), (2, 2.0), (3, 1.0)]);
        for (repeat, x) in left(&journal) {
            journal.append(record("a", x, repeat, 5.0, 100)).unwrap();
        }
        assert!(left(&journal).is_empty());
    }
}
