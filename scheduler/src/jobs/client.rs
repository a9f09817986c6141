//! A thin client of one pool's procedures.

use std::collections::BTreeMap;
use std::time::Duration;

use dbos_client::{
    Call, Client, Error, FromSql, OwnedParams, Params, Result, Row, StandOptions, StandingCall,
    ToSql, field, first_field, first_row,
};
use dbos_operation::Failure;
use serde_json::Value;
use tokio::sync::watch;

use super::slurm;

/// The most stored ids that one query looks up.
const IDS_PER_QUERY: usize = 2000;

/// The procedures of one pool. A job's specification is JSON, as docs/reference/jobs-sql.md
/// describes; [`super::spec`] builds it.
#[derive(Clone, Debug)]
pub struct Jobs {
    client: Client,
    pool: i32,
    is_quiet: watch::Sender<bool>,
}

/// A piece of a task's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The order of arrival within the job, from 1.
    pub position: i64,
    pub task_index: i64,
    pub attempt: i32,
    /// `stdout`, `stderr`, or `notice` for a remark of the scheduler.
    pub stream: String,
    pub data: Vec<u8>,
}

/// How a job has ended.
#[derive(Clone, Debug)]
pub struct Ending {
    /// As [`Jobs::describe`] returns it, with one task.
    pub job: Value,
    /// The row of `sched.first_failure`.
    pub first_failure: Option<Value>,
    /// The position of the last chunk of its output, or 0.
    pub last_position: i64,
}

/// True for the state of a job that no longer runs or waits.
pub fn has_ended(state: &str) -> bool {
    !matches!(state, "pending" | "running")
}

/// True if the error says that a schema, table or procedure is missing.
pub fn is_not_installed(error: &Error) -> bool {
    matches!(
        error.sqlstate(),
        Some(
            sqlstate::INVALID_SCHEMA_NAME
                | sqlstate::UNDEFINED_TABLE
                | sqlstate::UNDEFINED_FUNCTION
        )
    )
}

/// An error of the procedures as a failure. They refuse invalid arguments with SQLSTATE class 22,
/// which the plain conversion by `?` does not report as a usage error.
pub fn failure(error: Error) -> Failure {
    if error.sqlstate().is_some_and(|code| code.starts_with("22")) {
        Failure::usage(error.message())
    } else {
        error.into()
    }
}

fn json(text: &str) -> Result<Value> {
    serde_json::from_str(text).map_err(|error| Error::request(error.to_string()))
}

impl Jobs {
    pub fn new(client: Client, pool: i32) -> Self {
        Self {
            client,
            pool,
            is_quiet: watch::Sender::new(false),
        }
    }

    /// Waits while the worker that runs on this handle is quiet. Its pool then has no services,
    /// notices or expired jobs, so the worker's background work pauses here.
    pub async fn until_awake(&self) {
        // This handle holds the sender.
        let _ = self.is_quiet.subscribe().wait_for(|quiet| !quiet).await;
    }

    pub(super) fn set_quiet(&self, is_quiet: bool) {
        self.is_quiet.send_replace(is_quiet);
    }

