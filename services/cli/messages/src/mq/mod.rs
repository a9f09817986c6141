//! `dbos queue` and `dbos topic`.

mod access;
pub mod args;
mod atomic;
mod consume;
mod group_guard;
mod handler;
mod losses;
pub mod payload;
mod peek;
pub mod print;
pub mod queue;
mod receive;
mod send;
pub mod topic;

use std::time::Duration;

use cli_console::TargetArgs;
use cli_console::output::late_spinner;
use dbos_client::{Options, Params, field};
use dbos_operation::service::{self, client_with};
use dbos_operation::{Failure, Result};
use ipc::mq::Broker;
use serde_json::Value;

async fn broker(target: &TargetArgs) -> Result<Broker> {
    let options = Options {
        // A failover must not end a pipeline or a consumer.
        deadline: Duration::from_secs(60),
        ..service::options()
    };
    client_with(target, options).await.map(Broker::new)
}

/// The rows of a query as JSON objects.
async fn rows(broker: &Broker, query: &str, params: Params<'_>) -> Result<Vec<Value>> {
    let _progress = late_spinner("counting messages");
    let sql = format!("SELECT row_to_json(r)::text FROM ({query}) r");
    let found = broker.client().read_all(&sql, params).await?;
    let parse = |row| serde_json::from_str(field(row, 0)?).map_err(Failure::new);
    found.iter().map(parse).collect()
}
