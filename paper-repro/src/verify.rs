//! Whether a run did everything it should: every expected run of every series, with counts above zero and no errors. It never judges speed.

use crate::experiments::{Experiment, Point};
use crate::record::{Record, Results};

/// Further runs of a point at most.
const MORE: u32 = 3;

/// Runs that a point should have: medians leave out those on a slow disk, so each of these has another one in its place.
pub fn due(experiment: &Experiment, point: &Point, repeats: u32, records: &[Record]) -> u32 {
    let runs = point.runs(repeats);
    let (mut slow, mut begun) = (0, 0);
    for record in records {
        if record.experiment == experiment.name && record.is_of(&point.series, point.x) {
            slow += u32::from(record.slow_disk() && record.fault().is_none());
            begun = begun.max(record.repeat);
        }
    }
    // What is run once has no median.
    let replaced = runs > 1 && !experiment.is_figure();
    let more = if replaced { slow.min(MORE) } else { 0 };
    // A further run that failed is done again, even if those that it was for are forgotten.
    begun.max(runs + more)
}

/// Runs that have not been done, of all that there should be.
pub fn missing(experiment: &Experiment, results: &Results, repeats: u32) -> (usize, usize) {
    let done = |point: &Point, repeat| {
        let mut records = results.records.iter();
        records.any(|r| r.repeat == repeat && r.is_of(&point.series, point.x))
    };
    let points = experiment.points.iter();
    points.fold((0, 0), |(missing, all), point| {
        let runs = 1..=due(experiment, point, repeats, &results.records);
        let left = runs.clone().filter(|repeat| !done(point, *repeat));
        (missing + left.count(), all + runs.count())
    })
}

/// What went wrong in the runs that were done, one line each; empty if nothing did.
pub fn faults(experiment: &Experiment, results: &Results) -> Vec<String> {
    told(experiment, &results.records)
}

/// The same of attempts whose runs were done again.
pub fn before(experiment: &Experiment, results: &Results) -> Vec<String> {
    told(experiment, &results.before)
}

fn told(experiment: &Experiment, records: &[Record]) -> Vec<String> {
    let mut found = Vec::new();
    for point in &experiment.points {
        let of = |r: &&Record| r.is_of(&point.series, point.x);
        for record in records.iter().filter(of) {
            let name = format!(
                "{}: {} at {} (run {})",
                experiment.name, point.series, point.x, record.repeat
            );
            found.extend(record.fault().map(|fault| format!("{name}: {fault}")));
        }
    }
    found
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::experiments::{Axis, AxisKind};
    use crate::record::Status;
    use crate::record::tests::{record, results};

    pub fn experiment() -> Experiment {
        let point = |x| Point::new("a", x, Box::new(|_| anyhow::bail!("not run here")));
        Experiment {
            name: "e",
            title: "",
            claim: "",
            papers: "",
            ours: String::new(),
            differ: "",
            unit: "",
            x: Axis {
                label: "",
                kind: AxisKind::Linear,
            },
            charts: Vec::new(),
            points: vec![point(1.0), point(2.0)],
            conclude: |_| Vec::new(),
        }
    }

    #[test]
    fn a_run_on_a_slow_disk_has_another_one_in_its_place() {
        let runs = |slow: u32, all: u32| -> Vec<Record> {
            let disk = |repeat| if repeat <= slow { 900 } else { 100 };
            let run = |repeat| record("a", 1.0, repeat, 5.0, disk(repeat));
            (1..=all).map(run).collect()
        };
        let experiment = experiment();
        let due = |repeats, records: &[Record]| {
            let point = &experiment.points[0];
            super::due(&experiment, point, repeats, records)
        };
        assert_eq!(due(5, &[]), 5);
        assert_eq!(due(5, &runs(0, 5)), 5);
        assert_eq!(due(5, &runs(2, 5)), 7);
        assert_eq!(due(5, &runs(2, 7)), 7);
        assert_eq!(due(5, &runs(8, 8)), 8, "not for ever");
        assert_eq!(due(1, &runs(1, 1)), 1, "no median");
        let mut failed = runs(0, 6).split_off(5);
        failed[0].status = Status::Failed("why".into());
        assert_eq!(due(5, &failed), 6);
        let told = missing(&experiment, &results(runs(2, 5)), 5);
        assert_eq!(told, (7, 12), "two of one point, five of the other");
    }

    #[test]
    fn what_is_missing_failed_or_empty_is_found() {
        let good = || vec![record("a", 1.0, 1, 5.0, 1), record("a", 2.0, 1, 5.0, 1)];
        let check = |records| faults(&experiment(), &results(records));
        assert!(check(good()).is_empty());
        let left = |records, repeats| missing(&experiment(), &results(records), repeats);
        assert_eq!(left(good(), 1), (0, 2));
        assert_eq!(left(good()[..1].to_vec(), 1), (1, 2), "a missing series");
        let mut half = good();
        half.push(record("a", 1.0, 2, 5.0, 1));
        assert_eq!(left(half, 2), (1, 4), "half a repeat");
        assert_eq!(left(Vec::new(), 5), (10, 10), "no repeat at all");
        let mut once = experiment();
        once.points[0].once = true;
        assert_eq!(
            missing(&once, &results(good()), 5),
            (4, 6),
            "a point that is run once"
        );
        let mut empty = good();
        empty[1].rows[0].count = 0;
        assert_eq!(check(empty).len(), 1, "nothing counted");
        let mut errors = good();
        errors[0].rows[0].errors = 2;
        assert_eq!(check(errors).len(), 1, "errors in a run");
        let mut failed = good();
        failed[0].status = Status::Failed("why".into());
        assert_eq!(check(failed.clone()), ["e: a at 1 (run 1): why"]);
        failed.extend(good());
        let again = Results::of(&experiment(), &failed);
        assert!(faults(&experiment(), &again).is_empty());
        assert_eq!(
            before(&experiment(), &again),
            ["e: a at 1 (run 1): why"],
            "it is told though it was done again"
        );
        let mut missing = good();
        missing[0].status = Status::NotInstalled("no program".into());
        missing[0].rows[0].count = 0;
        assert!(
            check(missing).is_empty(),
            "a peer that is not there is no fault"
        );
    }
}
