//! The ports of a local cluster: choosing them, checking that they are free, and moving them.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixListener};
use std::sync::{Mutex, PoisonError};

use dbos_operation::{Failure, Result};
use kernel_api::NodeConfig;

use crate::home::{BASE_PORT, ClusterSpec, METRICS_PORTS, PEER_PORTS, replace_file};
use crate::settings::with_settings;
use crate::{environment, node_failure};

/// How far apart the bases of clusters without `--port` are.
const PORT_STEP: u16 = 10;
/// The settings of a node that contain ports.
const PORT_SETTINGS: [&str; 3] = ["nodes", "moved_nodes", "metrics_port"];

/// The ports that this process has last chosen. See [`reserve`].
static RESERVED: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());

/// True if nothing listens on the address.
pub fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}

/// The first base port at which a cluster of `nodes` nodes finds all its ports free and no other cluster's.
pub fn free_base_port(nodes: u16) -> Result<u16> {
    let taken: Vec<SocketAddr> = ClusterSpec::all()?
        .iter()
        .filter_map(|(_, spec)| spec.as_ref().ok())
        .flat_map(ClusterSpec::addresses)
        .collect();
    let claim = |port: u16| {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let reservation = reserve(port)?;
        (!taken.contains(&address) && is_free(address)).then_some(reservation)
    };
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    reserved.clear();
    let bases = environment::first_port()?.unwrap_or(BASE_PORT)..u16::MAX - METRICS_PORTS - nodes;
    for base in bases.step_by(PORT_STEP.into()) {
        let ports =
            (0..nodes).flat_map(|n| [0, PEER_PORTS, METRICS_PORTS].map(|above| base + above + n));
        if let Some(reservations) = ports.map(claim).collect() {
            *reserved = reservations;
            return Ok(base);
        }
    }
    Err(Failure::new("no free ports on 127.0.0.1").hint("pass --port BASE"))
}

/// Keeps the commands of other users and homes from choosing a port on which no node listens yet. An
/// abstract socket has the same scope as a port, and ends with its process.
fn reserve(port: u16) -> Option<UnixListener> {
    let name = unix::SocketAddr::from_abstract_name(format!("dbos-port-{port}")).ok()?;
    UnixListener::bind_addr(&name).ok()
}

/// Fails if something listens where one of `nodes` is to.
pub fn check_ports(spec: &ClusterSpec, nodes: &[u16]) -> Result<()> {
    for node in nodes {
        let uses = ["clients", "the other nodes", "metrics"];
        for (address, whom) in spec.node_addresses(*node).into_iter().zip(uses) {
            if !is_free(address) {
                let port = address.port();
                return Err(Failure::new(format!("port {port}, which node {node} needs for {whom}, is in use"))
                    .hint("stop the process that listens there (`ss -ltnp` shows it), or choose other ports with `up --port BASE` while the cluster is stopped"));
            }
        }
    }
    Ok(())
}

/// Moves a stopped cluster to the base port `port`.
///
/// The description is written last. After a crash it disagrees with the nodes' files, which keeps
/// the cluster from starting until the move is repeated.
pub fn move_cluster(spec: &ClusterSpec, port: u16) -> Result<ClusterSpec> {
    let moved = ClusterSpec {
        port,
        ..spec.clone()
    };
    moved.check_new(moved.next_id() - 1)?;
    check_ports(&moved, &moved.ids())?;
    let mut files = Vec::new();
    for node in moved.configured_nodes() {
        moved.check_fixed_settings(node, &moved.load_config(node)?)?;
        let text = fs::read_to_string(moved.config_path(node))?;
        files.push((node, with_new_ports(&moved, node, &text)?));
    }
    for (node, text) in files {
        replace_file(&moved.config_path(node), &text)?;
    }
    moved.save_description()?;
    Ok(moved)
}

/// A node's configuration file with the ports of `moved`. All other settings keep their values.
fn with_new_ports(moved: &ClusterSpec, node: u16, text: &str) -> Result<String> {
    let mut config = NodeConfig::from_toml(text).map_err(node_failure)?;
    // A metrics port that the user chose stays as it is.
    if config
        .own()
        .map_err(node_failure)?
        .sql
        .port()
        .checked_add(METRICS_PORTS)
        == Some(config.metrics_port)
    {
        config.metrics_port = moved.metrics_port(node);
    }
    config.nodes = moved.node_config(node).nodes;
    let addresses = moved.ids().into_iter().map(|id| moved.node_address(id));
    config.moved_nodes = addresses.collect();
    Ok(with_settings(text, &config, &PORT_SETTINGS))
}
