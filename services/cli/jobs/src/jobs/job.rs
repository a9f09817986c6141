//! `dbos job`.

use std::collections::HashMap;
use std::time::Duration;

use cli_console::exit::tell;
use cli_console::output::{late_spinner, report};
use cli_console::table;
use dbos_client::{Class, Params};
use dbos_operation::{Failure, Result, TRY_AGAIN};
use dbos_text::escape;
use scheduler::jobs::spec::JobSpec;
use scheduler::jobs::{Ending, Jobs, has_ended};
use serde_json::{Value, json};

use super::args::{JobCommand, PoolArgs};
use super::logs::{Printer, Reader};
use super::{access, failure, grep, open, show};

/// The longest wait of one call.
pub const WAIT_STEP: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub async fn run(command: JobCommand, args: &PoolArgs) -> Result<()> {
    let json = args.json;
    let jobs = &open(args).await?;
    // A submission does this beside its other reads.
    if !matches!(command, JobCommand::Submit(_)) {
        jobs.notice_lost_workers().await.map_err(failure)?;
    }
    match command {
        JobCommand::Submit(options) => {
            let job_id = submit(jobs, options.spec()?).await?;
            report(json, json!({"job_id": job_id}), job_id);
            Ok(())
        }
        JobCommand::List { state, user, limit } => list(jobs, &state, user, limit, json).await,
        JobCommand::Show { id, task, limit } => {
            let limit = limit.unwrap_or(if json { 1000 } else { 20 });
            let task = task_index(jobs, id, task).await?;
            let job = describe(jobs, id, task, limit).await?;
            match json {
                true => table::print(&[job], &[], true),
                false => show::print(&job, limit),
            }
        }
        JobCommand::Logs {
            id,
            grep,
            follow,
            task,
            attempt,
            style,
        } => {
            let Some(id) = id else {
                return grep::all_jobs(jobs, &grep.unwrap_or_default(), style, json).await;
            };
            let task = task_index(jobs, id, task).await?;
            describe(jobs, id, task, 1).await?;
            let (mut reader, mut printer) = (Reader::new(id), Printer::new(style, json));
            (reader.task, reader.attempt) = (task, attempt);
            reader.grep = grep.as_deref().map(grep::Grep::new);
            match follow {
                true => drop(reader.follow(jobs, &mut printer).await?),
                false => reader.drain(jobs, &mut printer).await?,
            }
            reader.finish(&mut printer)?;
            printer.finish()?;
            reader.integrity.check(id, style, json || grep.is_some())
        }
        JobCommand::Wait { ids, timeout } => wait(jobs, &ids, timeout, json).await,
        JobCommand::Control(command) => super::controls::run(jobs, command, json).await,
        JobCommand::Stale { id } => super::stale::list(jobs, id, json).await,
        JobCommand::Retry { id, if_stale: true } => super::stale::retry(jobs, id, json).await,
        JobCommand::Retry { id, .. } => {
            let tasks = jobs.retry(id).await.map_err(failure)?;
            let text = format!("job {id} runs {tasks} of its tasks again");
            report(json, json!({"job_id": id, "tasks": tasks}), text);
            Ok(())
        }
        JobCommand::Why { id } => why(jobs, id, json).await,
        JobCommand::Share { id, role, revoke } => {
            access::share(jobs, id, &role, !revoke, json).await
        }
        JobCommand::Unshare { id, role } => access::share(jobs, id, &role, false, json).await,
        JobCommand::RunAs {
            role,
            unix_user,
            remove,
        } => access::run_as(jobs, role, unix_user, remove, json).await,
        JobCommand::Sandbox(rule) => super::sandbox::rules(jobs, rule, json).await,
        JobCommand::Workers => workers(jobs, json).await,
        JobCommand::Policy { name } => policy(jobs, name, json).await,
    }
}

/// Returns the job's id, and warns if no worker could run it.
pub async fn submit(jobs: &Jobs, mut spec: JobSpec) -> Result<i64> {
    // Their reads share a round trip.
    let (noticed, fitted) = tokio::join!(jobs.notice_lost_workers(), spec.fit(jobs));
    noticed.map_err(failure)?;
    fitted?;
    let submitted = jobs.submit_with_warning(&spec.to_json()).await;
    let (job_id, warning) = submitted.map_err(failure)?;
    if let Some(at) = spec
        .at
        .and_then(|at| chrono::DateTime::parse_from_rfc3339(&at).ok())
    {
        let at = dbos_text::times::shown(at);
        tell(format!("job {job_id} starts no earlier than {at}"));
    }
    if let Some(problem) = warning {
        tell(format!(
            "warning: job {job_id} waits for a worker that fits: {problem}"
        ));
    }
    Ok(job_id)
}

