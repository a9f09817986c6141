//! Samples a background worker's node, the pools' throughput and the queues' depth.
//!
//! The node does not sample itself, because a cluster without workers must write no log entries.

use std::collections::{BTreeMap, HashSet};
use std::convert::Infallible;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use dbos_client::Client;
use dbos_cluster::{ClusterSpec, Target, process};
use dbos_operation::{Failure, Result, db};
use scheduler::jobs::Jobs;
use scheduler::usage::{Connections, Meter, ROUND, Recorder, next_round};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::{Options, POOL};

/// Workers turn to the services one after another, so that usually only the first reads them.
const TURN: Duration = Duration::from_millis(500);
const TURNS: u16 = 8;
/// A node that uses less than this share of a processor is idle. A stored sample wakes the
/// background work of all workers. That must stay below this share, or the cluster would never
/// rest.
const IDLE_CPUS: f64 = 0.15;
/// Users' functions must not run with the administrator's rights.
const SETTINGS: &str = "SET search_path = pg_catalog; SET statement_timeout = '5s'";

pub async fn watch(client: &Client, options: &Options) -> Infallible {
    let node = options.node.and_then(|node| u16::try_from(node).ok());
    let (Ok(Some(spec)), Some(node)) = (options.target.cluster(), node) else {
        match std::future::pending::<Infallible>().await {}
    };
    let jobs = Jobs::new(client.clone(), POOL);
    tokio::select! {
        never = watch_node(&jobs, spec, node) => never,
        never = watch_services(&jobs, &options.target, node) => never,
    }
}

async fn watch_node(jobs: &Jobs, spec: ClusterSpec, node: u16) -> Infallible {
    let mut meter = None;
    let mut round = None;
    let mut recorder = Recorder::default();
    loop {
        let spec = spec.clone();
        let read = move || (sample_node(&spec, node, &mut meter), meter);
        let (sample, returned) = tokio::task::spawn_blocking(read).await.unwrap_or_default();
        meter = returned;
        if let Some((end_s, sample)) = round.zip(sample) {
            let is_idle = sample["cpu_s"].as_f64() < Some(IDLE_CPUS * ROUND.as_secs_f64());
            if let Err(error) = recorder.add(jobs, end_s, vec![sample], is_idle).await {
                tracing::debug!(%error, "cannot record the node's use of resources");
            }
        }
        round = Some(next_round(jobs).await);
    }
}

fn sample_node(spec: &ClusterSpec, node: u16, meter: &mut Option<Meter>) -> Option<Value> {
    let pid = process::running(spec, node)? as i32;
    meter.take_if(|old| old.pid() != pid);
    let used = meter
        .get_or_insert_with(|| Meter::of_process(pid))
        .read(&Connections::read())?;
    let mut sample = used.sample("node", node.into(), "");
    let stored = allocated_bytes(&spec.node_dir(node), &mut HashSet::new());
    sample["stored_byte_s"] = stored.map(|bytes| bytes as f64 * used.seconds).into();
    Some(sample)
}

/// A checkpoint links to its replica's files, so each inode counts once.
fn allocated_bytes(directory: &Path, seen: &mut HashSet<u64>) -> Option<u64> {
    let sizes = directory.read_dir().ok()?.flatten().filter_map(|entry| {
        let file = entry.metadata().ok()?;
        if file.is_dir() {
            return allocated_bytes(&entry.path(), seen);
        }
        seen.insert(file.ino()).then(|| file.blocks() * 512)
    });
    Some(sizes.sum())
}

/// A pool counts as idle while its samples stay the same.
#[derive(Default)]
struct PoolSamples {
    last: Vec<Value>,
    recorder: Recorder,
}

#[derive(Default)]
struct ServiceSamples {
    pools: BTreeMap<i32, PoolSamples>,
    /// Another worker has stored the last round.
    was_stored: bool,
}

async fn watch_services(jobs: &Jobs, target: &Target, node: u16) -> Infallible {
    let mut connection = None;
    let mut services = ServiceSamples::default();
    loop {
        let end_s = next_round(jobs).await;
        sleep(TURN * u32::from(1 + node % TURNS)).await;
        let round = sample_services(jobs.client(), target, &mut connection, &mut services, end_s);
        if let Ok(Err(Failure { message, .. })) = timeout(ROUND, round).await {
            tracing::debug!("cannot sample pools and queues: {message}");
        }
    }
}

/// The workers' role does not see all queues, so this reads as the administrator.
async fn sample_services(
    client: &Client,
    target: &Target,
    connection: &mut Option<tokio_postgres::Client>,
    services: &mut ServiceSamples,
    end_s: i64,
) -> Result<()> {
    let reader = match connection.take().filter(|open| !open.is_closed()) {
        Some(open) => open,
        None => {
            let opened = db::connect_to(target).await?;
            opened.batch_execute(SETTINGS).await?;
            opened
        }
    };
    let mut by_pool: BTreeMap<i32, Vec<Value>> = BTreeMap::new();
    let is_due: bool = reader
        .query_one(include_str!("../sql/usage/is_due.sql"), &[&end_s])
        .await?
        .try_get(0)?;
    let was_stored = std::mem::replace(&mut services.was_stored, !is_due);
    let pools = &mut services.pools;
    if is_due {
        for row in reader
            .query(include_str!("../sql/usage/services.sql"), &[&end_s])
            .await?
        {
            let sample = row
                .try_get::<_, Option<&str>>(1)?
                .and_then(|json| json.parse::<Value>().ok());
            by_pool.entry(row.try_get(0)?).or_default().extend(sample);
        }
    }
    *connection = Some(reader);
    let mut result = Ok(());
    // Another worker that has stored this round has also stored the earlier ones.
    for (_, samples) in pools
        .iter_mut()
        .filter(|(pool, _)| !by_pool.contains_key(pool))
    {
        samples.recorder.discard();
    }
    for (pool, samples) in by_pool {
        let jobs = Jobs::new(client.clone(), pool);
        let PoolSamples { last, recorder } = pools.entry(pool).or_default();
        if was_stored {
            // The worker that stored the last round holds this one back, as idle. If this one
            // stored it instead, each worker in turn would keep the cluster from resting.
            last.clone_from(&samples);
            *recorder = Recorder::idle();
        }
        let is_idle = std::mem::replace(last, samples.clone()) == samples;
        result = result.and(recorder.add(&jobs, end_s, samples, is_idle).await);
    }
    Ok(result?)
}
