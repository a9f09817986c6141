//! Starts the nodes of a new cluster, or of an existing one on its data.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use dbos_operation::{Failure, INTERRUPTED, Interrupts, Progress, Result, db, notify};
use futures::future::LocalBoxFuture;
use kernel_api::{Durability, NodeConfig};

use crate::environment::home;
use crate::home::{ClusterSpec, FORMAT, check_name};
use crate::lock::{Lock, PORTS};
use crate::ports::{self, check_ports, free_base_port};
use crate::{
    background, cores, local_users, machines, node_failure, process, security, startable, zones,
};

/// How long a cluster may take until every partition has a leader,
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// and as much more for each node that starts: the first time it fills 96 MiB of log files, all nodes on one disk.
const FILL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long `up` waits for the nodes to switch to their program's protocol version.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a machine's `up` waits for the other machines before it reports their absence.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(15);

/// The cluster to start. A new cluster takes the default of an absent value, and an existing one
/// keeps its own.
#[derive(Clone, Debug, Default)]
pub struct UpOptions {
    pub name: String,
    /// The default is 3.
    pub nodes: Option<u16>,
    /// The default is 4.
    pub partitions: Option<u32>,
    /// 1, 3 or 5. The default is 3, or 1 with fewer than three nodes.
    pub replicas: Option<u32>,
    /// The default is `fsync`.
    pub durability: Option<Durability>,
    /// The event loops of each node. With 0, the default, the nodes share the machine's cores.
    pub cores: Option<u32>,
    /// The nodes take these zones in turn.
    pub zones: Vec<String>,
    /// The directory for data and logs. The default is below [`home`].
    pub data: Option<PathBuf>,
    /// The SQL port of node 1. The default is the first free range from 5440.
    pub port: Option<u16>,
    /// Require TLS and logins.
    pub secure: bool,
    /// Whether a cluster without logins admits every Unix user of this machine.
    pub allow_local_users: Option<bool>,
    /// Set by [`machines::init`].
    pub machine: Option<machines::Machine>,
    /// The next `dbos demo` may remove this cluster.
    pub demo: bool,
}

/// What `up` did.
pub struct Started {
    pub spec: ClusterSpec,
    /// False if the cluster existed before.
    pub created: bool,
    /// Nodes that were started now.
    pub started: Vec<u16>,
}

/// Starts the nodes that can start, and returns when every partition has a leader. What it started or made is undone on failure and when it is
/// interrupted; of nodes that did not come up the logs are kept.
pub async fn up(options: &UpOptions) -> Result<Started> {
    check_name(&options.name)?;
    let _lock = Lock::take_starting_nodes(&options.name).await?;
    up_locked(options).await
}

/// As [`up`], for a caller that has the cluster's lock.
pub fn up_locked(options: &UpOptions) -> LocalBoxFuture<'_, Result<Started>> {
    Box::pin(start(options))
}

async fn start(options: &UpOptions) -> Result<Started> {
    // Before anything is made.
    let mut interrupts = Interrupts::listen()?;
    let nodes_lock = Lock::nodes(&options.name)?;
    let (spec, created) = match ClusterSpec::load(&options.name)? {
        Some(spec) => (existing(spec, options)?, false),
        None => (interrupts.during(create(options)).await?, true),
    };
    local_users::warn_if_open(&spec, options);
    let missing = startable::nodes(&spec)?;
    let spawned = missing
        .iter()
        .try_for_each(|node| process::start(&spec, *node).map(drop));
    drop(nodes_lock);
    let result = match spawned {
        Ok(()) => interrupts.during(wait_all(&spec, &missing, created)).await,
        Err(failure) => Err(failure),
    };
    match result {
        Ok(started) => Ok(Started {
            spec,
            created,
            started,
        }),
        Err(mut failure) => {
            let _nodes_lock = Lock::nodes(&spec.name)?;
            process::stop(&spec, missing.iter().copied())?;
            if created {
                if failure.code != INTERRUPTED {
                    failure = spec.keep_logs(failure);
                }
                spec.remove()?;
            }
            Err(failure)
        }
    }
}

fn existing(mut spec: ClusterSpec, options: &UpOptions) -> Result<ClusterSpec> {
    // A kill or an interrupted command may have left nodes that are about to exit.
    let mut stopping = spec.ids();
    stopping.retain(|node| process::daemon(&spec, *node).is_stopping());
    process::stop(&spec, stopping.into_iter())?;
    refuse_differences(&spec, options)?;
    zones::check(&options.zones, spec.ids().len())?;
    if options.secure && !(spec.secure && spec.check_agreement().is_ok()) {
        spec = security::enable(&spec)?;
    }
    if let Some(port) = options.port
        && (port != spec.port || spec.check_agreement().is_err())
    {
        spec = move_ports(&spec, port)?;
    }
    spec.check_agreement()?;
    security::renew_if_due(&spec)?;
    options.cores.map_or(Ok(()), |n| cores::set(&spec, n))?;
    zones::set(&spec, &spec.ids(), &options.zones)?;
    options
        .allow_local_users
        .map_or(Ok(()), |allow| local_users::set(&spec, allow))?;
    local_users::close_unless_open(&spec);
    if spec.demo {
        // Whoever goes on with what a demo left wants to keep it.
        spec.demo = false;
        spec.save_description()?;
    }
    Ok(spec)
}

