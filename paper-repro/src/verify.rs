//! Whether a run did everything it should: every expected run of every series, with counts above zero and no errors. It never judges speed.

use crate::plan::{Experiment, Point};
use crate::record::{Record, Results};

/// Runs that have not been done, of all that there should be.
pub fn missing(experiment: &Experiment, results: &Results, repeats: u32) -> (usize, usize) {
    let done = |point: &Point, repeat| {
        let mut records = results.records.iter();
        records.any(|r| r.repeat == repeat && r.is_of(&point.series, point.x))
    };
    // A figure has all of its details or none.
    let has_details = experiment
        .points
        .iter()
        .any(|point| point.is_detail && done(point, 1));
    let points = experiment
        .points
        .iter()
        .filter(|point| has_details || !point.is_detail);
    points.fold((0, 0), |(missing, all), point| {
        let runs = 1..=point.runs(repeats);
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
                experiment.name(),
                point.series,
                point.x,
                record.repeat
            );
            found.extend(record.fault().map(|fault| format!("{name}: {fault}")));
        }
    }
    found
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::figures::{ALL, Figure};
    use crate::record::Status;
    use crate::record::tests::{record, results};

    pub fn experiment() -> Experiment {
        let point = |x| Point::new("a", x, Box::new(|_| anyhow::bail!("not run here")));
        const FIGURE: Figure = Figure {
            name: "e",
            ..*ALL[0]
        };
        Experiment {
            figure: &FIGURE,
            ours: String::new(),
            points: vec![point(1.0), point(2.0)],
        }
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
        once.points[0].runs_max = 1;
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
