//! `cluster restart`.
//!
//! The command stops and starts the processes of a local cluster itself. The nodes of a cluster on
//! several machines, or of `--target`, restart themselves when it asks them over SQL.

mod over_sql;

use std::time::Instant;

use clap::Args;
use serde_json::json;

use super::args::Name;
use super::home::ClusterSpec;
use super::{commands, machines, members, ports, process, up};
use crate::args::TargetArgs;
use crate::exit::{Failure, Result, tell};
use crate::interrupts::Interrupts;

#[derive(Args)]
pub struct RestartArgs {
    /// Node id
    #[arg(required_unless_present = "rolling", conflicts_with = "rolling")]
    node: Option<u16>,
    /// Restart all nodes, one at a time; each catches up before the next one stops
    #[arg(long)]
    rolling: bool,
    /// Print one line of JSON for each restarted node: node and seconds
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: RestartArgs) -> Result<()> {
    let local = match (&args.target.target, &args.target.name) {
        (Some(_), _) => None,
        (None, name) => {
            let name = name.as_deref().unwrap_or("default").to_owned();
            Some(commands::to_change(&Name { name }).await?)
        }
    };
    let restart = async {
        match (&local, args.node) {
            (None, node) => over_sql::restart(&args.target, node, args.json).await,
            (Some((spec, _)), node) if spec.machine.is_some() => {
                on_machines(spec, node, args.json).await
            }
            (Some((spec, _)), Some(node)) => restart_process(spec, node, args.json).await,
            (Some((spec, _)), None) => {
                let restarted = members::restart_rolling(spec, args.json).await;
                // Some nodes may have restarted.
                restarted.map_err(Failure::behind_changes)
            }
        }
    };
    // Heard where the command waits, which is never between the end of a node and its next start.
    let mut interrupts = Interrupts::listen()?;
    tokio::select! {
        restarted = restart => restarted,
        () = interrupts.recv() => Err(Failure::interrupted()),
    }
}

/// Reports a node whose restart began at `began`.
pub fn report(node: i32, began: Instant, json: bool) {
    let seconds = began.elapsed().as_millis() as f64 / 1e3;
    match json {
        true => println!("{}", json!({"node": node, "seconds": seconds})),
        false => println!("node {node} restarted in {seconds:.1} s"),
    }
}

async fn on_machines(spec: &ClusterSpec, node: Option<u16>, json: bool) -> Result<()> {
    let own = spec.first_node();
    // A node that is stopped or paused cannot be asked.
    if process::active_nodes(spec).is_empty() {
        if node == Some(own) {
            return restart_process(spec, own, json).await;
        } else if node.is_none() {
            start_process(spec, own)?;
            up::wait_listening(spec, own).await?;
        }
    }
    machines::refresh(spec).await;
    over_sql::restart(&spec.target(), node, json).await
}

fn start_process(spec: &ClusterSpec, node: u16) -> Result<()> {
    spec.check_node(node)?;
    spec.check_startable(node)?;
    process::stop(spec, [node].into_iter())?;
    ports::check_ports(spec, &[node])?;
    process::start(spec, node).map(drop)
}

async fn restart_process(spec: &ClusterSpec, node: u16, json: bool) -> Result<()> {
    let began = Instant::now();
    start_process(spec, node)?;
    let led = match spec.machine {
        Some(_) => up::wait_for_machines(spec).await.map(|()| true)?,
        None => up::wait_restarted(spec, node).await?,
    };
    match json {
        true => report(node.into(), began, json),
        false => println!("node {node} is running: {}", spec.short_url(node)),
    }
    if !led {
        tell(format!(
            "some partitions have no leader, because too few nodes are running: `dbos cluster up --name {0}` starts the others, \
             `dbos cluster resume N --name {0}` resumes a paused one",
            spec.name
        ));
    }
    Ok(())
}
