//! The statistics of one policy's replay.

use serde::Serialize;

use super::replay::Settings;
use super::swf::Trace;

#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    #[serde(flatten)]
    pub settings: Settings,
    pub jobs: usize,
    pub skipped: usize,
    pub cpus: i32,
    /// The mean of max(1, (wait + run) / max(run, 10 s)).
    pub bounded_slowdown: f64,
    /// The same mean over each third of the jobs, in the order of submission.
    pub bounded_slowdown_by_third: Vec<f64>,
    pub mean_wait_s: f64,
    pub p50_wait_s: i64,
    pub p90_wait_s: i64,
    pub p99_wait_s: i64,
    pub max_wait_s: i64,
    /// The busy fraction of all processors, from the first submission to the last end.
    pub utilisation: f64,
    /// In the order of the trace's jobs.
    #[serde(skip)]
    pub(super) waits_s: Vec<i64>,
}

impl Outcome {
    /// `waits_s` has one wait for each job of the trace, which has at least one.
    pub(super) fn new(trace: &Trace, settings: &Settings, waits_s: Vec<i64>) -> Self {
        let jobs = || trace.jobs.iter().zip(&waits_s);
        let slowdowns: Vec<f64> = jobs()
            .map(|(job, wait)| job.bounded_slowdown(*wait))
            .collect();
        let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
        let thirds = slowdowns.chunks(waits_s.len().div_ceil(3));
        let ends = jobs().map(|(job, wait)| job.submit_s + wait + job.run_s);
        let span_s = ends.max().unwrap_or(0) - trace.jobs[0].submit_s;
        let work = jobs().map(|(job, _)| f64::from(job.cpus) * job.run_s as f64);
        let percentiles = percentiles(&waits_s);
        Self {
            settings: settings.clone(),
            jobs: waits_s.len(),
            skipped: trace.skipped,
            cpus: trace.cpus,
            bounded_slowdown: mean(&slowdowns),
            bounded_slowdown_by_third: thirds.map(mean).collect(),
            mean_wait_s: waits_s.iter().sum::<i64>() as f64 / waits_s.len() as f64,
            p50_wait_s: percentiles[50],
            p90_wait_s: percentiles[90],
            p99_wait_s: percentiles[99],
            max_wait_s: percentiles[100],
            utilisation: work.sum::<f64>() / (f64::from(trace.cpus) * span_s as f64),
            waits_s,
        }
    }
}

/// The percentiles 0 to 100 by nearest rank, which is the rule of SQL's `percentile_disc`.
pub(super) fn percentiles(values: &[i64]) -> [i64; 101] {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    std::array::from_fn(|percent| sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_value_of_the_nearest_rank() {
        let chosen = |values: &[i64]| [0, 50, 90, 99, 100].map(|at| percentiles(values)[at]);
        assert_eq!(
            chosen(&Vec::from_iter((1..=200).rev())),
            [1, 100, 180, 198, 200]
        );
        assert_eq!(chosen(&[30, 10, 20]), [10, 20, 30, 30, 30]);
        assert_eq!(chosen(&[7]), [7; 5]);
    }
}
