//! The costs of branches and of atomic jobs.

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

const TRUNK: &str = "DBOS, on the trunk";
const BRANCH: &str = "DBOS, in a branch";
const SMALL: &str = "DBOS, small table";
const LARGE: &str = "DBOS, large table";
const SANDBOXED: &str = "DBOS, sandboxed";
const ATOMIC: &str = "DBOS, atomic";
const CLIENTS: i32 = 16;
const ROWS: i32 = 100_000;
const STATEMENTS: [(&str, &str); 4] = [
    (
        "read by key",
        "SELECT v FROM item WHERE k = $1 / 100 AND n = $1",
    ),
    (
        "update by key",
        "UPDATE item SET v = v + 1 WHERE k = $1 / 100 AND n = $1",
    ),
    (
        "read of 100 rows",
        "SELECT sum(v) FROM item WHERE k = $1 / 100",
    ),
    ("scan", "SELECT sum(v) FROM item WHERE n <> $1"),
];
const STEPS: [(&str, &str); 3] = [
    ("create", "SELECT dbos_create_branch('b')"),
    (
        "diff",
        "SELECT count(*) FROM dbos_branch_diff('b', 'bulk'::regclass)",
    ),
    ("merge", "SELECT dbos_merge_branch('b')"),
];

pub const STATEMENT_COST: Figure = Figure {
    name: "branch-statements",
    title: "Working in a branch",
    unit: "calls/s",
    plan: plan_statements,
    view: |data| chart::cost(data, &[[BRANCH, TRUNK]]),
    ..COST
};

pub const SIZE_COST: Figure = Figure {
    name: "branch-size",
    title: "Branching a large table instead of a small one",
    unit: "calls/s",
    plan: plan_sizes,
    view: |data| chart::cost(data, &[[LARGE, SMALL]]),
    ..COST
};

pub const ATOMIC_COST: Figure = Figure {
    name: "atomic-cost",
    title: "Atomic jobs instead of sandboxed ones",
    plan: plan_atomic,
    view: |data| chart::cost(data, &[[ATOMIC, SANDBOXED]]),
    ..COST
};

fn rate(x: f64, calls: u32, time: Duration) -> Outcome {
    runs::outcome(
        calls.into(),
        [(x, f64::from(calls) / time.as_secs_f64())],
        "",
    )
}

fn repeat(
    systems: &mut Systems,
    (database, sql): (&str, &str),
    time: Duration,
) -> anyhow::Result<u32> {
    let cluster = systems.prepared(&System::own("branch-rows", 1), |_, new| {
        new.sql("CREATE TABLE item (k int, n int, v int, PRIMARY KEY (k, n))")?;
        new.sql(&format!(
            "INSERT INTO item SELECT g / 100, g, 0 FROM generate_series(0, {ROWS}) g"
        ))?;
        new.sql("SELECT dbos_create_branch('b')").map(drop)
    })?;
    let (urls, start) = (
        db::in_database(vec![cluster.urls()], database),
        Instant::now(),
    );
    let one = async |number: i32| {
        let client = db::log_in(&urls).await?;
        let (statement, mut key, mut calls) =
            (client.prepare(sql).await?, number * ROWS / CLIENTS, 0);
        while start.elapsed() < time {
            key = (key + 7919) % ROWS;
            client.execute(&statement, &[&key]).await?;
            calls += u32::from(start.elapsed() < time);
        }
        anyhow::Ok(calls)
    };
    Ok(block_on(try_join_all((0..CLIENTS).map(&one)))??
        .into_iter()
        .sum())
}

fn plan_statements(scale: Scale) -> Plan {
    let (time, mut points) = (runs::duration(scale, 2000), Vec::new());
    for (x, (label, sql)) in (0..).map(f64::from).zip(STATEMENTS) {
        for (series, database) in [(TRUNK, "dbos"), (BRANCH, "dbos@b")] {
            let run = move |systems: &mut Systems| {
                Ok(rate(
                    x,
                    repeat(systems, (database, sql), time)?.max(1),
                    time,
                ))
            };
            points.push(
                runs::planned(Point::new(series, x, Box::new(run)), time, 300).labelled(label),
            );
        }
    }
    let ours = "16 clients over TCP use a table of 100,000 rows on one durable node. All runs use one \
                branch, so the updates of the trunk and of the branch have changed most rows since its base.";
    Plan::new(ours, points, 10)
}

