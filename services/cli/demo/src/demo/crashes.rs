//! Kills a leader and a worker under the running pipeline, and starts both again.

use std::time::{Duration, Instant};

use cli_console::output::spinner;
use dbos_client::first_field;
use dbos_cluster::ClusterSpec;
use dbos_operation::{Failure, Result};

use super::pipeline::{Pipeline, QUEUE};
use super::web_shop::WebShop;

/// A failover takes about a second, unless the machine stands still.
pub const FAILOVER_MAX: Duration = Duration::from_secs(30);

/// Kills the node that leads the queue's partition. Returns that node, and the milliseconds until
/// the partition accepted a write again.
pub async fn kill_leader(
    spec: &ClusterSpec,
    pipeline: &Pipeline,
    web_shop: &WebShop,
) -> Result<(u16, Option<u64>)> {
    let partition = pipeline.client.partition(QUEUE) as i32;
    let sql = "SELECT leader FROM dbos.partitions WHERE partition_id = $1";
    let leader: Option<i32> = first_field(&pipeline.client.read_all(sql, &[&partition]).await?)?;
    let node = leader
        .and_then(|node| u16::try_from(node).ok())
        .ok_or_else(|| Failure::new(format!("partition {partition} has no leader")))?;
    println!("kill -9 node {node}, the leader of partition {partition}, which holds the queue");
    let killed_at = Instant::now();
    dbos_cluster::process::kill(spec, node)?;
    let bar = spinner("waiting for a new leader");
    let failover = web_shop.time_failover(killed_at, FAILOVER_MAX).await;
    bar.finish_and_clear();
    let failover_ms = failover.map(|time| time.as_millis() as u64);
    match failover_ms {
        Some(ms) => println!("  a new leader accepts orders {ms} ms later"),
        None => println!("  no new leader accepts orders within {FAILOVER_MAX:?}"),
    }
    Ok((node, failover_ms))
}

/// Kills a worker in the middle of a task, and waits until the scheduler has requeued the task.
pub async fn kill_worker(spec: &ClusterSpec, pipeline: &Pipeline) -> Result<()> {
    let before = pipeline.progress().await?;
    let victim = pipeline.one_row(include_str!("sql/victim.sql")).await?;
    let (name, runs): (&str, &str) = (victim.get("name"), victim.get("runs"));
    let node = name.strip_prefix("node-").and_then(|id| id.parse().ok());
    let node = node.ok_or_else(|| Failure::new(format!("worker {name} is not the demo's")))?;
    println!("kill -9 the worker {name}, which runs {runs}");
    let killed_at = Instant::now();
    dbos_cluster::background::of_node(spec, node).kill()?;
    pipeline
        .wait_for("its lease", |now| now.interrupted > before.interrupted)
        .await?;
    println!(
        "  its lease runs out {:.0} s later, and the other workers take over",
        killed_at.elapsed().as_secs_f64()
    );
    Ok(())
}

/// Starts the killed node and the killed worker.
pub async fn recover(spec: &ClusterSpec, node: u16) -> Result<()> {
    dbos_cluster::process::start(spec, node)?;
    dbos_cluster::up::wait_ready(spec, &[node]).await?;
    dbos_cluster::system::start_services(spec).await?;
    println!("restarted node {node}, which catches up from its peers, and the worker");
    Ok(())
}
