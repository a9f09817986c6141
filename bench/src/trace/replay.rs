//! The event loop of a replay. The database takes every scheduling decision.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use anyhow::{Context, bail};
use dbos_client::{Client, Params};
use serde::Serialize;
use serde_json::{Value, json};

use super::outcome::Outcome;
use super::swf::{Job, Trace};
use super::table;
use crate::Pool;

const PROCEDURES: &str = include_str!("../../sql/replay.sql");

#[derive(Clone, Debug, Default, Serialize)]
pub struct Settings {
    pub policy: String,
    /// Gives the scheduler the true run times in place of the users' estimates.
    pub exact: bool,
    /// Settings of the learned policy; `None` keeps the default.
    pub learning_rate: Option<f64>,
    pub quantile: Option<f64>,
}

/// A trace, and the database that replays it.
pub struct Replay<'a> {
    client: &'a Client,
    trace: &'a Trace,
}

impl<'a> Replay<'a> {
    /// Installs the procedures and the table of results.
    pub async fn install(client: &'a Client, trace: &'a Trace) -> anyhow::Result<Self> {
        Pool::install(client).await?;
        client.script(PROCEDURES).await?;
        table::create(client).await?;
        Ok(Self { client, trace })
    }

    /// Fails if a policy does not exist or cannot be called. A misspelt name then costs no replay.
    pub async fn check(&self, all: &[Settings]) -> anyhow::Result<()> {
        let pool = Pool::create(self.client).await?;
        let try_each = async {
            for settings in all {
                configure(&pool, settings).await?;
            }
            anyhow::Ok(())
        };
        let checked = try_each.await;
        checked.and(pool.remove().await)
    }

    /// Replays the trace in a new `pool`, on one worker of the traced machine's size. `progress`
    /// receives the number of jobs that have started.
    pub async fn run(
        &self,
        pool: &Pool,
        settings: &Settings,
        mut progress: impl FnMut(usize),
    ) -> anyhow::Result<Outcome> {
        let sql = "SELECT sched.replay_prepare($1, $2)";
        pool.jobs.execute(sql, &[&self.trace.cpus]).await?;
        configure(pool, settings).await?;
        // The pool is new, so job `n` of the trace gets the id `n + 1`.
        let jobs = &self.trace.jobs;
        let mut waits = vec![None; jobs.len()];
        let mut ends: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut next = 0;
        let mut started = 0;
        loop {
            let next_end = ends.peek().map(|end| end.0.0);
            let next_submission = jobs.get(next).map(|job| job.submit_s);
            let Some(now) = next_end.into_iter().chain(next_submission).min() else {
                break;
            };
            let mut ended = Vec::new();
            while ends.peek().is_some_and(|end| end.0.0 == now) {
                ended.extend(ends.pop().map(|end| end.0.1));
            }
            let due = jobs[next..].iter().take_while(|job| job.submit_s == now);
            let submitted: Vec<Value> = due.map(|job| spec(job, settings.exact)).collect();
            next += submitted.len();
            let sql = "SELECT sched.replay_step($1, $2, $3, $4::text::jsonb)";
            let params: Params<'_> = &[&(now as f64), &ended, &json!(submitted).to_string()];
            for id in pool.jobs.call::<Vec<i64>>(sql, params).await? {
                let index = id as usize - 1;
                let job = jobs.get(index).context("another client uses the pool")?;
                waits[index] = Some(now - job.submit_s);
                ends.push(Reverse((now + job.run_s, id)));
                started += 1;
            }
            progress(started);
        }
        let policy = &settings.policy;
        let sql = "SELECT policy_error FROM sched.pool WHERE pool = $1";
        if let [row] = &pool.jobs.query(sql, &[]).await?[..]
            && let Some(error) = row["policy_error"].as_str()
        {
            bail!("the policy {policy} failed: {error}");
        }
        let waits: Option<Vec<i64>> = waits.into_iter().collect();
        let waits =
            waits.with_context(|| format!("the policy {policy} never started some jobs"))?;
        Ok(Outcome::new(self.trace, settings, waits))
    }

    /// Replaces the rows that [`TABLE`](super::TABLE) has for this trace's name and policy.
    pub async fn store(&self, name: &str, outcome: &Outcome) -> anyhow::Result<()> {
        table::replace(self.client, name, self.trace, outcome).await
    }
}

async fn configure(pool: &Pool, settings: &Settings) -> anyhow::Result<()> {
    pool.jobs.use_policy(&settings.policy).await?;
    let sql = "UPDATE sched.model SET rate = coalesce($2, rate), \
               quantile = coalesce($3, quantile) WHERE pool = $1";
    let params: Params<'_> = &[&settings.learning_rate, &settings.quantile];
    pool.jobs.execute(sql, params).await?;
    Ok(())
}

fn spec(job: &Job, exact: bool) -> Value {
    json!({
        "command": [job.program.to_string()],
        "user": job.user.to_string(),
        "cpus": job.cpus,
        "time_limit_s": job.time_limit_s(exact),
    })
}
