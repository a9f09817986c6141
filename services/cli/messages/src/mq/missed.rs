//! Shows how many messages a subscription's topics have removed before it read them.

use std::time::Duration;

use cli_console::exit::tell;
use dbos_client::first_field;
use dbos_operation::Result;
use ipc::mq::{Broker, Queue};

/// The rows of `mq.subscriptions`, with the column `missed`.
pub const SUBSCRIPTIONS: &str = include_str!("sql/subscriptions.sql");
const COUNT: &str = include_str!("sql/missed.sql");
const INTERVAL: Duration = Duration::from_secs(10);

async fn count(broker: &Broker, home: &str, shard: &str) -> dbos_client::Result<i64> {
    first_field(&broker.client().read(home, COUNT, &[&home, &shard]).await?)
}

async fn count_all(queue: &Queue) -> dbos_client::Result<i64> {
    let mut missed = 0;
    for (home, shard) in queue.shards() {
        missed += count(queue.broker(), home, shard).await?;
    }
    Ok(missed)
}

/// Runs a consumer of `queue`. If that is a subscription, it warns of missed messages before the
/// consumer starts, and whenever their number has grown.
pub async fn warning_during(queue: &Queue, work: impl Future<Output = Result<()>>) -> Result<()> {
    if !queue.name().starts_with("sub:") {
        return work.await;
    }
    let mut reported = warn(queue, 0).await;
    let watch = async {
        loop {
            tokio::time::sleep(INTERVAL).await;
            reported = warn(queue, reported).await;
        }
    };
    tokio::select! {
        result = work => result,
        never = watch => never,
    }
}

/// Returns the present count. The consumer itself reports an unavailable cluster.
async fn warn(queue: &Queue, reported: i64) -> i64 {
    let missed = count_all(queue).await.unwrap_or(reported);
    if missed > reported {
        tell(format!(
            "dbos: {} has missed {missed} messages so far: their topic removed them before they \
             were read; `dbos topic create` raises a topic's limits",
            queue.name()
        ));
    }
    missed
}
