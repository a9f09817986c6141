//! `dbos job stale` and `dbos job retry --if-stale`.
//!
//! Both cover a job's pipeline: the job, the jobs that it runs after, and all that run after any of them.

use std::collections::BTreeSet;
use std::time::Duration;

use cli_console::output::{report, waiting};
use cli_console::table;
use dbos_client::{Params, field};
use dbos_operation::{Failure, Result};
use scheduler::jobs::{Jobs, failure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The check reads all rows again that the job has read.
const TIME_MAX: Duration = Duration::from_secs(60);
const PIPELINE: &str = "SELECT to_jsonb(p)::text FROM sched.pipeline($1, $2) p";
const STALE: &str = "SELECT (to_jsonb(s) || jsonb_build_object('job_id', $2::int8))::text \
                     FROM sched.differences($1, $2) s";
const RERUN: &str = "SELECT sched.rerun_jobs($1, $2::text::jsonb)";

/// A job of a pipeline.
#[derive(Deserialize)]
struct Stage {
    job_id: i64,
    is_atomic: bool,
    is_cancelled: bool,
    after: Vec<i64>,
    #[serde(skip)]
    differences: Vec<Difference>,
}

/// A row of `sched.differences`.
#[derive(Deserialize, Serialize)]
struct Difference {
    task_index: i64,
    /// The job that has deleted this output. The task runs again only if that job does.
    #[serde(skip_serializing)]
    consumer: Option<i64>,
    #[serde(flatten)]
    details: Value,
}

async fn rows<T: DeserializeOwned>(jobs: &Jobs, sql: &str, id: i64) -> Result<Vec<T>> {
    let params: Params<'_> = &[&jobs.pool(), &id];
    let call = jobs
        .client()
        .call_waiting(jobs.pool(), sql, params, TIME_MAX);
    let rows = waiting("comparing the inputs", call)
        .await
        .map_err(failure)?;
    rows.iter()
        .map(|row| serde_json::from_str(field(row, 0)?).map_err(Failure::new))
        .collect()
}

/// Each stage comes after those that it runs after. It lacks the other jobs that were cancelled.
async fn pipeline(jobs: &Jobs, id: i64) -> Result<Vec<Stage>> {
    let mut left: Vec<Stage> = rows(jobs, PIPELINE, id).await?;
    left.retain(|stage| stage.job_id == id || !stage.is_cancelled);
    // `sched.differences` explains why a job that is not atomic has no inputs.
    let has_atomic = left.iter().any(|stage| stage.is_atomic);
    let mut unplaced = BTreeSet::from_iter(left.iter().map(|stage| stage.job_id));
    let mut sorted = Vec::new();
    while let Some(at) = left
        .iter()
        .position(|stage| !stage.after.iter().any(|id| unplaced.contains(id)))
    {
        let mut stage = left.remove(at);
        unplaced.remove(&stage.job_id);
        if stage.is_atomic || !has_atomic && stage.job_id == id {
            stage.differences = rows(jobs, STALE, stage.job_id).await?;
        }
        sorted.push(stage);
    }
    Ok(sorted)
}

pub async fn list(jobs: &Jobs, id: i64, as_json: bool) -> Result<()> {
    let stages = pipeline(jobs, id).await?;
    let columns = [
        "job_id",
        "task_index",
        "task_name",
        "kind",
        "name",
        "change",
    ];
    let columns = &columns[usize::from(stages.len() == 1)..];
    let differences = stages.iter().flat_map(|stage| &stage.differences);
    let changes = differences.filter(|difference| difference.consumer.is_none());
    let changes = Vec::from_iter(changes.map(|change| json!(change)));
    if changes.is_empty() && !as_json {
        println!("no input of job {id} has changed");
        return Ok(());
    }
    table::print(&changes, columns, as_json)
}

impl Stage {
    /// The tasks that run again if the jobs in `planned` do. None for all, because the job follows one of them.
    fn tasks(&self, planned: &BTreeSet<i64>) -> Option<BTreeSet<i64>> {
        let counts =
            |difference: &&Difference| difference.consumer.is_none_or(|id| planned.contains(&id));
        let indexes = self
            .differences
            .iter()
            .filter(counts)
            .map(|difference| difference.task_index);
        let follows = self.after.iter().any(|id| planned.contains(id));
        (!follows).then(|| indexes.collect())
    }
}

/// The argument of `sched.rerun_jobs`. It always has the job `id`, which must have ended.
fn plan(stages: &[Stage], id: i64) -> Vec<Value> {
    let mut planned = BTreeSet::new();
    while let Some(stage) = stages.iter().find(|stage| {
        !planned.contains(&stage.job_id)
            && stage.tasks(&planned).is_none_or(|tasks| !tasks.is_empty())
    }) {
        planned.insert(stage.job_id);
    }
    let jobs = stages
        .iter()
        .filter(|stage| stage.job_id == id || planned.contains(&stage.job_id));
    jobs.map(|stage| json!({"job_id": stage.job_id, "tasks": stage.tasks(&planned)}))
        .collect()
}

pub async fn retry(jobs: &Jobs, id: i64, as_json: bool) -> Result<()> {
    let plan = plan(&pipeline(jobs, id).await?, id);
    let counts: Vec<i64> = jobs
        .call(RERUN, &[&json!(plan).to_string()])
        .await
        .map_err(failure)?;
    let ids = plan.iter().filter_map(|job| job["job_id"].as_i64());
    let reruns = Vec::from_iter(ids.zip(counts).filter(|(_, tasks)| *tasks > 0));
    let of_job = reruns.iter().find(|(job_id, _)| *job_id == id);
    let tasks = of_job.map_or(0, |(_, tasks)| *tasks);
    let all = reruns
        .iter()
        .map(|(id, tasks)| json!({"job_id": id, "tasks": tasks}));
    let result = json!({"job_id": id, "tasks": tasks, "jobs": Vec::from_iter(all)});
    if as_json || reruns.is_empty() {
        report(as_json, result, format!("no input of job {id} has changed"));
        return Ok(());
    }
    for (id, tasks) in reruns {
        println!("job {id} runs {tasks} of its tasks again");
    }
    Ok(())
}
