//! `dbos job show`.

use cli_console::table::{self, cell};
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::Value;

const FIELDS: [&str; 31] = [
    "name",
    "state",
    "kind",
    "user_name",
    "command",
    "cwd",
    "cpus",
    "memory",
    "resources",
    "labels",
    "time_limit_s",
    "retries",
    "priority",
    "throttle",
    "after",
    "not_before",
    "atomic",
    "review",
    "serializable",
    "branch",
    "held",
    "preemptible",
    "max_failures",
    "notify",
    "notify_error",
    "comment",
    "cron",
    "submitted_at",
    "started_at",
    "cancelled_at",
    "finished_at",
];
const STATES: [&str; 6] = [
    "pending",
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "aborted",
];
const ATTEMPT_COLUMNS: [&str; 12] = [
    "task_index",
    "attempt",
    "worker_id",
    "started_at",
    "finished_at",
    "cause",
    "exit_code",
    "signal",
    "cpu_s",
    "peak_memory",
    "limits",
    "detail",
];

/// Prints the result of `sched.describe`, which was cut at `limit` tasks and attempts.
pub fn print(job: &Value, limit: i32) -> Result<()> {
    println!("job {}", job["job_id"]);
    for name in FIELDS {
        let text = cell(name, &job[name]);
        if !text.is_empty() && job[name] != 0 {
            println!("  {name:<13} {}", escape::line(&text));
        }
    }
    println!("  {:<13} {}", "tasks", counts(job));
    let list = |name: &str| job[name].as_array().map_or(&[][..], Vec::as_slice);
    let (tasks, attempts) = (list("tasks"), list("attempts"));
    if job["kind"] == "graph" {
        table::print(tasks, &["task_index", "name", "state", "attempts"], false)?;
    }
    if !attempts.is_empty() {
        let mut columns = ATTEMPT_COLUMNS.to_vec();
        columns.retain(|name| attempts.iter().any(|attempt| !attempt[name].is_null()));
        table::print(attempts, &columns, false)?;
    }
    if attempts.len().max(tasks.len()) >= limit as usize {
        println!("the first {limit} are shown: use --limit N or --task INDEX");
    }
    Ok(())
}

/// Such as "198 succeeded, 2 failed".
pub fn counts(job: &Value) -> String {
    let present = STATES.iter().filter(|state| job["counts"][state] != 0);
    let parts = present.map(|state| format!("{} {state}", job["counts"][state]));
    parts.collect::<Vec<_>>().join(", ")
}
