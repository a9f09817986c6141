//! Adds this machine's node to the cluster, and removes the node of any machine.

use std::time::Duration;

use dbos_operation::{Failure, Result, db};
use dbos_text::escape;
use kernel_api::NodeAddress;
use tokio_postgres::Client;

use crate::home::ClusterSpec;
use crate::members::{ask_to_add, progress_of, start_unless_running, take_out, watch_added};
use crate::{background, process, system, up};

const NODES: &str = "SELECT node_id, sql_address, peer_address FROM dbos.nodes ORDER BY node_id";
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

/// The cluster's nodes.
pub async fn list(client: &Client) -> Result<Vec<NodeAddress>> {
    let parse = |row: &Vec<Option<String>>| {
        Some(NodeAddress {
            id: row[0].as_ref()?.parse().ok()?,
            sql: row[1].as_ref()?.parse().ok()?,
            peer: row[2].as_ref()?.parse().ok()?,
        })
    };
    let rows = db::text_rows(client, NODES).await?;
    Ok(rows.iter().filter_map(parse).collect())
}

/// Updates [`ClusterSpec::others`]. If no node responds, the old list stays.
pub async fn refresh(spec: &ClusterSpec) {
    if spec.machine.is_some() {
        let _ = tokio::time::timeout(REFRESH_TIMEOUT, try_refresh(spec)).await;
    }
}

async fn try_refresh(spec: &ClusterSpec) -> Result<()> {
    let mut others = list(&db::connect_to(&spec.target()).await?).await?;
    others.retain(|node| node.id != u64::from(spec.first_node()));
    match others == spec.others() {
        true => Ok(()),
        false => spec.save_others(&others),
    }
}

/// A node of another machine, other than `except`, that accepts a login.
async fn responsive_node(spec: &ClusterSpec, except: u16) -> Result<u16> {
    let others = spec.others().into_iter();
    let ids = others.filter_map(|node| u16::try_from(node.id).ok());
    let attempts = ids
        .filter(|node| *node != except)
        .map(|node| async move { db::connect(&[spec.command_url(node)]).await.map(|_| node) });
    let found = dbos_client::first_success(attempts.collect()).await;
    found.map_err(|last| {
        last.unwrap_or_else(|| {
            Failure::new("the cluster has no other node")
                .hint("`dbos cluster destroy` removes the cluster")
        })
    })
}

/// A restore forgets the id of an interrupted join, so another machine may have taken it since.
async fn check_id_is_own(spec: &ClusterSpec, asked: u16) -> Result<()> {
    let own = spec.node_address(spec.first_node());
    let nodes = list(&db::connect(&[spec.command_url(asked)]).await?).await?;
    match nodes.iter().find(|n| n.id == own.id && n.peer != own.peer) {
        None => Ok(()),
        Some(other) => {
            let (id, address, flag) = (own.id, other.sql, spec.name_flag());
            let message = format!("the machine at {address} has become node {id} meanwhile");
            Err(Failure::new(message).hint(format!(
                "run `dbos cluster destroy{flag}` here, and join again"
            )))
        }
    }
}

/// Starts the node, has the cluster add it, and waits for its replicas. Skips what is done.
pub async fn add_own_node(spec: &ClusterSpec) -> Result<()> {
    let node = spec.first_node();
    let again = |failure: Failure| {
        let flag = spec.name_flag();
        failure.hint(format!(
            "the other machines must be able to reach {}, and this one their ports for nodes. \
             Repeat this command to continue. To give up, run `dbos cluster rm {node}{flag}`",
            spec.node_address(node).peer
        ))
    };
    let asked = responsive_node(spec, node).await.map_err(again)?;
    check_id_is_own(spec, asked).await?;
    start_unless_running(spec, node)?;
    up::wait_listening(spec, node).await?;
    let is_member = |nodes: &[u64]| nodes.contains(&node.into());
    if !is_member(&progress_of(spec, asked).await.map_err(again)?.nodes) {
        ask_to_add(spec, asked, node).await.map_err(again)?;
    }
    watch_added(spec, asked, node).await.map_err(again)?;
    up::wait_ready(spec, &[node]).await?;
    refresh(spec).await;
    Ok(())
}

/// Removes a node, whether it runs or not. Repeating it finishes an interrupted removal.
/// For this machine's node, it also deletes the data and the keys. The caller holds the lock.
pub async fn remove(spec: &ClusterSpec, node: u16) -> Result<()> {
    refresh(spec).await;
    let own = spec.first_node();
    if node == own
        && let Some(archive) = spec.archives()?.first()
    {
        let message = format!(
            "this would delete the archive in {}, which no other machine has",
            escape::path(archive)
        );
        return Err(
            Failure::new(message).hint("move or delete that directory, and repeat this command")
        );
    }
    let asked = match node != own && !process::active_nodes(spec).is_empty() {
        true => own,
        false => responsive_node(spec, node).await?,
    };
    let is_member = progress_of(spec, asked).await?.nodes.contains(&node.into());
    if !is_member && node != own {
        let message = format!("cluster {:?} has no node {node}", spec.name);
        return Err(Failure::not_found(message));
    }
    take_out(spec, asked, node).await?;
    if node == own {
        background::stop(spec)?;
        return system::destroy(spec);
    }
    refresh(spec).await;
    Ok(())
}