fn move_ports(spec: &ClusterSpec, port: u16) -> Result<ClusterSpec> {
    if spec.machine.is_some() {
        let message = "a node of a cluster on several machines cannot move to other ports";
        return Err(Failure::new(message).hint("remove the node, and join again"));
    }
    let runs = |node: &u16| process::running(spec, *node).is_some();
    if spec.ids().iter().any(runs) {
        if port == spec.port {
            spec.check_agreement()?;
        }
        return Err(Failure::new(format!(
            "cluster {:?} is running with other settings: --port is {}, not {port}",
            spec.name, spec.port
        ))
        .hint(format!(
            "to move it to other ports, stop it with `dbos down{}` and repeat this command",
            spec.name_flag()
        )));
    }
    // A worker that outlived the nodes knows only their old addresses.
    background::stop(spec)?;
    ports::move_cluster(spec, port)
}

/// Nobody else chooses ports until those of this cluster are written down. Dropped while it waits for that, it has made nothing.
async fn create(options: &UpOptions) -> Result<ClusterSpec> {
    let _lock = Lock::take(PORTS).await?;
    let spec = new_spec(options)?;
    zones::check(&options.zones, spec.ids().len())?;
    check_ports(&spec, &spec.ids())?;
    let set_cores = |()| options.cores.map_or(Ok(()), |n| cores::set(&spec, n));
    let set_users = |()| {
        local_users::close_directory(&spec);
        options
            .allow_local_users
            .map_or(Ok(()), |allow| local_users::set(&spec, allow))
    };
    spec.save()
        .and_then(set_cores)
        .and_then(|()| zones::set(&spec, &spec.ids(), &options.zones))
        .and_then(set_users)
        .inspect_err(|_| drop(spec.remove()))?;
    Ok(spec)
}

/// Waits for the nodes that have just been started, and returns those that run.
async fn wait_all(spec: &ClusterSpec, nodes: &[u16], created: bool) -> Result<Vec<u16>> {
    let mut started = nodes.to_vec();
    if created {
        wait_ready(spec, nodes).await?;
    } else if spec.machine.is_some() {
        return wait_for_machines(spec).await.map(|()| started);
    } else {
        wait_majority(spec, &mut started).await?;
    }
    if started.len() == spec.ids().len() {
        // A node that stops meanwhile delays the switch, but not the use of the cluster.
        let _ = tokio::time::timeout(SWITCH_TIMEOUT, wait_switched(spec)).await;
    }
    Ok(started)
}

/// As [`wait_ready`], but a node that ends or hangs only leaves `nodes` while the others have a majority.
async fn wait_majority(spec: &ClusterSpec, nodes: &mut Vec<u16>) -> Result<()> {
    while let Err(failure) = wait_ready(spec, nodes).await {
        let has_ended = |node: &u16| process::running(spec, *node).is_none();
        let (node, what) = match nodes.iter().copied().find(has_ended) {
            Some(node) => (node, "ended while starting"),
            None => (
                silent_node(spec, nodes).await.ok_or(failure)?,
                "was stopped, because it does not respond",
            ),
        };
        nodes.retain(|other| *other != node);
        let ended = process::daemon(spec, node).failure(what);
        Lock::nodes(&spec.name).and_then(|_lock| process::stop(spec, [node].into_iter()))?;
        if spec.ids().len() == 1 {
            return Err(ended);
        }
        let log = spec.log_path(node);
        let log = log.display();
        let flag = spec.name_flag();
        if !spec.have_majority(&process::active_nodes(spec)) {
            return Err(ended.hint(format!(
                "the full log is {log}. The other nodes have no majority. If most nodes cannot open \
                 their data, `dbos cluster recover{flag}` makes a working cluster from the rest"
            )));
        }
        let advice = format!(
            "the full log is {log}. The other nodes serve without it. If it cannot open its data, \
             `dbos cluster replace {node}{flag}` rebuilds it from them"
        );
        ended.hint(advice).report();
    }
    Ok(())
}

/// A node that accepts no login, if the others have a majority without it.
async fn silent_node(spec: &ClusterSpec, nodes: &[u16]) -> Option<u16> {
    for &node in nodes {
        let mut others = process::active_nodes(spec);
        others.retain(|other| *other != node);
        let asked = tokio::time::timeout(QUORUM_TIMEOUT, least_leaders(spec, &[node])).await;
        if matches!(asked, Err(_) | Ok(Err(NotReady::Yet(_)))) && spec.have_majority(&others) {
            return Some(node);
        }
    }
    None
}

