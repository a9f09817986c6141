//! Tells the user of a command that waits for nodes which of them are absent, and what to do.

use std::time::Duration;

use dbos_operation::{Failure, INTERRUPTED, Result, db, notify};
use tokio::time::{sleep, timeout};

use crate::home::ClusterSpec;
use crate::process;

const CHECK: Duration = Duration::from_secs(2);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Awaits `work`, and reports each node that is absent meanwhile. If `work` fails after such a
/// report, its failure names the nodes that are still absent. `leaving` need not run.
pub async fn explain<T>(
    spec: &ClusterSpec,
    leaving: Option<u16>,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut absent = Vec::new();
    let watch = async {
        loop {
            sleep(CHECK).await;
            let found = absent_nodes(spec, leaving).await;
            for text in found.iter().filter(|text| !absent.contains(*text)) {
                notify(format!("this command may have to wait: {text}"));
            }
            absent = found;
        }
    };
    let result = tokio::select! {
        result = Box::pin(work) => result,
        never = watch => never,
    };
    result.map_err(|mut failure: Failure| {
        if failure.code != INTERRUPTED {
            failure.details.append(&mut absent);
        }
        failure
    })
}

/// One line for each absent node, with its remedy.
async fn absent_nodes(spec: &ClusterSpec, leaving: Option<u16>) -> Vec<String> {
    let flag = spec.name_flag();
    let mut lines = Vec::new();
    for node in spec.ids().into_iter().filter(|node| Some(*node) != leaving) {
        if process::running(spec, node).is_none() {
            lines.push(format!(
                "node {node} is not running, and `dbos cluster up{flag}` starts it"
            ));
        } else if process::paused(spec, node) {
            lines.push(format!(
                "node {node} is paused, and `dbos cluster resume {node}{flag}` resumes it"
            ));
        }
    }
    if spec.machine.is_some()
        && let Ok(Ok(silent)) = timeout(QUERY_TIMEOUT, silent_nodes(spec)).await
    {
        let is_needed = |node: &u16| Some(*node) != leaving && !spec.ids().contains(node);
        lines.extend(silent.into_iter().filter(is_needed).map(|node| {
            format!("node {node} does not respond, and `dbos cluster up` on its machine starts it")
        }));
    }
    lines
}

async fn silent_nodes(spec: &ClusterSpec) -> Result<Vec<u16>> {
    let client = db::connect(&spec.urls()).await?;
    let rows = db::text_rows(&client, "SELECT node_id FROM dbos.nodes WHERE NOT alive").await?;
    let ids = rows.into_iter().flatten().flatten();
    Ok(ids.filter_map(|id| id.parse().ok()).collect())
}
