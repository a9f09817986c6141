//! Where the nodes of a cluster listen, and the URLs that log in there.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use dbos_client::with_parameters;
use dbos_operation::{Failure, Result};
use kernel_api::NodeAddress;

use crate::home::{ClusterSpec, METRICS_PORTS, PEER_PORTS};
use crate::security::{ADMINISTRATOR, Credentials, write_private};

/// File in the cluster's directory that caches the addresses of the other machines' nodes.
pub const OTHERS: &str = "other-nodes.json";

impl ClusterSpec {
    /// The address on which this machine's nodes listen.
    pub fn ip(&self) -> IpAddr {
        let machine = self.machine.as_ref();
        machine.map_or(Ipv4Addr::LOCALHOST.into(), |machine| machine.ip)
    }

    /// The lowest id of this machine's nodes.
    pub fn first_node(&self) -> u16 {
        self.ids().into_iter().min().unwrap_or(1)
    }

    /// A machine of a larger cluster has one node, which takes the base port whatever its id.
    fn sql_port(&self, node: u16) -> u16 {
        match self.machine {
            Some(_) => self.port,
            None => self.port + (node - 1),
        }
    }

    /// Where Prometheus finds a node's numbers.
    pub fn metrics_port(&self, node: u16) -> u16 {
        self.sql_port(node) + METRICS_PORTS
    }

    /// Where a node listens.
    pub fn node_address(&self, node: u16) -> NodeAddress {
        let other = self.others().into_iter().find(|n| n.id == u64::from(node));
        other.unwrap_or_else(|| NodeAddress {
            id: node.into(),
            sql: (self.ip(), self.sql_port(node)).into(),
            peer: (self.ip(), self.sql_port(node) + PEER_PORTS).into(),
        })
    }

    pub fn sql_address(&self, node: u16) -> SocketAddr {
        self.node_address(node).sql
    }

    /// Every address that a node listens on.
    pub fn node_addresses(&self, node: u16) -> [SocketAddr; 3] {
        let NodeAddress { sql, peer, .. } = self.node_address(node);
        let metrics = (Ipv4Addr::LOCALHOST, self.metrics_port(node));
        [sql, peer, metrics.into()]
    }

    /// Every address that this machine's nodes listen on.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let ids = self.ids().into_iter();
        ids.flat_map(|id| self.node_addresses(id)).collect()
    }

    /// A local node's address for users, with the machine's host name if it was given one.
    pub fn host_and_port(&self, node: u16) -> String {
        match &self.machine {
            Some(machine) if !machine.host.contains(':') => {
                format!("{}:{}", machine.host, self.port)
            }
            _ => self.sql_address(node).to_string(),
        }
    }

    pub fn is_remote(&self, node: u16) -> bool {
        self.machine.is_some() && !self.ids().contains(&node)
    }

    /// The nodes of the other machines, as a command last saw them.
    pub fn others(&self) -> Vec<NodeAddress> {
        let read = |_| serde_json::from_slice(&std::fs::read(self.data.join(OTHERS)).ok()?).ok();
        self.machine.as_ref().and_then(read).unwrap_or_default()
    }

    pub fn save_others(&self, others: &[NodeAddress]) -> Result<()> {
        let text = serde_json::to_string(others).map_err(Failure::new)?;
        write_private(&self.data.join(OTHERS), &text)
    }

    pub fn tls_dir(&self) -> PathBuf {
        self.data.join("tls")
    }

    pub fn node_tls_dir(&self, node: u16) -> PathBuf {
        self.node_dir(node).join("tls")
    }

    /// What psql and any driver take. On a secure cluster it logs in as the administrator.
    pub fn url(&self, node: u16) -> String {
        match self.secure {
            true => Credentials::administrator(self).url(&self.sql_address(node).to_string()),
            false => self.short_url(node),
        }
    }

    /// The URL without its certificates, for tables and messages.
    pub fn short_url(&self, node: u16) -> String {
        format!("postgres://{ADMINISTRATOR}@{}/dbos", self.sql_address(node))
    }

    /// Of the first node that it still has.
    pub fn first_url(&self) -> String {
        self.url(self.first_node())
    }

    /// The URL with which commands connect. A `PGSSLMODE` or a similar variable for other servers
    /// does not affect it.
    pub fn command_url(&self, node: u16) -> String {
        let mode = if self.secure { "" } else { "?sslmode=disable" };
        self.url(node) + mode + &dbos_client::without_inherited_demands()
    }

    /// The URLs with which commands connect. This machine's nodes come first. From here on, this
    /// process refuses another Unix user's program on their ports.
    pub fn urls(&self) -> Vec<String> {
        self.reserve_ports();
        self.all_ids().map(|node| self.command_url(node)).collect()
    }

    /// As [`ClusterSpec::urls`], for another role.
    pub fn urls_as(&self, role: &str) -> Result<Vec<String>> {
        if !self.secure {
            let with_user = |url: String| with_parameters(&url, &[("user", role)]);
            return Ok(self.urls().into_iter().map(with_user).collect());
        }
        Ok(self.urls_with(&Credentials::owner(self, role)?))
    }

    /// As [`ClusterSpec::urls`], for the workers of `dbos up`.
    pub fn worker_urls(&self) -> Vec<String> {
        match self.secure {
            true => self.urls_with(&Credentials::worker(self)),
            false => self.urls(),
        }
    }

    /// The administrator's certificate and key, if the cluster is secure.
    pub fn administrator_identity(&self) -> Option<PathBuf> {
        let identity = Credentials::administrator(self).identity;
        self.secure.then_some(identity)
    }

    fn urls_with(&self, credentials: &Credentials) -> Vec<String> {
        let url = |node: u16| credentials.command_url(&self.sql_address(node).to_string());
        self.all_ids().map(url).collect()
    }

    fn all_ids(&self) -> impl Iterator<Item = u16> {
        let others = self.others().into_iter();
        let others = others.filter_map(|node| u16::try_from(node.id).ok());
        self.ids().into_iter().chain(others)
    }
}
