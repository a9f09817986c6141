//! `cluster up`: a new cluster, or an existing one on its data.

use std::path::Path;
use std::time::{Duration, Instant};

use kernel_db::node::Durability;

use super::args::{self, UpArgs};
use super::home::{ClusterSpec, check_name, free_base_port, home, is_free};
use super::lock::{Lock, PORTS};
use super::process;
use crate::db;
use crate::exit::{Failure, INTERRUPTED, Result};
use crate::interrupts::Interrupts;
use crate::output::spinner;

/// How long a cluster may take until every partition has a leader,
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// and as much more for each node that starts: the first time it fills 96 MiB of log files, all nodes on one disk.
const FILL_TIMEOUT: Duration = Duration::from_secs(30);

/// What `up` did.
pub struct Started {
    pub spec: ClusterSpec,
    /// False if the cluster existed before.
    pub created: bool,
    /// Nodes that were started now.
    pub started: Vec<u16>,
}

/// Starts the cluster and returns when every partition has a leader. What it started or made is undone on failure and when it is
/// interrupted; of nodes that did not come up the logs are kept.
pub async fn up(args: &UpArgs) -> Result<Started> {
    check_name(&args.name)?;
    let _lock = Lock::take(&args.name).await?;
    up_locked(args).await
}

/// As [`up`], for a caller that has the cluster's lock.
pub async fn up_locked(args: &UpArgs) -> Result<Started> {
    // Before anything is made.
    let mut interrupts = Interrupts::listen()?;
    let (spec, created) = match ClusterSpec::load(&args.name)? {
        Some(spec) => (existing(spec, args)?, false),
        None => tokio::select! {
            created = create(args) => (created?, true),
            () = interrupts.recv() => return Err(Failure::interrupted()),
        },
    };
    let missing = to_start(&spec)?;
    if !created {
        check_ports(&spec, &missing)?;
    }
    let result = tokio::select! {
        result = start_all(&spec, &missing) => result,
        () = interrupts.recv() => Err(Failure::interrupted()),
    };
    if let Err(mut failure) = result {
        process::stop(&spec, missing.iter().copied())?;
        if created {
            if failure.code != INTERRUPTED {
                failure = spec.keep_logs(failure);
            }
            spec.remove()?;
        }
        return Err(failure);
    }
    Ok(Started {
        spec,
        created,
        started: missing,
    })
}

fn existing(mut spec: ClusterSpec, args: &UpArgs) -> Result<ClusterSpec> {
    refuse_differences(&spec, args)?;
    if spec.demo {
        // Whoever goes on with what a demo left wants to keep it.
        spec.demo = false;
        spec.save_description()?;
    }
    Ok(spec)
}

/// Nobody else chooses ports until those of this cluster are written down. Dropped while it waits for that, it has made nothing.
async fn create(args: &UpArgs) -> Result<ClusterSpec> {
    let _lock = Lock::take(PORTS).await?;
    let spec = new_spec(args)?;
    check_ports(&spec, &spec.ids())?;
    spec.save().inspect_err(|_| drop(spec.remove()))?;
    Ok(spec)
}

/// Nodes that do not run. One that has lost its data stays down, if the others can do without it.
fn to_start(spec: &ClusterSpec) -> Result<Vec<u16>> {
    let mut whole = Vec::new();
    let mut lost = Vec::new();
    for node in spec.ids() {
        match spec.check_data(node) {
            Ok(()) => whole.push(node),
            Err(failure) => lost.push((node, failure)),
        }
    }
    if !lost.is_empty() && !spec.have_majority(&whole) {
        let folder = |(node, _): &(u16, _)| spec.data_dir(*node).display().to_string();
        let folders: Vec<String> = lost.iter().map(folder).collect();
        return Err(majority_lost(spec, &folders.join(", ")));
    }
    for (_, failure) in lost {
        Failure {
            message: format!("not started: {}", failure.message),
            ..failure
        }
        .print();
    }
    whole.retain(|node| process::running(spec, *node).is_none());
    Ok(whole)
}

