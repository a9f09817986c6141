//! Tells a slow call from a silent node.
//!
//! While a node has slow calls, one task pings it on a connection of its own. A connection responds
//! in order, so a ping on the call's connection would wait for the call.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::connection::{Connection, lock};
use crate::retry::Failure;
use crate::target::Endpoint;

/// The connection answers this itself, without a lock or a partition.
const PING: &str = "SHOW server_version";

/// Changes with each response of a node. Its pings end with the last receiver.
type Responses = watch::Receiver<()>;

pub struct Pings {
    /// A node that has not responded for this long is silent.
    pub timeout: Duration,
    /// By the node's address.
    nodes: Mutex<HashMap<String, Weak<Responses>>>,
}

impl Pings {
    pub fn new(timeout: Duration) -> Self {
        let nodes = Mutex::default();
        Self { timeout, nodes }
    }

    /// From a call to the first ping, and between two pings.
    pub fn interval(&self) -> Duration {
        self.timeout / 3
    }

    /// For a call that has waited for one interval. Returns when its node is silent, or when the
    /// other nodes have lost contact with it.
    pub async fn until_silent(&self, cluster: &Cluster, endpoint: &Endpoint) {
        let shared = self.responses_of(endpoint);
        let mut responses = Responses::clone(&shared);
        responses.mark_unchanged();
        let mut patience = self.timeout - self.interval();
        while let Ok(Ok(())) = timeout(patience, responses.changed()).await {
            let topology = cluster.topology();
            let mut lost = topology.nodes.iter().filter(|node| !node.alive);
            if lost.any(|node| Some(node.node_id) == endpoint.node_id) {
                return;
            }
            patience = self.timeout;
        }
    }

    fn responses_of(&self, endpoint: &Endpoint) -> Arc<Responses> {
        let mut nodes = lock(&self.nodes);
        let known = nodes.entry(endpoint.to_string()).or_default();
        known.upgrade().unwrap_or_else(|| {
            let (sender, responses) = watch::channel(());
            let responses = Arc::new(responses);
            *known = Arc::downgrade(&responses);
            tokio::spawn(keep_pinging(
                endpoint.clone(),
                sender,
                self.interval(),
                self.timeout,
            ));
            responses
        })
    }
}

async fn keep_pinging(
    endpoint: Endpoint,
    responses: watch::Sender<()>,
    interval: Duration,
    patience: Duration,
) {
    let mut connection = None;
    while !responses.is_closed() {
        let has_responded = match timeout(patience, ping(&endpoint, connection.take())).await {
            Ok(Ok(used)) => {
                connection = Some(used);
                true
            }
            // A node that has no room for this connection still runs the calls of the others.
            Ok(Err(Failure::NotSent(error))) => {
                error.sqlstate() == Some(sqlstate::TOO_MANY_CONNECTIONS)
            }
            Ok(Err(failure)) => matches!(failure, Failure::Answered(_)),
            Err(_) => false,
        };
        if has_responded {
            responses.send_replace(());
        }
        sleep(interval).await;
    }
}

/// Returns the connection for the next ping.
async fn ping(endpoint: &Endpoint, connection: Option<Connection>) -> Result<Connection, Failure> {
    let connection = match connection {
        Some(connection) => connection,
        None => Connection::open(endpoint, None).await?,
    };
    connection.batch(PING).await?;
    Ok(connection)
}
