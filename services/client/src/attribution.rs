//! The settings that tell provenance for which job, workflow or mount a connection acts.
//!
//! They travel in the startup parameter `options`, which libpq takes from `PGOPTIONS`.

use crate::login::options::select;

/// The environment variable from which libpq and [`Login`](crate::Login) take the settings.
pub const VARIABLE: &str = "PGOPTIONS";

const JOB: &str = "dbos.job";
/// Any server accepts a setting with this prefix.
pub const TASK_INDEX: &str = "dbos_task.index";
/// A connection that lost this setting would write to the trunk, so it travels with the others.
const BRANCH: &str = "dbos.branch";
/// It decides whether a connection may write, so it travels too.
const READ_ONLY: &str = "default_transaction_read_only";
const SETTINGS: [&str; 6] = [
    JOB,
    TASK_INDEX,
    "dbos.workflow",
    "dbos.mount",
    BRANCH,
    READ_ONLY,
];

/// A job's pool and id.
pub type Job = (i32, i64);

/// A worker's runner takes the name `j:POOL/ID` while it runs a task. All processes of the task descend
/// from it, so a mount can find the job of its caller.
pub const RUNNER_PREFIX: &str = "j:";
/// Linux cuts a longer name.
const NAME_BYTES_MAX: usize = 15;

/// The name of a runner whose task has these `options`. It is the bare prefix if they have no job, or if
/// that does not fit.
pub fn runner_name(options: &str) -> String {
    let own = select(options, |name| name == JOB);
    let job = own.rsplit_once('=').map(|(_, job)| job);
    let job = job.filter(|job| RUNNER_PREFIX.len() + job.len() <= NAME_BYTES_MAX);
    format!("{RUNNER_PREFIX}{}", job.unwrap_or_default())
}

/// Undoes [`runner_name`].
pub fn job_of_runner(name: &str) -> Option<Job> {
    let (pool, id) = name.strip_prefix(RUNNER_PREFIX)?.split_once('/')?;
    pool.parse().ok().zip(id.parse().ok())
}

/// `options` with this job in place of any other, and without a task.
pub fn with_job(options: &str, pool: i32, job_id: i64) -> String {
    let others = select(options, |name| ![JOB, TASK_INDEX].contains(&name));
    format!("{others} -c {JOB}={pool}/{job_id}")
        .trim_start()
        .to_owned()
}

/// As [`with_job`], for one task of the job.
pub fn with_task(options: &str, job: Job, task_index: i64) -> String {
    format!(
        "{} -c {TASK_INDEX}={task_index}",
        with_job(options, job.0, job.1)
    )
}

/// `options` without its job, its task and its branch, or `None` if nothing else is left.
pub fn without_job(options: &str) -> Option<String> {
    let rest = select(options, |name| ![JOB, TASK_INDEX, BRANCH].contains(&name));
    Some(rest).filter(|rest| !rest.is_empty())
}

/// The part of `PGOPTIONS` that applies even if a connection string has its own `options`.
pub(crate) fn of(options: &str) -> String {
    select(options, |name| SETTINGS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_replaces_the_earlier_one_and_keeps_the_other_options() {
        for (options, others) in [
            ("", ""),
            ("-c dbos.job=0/1", ""),
            ("--DBOS.job=0/1  -cdbos.job=a\\ b -c a=1", "-c a=1 "),
            ("-c a=x\\ -cdbos.job=1 -e", "-c a=x\\ -cdbos.job=1 -e "),
            ("-c dbos.jobs=1\\", "-c dbos.jobs=1 "),
        ] {
            assert_eq!(with_job(options, 2, 7), format!("{others}-c dbos.job=2/7"));
        }
    }

    #[test]
    fn a_runner_has_its_whole_job_in_its_name_or_none() {
        let named = |id| job_of_runner(&runner_name(&with_job("-c a=1", 0, id)));
        assert_eq!(named(99_999_999_999), Some((0, 99_999_999_999)));
        assert_eq!(named(100_000_000_000), None);
        assert_eq!(runner_name("-c a=0/1"), RUNNER_PREFIX);
    }

    #[test]
    fn only_these_settings_are_passed_on() {
        let options = "-c search_path=x --dbos.workflow=é\\ b -c dbos.session=1 -c dbos.job=0/1 -c";
        assert_eq!(of(options), "--dbos.workflow=é\\ b -c dbos.job=0/1");
    }
}
