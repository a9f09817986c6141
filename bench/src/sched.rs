//! Scheduling: one operation is one call of the loaded procedure, with its own reply and its own commit.
//!
//! 64 partition keys with 10 workers each that are never exhausted, as the papers' FIFO experiment, unless the sweeps say
//! otherwise. `two-keys` takes the worker from one key and puts the task under another with a given probability; `scan`
//! reads a key's tasks and counts them by worker.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use dbos_client::Client;
use rand::RngExt;
use scheduler::Scheduler;
use tokio_postgres::types::{FromSqlOwned, ToSql};

use crate::run::{Operation, Prepared, expect_equal, operation};

/// The benchmark's own keys: tasks and workers of the target's users have others, and are left alone.
const FIRST_KEY: i32 = 1_000_000_000;
/// `pull` takes up to this many tasks in one call; one operation is one task submitted, or one call that takes.
const PULL_LIMIT: i32 = 16;
/// Calls in flight while the tables are filled and cleared.
const FILL_IN_FLIGHT: usize = 64;
/// Rows written, or deleted, by one call: a transaction has a bound.
const FILL_ROWS: i32 = 2000;
const FILL: &str = include_str!("../sql/fill.sql");
const TWO_KEYS: &str = include_str!("../sql/two_keys.sql");
const SCAN: &str = include_str!("../sql/scan.sql");
const NO_SLOT: &str = "no worker has a free slot";

/// What one operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    Fifo,
    LeastLoaded,
    Locality,
    Push,
    Pull,
    /// FIFO; some calls take the worker from one key and put the task under another.
    TwoKeys,
    /// Counts a key's tasks by worker, reading all of them.
    Scan,
}

impl Policy {
    pub const ALL: [(&str, Self); 7] = [
        ("fifo", Self::Fifo),
        ("least-loaded", Self::LeastLoaded),
        ("locality", Self::Locality),
        ("push", Self::Push),
        ("pull", Self::Pull),
        ("two-keys", Self::TwoKeys),
        ("scan", Self::Scan),
    ];
}

/// A policy and the tables it works on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spec {
    pub policy: Policy,
    /// Of the partition keys, which follow each other.
    pub first_key: i32,
    /// Partition keys.
    pub keys: i32,
    pub workers_per_key: i32,
    /// Free slots of a worker at the start.
    pub slots: i32,
    /// `two-keys`: share of calls over two keys, 0 to 1.
    pub multi_partition: f64,
    /// `scan`: tasks of each key.
    pub tasks: i32,
    /// The tables are not emptied behind the run: that takes minutes where there are millions of rows.
    pub rows_stay: bool,
}

impl Spec {
    /// The papers' FIFO experiment: slots are never exhausted (2^27, the artifact's default).
    pub fn new(policy: Policy) -> Self {
        Self {
            policy,
            first_key: FIRST_KEY,
            keys: 64,
            workers_per_key: 10,
            slots: 1 << 27,
            multi_partition: 0.0,
            tasks: 0,
            rows_stay: false,
        }
    }

    fn last_key(&self) -> i32 {
        self.first_key + self.keys - 1
    }

    /// Partition key and task of operation `n`.
    fn task(&self, n: u64) -> (i32, i64) {
        let key = self.first_key + (n % self.keys as u64) as i32;
        (key, n as i64)
    }
}

pub(crate) async fn prepare(client: Client, spec: &Spec) -> anyhow::Result<Prepared> {
    scheduler::install_missing(&client).await?;
    let scheduler = Scheduler::new(client.clone());
    clear(&client, spec).await?;
    register(&client, spec).await?;
    let spec = *spec;
    let operation: Operation = match spec.policy {
        Policy::Fifo => schedule(scheduler, spec, |_| scheduler::Policy::Fifo),
        Policy::LeastLoaded => schedule(scheduler, spec, |_| scheduler::Policy::LeastLoaded),
        Policy::Locality => schedule(scheduler, spec, move |n| scheduler::Policy::Locality {
            shard: (n % spec.workers_per_key as u64) as i32,
        }),
        Policy::Push => push(scheduler, spec),
        Policy::Pull => pull(scheduler, spec),
        Policy::TwoKeys => two_keys(client.clone(), spec).await?,
        Policy::Scan => scan(client.clone(), spec).await?,
    };
    let before = spec.keys as u64 * spec.tasks as u64;
    Ok(Prepared::new(operation, move |acknowledged| async move {
        let added = match spec.policy {
            Policy::Scan => 0,
            _ => acknowledged,
        };
        // Key by key: a long run leaves more rows than one statement may read.
        let mut found: i64 = 0;
        for key in spec.first_key..=spec.last_key() {
            let sql = "SELECT count(*) FROM task WHERE p_key = $1";
            found += client.read_all(sql, &[&key]).await?[0].get::<_, i64>(0);
        }
        expect_equal("task rows", found, before + added)?;
        match spec.rows_stay {
            true => Ok(()),
            false => clear(&client, &spec).await,
        }
    }))
}

