//! `dbos task`: the scheduler by hand.

pub mod args;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli_console::TargetArgs;
use cli_console::exit::tell;
use cli_console::output::{late_spinner, spinner, waiting};
use cli_console::query::{self, service_rows};
use dbos_client::first_field;
use dbos_operation::service::client;
use dbos_operation::{Failure, Result, TRY_AGAIN, db};
use scheduler::{Policy, Scheduler};
use serde_json::json;

use args::{Placement, TaskCommand};

const COUNT: &str = "SELECT count(*) FROM task";

/// The workers that have checked in once and have since gone silent. The column `last_seen` lies
/// ahead while a worker is quiet.
const SILENT: &str = "SELECT p_key, worker_id FROM worker JOIN sched.task_worker USING (p_key, worker_id) \
    WHERE sched_last_seen(p_key, worker_id) < now() - interval '5 seconds'";

fn list_query(is_lost: &str) -> String {
    format!(
        "SELECT p_key, task_id, worker_id, CASE WHEN state = 2 AND {is_lost} THEN 'lost' \
         WHEN state = 1 THEN 'pending' WHEN state = 2 THEN 'running' WHEN state = 3 THEN 'done' \
         ELSE 'unknown' END AS state, attempts, exit_code, command \
         FROM task ORDER BY p_key DESC, task_id DESC"
    )
}

fn workers_query(is_lost: &str) -> String {
    format!(
        "SELECT p_key, worker_id, CASE WHEN {is_lost} THEN 'lost' WHEN slots = 0 THEN 'draining' \
         ELSE 'ready' END AS state, CASE WHEN {is_lost} THEN 0 ELSE capacity END AS free, slots, \
         data_shard, url, sched_last_seen(p_key, worker_id) AS last_seen \
         FROM worker ORDER BY p_key, worker_id"
    )
}

/// An SQL condition on `p_key` and `worker_id`.
async fn is_lost(connection: &tokio_postgres::Client) -> Result<String> {
    if service_rows(connection, SILENT).await?.rows.is_empty() {
        return Ok("false".into());
    }
    Ok(format!("(p_key, worker_id) IN ({SILENT})"))
}

pub async fn run(command: TaskCommand, target: &TargetArgs) -> Result<()> {
    match command {
        TaskCommand::Install => {
            let progress = late_spinner("installing");
            scheduler::install(&client(target).await?).await?;
            progress.finish_and_clear();
            println!(
                "scheduler installed: tables worker and task, procedures sched_*, schema sched"
            );
            Ok(())
        }
        TaskCommand::Submit {
            key,
            policy,
            shard,
            command,
            wait,
            json,
        } => {
            let policy = match (policy, shard) {
                (Some(Placement::Locality), shard) => Some(Policy::Locality {
                    shard: shard.unwrap_or(0),
                }),
                (_, Some(_)) => {
                    return Err(Failure::usage("--shard requires --policy locality"));
                }
                (Some(Placement::Fifo), None) => Some(Policy::Fifo),
                (Some(Placement::LeastLoaded), None) => Some(Policy::LeastLoaded),
                (None, None) => None,
            };
            submit(target, key, policy, &command, wait, json).await
        }
        TaskCommand::List { limit, json } => list(target, limit, json).await,
        TaskCommand::Workers { json } => {
            let connection = db::connect_to_service(target).await?;
            let sql = workers_query(&is_lost(&connection).await?);
            service_rows(&connection, &sql).await?.print(json)
        }
        TaskCommand::Wait {
            id,
            key,
            timeout,
            json,
        } => wait(target, key, id, timeout, json).await,
        TaskCommand::Cancel { id, key, json } => cancel(target, key, id, json).await,
    }
}