/// Repeats a harmless call for as long as the database is unavailable.
pub async fn patiently<T, F>(call: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = dbos_client::Result<T>>,
{
    let mut told = false;
    loop {
        match call().await {
            Err(error) if matches!(error.class(), Class::Retry | Class::Unknown) => {
                if !std::mem::replace(&mut told, true) {
                    tell(format!("dbos: waiting for the database: {error}"));
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            result => return result.map_err(failure),
        }
    }
}

pub async fn wait_for_end(jobs: &Jobs, job_id: i64) -> Result<String> {
    loop {
        let state = patiently(|| jobs.wait(job_id, WAIT_STEP)).await?;
        if has_ended(&state) {
            return Ok(state);
        }
        patiently(|| jobs.notice_lost_workers()).await?;
    }
}

/// The index that `--task` names. A number is always an index.
pub async fn task_index(jobs: &Jobs, id: i64, task: Option<String>) -> Result<Option<i64>> {
    let Some(name) = task else {
        return Ok(None);
    };
    if let Ok(index) = name.parse() {
        return Ok(Some(index));
    }
    describe(jobs, id, None, 1).await?;
    let mut names = task_names(jobs, id).await?.into_iter();
    let index = names.find_map(|(index, own)| (own == name).then_some(index));
    let missing = || Failure::not_found(format!("job {id} has no task {name}"));
    index.map(Some).ok_or_else(missing)
}

/// The names of a graph's tasks by index. Other jobs have none.
pub async fn task_names(jobs: &Jobs, id: i64) -> Result<HashMap<i64, String>> {
    let sql = "SELECT step, name FROM sched.step WHERE pool = $1 AND job_id = $2";
    let params: Params<'_> = &[&id];
    let rows = patiently(|| jobs.query(sql, params)).await?;
    let entry = |row: &Value| Some((row["step"].as_i64()?, row["name"].as_str()?.to_owned()));
    Ok(rows.iter().filter_map(entry).collect())
}

async fn describe(jobs: &Jobs, id: i64, task: Option<i64>, limit: i32) -> Result<Value> {
    let job = jobs.describe(id, task, limit).await.map_err(failure)?;
    match task {
        Some(task) if job["tasks"] == json!([]) => {
            Err(Failure::not_found(format!("job {id} has no task {task}")))
        }
        _ => Ok(job),
    }
}

/// How a job ended.
pub struct Outcome {
    pub state: String,
    /// 0 for success. Otherwise the first failed task's code as a shell gives it, or 1.
    pub exit_code: u8,
    pub message: String,
    /// The position of the last chunk of its output, or 0.
    pub last_position: i64,
}

/// Waits for the job to end.
pub async fn outcome(jobs: &Jobs, id: i64) -> Result<Outcome> {
    loop {
        if let Some(ending) = patiently(|| jobs.await_end(id, WAIT_STEP)).await? {
            return Ok(outcome_of(id, ending));
        }
        patiently(|| jobs.notice_lost_workers()).await?;
    }
}

fn outcome_of(id: i64, ending: Ending) -> Outcome {
    let job = ending.job;
    let state = job["state"].as_str().unwrap_or_default().to_owned();
    let mut message = format!("job {id} {state}");
    let mut exit_code = i64::from(state != "succeeded");
    if job["counts"]["total"] != 1 {
        message += &format!(" ({})", show::counts(&job));
    }
    if job["counts"]["failed"] != 0 {
        if let Some(task) = ending.first_failure {
            let code = task["exit_code"].as_i64().filter(|code| *code != 0);
            let code = code.or(task["signal"].as_i64().map(|signal| 128 + signal));
            exit_code = code.unwrap_or(1);
            message += &format!(": {}", failure_text(&task, job["counts"]["total"] != 1));
        }
    } else if state == "aborted" {
        // A job that an older scheduler has aborted lacks the field `aborted_by`.
        let cause = job["aborted_by"].as_i64().or(job["after"][0].as_i64());
        message += &match cause {
            Some(cause) if job["conditions"][cause.to_string()] == "failure" => {
                format!(": job {cause} did not fail")
            }
            Some(cause) => format!(": job {cause} did not succeed"),
            None if !job["max_failures"].is_null() => {
                ": it has reached its limit of failures".to_owned()
            }
            None => ": a job that it runs after did not succeed".to_owned(),
        };
    }
    Outcome {
        state,
        exit_code: u8::try_from(exit_code).unwrap_or(1),
        message,
        last_position: ending.last_position,
    }
}

pub fn failure_text(task: &Value, names_task: bool) -> String {
    let cause = match task["cause"].as_str().unwrap_or_default() {
        "exit" => format!("exit code {}", task["exit_code"]),
        "signal" => format!("signal {}", task["signal"]),
        "not_started" => table::cell("", &task["detail"]),
        other => other.replace('_', " "),
    };
    let cause = match task["cause"].as_str().zip(task["detail"].as_str()) {
        Some(("signal" | "out_of_memory" | "conflict" | "not_merged", detail))
            if !detail.is_empty() =>
        {
            format!("{cause}: {}", table::cell("", &task["detail"]))
        }
        _ => cause,
    };
    match (names_task, task["name"].as_str()) {
        (false, _) => cause,
        (true, Some(name)) => format!("task {name}: {cause}"),
        (true, None) => format!("task {}: {cause}", task["task_index"]),
    }
}

async fn wait(jobs: &Jobs, ids: &[i64], timeout: Option<Duration>, json: bool) -> Result<()> {
    let deadline = timeout.map(|timeout| tokio::time::Instant::now() + timeout);
    let mut failures = Vec::new();
    for &id in ids {
        let progress = late_spinner(format!("waiting for job {id}"));
        let show_progress = async {
            while deadline.is_none_or(|deadline| tokio::time::Instant::now() < deadline) {
                let next = tokio::time::Instant::now() + PROGRESS_INTERVAL;
                tokio::time::sleep_until(deadline.map_or(next, |end| end.min(next))).await;
                if !progress.is_hidden()
                    && let Ok(job) = jobs.describe(id, None, 1).await
                {
                    progress.set_message(format!("job {id}: {}", show::counts(&job)));
                }
            }
        };
        let ended = tokio::select! {
            outcome = outcome(jobs, id) => outcome,
            () = show_progress => Err(Failure::with_code(TRY_AGAIN, format!("job {id} has not ended yet"))),
        };
        progress.finish_and_clear();
        let outcome = ended?;
        if json || outcome.exit_code == 0 {
            let result =
                json!({"job_id": id, "state": outcome.state, "exit_code": outcome.exit_code});
            report(json, result, &outcome.message);
        }
        failures.extend((outcome.exit_code != 0).then_some(outcome.message));
    }
    match failures.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(failures.join("; "))),
    }
}

async fn list(
    jobs: &Jobs,
    states: &[String],
    user: Option<String>,
    limit: u32,
    json: bool,
) -> Result<()> {
    let states = Some(states).filter(|states| !states.is_empty());
    let fetched = (limit > 0).then_some(i64::from(limit) + 1);
    let sql = "SELECT * FROM sched.jobs($1, $2, $3, $4)";
    let params: Params<'_> = &[&states, &user, &fetched];
    let mut rows = jobs.query(sql, params).await.map_err(failure)?;
    let has_more = fetched == Some(rows.len() as i64) && rows.pop().is_some();
    let columns = [
        "job_id",
        "name",
        "user_name",
        "state",
        "tasks",
        "running",
        "succeeded",
        "failed",
        "submitted_at",
        "finished_at",
    ];
    table::print(&rows, &columns, json)?;
    if has_more {
        tell("there are more jobs: use --limit N, or --limit 0 for all");
    }
    Ok(())
}

async fn why(jobs: &Jobs, id: i64, json: bool) -> Result<()> {
    let rows = jobs.query("SELECT * FROM sched.why($1, $2)", &[&id]).await;
    let rows = rows.map_err(failure)?;
    if json {
        return table::print(&rows, &[], true);
    }
    let job = describe(jobs, id, None, 1).await?;
    println!("job {id}: {}", show::counts(&job));
    for row in &rows {
        let tasks = match (row["task_index"].as_i64(), row["tasks"].as_i64()) {
            (Some(index), Some(1)) if job["counts"]["total"] != 1 => format!("task {index}: "),
            (Some(index), Some(tasks @ 2..)) => format!("{tasks} tasks from {index} on: "),
            _ => String::new(),
        };
        println!(
            "  {tasks}{}",
            escape::line(&table::cell("", &row["explanation"]))
        );
    }
    if rows.is_empty() {
        println!("  no task is waiting");
    }
    Ok(())
}

async fn workers(jobs: &Jobs, json: bool) -> Result<()> {
    let sql =
        "SELECT * FROM sched.worker_list WHERE pool = $1 AND state <> 'stopped' ORDER BY worker_id";
    let columns = [
        "worker_id",
        "name",
        "state",
        "tasks",
        "cpus",
        "free_cpus",
        "memory",
        "free_memory",
        "resources",
        "labels",
        "limits",
        "last_seen",
    ];
    table::print(
        &jobs.query(sql, &[]).await.map_err(failure)?,
        &columns,
        json,
    )
}

async fn policy(jobs: &Jobs, chosen: Option<String>, json: bool) -> Result<()> {
    if let Some(name) = &chosen {
        jobs.use_policy(name).await.map_err(failure)?;
    }
    let sql = "SELECT coalesce(p.policy, 'fair_share') AS policy, p.policy_error AS error, \
               ARRAY(SELECT sched.policies()) AS available \
               FROM (SELECT 1) one LEFT JOIN sched.pool p ON p.pool = $1";
    for row in jobs.query(sql, &[]).await.map_err(failure)? {
        let (current, all) = (
            table::cell("", &row["policy"]),
            table::cell("", &row["available"]),
        );
        if let Some(error) = row["error"].as_str() {
            tell(format!(
                "warning: the policy has failed, and FIFO replaced it: {error}"
            ));
        }
        report(
            json,
            row,
            format!("the policy is {current}; available: {all}"),
        );
    }
    Ok(())
}
