//! Refuses a job whose launch options a worker of release 0.1 would ignore.
//!
//! Such a worker would empty a log that the job appends to, give it no input, or misread its script.

use scheduler::jobs::Jobs;
use scheduler::jobs::variables::{APPEND, INPUT, LATIN1, OPEN_MODE, SCRIPT};

use super::failure;
use super::spec::Spec;
use crate::exit::{Failure, Result};

/// Those workers report no Unix user. The column is missing until the scheduler has migrated.
const OLD_WORKER: &str = "SELECT w.name FROM sched.worker w \
    WHERE w.pool = $1 AND w.state = 'ready' AND to_jsonb(w)->>'unix_user' IS NULL LIMIT 1";

pub async fn check(jobs: &Jobs, spec: &Spec) -> Result<()> {
    let env = spec.0.get("env");
    let value = |name| env.and_then(|env| env[name].as_str());
    let what = if value(OPEN_MODE) == Some(APPEND) {
        "append to an output file"
    } else if value(INPUT).is_some() {
        "read standard input from a file"
    } else if value(SCRIPT) == Some(LATIN1) {
        "run a script that is not UTF-8"
    } else {
        return Ok(());
    };
    let pool = jobs.pool();
    let rows = jobs.client().read(pool, OLD_WORKER, &[&pool]).await;
    let Some(row) = rows.map_err(failure)?.pop() else {
        return Ok(());
    };
    let name: &str = row.get(0);
    let message = format!("worker {name} is of an earlier release, and cannot {what}");
    Err(Failure::new(message).hint("restart the pool's workers with this program"))
}
