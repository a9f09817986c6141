//! A short lineage in a full journal, against the same lineage in a nearly empty one.

use std::time::{Duration, Instant};

use anyhow::ensure;
use dbos_client::{Client, Options, first_field};

use super::{FURTHER, Figure, Plan, chart, runs};
use crate::action::block_on;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{Cluster, System, Systems};

const EMPTY: &str = "DBOS, nearly empty journal";
const FULL: &str = "DBOS, full journal";
/// Each job reads one file and writes the next, which makes two edges.
const JOBS: i64 = 5;
const QUESTION: &str = "SELECT count(*) FROM provenance.downstream('file:dbos:/0')";
const SEND: &str = "SELECT count(*) FROM mq.send_batch('q', \
    array(SELECT repeat('x', 100)::bytea FROM generate_series(1, 1000)))";
const RECEIVE: &str =
    "SELECT count(*) FROM mq.ack_batch(array(SELECT receipt FROM mq.receive('q', 1000)))";
const IS_FULL: &str = "SELECT max(first_position) > 1 FROM dbos.provenance_partitions";
/// For the messages to fill the journal, and for the events of the last read to arrive.
const FILL_TIMEOUT: Duration = Duration::from_secs(900);
const EVENTS_TIMEOUT: Duration = Duration::from_secs(60);

pub const FIGURE: Figure = Figure {
    name: "lineage",
    title: "A lineage of ten edges",
    differ: "A node builds its index of accesses for its first question, which is not measured.",
    unit: "questions/s",
    plan,
    view: |data| chart::cases(data, &[[FULL, EMPTY]]),
    ..FURTHER
};

/// Passes messages through a queue until its partition removes its oldest events.
async fn fill_journal(cluster: &Cluster, scale: Scale) -> anyhow::Result<()> {
    cluster.run(&["queue", "create"], &["q"])?;
    let (client, start) = (cluster.connect().await?, Instant::now());
    loop {
        client.script(SEND).await?;
        client.script(RECEIVE).await?;
        if scale == Scale::Smoke || first_field(&client.read_all(IS_FULL, &[]).await?)? {
            return Ok(());
        }
        ensure!(start.elapsed() < FILL_TIMEOUT, "the journal is not full");
    }
}

/// A node's first question builds its index. A client with the default limits would leave the node
/// meanwhile, and make each other node build its own.
async fn patient_client(cluster: &Cluster) -> anyhow::Result<Client> {
    let options = Options {
        deadline: EVENTS_TIMEOUT,
        ..Options::default()
    };
    Ok(Client::connect_with(&cluster.urls().parse()?, options).await?)
}

async fn edges(client: &Client) -> anyhow::Result<i64> {
    Ok(first_field(&client.read_all(QUESTION, &[]).await?)?)
}

async fn copy_files(cluster: &Cluster, dbos: &str) -> anyhow::Result<()> {
    let (urls, fs) = (
        cluster.urls(),
        r#"fs() { "$0" fs "$@" --target "$URLS"; }; URLS=$1"#,
    );
    let run = |script: &str| {
        cluster.run(
            &["run"],
            &["--", "sh", "-c", &format!("{fs}; {script}"), dbos, &urls],
        )
    };
    run("echo data | fs put - /0")?;
    for job in 0..JOBS {
        run(&format!("fs cat /{job} | fs put - /{}", job + 1))?;
    }
    let (client, start) = (patient_client(cluster).await?, Instant::now());
    while edges(&client).await? < 2 * JOBS {
        ensure!(start.elapsed() < EVENTS_TIMEOUT, "the lineage lacks edges");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Returns the number of questions, and their rate.
async fn ask(cluster: &Cluster, duration: Duration) -> anyhow::Result<(u64, f64)> {
    let client = patient_client(cluster).await?;
    // This client may have reached a node without an index.
    edges(&client).await?;
    let (start, mut count) = (Instant::now(), 0);
    while start.elapsed() < duration {
        let found = edges(&client).await?;
        ensure!(found == 2 * JOBS, "the lineage has {found} edges");
        count += 1;
    }
    Ok((count, count as f64 / start.elapsed().as_secs_f64()))
}

fn plan(scale: Scale) -> Plan {
    let duration = runs::duration(scale, 1000);
    let points = [(EMPTY, "empty"), (FULL, "full")].map(|(series, name)| {
        let action = move |systems: &mut Systems| {
            let cluster = systems.prepared(&System::own(name, 3), |systems, cluster| {
                cluster.run(&["up"], &[])?;
                if series == FULL {
                    block_on(fill_journal(cluster, scale))??;
                }
                block_on(copy_files(
                    cluster,
                    &systems.programs().dbos.to_string_lossy(),
                ))??;
                runs::settle(scale, systems, runs::SETTLE_LOADED)
            })?;
            let (count, rate) = block_on(ask(&cluster, duration))??;
            Ok(runs::outcome(count, [(0.0, rate)], ""))
        };
        let point = Point::new(series, 0.0, Box::new(action)).labelled("downstream of a file");
        runs::planned(point, duration, 200)
    });
    let ours = "On the default `dbos up`, five jobs each copy the previous job's file. One client \
                asks what is downstream of the first file. On the full side, messages have first \
                filled the journal of their partition to `provenance_bytes_max`.";
    Plan::new(ours, points.into(), 240)
}
