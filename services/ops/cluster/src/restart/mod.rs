//! Restarts one node, or all in turn.
//!
//! This module stops and starts the processes of a local cluster itself. The nodes of a cluster on
//! several machines, or behind a URL, restart themselves when it asks them over SQL.

mod over_sql;

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Interrupts, Result, notify};

use super::home::ClusterSpec;
use super::{absence, machines, members, ports, process, up};
use crate::{Lock, Target};

/// A node that is running again.
pub struct Restarted {
    pub node: i32,
    pub duration: Duration,
    /// Its URL, if it was the only node to restart and this process has started it.
    pub url: Option<String>,
}

impl Restarted {
    pub(crate) fn since(node: i32, began: Instant) -> Self {
        Self {
            node,
            duration: began.elapsed(),
            url: None,
        }
    }
}

/// Gets each node as soon as it has restarted.
pub type Report<'a> = &'a dyn Fn(Restarted);

/// Restarts `node`, or without it all nodes. Each catches up before the next one stops.
pub async fn restart(target: &Target, node: Option<u16>, report: Report<'_>) -> Result<()> {
    let Some(spec) = target.cluster()? else {
        let restart = over_sql::restart(target, node, report);
        return Interrupts::listen()?.during(restart).await;
    };
    let began = Instant::now();
    // The holder of the command lock may be waiting for this node.
    if let Some(node) = node
        && let Some(spec) = start_if_dead(&spec.name, node)?
    {
        let started = wait_started(&spec, node, began, report);
        return Interrupts::listen()?.during(started).await;
    }
    let _lock = match node {
        Some(_) => Lock::take(&spec.name).await?,
        None => Lock::take_starting_nodes(&spec.name).await?,
    };
    let spec = &ClusterSpec::existing(&spec.name)?;
    let restart = async {
        match node {
            node if spec.machine.is_some() => on_machines(spec, node, report).await,
            Some(node) => restart_process(spec, node, report).await,
            None => {
                let restarted = members::restart_rolling(spec, report);
                let restarted = absence::explain(spec, None, restarted).await;
                // Some nodes may have restarted.
                restarted.map_err(Failure::behind_changes)
            }
        }
    };
    // Heard where the command waits, which is never between the end of a node and its next start.
    Interrupts::listen()?.during(restart).await
}

/// Returns the cluster if `node` is one of this machine's, and did not run.
fn start_if_dead(name: &str, node: u16) -> Result<Option<ClusterSpec>> {
    let nodes_lock = Lock::nodes(name)?;
    let spec = ClusterSpec::existing(name)?;
    if !spec.ids().contains(&node) || process::running(&spec, node).is_some() {
        return Ok(None);
    }
    start_process(&spec, node, &nodes_lock)?;
    Ok(Some(spec))
}

async fn on_machines(spec: &ClusterSpec, node: Option<u16>, report: Report<'_>) -> Result<()> {
    let own = spec.first_node();
    // A node that is stopped or paused cannot be asked.
    if process::active_nodes(spec).is_empty() {
        if node == Some(own) {
            return restart_process(spec, own, report).await;
        } else if node.is_none() {
            start_process(spec, own, &Lock::nodes(&spec.name)?)?;
            up::wait_listening(spec, own).await?;
        }
    }
    machines::refresh(spec).await;
    over_sql::restart(&spec.target(), node, report).await
}

fn start_process(spec: &ClusterSpec, node: u16, _nodes_lock: &Lock) -> Result<()> {
    spec.check_node(node)?;
    spec.check_startable(node)?;
    spec.check_runs_beside(spec.ids().into_iter().filter(|other| *other != node))?;
    process::stop(spec, [node].into_iter())?;
    ports::check_ports(spec, &[node])?;
    process::start(spec, node).map(drop)
}

async fn restart_process(spec: &ClusterSpec, node: u16, report: Report<'_>) -> Result<()> {
    let began = Instant::now();
    start_process(spec, node, &Lock::nodes(&spec.name)?)?;
    wait_started(spec, node, began, report).await
}

async fn wait_started(
    spec: &ClusterSpec,
    node: u16,
    began: Instant,
    report: Report<'_>,
) -> Result<()> {
    let led = match spec.machine {
        Some(_) => up::wait_for_machines(spec).await.map(|()| true)?,
        None => up::wait_restarted(spec, node).await?,
    };
    report(Restarted {
        url: Some(spec.short_url(node)),
        ..Restarted::since(node.into(), began)
    });
    if !led {
        notify(format!(
            "some partitions have no leader, because too few nodes are running: `dbos cluster up --name {0}` starts the others, \
             `dbos cluster resume N --name {0}` resumes a paused one",
            spec.name
        ));
    }
    Ok(())
}
