//! `dbos demo`: a cluster at work, SQL over its state, the death of a leader, and the count afterwards.
//!
//! Makes a cluster of its own and removes it at the end, in whichever way that comes but SIGKILL.

mod ledger;
mod load;
mod own;
mod questions;

use std::time::Duration;

use dbos_client::{Client, Options};

use crate::bench::of_cluster;
use crate::cluster::UpArgs;
use crate::cluster::{self, ClusterSpec};
use crate::db;
use crate::escape;
use crate::exit::{Failure, INTERRUPTED, Result};
use crate::interrupts::Interrupts;
use crate::output::spinner;
use crate::service::failure;
use ledger::Counts;
use load::Load;
use own::Own;

/// Work before, and again after, the death of the leader.
const WORK: Duration = Duration::from_secs(8);
const COMPARE: Duration = Duration::from_secs(3);
/// For the partition of the leader that dies to work again: about a second, unless the machine stands still.
const FAILOVER_MAX: Duration = Duration::from_secs(30);

pub async fn run(json: bool) -> Result<()> {
    let mut interrupts = Interrupts::listen()?;
    let own = Own::new()?;
    let shown = tokio::select! {
        shown = show(&own.name) => shown,
        () = interrupts.recv() => Err(Failure::interrupted()),
    };
    let line = shown.as_ref().ok().map(|shown| shown.json());
    let ended = shown
        .and_then(judged)
        .map_err(|failure| match failure.code {
            INTERRUPTED => failure,
            _ => own.keep_logs(failure),
        });
    if own.remove()? {
        println!("cluster stopped and removed");
    }
    if let (true, Some(line)) = (json, line) {
        println!("{line}");
    }
    ended
}

/// What came of it.
struct Shown {
    counts: Counts,
    failover_ms: Option<u64>,
}

impl Shown {
    fn json(&self) -> serde_json::Value {
        let leader_killed = true;
        self.counts.json(leader_killed, self.failover_ms)
    }
}

fn judged(shown: Shown) -> Result<()> {
    let Shown {
        counts,
        failover_ms,
    } = shown;
    let ok =
        counts.lost == 0 && counts.doubled == 0 && counts.foreign == 0 && failover_ms.is_some();
    match ok {
        true => Ok(()),
        false => Err(Failure::with_code(
            3,
            match failover_ms {
                Some(_) => format!("the tables do not match the acknowledged operations: {counts}"),
                None => format!("no failover within {FAILOVER_MAX:?}; {counts}"),
            },
        )),
    }
}

async fn show(name: &str) -> Result<Shown> {
    heading("1. Three nodes, four partitions, three replicas each, fsync before every reply");
    let up = UpArgs {
        name: name.into(),
        nodes: Some(3),
        partitions: Some(4),
        replicas: Some(3),
        demo: true,
        ..UpArgs::default()
    };
    let spec = cluster::up_locked(&up).await?.spec;
    for node in spec.ids() {
        println!(
            "node {node}: psql {}   (log {})",
            spec.url(node),
            escape::path(&spec.log_path(node))
        );
    }
    let sql = db::connect(&spec.urls()).await?;
    questions::ask(&sql, &questions::CLUSTER).await?;

    heading("2. The services are SQL: tables and procedures");
    let options = Options {
        connections: 4,
        application_name: "dbos-demo".into(),
        ..Options::default()
    };
    let target = spec.urls().join(",").parse().map_err(failure)?;
    let client = Client::connect_with(&target, options)
        .await
        .map_err(failure)?;
    scheduler::install(&client).await.map_err(failure)?;
    ipc::install(&client).await.map_err(failure)?;
    dbfs::install(&client).await.map_err(failure)?;

    heading("3. Scheduling, messages and files at work");
    let load = Load::start(client.clone()).await?;
    load.watch(WORK).await;

    heading("4. Every question about the operating system is a query");
    for question in &questions::STATE {
        questions::ask(&sql, question).await?;
    }

    let (failover_ms, victim) = kill_a_leader(&spec, &load).await?;
    load.watch(WORK).await;
    cluster::start(&spec, victim)?;
    cluster::wait_ready(&spec, &[victim]).await?;
    println!("node {victim} is back and catches up from its own disk and its peers' logs");

    heading("6. Acknowledged operations, checked against the tables");
    let counts = load.stop_and_count(&client).await?;
    println!("{counts}");
    compare(&spec).await?;
    Ok(Shown {
        counts,
        failover_ms,
    })
}

async fn kill_a_leader(spec: &ClusterSpec, load: &Load) -> Result<(Option<u64>, u16)> {
    let partition = 0;
    let leader = load
        .leader(partition)
        .ok_or_else(|| Failure::new("partition 0 has no leader"))?;
    heading(&format!(
        "5. kill -9 of node {leader}, the leader of partition {partition}, under load"
    ));
    load.leader_dies(partition);
    cluster::kill(spec, leader)?;
    let failover_ms = load.first_success_after_death(FAILOVER_MAX).await;
    match failover_ms {
        Some(ms) => println!("partition {partition} works again {ms} ms after the kill"),
        None => println!("partition {partition} did not work again within {FAILOVER_MAX:?}"),
    }
    Ok((failover_ms, leader))
}

/// The same scheduling calls on a private PostgreSQL, if one is installed.
async fn compare(spec: &ClusterSpec) -> Result<()> {
    heading("7. The same scheduling procedure on this cluster and on PostgreSQL");
    if dbos_client::local_postgres::find_bin().is_err() {
        println!("skipped: PostgreSQL is not installed (apt-get install postgresql)");
        return Ok(());
    }
    let options = bench::Options {
        kind: bench::Kind::Sched(bench::sched::Spec::new(bench::sched::Policy::Fifo)),
        connections: 4,
        in_flight: Some(64),
        rate: None,
        duration: COMPARE,
    };
    for target in [Ok(of_cluster(spec)), bench::Target::local_postgres()] {
        let progress = spinner("measuring");
        let show = |line: String| progress.set_message(line);
        let report = match target {
            Ok(target) => bench::run(&target, &options, &show).await,
            Err(error) => Err(error),
        };
        progress.finish_and_clear();
        match report {
            Ok(report) => println!("{report}"),
            Err(error) => println!("not measured: {error:#}"),
        }
    }
    println!(
        "(the cluster writes three copies and runs three processes on this machine; PostgreSQL writes one)"
    );
    Ok(())
}

fn heading(text: &str) {
    println!("\n== {text}");
}