/// Polls so many futures at a time; the first error ends it.
async fn all<T, F>(futures: impl Iterator<Item = F>) -> dbos_client::Result<()>
where
    F: Future<Output = dbos_client::Result<T>>,
{
    use futures::stream::{StreamExt, TryStreamExt};
    futures::stream::iter(futures)
        .buffer_unordered(FILL_IN_FLIGHT)
        .try_for_each(|_| async { Ok(()) })
        .await
}

/// First and last of so many numbers from 0, [`FILL_ROWS`] at a time.
fn parts(count: i32) -> impl Iterator<Item = (i32, i32)> {
    let firsts = (0..count).step_by(FILL_ROWS as usize);
    firsts.map(move |first| (first, (first + FILL_ROWS).min(count) - 1))
}

/// Each worker's tasks, as many for one as for another, in such parts: worker, first, last.
fn shares(tasks: i32, workers: i32) -> impl Iterator<Item = (i32, i32, i32)> {
    let before = move |worker| (i64::from(tasks) * i64::from(worker) / i64::from(workers)) as i32;
    (0..workers).flat_map(move |worker| {
        let (from, to) = (before(worker), before(worker + 1));
        parts(to - from).map(move |(first, last)| (worker, from + first, from + last))
    })
}

async fn register(client: &Client, spec: &Spec) -> anyhow::Result<()> {
    const CALL: &str = "SELECT bench_workers($1, $2, $3, $4)";
    client.script(FILL).await?;
    let calls = (spec.first_key..=spec.last_key())
        .flat_map(|key| parts(spec.workers_per_key).map(move |(first, last)| (key, first, last)));
    let register = |(key, first, last): (i32, i32, i32)| async move {
        let slots = spec.slots;
        client.call(key, CALL, &[&key, &first, &last, &slots]).await
    };
    all(calls.map(register)).await?;
    Ok(())
}

/// With the given probability the worker is of one key and the task of the next one; otherwise FIFO.
async fn two_keys(client: Client, spec: Spec) -> anyhow::Result<Operation> {
    const CALL: &str = "SELECT bench_fifo_two_keys($1, $2, $3)";
    client.script(TWO_KEYS).await?;
    if spec.keys < 2 {
        bail!("two-keys needs two partition keys");
    }
    Ok(operation(async move |n| {
        let (key, id) = spec.task(n);
        let rows = if rand::rng().random_bool(spec.multi_partition) {
            let (other, _) = spec.task(n + 1);
            client.call(key, CALL, &[&key, &other, &id]).await?
        } else {
            let sql = "SELECT sched_fifo($1, $2)";
            client.call(key, sql, &[&key, &id]).await?
        };
        ensure!(dbos_client::first_field::<i32>(&rows)? >= 0, NO_SLOT);
        Ok(())
    }))
}

/// Fills every key with tasks; one operation reads all of one key.
async fn scan(client: Client, spec: Spec) -> anyhow::Result<Operation> {
    const CALL: &str = "SELECT bench_tasks($1, $2, $3, $4)";
    let calls = (spec.first_key..=spec.last_key()).flat_map(|key| {
        shares(spec.tasks, spec.workers_per_key)
            .map(move |(worker, first, last)| (key, worker, first, last))
    });
    let place = |(key, worker, first, last): (i32, i32, i32, i32)| {
        let client = &client;
        async move {
            client
                .call(key, CALL, &[&key, &worker, &first, &last])
                .await
        }
    };
    all(calls.map(place)).await.context("filling the tables")?;
    Ok(operation(async move |n| {
        let (key, _) = spec.task(n);
        let rows = client.read(key, SCAN, &[&key]).await?;
        ensure!(rows.len() == 1, "{} rows instead of one", rows.len());
        Ok(())
    }))
}

