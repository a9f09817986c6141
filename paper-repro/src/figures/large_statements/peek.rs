//! `dbos queue peek --limit 1` on a long queue and on a short one.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ipc::mq::{BATCH_MAX, Broker, QueueSettings, SendOptions};

use super::{DBOS, PEEK_X, SETTLE, default_up, started};
use crate::action::{Outcome, block_on};
use crate::figures::{number, runs};
use crate::plan::Point;
use crate::record::Spread;
use crate::scale::Scale;
use crate::systems::{Cluster, Systems};

/// The name of the measure with the time on the short queue.
pub const SHORT_QUEUE: &str = "short queue s";
const SHORT_MESSAGES: u32 = 1000;
const PEEKS: usize = 3;
const PLANNED_PER_MESSAGE: Duration = Duration::from_micros(30);

pub fn point(scale: Scale) -> Point {
    let messages: u32 = scale.one_of(5000, 1_000_000);
    let action = move |systems: &mut Systems| {
        let outcome = run(systems, messages, scale);
        // The backlog must not weigh on the next repeat of the other operations.
        systems.stop(&default_up());
        outcome
    };
    let label = format!("dbos queue peek, {}", number(messages.into()));
    let point = Point::new(DBOS, PEEK_X, Box::new(action)).labelled(label);
    runs::planned(point.once(), PLANNED_PER_MESSAGE * messages, 10_000)
}

fn run(systems: &mut Systems, messages: u32, scale: Scale) -> anyhow::Result<Outcome> {
    let cluster = started(systems)?;
    let median_seconds = |queue: &str, messages: u32| {
        block_on(fill(&cluster, queue, messages))??;
        runs::settle(scale, systems, SETTLE)?;
        let times: anyhow::Result<_> = (0..PEEKS).map(|_| peek(&cluster, queue)).collect();
        anyhow::Ok(Spread::of(times?).context("no peek")?.median)
    };
    let short = median_seconds("short", SHORT_MESSAGES)?;
    let long = median_seconds("long", messages)?;
    let mut outcome = runs::outcome(messages.into(), [(PEEK_X, long)], "");
    outcome.rows[0].measures = vec![(SHORT_QUEUE.into(), short)];
    Ok(outcome)
}

/// The payloads count from 0.
async fn fill(cluster: &Cluster, name: &str, messages: u32) -> anyhow::Result<()> {
    let broker = Broker::new(cluster.connect().await?);
    broker.create_queue(name, QueueSettings::default()).await?;
    let queue = broker.open(name).await?;
    let payloads: Vec<String> = (0..messages).map(|number| number.to_string()).collect();
    for batch in payloads.chunks(BATCH_MAX) {
        let batch: Vec<&[u8]> = batch.iter().map(String::as_bytes).collect();
        queue.send(&batch, &SendOptions::default()).await?;
    }
    Ok(())
}

/// Returns the command's seconds.
fn peek(cluster: &Cluster, queue: &str) -> anyhow::Result<f64> {
    let start = Instant::now();
    let payload = cluster.run(&["queue", "peek"], &[queue, "--limit", "1", "--raw"])?;
    ensure!(
        payload == "0",
        "wrong result: the oldest message is not {payload:?}"
    );
    Ok(start.elapsed().as_secs_f64())
}
