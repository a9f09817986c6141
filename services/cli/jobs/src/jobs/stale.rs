//! `dbos job stale` and `dbos job retry --if-stale`.

use std::time::Duration;

use cli_console::output::{report, waiting};
use cli_console::table;
use dbos_client::{Params, field};
use dbos_operation::{Failure, Result};
use scheduler::jobs::{Jobs, failure};
use serde_json::{Value, json};

/// The check reads all rows again that the job has read.
const TIME_MAX: Duration = Duration::from_secs(60);

async fn changed_inputs(jobs: &Jobs, id: i64) -> Result<Vec<Value>> {
    let sql = "SELECT to_jsonb(s)::text FROM sched.stale($1, $2) s";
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

pub async fn list(jobs: &Jobs, id: i64, as_json: bool) -> Result<()> {
    let inputs = changed_inputs(jobs, id).await?;
    if inputs.is_empty() && !as_json {
        println!("no input of job {id} has changed");
        return Ok(());
    }
    table::print(
        &inputs,
        &["task_index", "task_name", "kind", "name", "change"],
        as_json,
    )
}

pub async fn retry(jobs: &Jobs, id: i64, as_json: bool) -> Result<()> {
    let inputs = changed_inputs(jobs, id).await?;
    let mut stale = Vec::from_iter(
        inputs
            .iter()
            .filter_map(|input| input["task_index"].as_i64()),
    );
    stale.dedup();
    let tasks: i64 = jobs
        .call("SELECT sched.rerun($1, $2, $3)", &[&id, &stale])
        .await
        .map_err(failure)?;
    let text = match tasks {
        0 => format!("no input of job {id} has changed"),
        _ => format!("job {id} runs {tasks} of its tasks again"),
    };
    report(as_json, json!({"job_id": id, "tasks": tasks}), text);
    Ok(())
}
