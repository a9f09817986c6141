//! Makes this machine a node of a running cluster.
//!
//! The description is written before the cluster learns of the node. Repeating the command
//! therefore finishes an interrupted join, even after the token has expired.

use std::net::SocketAddr;
use std::path::PathBuf;

use dbos_operation::{Failure, Result, db};
use dbos_text::escape;
use kernel_api::NodeAddress;
use tokio_postgres::Client;

use super::address::{Address, Machine};
use super::token::Token;
use super::{invitation, members};
use crate::home::{ClusterSpec, FORMAT, check_name};
use crate::lock::{Lock, PORTS};
use crate::ports;
use crate::security::{self, ADMINISTRATOR, Authority, Credentials, write_private};
use crate::up::{self, UpOptions};
use crate::{absence, zones};

/// For taking a node id while other machines take theirs.
const ATTEMPTS_MAX: usize = 20;

pub struct JoinOptions {
    /// The cluster's name on this machine.
    pub name: String,
    /// The address of any machine of the cluster.
    pub address: Address,
    /// This machine's address. The default is the one from which it reaches `address`.
    pub listen: Option<Address>,
    /// The directory for data and logs.
    pub data: Option<PathBuf>,
    /// The zone of this machine's node.
    pub zone: Option<String>,
}

/// Returns when this machine's node has its share of the replicas.
pub async fn join(options: &JoinOptions, token: &Token) -> Result<ClusterSpec> {
    let name = &options.name;
    check_name(name)?;
    zones::check(options.zone.as_slice(), 1)?;
    let _lock = Lock::take(name).await?;
    let up = UpOptions {
        name: name.clone(),
        data: options.data.clone(),
        ..UpOptions::default()
    };
    let nodes_lock = Lock::nodes(name)?;
    ClusterSpec::remove_unfinished(name, up::data_directory(&up)?)?;
    let spec = match ClusterSpec::load(name)? {
        Some(spec) => check_same_place(check_same_cluster(spec, token)?, options, &up)?,
        None => prepare(options, &up, token).await?,
    };
    zones::set(&spec, &spec.ids(), options.zone.as_slice())?;
    drop(nodes_lock);
    absence::explain(&spec, None, members::add_own_node(&spec)).await?;
    Ok(spec)
}

fn check_same_cluster(spec: ClusterSpec, token: &Token) -> Result<ClusterSpec> {
    if spec.machine.is_some() && security::authority(&spec)?.certificate() == token.authority() {
        return Ok(spec);
    }
    let message = format!("this machine has another cluster named {:?}", spec.name);
    Err(Failure::new(message).hint("choose another name on this machine with --name"))
}

/// A repeated join cannot move the node.
fn check_same_place(
    spec: ClusterSpec,
    options: &JoinOptions,
    up: &UpOptions,
) -> Result<ClusterSpec> {
    let (node, flag) = (spec.first_node(), spec.name_flag());
    let is_moved = |address: &Address| -> Result<bool> {
        let has_other_port = address.port.is_some_and(|port| port != spec.port);
        Ok(has_other_port || address.machine()?.ip != spec.ip())
    };
    let place = if options.listen.as_ref().map(is_moved).transpose()? == Some(true) {
        format!("at {}", spec.host_and_port(node))
    } else if options.data.is_some() && up::data_directory(up)? != spec.data {
        format!("with its data in {}", escape::path(&spec.data))
    } else {
        return Ok(spec);
    };
    let message = format!("this machine has already begun to join as node {node}, {place}");
    Err(Failure::new(message).hint(format!(
        "omit --listen and --data to continue, or run `dbos cluster rm {node}{flag}` first"
    )))
}

