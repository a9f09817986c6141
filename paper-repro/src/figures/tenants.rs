//! Several users on one node: fair shares, and the cost of the sandbox.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use dbos_operation::db;
use futures::future::try_join_all;

use super::costs::COST;
use super::{Figure, Plan, chart, runs};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{System, Systems};

const ALONE: &str = "DBOS, alone";
const BESIDE: &str = "DBOS, beside 64 queries";
const OUTSIDE: &str = "DBOS without the sandbox";
const INSIDE: &str = "DBOS with the sandbox";
const HEAVY_CLIENTS: usize = 64;
/// The heavy queries share the processors, so each takes 64 times as long as it does alone.
const HEAVY_TIMEOUT_MS: u32 = 600_000;
const SLOTS: u32 = 16;
const WARM_UP: Duration = Duration::from_secs(1);
const SCHEMA: &str = "CREATE USER light; CREATE USER heavy; \
    CREATE TABLE item (k int, n int, v text, PRIMARY KEY (k, n)); GRANT ALL ON item TO PUBLIC; \
    INSERT INTO item SELECT g % 40, g / 40, md5(g::text) FROM generate_series(0, 199999) g";
const SHORT: &str = "SELECT v FROM item WHERE k = 1 AND n = $1";
/// The first runs on threads, and the second on the event loop.
const HEAVY: [(&str, &str); 2] = [
    ("scans of all partitions", "SELECT max(md5(v)) FROM item"),
    (
        "scans of one key",
        "SELECT n FROM item WHERE k = 1 AND md5(v) = v",
    ),
];

pub const FAIRNESS: Figure = Figure {
    name: "fair-shares",
    title: "Short calls beside 64 queries of another role",
    unit: "calls/s",
    plan: plan_fairness,
    view: |data| chart::cost(data, &[[BESIDE, ALONE]]),
    ..COST
};

pub const SANDBOX: Figure = Figure {
    name: "sandbox-cost",
    title: "The sandbox",
    plan: plan_sandbox,
    view: |data| chart::cost(data, &[[INSIDE, OUTSIDE]]),
    ..COST
};

/// The calls of one client in `time`.
async fn short_calls(url: String, time: Duration) -> anyhow::Result<u32> {
    let client = db::log_in(&[url]).await?;
    let (statement, start, mut calls) = (client.prepare(SHORT).await?, Instant::now(), 0);
    while start.elapsed() < WARM_UP + time {
        client
            .query_one(&statement, &[&(calls as i32 % 5000)])
            .await?;
        calls += u32::from(start.elapsed() > WARM_UP);
    }
    Ok(calls)
}

fn contend(
    systems: &mut Systems,
    x: f64,
    heavy: Option<&str>,
    time: Duration,
) -> anyhow::Result<Outcome> {
    let cluster = systems.prepared(&System::own("tenants", 1), |_, new| {
        new.set("statement_timeout_ms", HEAVY_TIMEOUT_MS)?;
        new.sql(SCHEMA).map(drop)
    })?;
    let url = |role: &str| cluster.urls().replacen("dbos@", &format!("{role}@"), 1);
    let is_over = std::cell::Cell::new(false);
    let repeat = async |sql: &str| {
        let client = db::log_in(&[url("heavy")]).await?;
        while !is_over.get() {
            client.batch_execute(sql).await?;
        }
        anyhow::Ok(())
    };
    let load = try_join_all(heavy.into_iter().cycle().take(HEAVY_CLIENTS).map(&repeat));
    let light = async {
        short_calls(url("light"), time)
            .await
            .inspect(|_| is_over.set(true))
    };
    let (_, calls) = block_on(async { tokio::try_join!(load, light) })??;
    Ok(runs::outcome(
        calls.into(),
        [(x, f64::from(calls) / time.as_secs_f64())],
        "",
    ))
}

fn plan_fairness(scale: Scale) -> Plan {
    let (time, mut points) = (runs::duration(scale, 2000), Vec::new());
    for (x, (label, sql)) in (0..).map(f64::from).zip(HEAVY) {
        for (series, heavy) in [(ALONE, None), (BESIDE, Some(sql))] {
            let point = Point::new(
                series,
                x,
                Box::new(move |systems| contend(systems, x, heavy, time)),
            );
            points.push(runs::planned(point, time, 2000).labelled(label));
        }
    }
    let ours = "One client reads a row by its key over TCP, one call at a time, on one node. \
                64 clients of another role each repeat a query that hashes 200,000 rows of all \
                partitions, or 5,000 rows of the same partition. A rate can exceed the one alone, \
                because busy processors need no wake-up.";
    Plan::new(ours, points, 10)
}

fn empty_processes(systems: &mut Systems, flags: &[&str], tasks: u32) -> anyhow::Result<Outcome> {
    let cluster = systems.prepared(&System::own("sandbox", 1), |_, new| {
        new.run(&["install"], &[]).map(drop)
    })?;
    // Each run gets its own pool, because a killed worker looks alive until its lease ends.
    static POOL: AtomicU32 = AtomicU32::new(1);
    let pool = POOL.fetch_add(1, Ordering::SeqCst).to_string();
    let _worker = cluster.job_worker(&pool, SLOTS)?;
    cluster.run(&["run"], &["--pool", &pool, "--", "true"])?;
    let (array, start) = (format!("1-{tasks}"), Instant::now());
    cluster.run(
        &["run"],
        &[flags, &["--pool", &pool, "--array", &array, "--", "true"]].concat(),
    )?;
    Ok(runs::outcome(
        tasks.into(),
        [(0.0, f64::from(tasks) / start.elapsed().as_secs_f64())],
        "",
    ))
}

fn plan_sandbox(scale: Scale) -> Plan {
    let tasks = scale.pick(&[SLOTS], &[2000], &[10_000])[0];
    let points = [(OUTSIDE, &[][..]), (INSIDE, &["--sandbox"])].map(|(series, flags)| {
        let point = Point::new(
            series,
            0.0,
            Box::new(move |systems| empty_processes(systems, flags, tasks)),
        );
        runs::planned(point, runs::duration(scale, 4000), 300).labelled("empty processes")
    });
    let ours = "`dbos run --array` runs `true` on one worker with 16 slots and one durable node. \
                The time includes the mount of the owner's files, which the job's tasks share.";
    Plan::new(ours, points.into(), 10)
}