fn majority_lost(spec: &ClusterSpec, folders: &str) -> Failure {
    Failure::new(format!(
        "nothing is started: the data is gone from {folders}, and with it the majority of a partition's replicas"
    ))
    .hint(format!(
        "if a disk is not mounted, mount it and repeat this command. If the data is lost, the cluster cannot go on: \
         `dbos cluster destroy --name {}` removes what is left",
        spec.name
    ))
}

async fn start_all(spec: &ClusterSpec, nodes: &[u16]) -> Result<()> {
    for node in nodes {
        process::start(spec, *node)?;
    }
    wait_ready(spec, nodes).await
}

/// Waits until every partition has a leader, as SQL tells; fails at once if one of `nodes` ends.
pub async fn wait_ready(spec: &ClusterSpec, nodes: &[u16]) -> Result<()> {
    wait_led(spec, nodes, spec.partitions as usize).await
}

/// The same for a node that is started by itself. False where too few nodes run for every partition to have a leader: then the node
/// answers, and that is all.
pub async fn wait_restarted(spec: &ClusterSpec, node: u16) -> Result<bool> {
    let mut at_work = spec.ids();
    at_work.retain(|n| process::running(spec, *n).is_some() && !process::paused(spec, *n));
    let enough = spec.have_majority(&at_work);
    let leaders = if enough { spec.partitions as usize } else { 0 };
    wait_led(spec, &[node], leaders).await?;
    Ok(enough)
}

/// Until each of `nodes` answers, and knows of so many leaders.
async fn wait_led(spec: &ClusterSpec, nodes: &[u16], wanted: usize) -> Result<()> {
    let progress = spinner(format!("starting {} nodes", nodes.len()));
    let timeout = READY_TIMEOUT + FILL_TIMEOUT * nodes.len() as u32;
    let start = Instant::now();
    let mut last = String::new();
    while start.elapsed() < timeout {
        for node in nodes {
            if process::running(spec, *node).is_none() {
                progress.finish_and_clear();
                return Err(died(spec, *node));
            }
        }
        match least_leaders(spec, nodes).await {
            Ok(leaders) if leaders >= wanted => {
                progress.finish_and_clear();
                return Ok(());
            }
            Ok(leaders) => {
                last = format!("{leaders} of {} partitions have a leader", spec.partitions)
            }
            Err(failure) => last = failure.message,
        }
        progress.set_message(format!("starting {} nodes: {last}", nodes.len()));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    progress.finish_and_clear();
    Err(Failure::new(format!(
        "the cluster is not ready after {timeout:?}: {last}"
    ))
    .hint(format!(
        "`dbos cluster logs 1 --name {}` shows why",
        spec.name
    )))
}

/// The least number of partitions with a leader that one of `nodes` knows: each of them answers.
async fn least_leaders(spec: &ClusterSpec, nodes: &[u16]) -> Result<usize> {
    let mut least = usize::MAX;
    for node in nodes {
        let client = db::connect(&[spec.url(*node)]).await?;
        let led = "SELECT partition_id FROM dbos.partitions WHERE leader IS NOT NULL";
        least = least.min(db::rows(&client, led).await?.rows.len());
    }
    Ok(least)
}

pub fn died(spec: &ClusterSpec, node: u16) -> Failure {
    let log = std::fs::read_to_string(spec.log_path(node)).unwrap_or_default();
    let tail: Vec<&str> = log.lines().rev().take(5).collect();
    let mut tail: Vec<&str> = tail.into_iter().rev().collect();
    // The trace before it says the same.
    let last_word = tail.iter().position(|line| line.starts_with("dbos: "));
    tail.drain(..last_word.unwrap_or(0));
    Failure::new(format!(
        "node {node} ended while starting:\n{}",
        tail.join("\n")
    ))
    .hint(format!("its whole log: {}", spec.log_path(node).display()))
}

fn new_spec(args: &UpArgs) -> Result<ClusterSpec> {
    let nodes = args.nodes.unwrap_or(3);
    let replicas = args.replicas.unwrap_or(if nodes < 3 { 1 } else { 3 });
    if ![1, 3, 5].contains(&replicas) || replicas > nodes.into() {
        return Err(Failure::usage(format!(
            "--replicas {replicas} with {nodes} nodes: use 1, 3 or 5, at most the nodes"
        )));
    }
    let data = match &args.data {
        Some(data) => std::path::absolute(data)?,
        None => home()?.join(&args.name),
    };
    refuse_foreign(&data)?;
    Ok(ClusterSpec {
        name: args.name.clone(),
        cluster_id: uuid::Uuid::new_v4().simple().to_string(),
        nodes,
        added: Vec::new(),
        removed: Vec::new(),
        partitions: args.partitions.unwrap_or(4),
        replicas,
        durability: args.durability.map_or(Durability::Fsync, durability),
        data,
        demo: args.demo,
        port: match args.port {
            Some(port) => port,
            None => free_base_port(nodes)?,
        },
    })
}

fn durability(argument: args::Durability) -> Durability {
    match argument {
        args::Durability::Fsync => Durability::Fsync,
        args::Durability::Memory => Durability::Memory,
    }
}

/// What is removed with a cluster must have come with it: its folder must be new or empty.
fn refuse_foreign(data: &Path) -> Result<()> {
    let occupied = std::fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some());
    if occupied {
        return Err(Failure::new(format!("{} is not empty", data.display()))
            .hint("give --data a new or empty folder: `cluster destroy` removes what is in it"));
    }
    Ok(())
}