/// Fetches the invitation, takes a node id, and writes this machine's files.
async fn prepare(options: &JoinOptions, up: &UpOptions, token: &Token) -> Result<ClusterSpec> {
    let data = up::data_directory(up)?;
    up::refuse_foreign(&data)?;
    let listen = options.listen.as_ref();
    let machine = listen.map(|address| address.machine()).transpose()?;
    let scratch = tempfile::tempdir()?;
    let admin = Credentials {
        role: ADMINISTRATOR.into(),
        roots: scratch.path().join("ca.crt"),
        identity: scratch.path().join("admin.pem"),
    };
    let addresses = options.address.resolve()?;
    let invitation = invitation::fetch(token, &addresses, &admin.roots).await?;
    let authority = Authority::from_pem(&invitation.authority)
        .ok_or_else(|| Failure::new("the invitation holds no valid authority"))?;
    let pem = authority.issue_user(ADMINISTRATOR, std::time::Duration::from_secs(3_600))?;
    write_private(&admin.identity, &pem)?;
    let url = |address: &SocketAddr| admin.command_url(&address.to_string());
    let client = db::connect(&addresses.iter().map(url).collect::<Vec<_>>()).await?;
    let others = members::list(&client).await?;
    let first = others.first();
    let first = first.ok_or_else(|| Failure::new("the cluster lists no nodes"))?;
    let machine = machine.map_or_else(|| Machine::facing(first.peer), Ok)?;

    let _lock = Lock::take(PORTS).await?;
    let port = listen.and_then(|address| address.port);
    let mut spec = ClusterSpec {
        format: FORMAT,
        name: up.name.clone(),
        cluster_id: invitation.cluster_id,
        nodes: 0,
        added: Vec::new(),
        removed: Vec::new(),
        partitions: invitation.partitions,
        replicas: invitation.replicas,
        durability: invitation.durability,
        data,
        port: port.map_or_else(|| ports::free_base_port(1), Ok)?,
        demo: false,
        secure: true,
        machine: Some(machine.clone()),
    };
    check_address(&spec, &others)?;
    spec.added.push(take_id(&client, &machine).await?);
    spec.check_new(spec.first_node())?;
    let saved = spec
        .mark_data()
        .and_then(|()| security::adopt(&spec, &authority))
        .and_then(|()| spec.save_others(&others))
        .and_then(|()| spec.save());
    saved.inspect_err(|_| drop(spec.remove()))?;
    Ok(spec)
}

/// Fails if the node could not listen, or the other nodes could certainly not reach it.
fn check_address(spec: &ClusterSpec, others: &[NodeAddress]) -> Result<()> {
    let own = spec.node_address(1);
    for other in others {
        if other.peer.ip().is_loopback() != own.peer.ip().is_loopback() {
            return Err(Failure::usage(format!(
                "node {} listens on {} and this one would on {}, but only one of these is loopback",
                other.id,
                other.peer.ip(),
                own.peer.ip()
            ))
            .hint("pass --listen with an address that the other machines can reach"));
        }
        let is_taken = |address: &SocketAddr| [other.sql, other.peer].contains(address);
        if let Some(address) = [own.sql, own.peer].into_iter().find(is_taken) {
            let id = other.id;
            let message = format!("node {id} of the cluster has the address {address}");
            return Err(Failure::new(message).hint(format!(
                "pass --listen with another port. If node {id} has lost its data, remove it after \
                 this join"
            )));
        }
    }
    let mut addresses = spec.node_addresses(1).into_iter();
    match addresses.find(|address| !ports::is_free(*address)) {
        Some(address) => Err(Failure::new(format!("{address} is in use"))
            .hint("pass --listen ADDRESS:PORT with another port")),
        None => Ok(()),
    }
}

async fn take_id(client: &Client, machine: &Machine) -> Result<u16> {
    // A restore empties the table of ids, but the nodes remember those of removed nodes.
    let highest = client.query_one("SELECT dbos_last_node_id()", &[]).await?;
    let highest: i32 = highest.try_get(0)?;
    let is_conflict = |error: &tokio_postgres::Error| {
        let code = error.code().map(|code| code.code());
        matches!(
            code,
            Some(
                sqlstate::UNIQUE_VIOLATION
                    | sqlstate::SERIALIZATION_FAILURE
                    | sqlstate::DEADLOCK_DETECTED
            )
        )
    };
    let mut attempts = 0;
    loop {
        attempts += 1;
        let sql = include_str!("sql/take_id.sql");
        let row = client.query_one(sql, &[&highest, &machine.host]).await;
        match row.and_then(|row| row.try_get::<_, i32>(0)) {
            Ok(id) => return u16::try_from(id).map_err(Failure::new),
            Err(error) if is_conflict(&error) && attempts < ATTEMPTS_MAX => {}
            Err(error) => return Err(db::failure(&error)),
        }
    }
}