    pub(super) fn is_quiet(&self) -> bool {
        *self.is_quiet.borrow()
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    pub fn pool(&self) -> i32 {
        self.pool
    }

    /// Runs a statement that may write, and returns its only value. `$1` is the pool.
    pub async fn call<T>(&self, sql: &str, params: Params<'_>) -> Result<T>
    where
        T: for<'a> FromSql<'a>,
    {
        first_field(&self.execute(sql, params).await?)
    }

    /// As [`Jobs::call`], but returns all rows.
    pub async fn execute(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        let params = self.with_pool(params);
        self.client.call(self.pool, sql, &params).await
    }

    /// As [`Jobs::execute`], on a connection of its own. Responses come in order, so this is for
    /// a statement that may wait for a lock, and for one that must not wait behind such a statement.
    pub(crate) async fn execute_alone(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        let params = self.with_pool(params);
        let wait = Duration::from_millis(1);
        self.client
            .call_waiting(self.pool, sql, &params, wait)
            .await
    }

    /// Runs a query and returns its rows as JSON objects. `$1` is the pool.
    pub async fn query(&self, sql: &str, params: Params<'_>) -> Result<Vec<Value>> {
        let sql = format!("SELECT to_jsonb(q)::text FROM ({sql}) q");
        let params = self.with_pool(params);
        let rows = self.client.read(self.pool, &sql, &params).await?;
        rows.iter().map(|row| json(field(row, 0)?)).collect()
    }

    /// As [`Jobs::call`], for a procedure that waits. Its last parameter is `wait` in seconds.
    pub(super) async fn call_waiting<T>(
        &self,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
    ) -> Result<T>
    where
        T: for<'a> FromSql<'a>,
    {
        let wait_s = wait.as_secs_f64();
        let mut params = self.with_pool(params);
        params.push(&wait_s);
        let rows = self.client.call_waiting(self.pool, sql, &params, wait);
        first_field(&rows.await?)
    }

    fn with_pool<'a>(&'a self, params: Params<'a>) -> Vec<&'a (dyn ToSql + Sync)> {
        [&[&self.pool as &(dyn ToSql + Sync)], params].concat()
    }

    /// Returns the id of the new job. 22023: the specification is invalid.
    pub async fn submit(&self, spec: &Value) -> Result<i64> {
        let sql = "SELECT sched.submit($1, $2::text::jsonb)";
        self.call(sql, &[&spec.to_string()]).await
    }

    /// [`Jobs::submit`] and [`Jobs::warning`] in one call.
    pub async fn submit_with_warning(&self, spec: &Value) -> Result<(i64, Option<String>)> {
        let sql = include_str!("../../sql/commands/submit.sql");
        match self.execute(sql, &[&spec.to_string()]).await {
            Ok(rows) => Ok((first_field(&rows)?, field(first_row(&rows)?, 1)?)),
            // An administrator may have closed only `sched.warning`.
            Err(error) if error.sqlstate() == Some(sqlstate::INSUFFICIENT_PRIVILEGE) => {
                Ok((self.submit(spec).await?, None))
            }
            Err(error) => Err(error),
        }
    }

    /// Why the present workers could never run a task of the job, if that is so.
    pub async fn warning(&self, job_id: i64) -> Result<Option<String>> {
        let sql = "SELECT sched.warning($1, $2)";
        let params: Params<'_> = &[&self.pool, &job_id];
        first_field(&self.client.read(self.pool, sql, params).await?)
    }

    /// Returns false if the job had ended.
    pub async fn cancel(&self, job_id: i64) -> Result<bool> {
        self.call("SELECT sched.cancel($1, $2)", &[&job_id]).await
    }

    /// Applies `hold`, `release`, `modify`, `signal`, `requeue` or `cancel tasks`, as
    /// `sql/jobs/controls.sql` describes.
    pub async fn control(&self, job_id: i64, action: &str, arguments: &Value) -> Result<()> {
        let sql = "SELECT sched.control($1, sched.proof($1), $2, $3, $4::text::jsonb)";
        self.execute(sql, &[&job_id, &action, &arguments.to_string()])
            .await
            .map(drop)
    }

    /// Gives a worker no further task. Without a reason, it takes tasks again.
    pub async fn drain(&self, worker_id: i32, reason: Option<&str>) -> Result<()> {
        self.execute("SELECT sched.drain($1, $2, $3)", &[&worker_id, &reason])
            .await
            .map(drop)
    }

    /// Queues the tasks of an ended job that did not succeed, and returns their number.
    pub async fn retry(&self, job_id: i64) -> Result<i64> {
        self.call("SELECT sched.retry($1, $2)", &[&job_id]).await
    }

    /// Lets `role` read a job, or with `shared` false no longer. It needs the access rules.
    pub async fn share(&self, job_id: i64, role: &str, shared: bool) -> Result<()> {
        let sql = match shared {
            true => "SELECT sched.share($1, $2, $3)",
            false => "SELECT sched.unshare($1, $2, $3)",
        };
        self.execute(sql, &[&job_id, &role]).await.map(drop)
    }

    /// Makes the function `sched.policy_NAME` the pool's policy.
    pub async fn use_policy(&self, name: &str) -> Result<()> {
        let sql = "SELECT sched.use_policy($1, $2)";
        self.execute(sql, &[&name]).await.map(drop)
    }

    /// Requeues the tasks of workers whose lease has run out, applies what explicit transactions
    /// have requested, and finishes large operations. Live workers do this too, so it matters only
    /// when none is left.
    pub async fn notice_lost_workers(&self) -> Result<()> {
        let sql = "SELECT bool_or(state = 'lost') AS has_lost, count(*) = 0 AS is_empty \
                   FROM sched.worker_list WHERE pool = $1 AND worker_id IN (SELECT w.worker_id \
                   FROM sched.worker w WHERE w.pool = $1 AND w.state IN ('ready', 'draining'))";
        let tick = || self.execute("SELECT sched.tick($1)", &[]);
        let mut workers = self.query(sql, &[]).await?.pop().unwrap_or_default();
        if workers["has_lost"] == true {
            tick().await?;
            workers = self.query(sql, &[]).await?.pop().unwrap_or_default();
        }
        if workers["is_empty"] != true {
            return Ok(());
        }
        let mut previous = Vec::new();
        loop {
            let oldest = self.oldest_request().await?;
            // In a branch, a tick applies nothing.
            if oldest.is_empty() || oldest == previous {
                return Ok(());
            }
            tick().await?;
            previous = oldest;
        }
    }

    async fn oldest_request(&self) -> Result<Vec<Value>> {
        let sql = "SELECT requested_at, job_id FROM sched.request WHERE pool = $1 \
                   ORDER BY requested_at, job_id LIMIT 1";
        self.query(sql, &[]).await
    }

    /// The id under which Slurm's commands show a job that has just been submitted.
    pub async fn slurm_id(&self, job_id: i64) -> i64 {
        let computed = slurm::job_id(self.pool, job_id);
        if !slurm::needs_stored_id(self.pool, job_id) {
            return computed;
        }
        let stored = async || {
            let ids = self.stored_slurm_ids(&[(job_id, -1)]).await;
            ids.ok()?.into_values().next()
        };
        if let Some(id) = stored().await {
            return id;
        }
        // A large submission is a request, and gets its id when a tick applies that. The job exists
        // in any case, so an error leaves it with the computed id.
        let _ = self.execute("SELECT sched.tick($1)", &[]).await;
        stored().await.unwrap_or(computed)
    }

    /// The stored ids of those pairs of a job and an index that have one. The index of the job
    /// itself is -1.
    pub async fn stored_slurm_ids(&self, keys: &[(i64, i64)]) -> Result<BTreeMap<(i64, i64), i64>> {
        let sql = include_str!("../../sql/slurm/stored_ids.sql");
        let mut found = BTreeMap::new();
        for chunk in keys.chunks(IDS_PER_QUERY) {
            let (job_ids, indexes): (Vec<i64>, Vec<i64>) = chunk.iter().copied().unzip();
            let rows = self.query(sql, &[&job_ids, &indexes]).await?;
            found.extend(rows.iter().filter_map(|row| {
                let key = row["job_id"].as_i64().zip(row["task_index"].as_i64());
                key.zip(row["id"].as_i64())
            }));
        }
        Ok(found)
    }

    /// The job that has a stored id, with the index if it is a task's.
    pub async fn slurm_id_holder(&self, id: i64) -> Result<Option<(i64, Option<i64>)>> {
        let sql = "SELECT job_id, nullif(task_index, -1) AS task_index FROM sched.slurm_id \
                   WHERE pool = $1 AND id = $2";
        let row = self.query(sql, &[&id]).await?.pop();
        Ok(row.and_then(|row| Some((row["job_id"].as_i64()?, row["task_index"].as_i64()))))
    }

    /// Waits up to `wait` for the job to end, and returns its state. Keep `wait` below the
    /// server's statement timeout.
    pub async fn wait(&self, job_id: i64, wait: Duration) -> Result<String> {
        let sql = "SELECT sched.wait($1, $2, $3)";
        self.call_waiting(sql, &[&job_id], wait).await
    }

    /// As [`Jobs::wait`], with all that a command needs to report the end. None if the job has not
    /// ended.
    pub async fn await_end(&self, job_id: i64, wait: Duration) -> Result<Option<Ending>> {
        let end = Call {
            key: self.pool.into(),
            sql: include_str!("../../sql/commands/await_end.sql"),
            params: &[&self.pool, &job_id, &wait.as_secs_f64()],
        };
        let output = Call {
            key: job_id.into(),
            sql: "SELECT last_position FROM sched.output_size WHERE job_id = $1 AND pool = $2",
            params: &[&job_id, &self.pool],
        };
        let [end, output] = self.client.wait_and_read(end, output, wait).await?;
        let Some(end) = end.first() else {
            return Ok(None);
        };
        Ok(Some(Ending {
            job: json(field(end, 0)?)?,
            first_failure: field::<Option<&str>>(end, 1)?.map(json).transpose()?,
            last_position: output.first().map_or(Ok(0), |row| field(row, 0))?,
        }))
    }

    /// The job with up to `limit` of its tasks and attempts, or with those of one task.
    pub async fn describe(&self, job_id: i64, task: Option<i64>, limit: i32) -> Result<Value> {
        let sql = "SELECT sched.describe($1, $2, $3, $4) AS job";
        let mut rows = self.query(sql, &[&job_id, &task, &limit]).await?;
        Ok(rows.pop().unwrap_or_default()["job"].take())
    }

    /// A standing call that has a result at once, and whenever the job's state has changed.
    pub fn watch_state(&self, job_id: i64) -> StandingCall {
        let sql = "SELECT state, running FROM sched.job WHERE pool = $1 AND job_id = $2";
        let params: OwnedParams = vec![Box::new(self.pool), Box::new(job_id)];
        let options = StandOptions::default().credits(1).or_repeat();
        self.client.watch(self.pool, sql, params, options)
    }

    /// The next chunks after `position`, of one task or of all. Waits up to `wait` for the first.
    pub async fn read_output(
        &self,
        job_id: i64,
        task: Option<i64>,
        position: i64,
        wait: Duration,
    ) -> Result<Vec<Chunk>> {
        let sql = "SELECT * FROM sched.read_output($1, $2, $3, $4, $5)";
        let params: Params<'_> = &[&job_id, &self.pool, &position, &wait.as_secs_f64(), &task];
        let chunk = |row: &Row| {
            Ok(Chunk {
                position: field(row, 0)?,
                task_index: field(row, 1)?,
                attempt: field(row, 2)?,
                stream: field(row, 3)?,
                data: field(row, 4)?,
            })
        };
        let rows = self.client.read_waiting(job_id, sql, params, wait).await?;
        rows.iter().map(chunk).collect()
    }
}
