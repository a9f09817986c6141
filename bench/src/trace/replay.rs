//! The event loop of a replay. The database takes every scheduling decision.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;

use anyhow::{Context, bail};
use dbos_client::{Client, Params};
use scheduler::jobs::Jobs;
use serde::Serialize;
use serde_json::{Value, json};

use super::swf::{Job, Trace};

const PROCEDURES: &str = include_str!("../../sql/replay.sql");
/// A replay takes a random pool from here on.
const FIRST_POOL: i32 = 1_000_000_000;
/// Shorter jobs count as this long in the bounded slowdown.
const SLOWDOWN_BOUND_S: i64 = 10;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Settings {
    pub policy: String,
    /// Gives the scheduler the true run times in place of the users' estimates.
    pub exact: bool,
    /// Settings of the learned policy; `None` keeps the default.
    pub learning_rate: Option<f64>,
    pub quantile: Option<f64>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    #[serde(flatten)]
    pub settings: Settings,
    pub jobs: usize,
    pub skipped: usize,
    pub cpus: i32,
    /// The mean of max(1, (wait + run) / max(run, 10 s)).
    pub bounded_slowdown: f64,
    /// The same mean over each third of the jobs, in the order of submission.
    pub bounded_slowdown_by_third: Vec<f64>,
    pub mean_wait_s: f64,
    pub max_wait_s: i64,
}

/// A pool of its own with one worker of the traced machine's size.
pub struct Replay<'a> {
    jobs: Jobs,
    trace: &'a Trace,
}

impl<'a> Replay<'a> {
    pub async fn begin(client: Client, trace: &'a Trace) -> anyhow::Result<Self> {
        scheduler::install_missing(&client).await?;
        client.script(PROCEDURES).await?;
        loop {
            let pool = FIRST_POOL + rand::random_range(0..FIRST_POOL);
            let jobs = Jobs::new(client.clone(), pool);
            let sql = "SELECT sched.replay_begin($1, $2)";
            if jobs.call(sql, &[&trace.cpus]).await? {
                return Ok(Self { jobs, trace });
            }
        }
    }

    /// Removes the pool.
    pub async fn end(self) -> anyhow::Result<()> {
        self.jobs
            .execute("SELECT sched.replay_end($1)", &[])
            .await?;
        Ok(())
    }

    /// `progress` receives the number of jobs submitted so far. Call this once.
    pub async fn run(
        &self,
        settings: &Settings,
        progress: impl Fn(usize),
    ) -> anyhow::Result<Outcome> {
        self.configure(settings).await?;
        // The pool is new, so job `n` of the trace gets the id `n + 1`.
        let jobs = &self.trace.jobs;
        let mut waits = vec![None; jobs.len()];
        let mut ends: BinaryHeap<Reverse<(i64, i64)>> = BinaryHeap::new();
        let mut next = 0;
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
            for id in self.jobs.call::<Vec<i64>>(sql, params).await? {
                let index = id as usize - 1;
                let job = jobs.get(index).context("another client uses the pool")?;
                waits[index] = Some(now - job.submit_s);
                ends.push(Reverse((now + job.run_s, id)));
            }
            progress(next);
        }
        let sql = "SELECT policy_error FROM sched.pool WHERE pool = $1";
        if let [pool] = &self.jobs.query(sql, &[]).await?[..]
            && let Some(error) = pool["policy_error"].as_str()
        {
            bail!("the policy failed: {error}");
        }
        let waits: Option<Vec<i64>> = waits.into_iter().collect();
        Ok(self.outcome(
            settings,
            &waits.context("the policy never started some jobs")?,
        ))
    }

    async fn configure(&self, settings: &Settings) -> anyhow::Result<()> {
        self.jobs.use_policy(&settings.policy).await?;
        let sql = "UPDATE sched.model SET rate = coalesce($2, rate), \
                   quantile = coalesce($3, quantile) WHERE pool = $1";
        let params: Params<'_> = &[&settings.learning_rate, &settings.quantile];
        self.jobs.execute(sql, params).await?;
        Ok(())
    }

    fn outcome(&self, settings: &Settings, waits: &[i64]) -> Outcome {
        let slowdown = |(job, wait): (&Job, &i64)| {
            ((wait + job.run_s) as f64 / job.run_s.max(SLOWDOWN_BOUND_S) as f64).max(1.0)
        };
        let slowdowns: Vec<f64> = self.trace.jobs.iter().zip(waits).map(slowdown).collect();
        let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
        let thirds = slowdowns.chunks(waits.len().div_ceil(3));
        Outcome {
            settings: settings.clone(),
            jobs: waits.len(),
            skipped: self.trace.skipped,
            cpus: self.trace.cpus,
            bounded_slowdown: mean(&slowdowns),
            bounded_slowdown_by_third: thirds.map(mean).collect(),
            mean_wait_s: waits.iter().sum::<i64>() as f64 / waits.len() as f64,
            max_wait_s: waits.iter().copied().max().unwrap_or(0),
        }
    }
}

fn spec(job: &Job, exact: bool) -> Value {
    json!({
        "command": [job.program.to_string()],
        "user": job.user.to_string(),
        "cpus": job.cpus,
        "time_limit_s": if exact { job.run_s } else { job.estimate_s },
    })
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = if self.settings.exact {
            "true run times"
        } else {
            "users' estimates"
        };
        writeln!(f, "policy {} on {times}", self.settings.policy)?;
        let (jobs, cpus, skipped) = (self.jobs, self.cpus, self.skipped);
        writeln!(
            f,
            "{jobs} jobs on {cpus} processors; {skipped} records skipped"
        )?;
        let (all, thirds) = (self.bounded_slowdown, &self.bounded_slowdown_by_third);
        writeln!(f, "mean bounded slowdown {all:.1}; by third {thirds:.1?}")?;
        let (mean, longest) = (self.mean_wait_s, self.max_wait_s);
        write!(f, "wait: mean {mean:.0} s, longest {longest} s")
    }
}