async fn wait(target: &TargetArgs, key: i32, id: i64, limit: Duration, json: bool) -> Result<()> {
    let scheduler = Scheduler::new(client(target).await?);
    let ended = scheduler.wait(key, id, limit);
    let exit_code = waiting(format!("waiting for task {id}"), ended).await?;
    if json {
        println!(
            "{}",
            json!({"task_id": id, "key": key, "exit_code": exit_code})
        );
    }
    match exit_code {
        Some(0) => Ok(()),
        Some(code) => Err(Failure::new(format!(
            "task {id} ended with exit code {code}"
        ))),
        None => Err(Failure {
            code: TRY_AGAIN,
            ..not_ended(&scheduler, target, key, id, limit).await
        }),
    }
}

/// Says whether the task is running or queued.
async fn not_ended(
    scheduler: &Scheduler,
    target: &TargetArgs,
    key: i32,
    id: i64,
    waited: Duration,
) -> Failure {
    let sql = "SELECT worker_id FROM task WHERE p_key = $1 AND task_id = $2 AND state = 2";
    let rows = scheduler.client().read(key, sql, &[&key, &id]).await;
    let (flags, message) = (
        target.flags(),
        format!("task {id} has not ended in {waited:?}"),
    );
    match rows.and_then(|rows| first_field::<i32>(&rows)) {
        Ok(worker) => Failure::new(format!("{message}: it is running on worker {worker}")).hint(
            format!("`dbos task wait {id} --key {key}{flags}` waits longer"),
        ),
        Err(_) => Failure::new(format!("{message}: it is queued")).hint(format!(
            "`dbos worker --key {key}{flags}` starts a worker for it"
        )),
    }
}

async fn cancel(target: &TargetArgs, key: i32, id: i64, json: bool) -> Result<()> {
    let scheduler = Scheduler::new(client(target).await?);
    let cancelled = scheduler.cancel(key, id).await?;
    match (json, cancelled) {
        (true, _) => println!(
            "{}",
            json!({"task_id": id, "key": key, "cancelled": cancelled})
        ),
        (false, true) => println!("task {id} is cancelled"),
        (false, false) => println!("task {id} had already ended"),
    }
    Ok(())
}

/// Warns if no worker of the key has shown life recently.
async fn warn_without_worker(scheduler: &Scheduler, key: i32) {
    let sql = "SELECT 1 FROM worker WHERE p_key = $1 \
               AND sched_last_seen($1, worker_id) > now() - interval '5 seconds' LIMIT 1";
    let rows = scheduler.client().read(key, sql, &[&key]).await;
    if rows.is_ok_and(|rows| rows.is_empty()) {
        tell(format!("warning: no worker of key {key} is running"));
    }
}

/// The first `limit` tasks, all if it is 0; standard error tells how many more there are.
async fn list(target: &TargetArgs, limit: u32, json: bool) -> Result<()> {
    let connection = db::connect_to_service(target).await?;
    let sql = list_query(&is_lost(&connection).await?);
    if limit == 0 {
        return service_rows(&connection, &sql).await?.print(json);
    }
    let shown = service_rows(&connection, &format!("{sql} LIMIT {limit}")).await?;
    shown.print(json)?;
    if shown.rows.len() < limit as usize {
        return Ok(());
    }
    let count = query::rows(&connection, COUNT).await?;
    let all = count
        .rows
        .first()
        .and_then(|row| row[0].as_ref()?.parse().ok());
    let more = all.unwrap_or(0_usize).saturating_sub(shown.rows.len());
    if more > 0 {
        tell(format!(
            "and {more} more: use --limit N to show N tasks, or --limit 0 to show all"
        ));
    }
    Ok(())
}

