//! Stores one row for each replayed job, for users to query.
//!
//! Rows are deleted and inserted in batches, so that each call ends within the client's deadline.

use dbos_client::{Client, Params, first_field};
use serde_json::{Value, json};

use super::outcome::Outcome;
use super::swf::Trace;

pub const TABLE: &str = "bench_trace.jobs";
const CREATE: &str = include_str!("../../sql/trace/table.sql");
const DELETE: &str = include_str!("../../sql/trace/delete.sql");
const INSERT: &str = include_str!("../../sql/trace/insert.sql");
const BATCH_ROWS: usize = 2000;

pub(super) async fn create(client: &Client) -> anyhow::Result<()> {
    Ok(client.script(CREATE).await?)
}

/// Replaces the rows of the trace `name` and the outcome's policy.
pub(super) async fn replace(
    client: &Client,
    name: &str,
    trace: &Trace,
    outcome: &Outcome,
) -> anyhow::Result<()> {
    let policy = &outcome.settings.policy;
    let params: Params<'_> = &[&name, policy, &(BATCH_ROWS as i64)];
    while first_field::<i64>(&client.call(name, DELETE, params).await?)? > 0 {}
    let row = |index: usize| {
        let job = &trace.jobs[index];
        let wait_s = outcome.waits_s[index];
        json!({
            "submit_order": index + 1,
            "job_number": job.number,
            "user_number": job.user,
            "cpus": job.cpus,
            "submit_s": job.submit_s,
            "wait_s": wait_s,
            "run_s": job.run_s,
            "time_limit_s": job.time_limit_s(outcome.settings.exact),
            "bounded_slowdown": job.bounded_slowdown(wait_s),
        })
    };
    for first in (0..outcome.jobs).step_by(BATCH_ROWS) {
        let batch: Value = (first..outcome.jobs).take(BATCH_ROWS).map(row).collect();
        let batch = batch.to_string();
        client.call(name, INSERT, &[&name, policy, &batch]).await?;
    }
    Ok(())
}