/// The time of one of the [`STEPS`] in ten lives of a branch.
fn lives(
    systems: &mut Systems,
    (name, megabytes): (&'static str, u32),
    step: usize,
) -> anyhow::Result<Outcome> {
    let cluster = systems.prepared(&System::own(name, 1), |_, new| {
        new.sql("CREATE TABLE bulk (k int PRIMARY KEY, n int, v text)")?;
        for first in (0..megabytes * 100).step_by(1000) {
            let text =
                "(SELECT string_agg(gen_random_uuid()::text, '') FROM generate_series(1, 278))";
            new.sql(&format!(
                "INSERT INTO bulk SELECT {first} + g, 0, {text} FROM generate_series(0, 999) g"
            ))?;
        }
        Ok(())
    })?;
    let (urls, mut time) = (vec![cluster.urls()], Duration::ZERO);
    block_on(async {
        let trunk = db::log_in(&urls).await?;
        for (index, (_, sql)) in STEPS.iter().enumerate().cycle().take(10 * STEPS.len()) {
            let start = Instant::now();
            trunk.batch_execute(sql).await?;
            time += start.elapsed() * u32::from(index == step);
            if index == 0 {
                let inside = db::log_in(&db::in_database(urls.clone(), "dbos@b")).await?;
                inside
                    .batch_execute("UPDATE bulk SET n = n + 1 WHERE k < 100")
                    .await?;
            }
        }
        anyhow::Ok(rate(step as f64, 10, time))
    })?
}

fn plan_sizes(scale: Scale) -> Plan {
    let (large, mut points) = (scale.pick(&[20], &[10_000], &[10_000])[0], Vec::new());
    for (step, (label, _)) in STEPS.into_iter().enumerate() {
        for (series, table) in [
            (SMALL, ("branch-small", 10)),
            (LARGE, ("branch-large", large)),
        ] {
            let point = Point::new(
                series,
                step as f64,
                Box::new(move |systems| lives(systems, table, step)),
            );
            points.push(runs::planned(point, runs::duration(scale, 1000), 300).labelled(label));
        }
    }
    let ours = format!(
        "One durable node stores 10 MB or {large} MB before compression, in rows of 10 kB. Each branch changes 100 rows."
    );
    Plan::new(&ours, points, 200)
}

fn empty_jobs(
    systems: &mut Systems,
    flag: &str,
    (jobs, tasks): (u32, u32),
) -> anyhow::Result<Duration> {
    let cluster = systems.prepared(&System::own("atomic", 1), |_, new| {
        new.run(&["install"], &[]).map(drop)
    })?;
    // Each run gets its own pool, because a killed worker looks alive until its lease ends.
    static POOL: AtomicU32 = AtomicU32::new(1);
    let pool = POOL.fetch_add(1, Ordering::SeqCst).to_string();
    let _worker = cluster.job_worker(&pool, 4)?;
    let run = |tasks: u32| {
        cluster.run(
            &["run"],
            &[
                flag,
                "--pool",
                &pool,
                "--array",
                &format!("1-{tasks}"),
                "--",
                "true",
            ],
        )
    };
    run(1)?;
    let start = Instant::now();
    (0..jobs).try_for_each(|_| run(tasks).map(drop))?;
    Ok(start.elapsed())
}

fn plan_atomic(scale: Scale) -> Plan {
    let (count, mut points) = (scale.pick(&[1], &[20], &[100])[0], Vec::new());
    for (x, label, shape) in [
        (0.0, "empty jobs", (count, 1)),
        (1.0, "an array of empty tasks", (1, 5 * count)),
    ] {
        for (series, flag) in [(SANDBOXED, "--sandbox"), (ATOMIC, "--atomic")] {
            let run = move |systems: &mut Systems| {
                Ok(rate(
                    x,
                    shape.0 * shape.1,
                    empty_jobs(systems, flag, shape)?,
                ))
            };
            points.push(
                runs::planned(
                    Point::new(series, x, Box::new(run)),
                    runs::duration(scale, 2000),
                    300,
                )
                .labelled(label),
            );
        }
    }
    let ours = "`dbos run` runs `true`, one job after another, on one worker with 4 slots and one durable node. \
                The tasks of a sandboxed array share one mount, but each atomic task has its own.";
    Plan::new(ours, points, 10)
}