/// An existing cluster keeps what it was made with.
fn refuse_differences(spec: &ClusterSpec, args: &UpArgs) -> Result<()> {
    let mut differences = Vec::new();
    let mut check = |flag: &str, wanted: Option<String>, is: String| {
        if wanted.as_ref().is_some_and(|wanted| *wanted != is) {
            differences.push(format!(
                "--{flag} is {is}, not {}",
                wanted.unwrap_or_default()
            ));
        }
    };
    check(
        "nodes",
        args.nodes.map(|v| v.to_string()),
        spec.ids().len().to_string(),
    );
    check(
        "partitions",
        args.partitions.map(|v| v.to_string()),
        spec.partitions.to_string(),
    );
    check(
        "replicas",
        args.replicas.map(|v| v.to_string()),
        spec.replicas.to_string(),
    );
    check(
        "port",
        args.port.map(|v| v.to_string()),
        spec.port.to_string(),
    );
    let wanted = args
        .durability
        .map(|d| format!("{:?}", durability(d)).to_lowercase());
    check("durability", wanted, spec.durability());
    let data = args.data.as_ref().map(std::path::absolute).transpose()?;
    // As paths: a slash at the end makes no other folder.
    let other = data.filter(|data| *data != spec.data);
    check(
        "data",
        other.map(|d| d.display().to_string()),
        spec.data.display().to_string(),
    );
    if differences.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!("cluster {:?} exists with other settings: {}", spec.name, differences.join("; ")))
        .hint(format!("leave the flags out to start it as it is, or use another --name, or `dbos cluster destroy --name {}`", spec.name)))
}

/// Fails if something listens where one of `nodes` is to.
pub fn check_ports(spec: &ClusterSpec, nodes: &[u16]) -> Result<()> {
    for node in nodes {
        let uses = ["clients", "the other nodes", "metrics"];
        for (address, whom) in spec.node_addresses(*node).into_iter().zip(uses) {
            if !is_free(address) {
                let port = address.port();
                return Err(Failure::new(format!("port {port}, which node {node} needs for {whom}, is in use"))
                    .hint("stop what listens there (`ss -ltnp` shows it), or give a new cluster another --port"));
            }
        }
    }
    Ok(())
}