/// Waits until the nodes write their program's formats, which some statements require.
async fn wait_switched(spec: &ClusterSpec) -> Option<()> {
    let urls = [spec.command_url(spec.first_node())];
    let client = db::log_in(&urls).await.ok()?;
    let behind = "SELECT node_id FROM dbos.versions WHERE active < newest";
    while !db::text_rows(&client, behind).await.ok()?.is_empty() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Some(())
}

/// Waits for this machine's node, and briefly for leaders. The first machine that returns after an
/// outage has no quorum, and must stay up for the next.
pub(crate) async fn wait_for_machines(spec: &ClusterSpec) -> Result<()> {
    let nodes = &[spec.first_node()];
    wait_listening(spec, spec.first_node()).await?;
    match tokio::time::timeout(QUORUM_TIMEOUT, wait_ready(spec, nodes)).await {
        Ok(ready) => ready?,
        Err(_) => notify(
            "the node is running, and waits for a majority of the cluster's machines. \
             If they are lost for good, see `dbos cluster recover --help`",
        ),
    }
    machines::refresh(spec).await;
    Ok(())
}

/// Waits until the node accepts connections; fails at once if it ends.
pub(crate) async fn wait_listening(spec: &ClusterSpec, node: u16) -> Result<()> {
    let (daemon, address) = (process::daemon(spec, node), spec.sql_address(node));
    let deadline = Instant::now() + READY_TIMEOUT + FILL_TIMEOUT;
    while tokio::net::TcpStream::connect(address).await.is_err() {
        if daemon.pid().is_none() {
            return Err(daemon.failure("ended while starting"));
        }
        if Instant::now() > deadline {
            return Err(daemon.failure("does not accept connections"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Waits until every partition has a leader, as SQL tells; fails at once if one of `nodes` ends.
pub async fn wait_ready(spec: &ClusterSpec, nodes: &[u16]) -> Result<()> {
    wait_led(spec, nodes, spec.current_partitions() as usize).await
}

/// Waits for all active nodes, including those that an interrupted command has just started.
pub(crate) async fn wait_serving(spec: &ClusterSpec) -> Result<()> {
    let active = process::active_nodes(spec);
    let paused = spec.ids().into_iter().find(|n| process::paused(spec, *n));
    match paused {
        Some(node) if !spec.have_majority(&active) => Err(Failure::new(format!(
            "node {node} is paused, and the cluster has no quorum without it"
        ))
        .hint(format!(
            "run `dbos cluster resume {node}{}` and repeat this command",
            spec.name_flag()
        ))),
        _ => wait_ready(spec, &active).await,
    }
}

/// As [`wait_ready`], for a node that is started by itself. False where too few nodes run for every partition to have a leader: then the node
/// answers, and that is all.
pub(crate) async fn wait_restarted(spec: &ClusterSpec, node: u16) -> Result<bool> {
    let enough = spec.have_majority(&process::active_nodes(spec));
    let leaders = if enough {
        spec.current_partitions() as usize
    } else {
        0
    };
    wait_led(spec, &[node], leaders).await?;
    Ok(enough)
}

/// Until each of `nodes` answers, and knows of so many leaders.
async fn wait_led(spec: &ClusterSpec, nodes: &[u16], wanted: usize) -> Result<()> {
    let progress = Progress::start(format!("starting {} nodes", nodes.len()));
    let timeout = READY_TIMEOUT + FILL_TIMEOUT * nodes.len() as u32;
    let start = Instant::now();
    let mut last = String::new();
    while start.elapsed() < timeout {
        for node in nodes {
            if process::running(spec, *node).is_none() {
                return Err(process::daemon(spec, *node).failure("ended while starting"));
            }
        }
        let asked = tokio::time::timeout(READY_TIMEOUT, least_leaders(spec, nodes)).await;
        let silent = |_| Err(NotReady::Yet(Failure::new("a node does not respond")));
        match asked.unwrap_or_else(silent) {
            Ok(leaders) if leaders >= wanted => return Ok(()),
            Ok(leaders) => {
                last = format!(
                    "{leaders} of {} partitions have a leader",
                    spec.current_partitions()
                )
            }
            Err(NotReady::Refused(failure)) => return Err(failure),
            Err(NotReady::Yet(failure)) => last = failure.message,
        }
        progress.update(format!("starting {} nodes: {last}", nodes.len()));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(Failure::new(format!(
        "the cluster is not ready after {timeout:?}: {last}"
    ))
    .hint(format!(
        "`dbos cluster logs 1 --name {}` shows why",
        spec.name
    )))
}

enum NotReady {
    Yet(Failure),
    /// Waiting does not help, because a certificate is wrong.
    Refused(Failure),
}

/// The least number of partitions with a leader that one of `nodes` knows: each of them answers.
async fn least_leaders(spec: &ClusterSpec, nodes: &[u16]) -> Result<usize, NotReady> {
    let mut least = usize::MAX;
    for node in nodes {
        let urls = [spec.command_url(*node)];
        let client = db::log_in(&urls).await.map_err(|error| {
            let failure = db::not_connected(&urls, &error);
            match error.is_refused_login()
                || error.sqlstate() == Some(sqlstate::SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION)
            {
                true => NotReady::Refused(failure),
                false => NotReady::Yet(failure),
            }
        })?;
        let led = "SELECT partition_id FROM dbos.partitions WHERE leader IS NOT NULL";
        let rows = db::text_rows(&client, led).await.map_err(NotReady::Yet)?;
        least = least.min(rows.len());
    }
    Ok(least)
}

/// Where a new cluster with these arguments keeps its data.
pub(crate) fn data_directory(options: &UpOptions) -> Result<PathBuf> {
    match &options.data {
        // The shell does not expand the `~` in `--data=~/x`.
        Some(data) => {
            let data = NodeConfig::resolve_path("--data", Path::new(""), data);
            let data = data.map_err(node_failure)?;
            Ok(std::path::absolute(data)?)
        }
        None => Ok(home()?.join(&options.name)),
    }
}

fn new_spec(options: &UpOptions) -> Result<ClusterSpec> {
    let nodes = options.nodes.unwrap_or(3);
    // The further replicas of a cluster on several machines arrive with those machines.
    let room = if options.machine.is_some() { 5 } else { nodes };
    let replicas = options.replicas.unwrap_or(if room < 3 { 1 } else { 3 });
    if ![1, 3, 5].contains(&replicas) || replicas > room.into() {
        return Err(Failure::usage(format!(
            "--replicas {replicas} with {nodes} nodes: use 1, 3 or 5, and no more than the number of nodes"
        )));
    }
    let data = data_directory(options)?;
    refuse_foreign(&data)?;
    Ok(ClusterSpec {
        format: FORMAT,
        name: options.name.clone(),
        cluster_id: uuid::Uuid::new_v4().simple().to_string(),
        nodes,
        added: Vec::new(),
        removed: Vec::new(),
        partitions: options.partitions.unwrap_or(4),
        replicas,
        durability: options.durability.unwrap_or(Durability::Fsync),
        data,
        demo: options.demo,
        secure: options.secure,
        machine: options.machine.clone(),
        port: match options.port {
            Some(port) => port,
            None => free_base_port(nodes)?,
        },
    })
}

/// What is removed with a cluster must have come with it: its folder must be new or empty.
pub(crate) fn refuse_foreign(data: &Path) -> Result<()> {
    let occupied = std::fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_some());
    if occupied {
        return Err(Failure::new(format!("{} is not empty", data.display()))
            .hint("pass a new or empty directory to --data, because `dbos cluster destroy` later removes its contents"));
    }
    Ok(())
}

/// An existing cluster keeps what it was made with.
fn refuse_differences(spec: &ClusterSpec, options: &UpOptions) -> Result<()> {
    let mut differences = Vec::new();
    let mut check = |flag: &str, wanted: Option<String>, is: String| {
        if wanted.as_ref().is_some_and(|wanted| *wanted != is) {
            differences.push(format!(
                "--{flag} is {is}, not {}",
                wanted.unwrap_or_default()
            ));
        }
    };
    let host = |machine: &machines::Machine| machine.host.clone();
    check(
        "listen",
        options.machine.as_ref().map(host),
        spec.machine.as_ref().map_or("unset".into(), host),
    );
    check(
        "nodes",
        options.nodes.map(|v| v.to_string()),
        spec.ids().len().to_string(),
    );
    check(
        "partitions",
        // A script that created the cluster still starts it after a repartitioning.
        options
            .partitions
            .filter(|v| *v != spec.partitions)
            .map(|v| v.to_string()),
        spec.current_partitions().to_string(),
    );
    check(
        "replicas",
        options.replicas.map(|v| v.to_string()),
        spec.replicas.to_string(),
    );
    let wanted = options
        .durability
        // A node that is still starting does not show its durability yet.
        .filter(|wanted| *wanted != spec.next_durability())
        .map(|d| format!("{d:?}").to_lowercase());
    check("durability", wanted, spec.durability());
    let data = options
        .data
        .as_ref()
        .map(|_| data_directory(options))
        .transpose()?;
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
        .hint(format!("omit these flags to start it as it is, or create another cluster with --name. `dbos cluster destroy --name {}` removes this one and its data", spec.name)))
}