fn schedule(
    scheduler: Scheduler,
    spec: Spec,
    policy: impl Fn(u64) -> scheduler::Policy + 'static,
) -> Operation {
    operation(async move |n| {
        let (key, id) = spec.task(n);
        let worker = scheduler.schedule(policy(n), key, id).await?;
        worker.map(drop).context(NO_SLOT)
    })
}

/// Submit, then push to a worker: two calls, one operation.
fn push(scheduler: Scheduler, spec: Spec) -> Operation {
    operation(async move |n| {
        let (key, id) = spec.task(n);
        scheduler.submit(key, id, "").await?;
        scheduler.push(key, id).await?.map(drop).context(NO_SLOT)
    })
}

/// Submit, then a worker takes what is pending: two calls, one operation.
fn pull(scheduler: Scheduler, spec: Spec) -> Operation {
    operation(async move |n| {
        let (key, id) = spec.task(n);
        let worker = (n / spec.keys as u64 % spec.workers_per_key as u64) as i32;
        scheduler.submit(key, id, "").await?;
        scheduler
            .pull(key, worker, PULL_LIMIT, Duration::ZERO)
            .await?;
        Ok(())
    })
}

/// Removes what is there under the benchmark's keys, of an earlier run that failed too.
async fn clear(client: &Client, spec: &Spec) -> anyhow::Result<()> {
    const TASKS: [&str; 2] = [
        "SELECT task_id FROM task WHERE p_key = $1 AND task_id > $2 ORDER BY task_id OFFSET 2000 LIMIT 1",
        "DELETE FROM task WHERE p_key = $1 AND task_id > $2 AND task_id <= $3",
    ];
    const WORKERS: [&str; 2] = [
        "SELECT worker_id FROM worker WHERE p_key = $1 AND worker_id > $2 ORDER BY worker_id OFFSET 2000 LIMIT 1",
        "DELETE FROM worker WHERE p_key = $1 AND worker_id > $2 AND worker_id <= $3",
    ];
    let clear_key = |key: i32| async move {
        clear_rows(client, key, TASKS, -1..i64::MAX).await?;
        clear_rows(client, key, WORKERS, -1..i32::MAX).await
    };
    // A run with more keys may have been before.
    let last = spec
        .last_key()
        .max(spec.first_key + Spec::new(spec.policy).keys - 1);
    all((spec.first_key..=last).map(clear_key)).await?;
    Ok(())
}

/// Rows of one key behind the range's start, oldest first, in transactions of bounded size. Each look begins behind what is deleted, which a
/// store may take long to pass over.
async fn clear_rows<T>(
    client: &Client,
    key: i32,
    [nth, delete]: [&str; 2],
    ids: Range<T>,
) -> dbos_client::Result<()>
where
    T: Copy + PartialEq + FromSqlOwned + ToSql + Sync,
{
    let mut done = ids.start;
    while done != ids.end {
        let found = client.read(key, nth, &[&key, &done]).await?;
        let up_to = found.first().map_or(ids.end, |row| row.get(0));
        client.call(key, delete, &[&key, &done, &up_to]).await?;
        done = up_to;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_task_has_one_worker_and_every_worker_its_share() {
        for (tasks, workers) in [(0, 16), (1, 16), (5000, 1), (100_000, 16), (7, 3)] {
            let mut next = 0;
            let mut of_worker = vec![0; workers as usize];
            for (worker, first, last) in shares(tasks, workers) {
                assert_eq!(first, next);
                assert!(last >= first && last - first < FILL_ROWS);
                of_worker[worker as usize] += last - first + 1;
                next = last + 1;
            }
            assert_eq!(next, tasks);
            let (least, most) = (of_worker.iter().min(), of_worker.iter().max());
            assert!(most.unwrap() - least.unwrap() <= 1, "{of_worker:?}");
        }
    }
}
