//! Reports the messages that no consumer has finished: dead letters, and those that a topic has
//! removed before a subscription read them.

use std::time::Duration;

use cli_console::exit::tell;
use dbos_client::{field, first_row};
use dbos_operation::{Failure, Result};
use ipc::mq::Queue;

use super::args::ConsumerArgs;

/// The rows of `mq.subscriptions`, with the column `missed`.
pub const SUBSCRIPTIONS: &str = include_str!("sql/subscriptions.sql");
const COUNT: &str = include_str!("sql/losses.sql");
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Losses {
    missed: i64,
    dead: i64,
}

async fn count(queue: &Queue) -> dbos_client::Result<Losses> {
    let mut losses = Losses::default();
    for (home, shard) in queue.shards() {
        let rows = queue
            .broker()
            .client()
            .read(home, COUNT, &[&home, &shard])
            .await?;
        losses.missed += field::<i64>(first_row(&rows)?, 0)?;
        losses.dead += field::<i64>(first_row(&rows)?, 1)?;
    }
    Ok(losses)
}

/// Runs a consumer of `queue`, and warns whenever the number of missed messages has grown. It fails at
/// the end if messages were missed meanwhile. A drain also fails if any consumer has left a dead letter.
pub async fn checked(
    queue: &Queue,
    args: &ConsumerArgs,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    let name = queue.name();
    let is_subscription = name.starts_with("sub:");
    if !is_subscription && !args.drain {
        return work.await;
    }
    let before = count(queue).await?;
    tokio::select! {
        result = work => result?,
        () = warn_of_missed(queue, before.missed), if is_subscription => {}
    }
    let after = count(queue).await?;
    if after.missed > before.missed {
        return Err(Failure::new(missed(name, after.missed - before.missed))
            .hint("with --group, a topic keeps its messages until they are read"));
    } else if args.drain && after.dead > before.dead {
        let message = format!("{name} has {} new dead letters", after.dead - before.dead);
        return Err(Failure::new(message).hint(dead_letter_hint(name)));
    }
    Ok(())
}

pub fn dead_letter_hint(queue: &str) -> String {
    format!("read `dbos queue peek {queue} --dead`, then run `dbos queue redrive {queue}`")
}

/// Never returns. The consumer itself reports an unavailable cluster.
async fn warn_of_missed(queue: &Queue, mut total: i64) {
    let mut reported = 0;
    loop {
        if total > reported {
            tell(format!("dbos: {}", missed(queue.name(), total)));
        }
        reported = total;
        tokio::time::sleep(INTERVAL).await;
        total = count(queue).await.map_or(reported, |now| now.missed);
    }
}

fn missed(queue: &str, count: i64) -> String {
    format!("{queue} has missed {count} messages: their topic removed them before they were read")
}
