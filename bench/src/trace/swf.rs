//! The Standard Workload Format of the Parallel Workloads Archive.

use anyhow::{Context, bail, ensure};

/// Times above this many seconds, about 30 years, are refused.
const SECONDS_MAX: f64 = 1e9;
const CPUS_MAX: f64 = 1e6;
/// Shorter jobs count as this long in the bounded slowdown.
const SLOWDOWN_BOUND_S: i64 = 10;

#[derive(Clone, Debug, PartialEq)]
pub struct Job {
    /// The number in the trace. It need not be unique.
    pub number: i64,
    pub submit_s: i64,
    /// Cut at the estimate, where the scheduler would have killed the job.
    pub run_s: i64,
    pub cpus: i32,
    pub estimate_s: i64,
    pub user: i64,
    pub program: i64,
}

impl Job {
    /// The run time that the scheduler expects: the true one if `exact`, or else the user's estimate.
    pub fn time_limit_s(&self, exact: bool) -> i64 {
        if exact { self.run_s } else { self.estimate_s }
    }

    pub fn bounded_slowdown(&self, wait_s: i64) -> f64 {
        ((wait_s + self.run_s) as f64 / self.run_s.max(SLOWDOWN_BOUND_S) as f64).max(1.0)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Trace {
    /// `MaxProcs` of the header, or the size of the largest job.
    pub cpus: i32,
    /// In the order of submission.
    pub jobs: Vec<Job>,
    /// Records without a positive run time, size and estimate, or larger than the machine.
    pub skipped: usize,
}

impl Trace {
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let (mut jobs, mut records, mut cpus) = (Vec::new(), 0, None);
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        for (index, line) in text.split(['\n', '\r']).map(str::trim).enumerate() {
            if let Some(comment) = line.strip_prefix(';') {
                let declared = comment.trim().strip_prefix("MaxProcs:");
                cpus = cpus.or(declared.and_then(|number| number.trim().parse().ok()));
            } else if !line.is_empty() {
                records += 1;
                jobs.extend(record(line).with_context(|| format!("line {}", index + 1))?);
            }
        }
        let largest = jobs.iter().map(|job| job.cpus).max();
        let cpus = cpus.filter(|cpus| *cpus > 0).or(largest).unwrap_or(0);
        jobs.retain(|job| job.cpus <= cpus);
        ensure!(
            !jobs.is_empty(),
            "no job has a positive run time, size and estimate"
        );
        jobs.sort_by_key(|job| job.submit_s);
        Ok(Self {
            cpus,
            skipped: records - jobs.len(),
            jobs,
        })
    }
}

fn record(line: &str) -> anyhow::Result<Option<Job>> {
    let number = |word: &str| match word.parse::<f64>() {
        Ok(number) if number.is_finite() => Ok(number),
        _ => bail!("{word:?} is not a number"),
    };
    let fields = line.split_whitespace().map(number);
    let fields: Vec<f64> = fields.collect::<anyhow::Result<_>>()?;
    ensure!(
        fields.len() == 18,
        "a record has 18 fields, but this one has {}",
        fields.len()
    );
    let (submit, run, estimate) = (fields[1], fields[3], fields[8]);
    let cpus = if fields[7] > 0.0 {
        fields[7]
    } else {
        fields[4]
    };
    ensure!(
        (0.0..=4.0 * SECONDS_MAX).contains(&submit) && estimate <= SECONDS_MAX && cpus <= CPUS_MAX,
        "the submit time, the estimate or the size is out of range"
    );
    Ok((run > 0.0 && cpus > 0.0 && estimate > 0.0).then(|| Job {
        number: fields[0] as i64,
        submit_s: submit as i64,
        run_s: run.min(estimate).ceil() as i64,
        cpus: cpus.ceil() as i32,
        estimate_s: estimate.ceil() as i64,
        user: fields[11] as i64,
        program: fields[13] as i64,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "; MaxProcs: 8\n\
        2 50 0 900 3 -1 -1 4 600 -1 1 7 1 -1 -1 -1 -1 -1\n\
        1 10 0 20 2 -1 -1 -1 60 -1 1 3 1 5 -1 -1 -1 -1\n\
        3 60 0 0 2 -1 -1 2 60 -1 1 3 1 -1 -1 -1 -1 -1\n";

    #[test]
    fn jobs_are_filtered_cut_and_sorted() {
        let trace = Trace::parse(TRACE).unwrap();
        assert_eq!((trace.cpus, trace.skipped), (8, 1));
        let jobs = trace.jobs.iter().map(|j| (j.submit_s, j.run_s, j.cpus));
        assert_eq!(Vec::from_iter(jobs), [(10, 20, 2), (50, 600, 4)]);
        let saved_on_windows = format!("\u{feff}{}", TRACE.replace('\n', "\r\n"));
        assert_eq!(Trace::parse(&saved_on_windows).unwrap(), trace);
    }

    #[test]
    fn a_bad_record_is_named_by_its_line() {
        let error = Trace::parse(&format!("{TRACE}4 70 0\n")).unwrap_err();
        assert!(format!("{error:#}").starts_with("line 5: a record has 18 fields"));
        assert!(Trace::parse("; only a comment").is_err());
    }
}
