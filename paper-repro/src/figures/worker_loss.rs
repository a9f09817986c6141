//! An array of real processes while a worker and then a leader are killed.

use std::sync::atomic::{AtomicI32, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use dbos_client::Client;

use super::{FURTHER, Figure, Plan, chart, runs};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{Cluster, Process, System, Systems};

const CALM: &str = "DBOS, no fault";
const FAULTS: &str = "DBOS, a worker and a leader killed";
const SLOTS: u32 = 8;

pub const FIGURE: Figure = Figure {
    name: "sched-deaths",
    title: "Jobs while a worker and a leader are killed",
    differ: "The killed worker is not replaced. Its tasks run again when its lease has expired.",
    plan,
    view: |data| chart::cases(data, &[[FAULTS, CALM]]),
    ..FURTHER
};

/// Kills `worker` once both workers are busy. Then kills and restarts the pool's leader.
fn kill(cluster: &Cluster, pool: i32, worker: Process) -> anyhow::Result<()> {
    let running = format!("SELECT count(*) AS n FROM sched.running WHERE pool = {pool}");
    let start = Instant::now();
    while cluster.sql(&running)?["n"].as_u64() <= Some(SLOTS.into()) {
        ensure!(
            start.elapsed().as_secs() < 60,
            "the second worker has got no task"
        );
        sleep(Duration::from_millis(50));
    }
    drop(worker);
    sleep(Duration::from_secs(2));
    let leader = block_on(async {
        let client = Client::connect(&cluster.urls().parse()?).await?;
        let leader = client.topology().leaders[client.partition(pool)];
        anyhow::Ok(u16::try_from(leader.context("the pool has no leader")?)?)
    })??;
    cluster.node("kill", leader)?;
    sleep(Duration::from_secs(2));
    cluster.node("restart", leader)
}

fn run(systems: &mut Systems, tasks: u32, faults: bool) -> anyhow::Result<Outcome> {
    // Each run gets its own pool, because a killed worker looks alive until its lease ends.
    static POOL: AtomicI32 = AtomicI32::new(1);
    let pool = POOL.fetch_add(1, Ordering::SeqCst);
    let cluster = systems.prepared(&System::own("deaths", 3), |_, cluster| {
        cluster.run(&["task", "install"], &[]).map(drop)
    })?;
    let (name, array) = (pool.to_string(), format!("1-{tasks}"));
    let _survivor = cluster.job_worker(&name, SLOTS)?;
    let mut victim = Some(cluster.job_worker(&name, SLOTS)?);
    // This job ends when a worker is ready.
    cluster.run(&["run"], &["--pool", &name, "--", "true"])?;
    let start = Instant::now();
    let seconds = std::thread::scope(|scope| {
        let victim = victim.take_if(|_| faults);
        let killer = victim.map(|worker| scope.spawn(|| kill(&cluster, pool, worker)));
        // The exit code is zero only if every task succeeded.
        cluster.run(
            &["run"],
            &["--pool", &name, "--array", &array, "--", "sleep", "1"],
        )?;
        let seconds = start.elapsed().as_secs_f64();
        if let Some(killer) = killer {
            killer.join().ok().context("the fault thread panicked")??;
            let repeated = format!(
                "SELECT count(*) AS n FROM sched.task WHERE pool = {pool} AND attempts > 1"
            );
            ensure!(
                cluster.sql(&repeated)?["n"].as_u64() > Some(0),
                "no task ran again"
            );
        }
        Ok(seconds)
    })?;
    Ok(runs::outcome(
        tasks.into(),
        [(0.0, f64::from(tasks) / seconds)],
        "",
    ))
}

fn plan(scale: Scale) -> Plan {
    let tasks = scale.one_of(64, 320);
    let points = [(CALM, false), (FAULTS, true)].map(|(series, faults)| {
        let point = Point::new(
            series,
            0.0,
            Box::new(move |systems| run(systems, tasks, faults)),
        );
        point.labelled("sleep 1").lasting(Duration::from_secs(30))
    });
    let ours = format!(
        "`dbos run --array` runs {tasks} tasks on two workers with {SLOTS} slots each, and three \
         replicated nodes. One worker is killed, and then the leader of their pool. A run fails \
         unless every task succeeds and some task ran again."
    );
    Plan::new(ours, points.into(), 8)
}
