//! Runs the points that have no record yet.
//!
//! Repeats are an experiment's outer loop and systems the inner one, so that what the machine does over minutes meets all systems alike.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::bail;
use bench::peers::NotInstalled;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Serializer, V2Serializer};
use indicatif::{ProgressBar, ProgressStyle};

use crate::action::Outcome;
use crate::figures::Figure;
use crate::plan::{Experiment, Point};
use crate::quiet::Quiet;
use crate::record::{Journal, Record, Row, Status};
use crate::systems::Systems;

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
/// `base` has the clusters of the base binary.
pub fn run(
    experiments: &[Experiment],
    extent: Extent,
    journal: &mut Journal,
    systems: &mut Systems,
    mut base: Option<Systems>,
    out: &Path,
) -> anyhow::Result<()> {
    let histograms = out.join(HISTOGRAMS);
    std::fs::create_dir_all(&histograms)?;
    let todo: Vec<Vec<(u32, &Point)>> = experiments
        .iter()
        .map(|experiment| missing(experiment, extent.repeats, journal))
        .collect();
    let planned_ms = |point: &Point| point.planned.as_millis() as u64;
    let bar = ProgressBar::new(
        todo.iter()
            .flatten()
            .map(|(_, point)| planned_ms(point))
            .sum(),
    );
    let style = "{bar:40} {percent} %, {elapsed} passed, {eta} left  {msg}";
    bar.set_style(ProgressStyle::with_template(style)?);
    for (number, (experiment, todo)) in experiments.iter().zip(todo).enumerate() {
        if todo.is_empty() {
            continue;
        }
        bar.suspend(|| {
            let (at, of, runs) = (number + 1, experiments.len(), todo.len());
            eprintln!("{at}/{of} {}: {runs} runs", experiment.name());
        });
        let mut quiet = Quiet::new();
        for (repeat, point) in todo {
            go_on(extent)?;
            if extent.is_over() {
                bar.finish_and_clear();
                return Ok(());
            }
            let name = format!("{}, {}, {}", experiment.name(), point.series, point.label);
            bar.set_message(name.clone());
            let start = Instant::now();
            let systems = systems_of(point, systems, base.as_mut());
            if extent.apart {
                settle(point, systems, &mut quiet);
            }
            let (mut record, histogram) = run_point(experiment.figure, point, repeat, systems);
            record.seconds = start.elapsed().as_secs_f64();
            if STOP.load(Ordering::SeqCst) && record.status != Status::Ok {
                continue;
            }
            if let Status::Failed(why) = &record.status {
                bar.suspend(|| eprintln!("{name}: {why}"));
            } else if bar.is_hidden() {
                // Without a terminal there is no bar.
                eprintln!("{name}: run {repeat} ended after {:.1} s", record.seconds);
            }
            if let Some(histogram) = histogram {
                save(&histograms, &record, &histogram)?;
            }
            journal.append(record)?;
            bar.inc(planned_ms(point));
        }
        if extent.apart {
            systems.stop_all();
            base.iter_mut().for_each(Systems::stop_all);
        }
    }
    bar.finish_and_clear();
    Ok(())
}

/// The systems of the point's binary. If the point runs alone, all other systems are silenced.
fn systems_of<'a>(
    point: &Point,
    own: &'a mut Systems,
    base: Option<&'a mut Systems>,
) -> &'a mut Systems {
    let (used, unused) = match base {
        Some(base) if point.is_of_base() => (base, Some(own)),
        base => (own, base),
    };
    if let Some(system) = &point.alone {
        used.silence_all_but(Some(system));
        if let Some(unused) = unused {
            unused.silence_all_but(None);
        }
    }
    used
}

/// Fails after Ctrl-C.
fn go_on(extent: Extent) -> anyhow::Result<()> {
    if STOP.load(Ordering::SeqCst) {
        let without = if extent.again { " without AGAIN=1" } else { "" };
        bail!("interrupted: run the same command{without} to resume");
    }
    Ok(())
}

/// The runs without a record. Each repeat runs all series at one x before the next x. Every other
/// repeat reverses the series, so that none always follows the same one.
pub fn missing<'a>(
    experiment: &'a Experiment,
    repeats: u32,
    journal: &Journal,
) -> Vec<(u32, &'a Point)> {
    let mut found = Vec::new();
    for repeat in 1..=repeats {
        let mut points: Vec<&Point> = experiment.points.iter().collect();
        if repeat.is_multiple_of(2) {
            points.reverse();
        }
        points.sort_by(|a, b| a.x.total_cmp(&b.x));
        points.retain(|point| {
            let done = journal.has(experiment.name(), &point.series, point.x, repeat);
            repeat <= point.runs(repeats) && !done
        });
        found.extend(points.into_iter().map(|point| (repeat, point)));
    }
    found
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
    figure: &Figure,
    point: &Point,
    repeat: u32,
    systems: &mut Systems,
) -> (Record, Option<Histogram<u64>>) {
    let mut record = Record {
        experiment: figure.name.into(),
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
    let length = point.planned.max(Duration::from_secs(1));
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
            let timed = latency.is_some() || rows.iter().any(|row| row.latency.is_some());
            histogram = latency;
            // A count of lines, for example, does not depend on the disk.
            let before = before.filter(|_| timed || figure.is_durable);
            if let Some((before, row)) = before.zip(rows.first_mut()) {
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
    fn an_interrupted_run_resumes_and_the_series_alternate() {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(&folder.path().join("runs.jsonl")).unwrap();
        let mut experiment = experiment();
        experiment
            .points
            .push(Point::new("b", 1.0, Box::new(|_| bail!("not run here"))));
        let left = |journal: &Journal| -> Vec<(u32, &str, f64)> {
            let left = missing(&experiment, 2, journal).into_iter();
            left.map(|(repeat, point)| (repeat, point.series.as_str(), point.x))
                .collect()
        };
        journal.append(record("a", 1.0, 1, 5.0, 900)).unwrap();
        let expected = [
            (1, "b", 1.0),
            (1, "a", 2.0),
            (2, "b", 1.0),
            (2, "a", 1.0),
            (2, "a", 2.0),
        ];
        assert_eq!(left(&journal), expected);
        for (repeat, series, x) in expected {
            journal.append(record(series, x, repeat, 5.0, 100)).unwrap();
        }
        assert!(left(&journal).is_empty());
    }
}