async fn submit(
    target: &TargetArgs,
    key: i32,
    policy: Option<Policy>,
    command: &[String],
    wait: Option<Duration>,
    as_json: bool,
) -> Result<()> {
    let mut task_id = fresh_id();
    let scheduler = Scheduler::new(client(target).await?);
    let command = shell_line(command);
    let mut report = json!({"task_id": task_id, "key": key});
    let said = match policy {
        None => {
            let submit = |task_id| scheduler.submit(key, task_id, &command);
            while !submit(task_id).await? {
                task_id = fresh_id();
                report["task_id"] = task_id.into();
            }
            format!("task {task_id} submitted under key {key}")
        }
        Some(policy) => {
            let placed;
            (task_id, placed) = place(&scheduler, policy, key, &command).await;
            report["task_id"] = task_id.into();
            let Some(worker) = placed? else {
                let message = format!("no worker of key {key} has a free slot for the task");
                return Err(Failure::with_code(TRY_AGAIN, message)
                    .hint("nothing was submitted: start a `dbos worker` with this --key, or omit --policy to queue the task"));
            };
            report["worker_id"] = worker.into();
            format!("task {task_id} placed on worker {worker} of key {key}")
        }
    };
    if !as_json {
        println!("{said}");
    } else if wait.is_none() {
        println!("{report}");
    }
    if policy.is_none() {
        warn_without_worker(&scheduler, key).await;
    }
    let Some(wait) = wait else {
        return Ok(());
    };
    let progress = spinner(format!("waiting for task {task_id}"));
    let ended = scheduler.wait(key, task_id, wait).await;
    progress.finish_and_clear();
    let exit_code = ended.as_ref().map_or(None, |exit_code| *exit_code);
    if as_json {
        report["exit_code"] = exit_code.into();
        println!("{report}");
    }
    let flags = target.flags();
    match ended.map(|_| exit_code) {
        // Whatever this code would say of a command that is tried again: this task is there.
        Err(error) => Err(Failure {
            code: 1,
            ..Failure::from(error)
        }
        .hint(format!(
            "task {task_id} of key {key} was submitted: `dbos task list{flags}` shows it"
        ))),
        Ok(Some(0)) => Ok(()),
        Ok(Some(code)) => Err(Failure::new(format!(
            "task {task_id} ended with exit code {code}"
        ))),
        Ok(None) => Err(not_ended(&scheduler, target, key, task_id, wait).await),
    }
}

/// Places a task under an id that is still free, and returns that id with the chosen worker.
async fn place(
    scheduler: &Scheduler,
    policy: Policy,
    key: i32,
    command: &str,
) -> (i64, dbos_client::Result<Option<i32>>) {
    loop {
        let task_id = fresh_id();
        match scheduler.place(policy, key, task_id, command).await {
            Err(error) if error.sqlstate() == Some(sqlstate::UNIQUE_VIOLATION) => {}
            placed => return (task_id, placed),
        }
    }
}

/// The time in µs: workers take the lowest id first, and a double holds it exactly.
fn fresh_id() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.map_or(0, |now| now.as_micros() as i64)
}

/// What the worker's shell is given: one argument is a shell line as it is, several are words that stay whole.
fn shell_line(command: &[String]) -> String {
    let quoted = |word: &String| {
        let plain = |c: char| c.is_ascii_alphanumeric() || "_-./=:,+@%".contains(c);
        match !word.is_empty() && word.chars().all(plain) {
            true => word.clone(),
            false => format!("'{}'", word.replace('\'', r"'\''")),
        }
    };
    match command {
        [line] => line.clone(),
        words => words.iter().map(quoted).collect::<Vec<_>>().join(" "),
    }
}

#[cfg(test)]
mod tests {
    use super::{fresh_id, shell_line};

    fn line(words: &[&str]) -> String {
        shell_line(
            &words
                .iter()
                .map(|word| word.to_string())
                .collect::<Vec<_>>(),
        )
    }

    #[test]
    fn later_tasks_have_higher_ids() {
        let first = fresh_id();
        std::thread::sleep(std::time::Duration::from_micros(10));
        assert!(0 < first && first < fresh_id());
        assert!(fresh_id() < 1 << 53);
    }

    #[test]
    fn words_stay_whole_and_one_line_stays_as_it_is() {
        assert_eq!(line(&["sh", "-c", "exit 7"]), "sh -c 'exit 7'");
        assert_eq!(line(&["echo", "it's", ""]), r"echo 'it'\''s' ''");
        assert_eq!(line(&["sleep 1; echo $HOME"]), "sleep 1; echo $HOME");
    }
}
