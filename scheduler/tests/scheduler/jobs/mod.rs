//! The procedures of the schema `sched`, with workers that the tests play themselves.

mod bounded;
mod conflicts;
mod cron;
mod dispatch;
mod gang_arrays;
mod lifecycle;
mod machines;
mod policies;
mod quotas;
mod refusals;
mod scale;
mod search;
mod services;
mod spec;
mod task_dependencies;
mod transactions;

use dbos_client::{Client, Params};
use scheduler::jobs::Jobs;
use serde_json::{Value, json};
use testkit::engines;

/// Runs `test` on a new PostgreSQL and on a new kernel.
async fn on_both_engines(test: impl AsyncFn(Client)) {
    for engine in engines() {
        let engine = engine.unwrap();
        println!("on {}", engine.name);
        let client = engine.client().await.unwrap();
        scheduler::install_missing(&client).await.unwrap();
        test(client).await;
    }
}

/// A pool whose workers keep their leases however slowly a test runs.
struct Pool(Jobs);

/// Job id, task index and attempt.
type Attempt = (i64, i64, i32);

struct Worker {
    jobs: Jobs,
    id: i32,
    seen: i64,
    running: Vec<Attempt>,
    /// The attempts that it was told to stop.
    stopping: Vec<Attempt>,
}

impl Pool {
    async fn new(client: &Client, pool: i32) -> Self {
        let pool = Self(Jobs::new(client.clone(), pool));
        pool.run("INSERT INTO sched.pool (pool, lease_s) VALUES ($1, 3600)")
            .await;
        pool
    }

    async fn run(&self, sql: &str) {
        self.0.execute(sql, &[]).await.expect(sql);
    }

    /// The SQLSTATE and the message of a statement that must fail.
    async fn refusal(&self, sql: &str) -> String {
        let error = self.0.execute(sql, &[]).await.expect_err(sql);
        format!("{} {}", error.sqlstate().unwrap(), error.message())
    }

    /// The column `v` of each row.
    async fn values(&self, sql: &str) -> Value {
        let rows = self.0.query(sql, &[]).await.expect(sql);
        rows.into_iter().map(|mut row| row["v"].take()).collect()
    }

    /// The command is `true` unless the specification has one.
    async fn submit(&self, mut spec: Value) -> i64 {
        if spec["command"].is_null() {
            spec["command"] = json!(["true"]);
        }
        self.0.submit(&spec).await.unwrap()
    }

    async fn state(&self, job: i64) -> String {
        self.0.wait(job, std::time::Duration::ZERO).await.unwrap()
    }

    async fn task_states(&self, job: i64) -> Vec<String> {
        let job = self.0.describe(job, None, 100).await.unwrap();
        let tasks = job["tasks"].as_array().unwrap().iter();
        tasks.map(|t| t["state"].as_str().unwrap().into()).collect()
    }

    async fn why(&self, job: i64) -> String {
        let sql = format!("SELECT explanation AS v FROM sched.why($1, {job})");
        self.values(&sql).await[0].as_str().unwrap().into()
    }

    async fn worker(&self, mut spec: Value) -> Worker {
        if spec["memory"].is_null() {
            spec["memory"] = json!(1 << 30);
        }
        let sql = "SELECT sched.join($1, $2::text::jsonb)";
        Worker {
            id: self.0.call(sql, &[&spec.to_string()]).await.unwrap(),
            jobs: self.0.clone(),
            seen: 0,
            running: Vec::new(),
            stopping: Vec::new(),
        }
    }

    /// Does the periodic work now.
    async fn tick(&self) {
        self.run("UPDATE sched.pool SET next_tick = '-infinity' WHERE pool = $1")
            .await;
        self.run("SELECT sched.tick($1)").await;
    }

    async fn lose(&self, worker: &Worker) {
        let id = worker.id;
        let expire = "UPDATE sched.worker SET lease_until = now() - interval '1 second'";
        self.run(&format!("{expire} WHERE pool = $1 AND worker_id = {id}"))
            .await;
        self.tick().await;
    }

    /// S1, and the jobs' counters.
    async fn assert_consistent(&self) {
        let workers = "SELECT w.worker_id AS v FROM sched.worker w WHERE w.pool = $1 \
            AND (w.cpus - w.free_cpus, w.memory - w.free_memory, w.tasks) <> \
                (SELECT coalesce(sum(r.cpus), 0), coalesce(sum(r.memory), 0), count(*) \
                 FROM sched.running r WHERE r.pool = $1 AND r.worker_id = w.worker_id)";
        assert_eq!(self.values(workers).await, json!([]));
        let jobs = "SELECT j.job_id AS v FROM sched.job j WHERE j.pool = $1 \
            AND ARRAY[j.tasks, j.running, j.succeeded, j.failed, j.cancelled, j.aborted] <> \
                (SELECT ARRAY[count(*), count(*) FILTER (WHERE t.state = 'running'), \
                    count(*) FILTER (WHERE t.state = 'succeeded'), \
                    count(*) FILTER (WHERE t.state = 'failed'), \
                    count(*) FILTER (WHERE t.state = 'cancelled'), \
                    count(*) FILTER (WHERE t.state = 'aborted')] \
                 FROM sched.task_list t WHERE t.pool = $1 AND t.job_id = j.job_id)";
        assert_eq!(self.values(jobs).await, json!([]));
    }
}

fn event((job_id, task_index, attempt): Attempt, mut fields: Value) -> Value {
    fields["job_id"] = job_id.into();
    fields["task_index"] = task_index.into();
    fields["attempt"] = attempt.into();
    fields
}

impl Worker {
    /// Returns the attempts that it is told to start.
    async fn report(&mut self, events: Value) -> dbos_client::Result<Vec<Attempt>> {
        let sql = "SELECT serial, job_id, task_index, attempt, stop \
                   FROM sched.sync($1, $2, $3, $4::text::jsonb, false)";
        let params: Params<'_> = &[&self.id, &self.seen, &events.to_string()];
        let mut started = Vec::new();
        for row in &self.jobs.execute(sql, params).await?[1..] {
            self.seen = row.get(0);
            let attempt = (row.get(1), row.get(2), row.get(3));
            match row.get(4) {
                true => self.stopping.push(attempt),
                false => started.push(attempt),
            }
        }
        self.running.extend(&started);
        Ok(started)
    }

    async fn sync(&mut self) -> Vec<Attempt> {
        self.report(json!([])).await.unwrap()
    }

    async fn end(&mut self, attempts: &[Attempt], how: Value) -> Vec<Attempt> {
        self.running.retain(|attempt| !attempts.contains(attempt));
        let events = attempts.iter().map(|attempt| event(*attempt, how.clone()));
        self.report(events.collect()).await.unwrap()
    }

    async fn exit(&mut self, attempt: Attempt, code: i32) -> Vec<Attempt> {
        self.end(&[attempt], json!({"cause": "exit", "exit_code": code}))
            .await
    }

    async fn finish_all(&mut self) -> Vec<Attempt> {
        let running = self.running.clone();
        self.end(&running, json!({"cause": "exit", "exit_code": 0}))
            .await
    }

    /// Ends what it was told to stop.
    async fn obey(&mut self) -> Vec<Attempt> {
        let mut started = self.sync().await;
        let stopping = std::mem::take(&mut self.stopping);
        started.extend(self.end(&stopping, json!({"cause": "stopped"})).await);
        started
    }
}
