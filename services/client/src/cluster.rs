//! What a client knows of the servers behind its target: which kind, which nodes, who leads which partition.
//!
//! A kernel cluster tells it in `dbos.nodes` and `dbos.partitions`; any node can be asked. A plain PostgreSQL is one node
//! and one partition. What is known may be out of date: it only decides where a request is tried first.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{Notify, watch};
use tokio_postgres::SimpleQueryMessage;

use crate::announcement::Announcement;
use crate::connection::{Connection, lock};
use crate::error::{Error, Result};
use crate::login::first_login;
use crate::retry::Failure;
use crate::stagger::first_success;
use crate::target::Endpoint;

/// A refresh that ended this recently is good enough for another failed request.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// A node that does not tell in this time is passed over.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// After so many statements, a brief client gains more from knowing the leaders than asking costs.
const UNROUTED_STATEMENTS_MAX: u32 = 16;

/// A client asks in full after this time, even if the node's marks show no change.
const MARKS_TRUSTED: Duration = Duration::from_secs(60);
const MARKS: &str = "SELECT dbos_change_mark('topology'), dbos_change_mark('log')";
const LISTEN: &str = r#"LISTEN "dbos.change_marks""#;

/// What answers at the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// Sessions, partitions, leaders.
    KernelDb,
    /// A plain PostgreSQL: calls of unknown outcome are not retried.
    PostgreSql,
}

impl ServerKind {
    /// The kind of a server whose `version()` returns `version`. Fails with 55000 for a node that is
    /// too old for this program.
    pub fn of(version: &str) -> Result<Self> {
        crate::version::require_recent_node(version)?;
        Ok(kind_of(version))
    }
}

/// A node as the cluster itself lists it.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub node_id: i32,
    /// `host:port` for SQL.
    pub address: String,
    pub alive: bool,
}

/// Nodes and leaders at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    pub nodes: Vec<Node>,
    /// Node id of each partition's leader; at least one partition.
    pub leaders: Vec<Option<i32>>,
}

/// Where a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The leader of a partition.
    Partition(u32),
    /// Any node that is alive.
    Anywhere,
}

pub struct Cluster {
    kind: ServerKind,
    version: String,
    pub fingerprint: Option<String>,
    seeds: Vec<Endpoint>,
    topology: Mutex<Arc<Topology>>,
    control: tokio::sync::Mutex<Control>,
    /// Counts the times when the cluster may have been written to.
    writes: watch::Sender<u64>,
    /// False while the topology is only what a node has announced.
    is_routed: AtomicBool,
    unrouted_statements: AtomicU32,
    /// Gets a permit when a brief client should ask for the leaders.
    pub wants_routes: Arc<Notify>,
}

struct Control {
    connection: Option<Connection>,
    refreshed: Option<Instant>,
    /// What the node returned at the last `follow`.
    marks: Option<Marks>,
    /// Of the connection on which the node pushes its changes.
    pushes: Option<Arc<Notify>>,
}

#[derive(Clone, PartialEq, Eq)]
struct Marks {
    topology: String,
    log: String,
}

impl Cluster {
    /// Connects to the first seed that answers and learns what it is. The topology is one partition
    /// without a leader until the first `refresh`. With `is_brief`, a node's announcement replaces the
    /// query for its version, and gives the first topology.
    pub async fn discover(mut seeds: Vec<Endpoint>, is_brief: bool) -> Result<Self> {
        let attempts = seeds.iter().map(|seed| open_and_identify(seed, is_brief));
        let (connection, version, announced) = first_login(attempts.collect()).await?;
        // New connections try this server first. Of several PostgreSQL servers it is the primary.
        let found = seeds.iter().position(|seed| seed == connection.endpoint());
        seeds.rotate_left(found.unwrap_or(0));
        let announcement = connection.wire.announcement.as_deref();
        let fingerprint = announcement
            .and_then(Announcement::parse)
            .map(|parsed| parsed.fingerprint);
        let control = Control {
            connection: Some(connection),
            refreshed: None,
            marks: None,
            pushes: None,
        };
        Ok(Self {
            kind: ServerKind::of(&version)?,
            version,
            fingerprint,
            is_routed: AtomicBool::new(announced.is_none()),
            unrouted_statements: AtomicU32::new(0),
            wants_routes: Arc::default(),
            topology: Mutex::new(Arc::new(announced.unwrap_or_else(|| Topology {
                nodes: Vec::new(),
                leaders: vec![None],
            }))),
            seeds,
            control: tokio::sync::Mutex::new(control),
            writes: watch::Sender::new(0),
        })
    }

    /// False while a brief client sends all statements to the node that it has reached first.
    pub fn is_routed(&self) -> bool {
        self.is_routed.load(Ordering::Relaxed)
    }

    /// The slot whose lanes take a statement on `slot`. Until the leaders are known, that is slot 0.
    pub fn route(&self, slot: u16) -> u16 {
        if self.is_routed() {
            return slot;
        }
        if self.unrouted_statements.fetch_add(1, Ordering::Relaxed) == UNROUTED_STATEMENTS_MAX {
            self.wants_routes.notify_one();
        }
        0
    }

    /// Gives away the connection of `discover`. The next `refresh` opens another.
    pub fn take_connection(&mut self) -> Option<Connection> {
        self.control.get_mut().connection.take()
    }

    pub fn login(&self) -> &crate::Login {
        &self.seeds[0].login
    }

    pub fn kind(&self) -> ServerKind {
        self.kind
    }

    pub fn version(&self) -> &str {
        &self.version
    }

    pub fn topology(&self) -> Arc<Topology> {
        lock(&self.topology).clone()
    }

    /// Changes soon after each write, and whenever the node cannot rule one out.
    pub fn writes(&self) -> watch::Receiver<u64> {
        self.writes.subscribe()
    }

    /// Gets a permit when the node's marks move. None until `follow` has asked for that.
    pub async fn pushes(&self) -> Option<Arc<Notify>> {
        self.control.lock().await.pushes.clone()
    }

    /// As `refresh`, unless one node shows that nothing has changed. A refresh involves all nodes.
    pub async fn follow(&self) -> Result<()> {
        let (before, marks) = self.read_marks().await;
        let both = before.zip(marks);
        if both.as_ref().is_none_or(|(old, new)| old.log != new.log) {
            self.writes.send_modify(|count| *count += 1);
        }
        let is_unchanged = both.is_some_and(|(old, new)| old.topology == new.topology);
        if is_unchanged && self.topology().is_healthy() {
            return Ok(());
        }
        // A refresh that has only just ended may be older than the marks.
        let mut control = self.control.lock().await;
        let refreshed = self.refresh_with(&mut control).await;
        if refreshed.is_err() {
            control.marks = None;
        }
        refreshed
    }

    /// Returns the previous marks, unless they are too old, and the present ones.
    async fn read_marks(&self) -> (Option<Marks>, Option<Marks>) {
        let mut control = self.control.lock().await;
        let mut before = control.marks.take();
        if control
            .refreshed
            .is_none_or(|at| at.elapsed() > MARKS_TRUSTED)
        {
            before.iter_mut().for_each(|marks| marks.topology.clear());
        }
        if let Some(connection) = &control.connection {
            let notified = Arc::clone(&connection.wire.notified);
            let listens = control
                .pushes
                .as_ref()
                .is_some_and(|old| Arc::ptr_eq(old, &notified));
            match tokio::time::timeout(ASK_TIMEOUT, ask_marks(connection, listens)).await {
                Ok(Ok(marks)) => {
                    control.marks = marks;
                    control.pushes = Some(notified);
                }
                // The node has refused the query, and the connection still works.
                Ok(Err(Failure::Answered(_))) => {}
                _ => control.connection = None,
            }
        }
        (before, control.marks.clone())
    }

    /// Asks the cluster again, unless somebody just did. A node that may be cut off from the others counts only if none of them knows
    /// more. On a plain PostgreSQL there is nothing to learn.
    pub async fn refresh(&self) -> Result<()> {
        if self.kind == ServerKind::PostgreSql {
            return Ok(());
        }
        let mut control = self.control.lock().await;
        if control
            .refreshed
            .is_some_and(|at| at.elapsed() < REFRESH_INTERVAL_MIN)
        {
            return Ok(());
        }
        self.refresh_with(&mut control).await
    }

    async fn refresh_with(&self, control: &mut Control) -> Result<()> {
        let kept = control
            .connection
            .take_if(|connection| connection.is_usable());
        let (topology, connection) = self.told(kept).await?;
        control.connection = Some(connection);
        control.refreshed = Some(Instant::now());
        *lock(&self.topology) = Arc::new(topology);
        self.is_routed.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// The first answer; if that is a minority's, the best of all nodes.
    async fn told(&self, kept: Option<Connection>) -> Result<(Topology, Connection)> {
        let mut last = Error::environment("no node answers");
        let mut best: Option<(Topology, Connection)> = None;
        if let Some(connection) = kept {
            match ask(&connection).await {
                Ok(topology) => best = Some((topology, connection)),
                Err(error) => last = error,
            }
        }
        let ways = self.ways_in();
        let mut best = match best {
            Some(best) => best,
            None => first_success(ways.iter().map(open_and_ask).collect())
                .await
                .map_err(|error| error.unwrap_or(last))?,
        };
        // All at once: each that is silent would take its time.
        let asked = ways
            .iter()
            .map(|way| tokio::time::timeout(ASK_TIMEOUT, open_and_ask(way)));
        let mut others = FuturesUnordered::from_iter(asked);
        while best.0.is_of_minority()
            && let Some(told) = others.next().await
        {
            if let Ok(Ok(told)) = told
                && (!told.0.is_of_minority() || best.0.led() < told.0.led())
            {
                best = told;
            }
        }
        Ok(best)
    }

    /// Where to try a request; `attempt` rotates through the nodes while the leader is not known.
    pub fn endpoint(&self, place: Place, attempt: usize) -> Endpoint {
        let partition = match (self.kind, place) {
            (ServerKind::KernelDb, Place::Partition(partition)) => Some(partition),
            _ => None,
        };
        Endpoint {
            partition,
            ..self.node_for(place, attempt)
        }
    }

    fn node_for(&self, place: Place, attempt: usize) -> Endpoint {
        let topology = self.topology();
        if let Place::Partition(partition) = place
            && let Some(leader) = topology.leader(partition)
            && let Some(endpoint) = self.endpoint_of(&topology, leader)
        {
            return endpoint;
        }
        let alive: Vec<&Node> = topology.nodes.iter().filter(|node| node.alive).collect();
        let node = alive.get(attempt % alive.len().max(1));
        let seed = || self.seeds[attempt % self.seeds.len()].clone();
        node.and_then(|node| self.seeds[0].at(node.node_id, &node.address))
            .unwrap_or_else(seed)
    }

    /// True if the leader of `place` is known to be another node than the endpoint's.
    pub fn has_moved(&self, place: Place, endpoint: &Endpoint) -> bool {
        let Place::Partition(partition) = place else {
            return false;
        };
        let topology = lock(&self.topology);
        if topology.leader(partition) == endpoint.node_id {
            return false;
        }
        let leader = topology
            .leader(partition)
            .filter(|leader| topology.nodes.iter().any(|n| n.node_id == *leader));
        // Behind a forwarded port the leader is out of reach, and the connected node forwards calls.
        let is_reachable = |leader| self.endpoint_of(&topology, leader).is_some();
        leader.is_some_and(is_reachable)
    }

    fn endpoint_of(&self, topology: &Topology, node_id: i32) -> Option<Endpoint> {
        let node = topology.nodes.iter().find(|node| node.node_id == node_id)?;
        self.seeds[0].at(node_id, &node.address)
    }

    /// Nodes thought alive, then the others, then the seeds.
    fn ways_in(&self) -> Vec<Endpoint> {
        let topology = self.topology();
        let (alive, dead): (Vec<&Node>, Vec<&Node>) =
            topology.nodes.iter().partition(|node| node.alive);
        let known = alive
            .into_iter()
            .chain(dead)
            .filter_map(|node| self.seeds[0].at(node.node_id, &node.address));
        known.chain(self.seeds.iter().cloned()).collect()
    }
}

impl Topology {
    pub fn partitions(&self) -> u32 {
        u32::try_from(self.leaders.len()).unwrap_or(u32::MAX)
    }

    /// The partition that owns a slot.
    pub fn partition_of(&self, slot: u16) -> u32 {
        u32::from(slot) % self.partitions()
    }

    pub fn leader(&self, partition: u32) -> Option<i32> {
        self.leaders.get(partition as usize).copied().flatten()
    }

    fn is_healthy(&self) -> bool {
        !self.leaders.contains(&None) && self.nodes.iter().all(|node| node.alive)
    }

    /// Partitions that have a leader.
    fn led(&self) -> usize {
        self.leaders.iter().flatten().count()
    }

    /// Told by a node that lacks a leader and hears no majority of the nodes: it may be cut off from others that know more.
    fn is_of_minority(&self) -> bool {
        let heard = self.nodes.iter().filter(|node| node.alive).count();
        self.leaders.contains(&None) && heard * 2 <= self.nodes.len()
    }
}

fn kind_of(version: &str) -> ServerKind {
    let version = version.to_ascii_lowercase();
    if version.contains("kernel-db") || version.contains("dbos") {
        ServerKind::KernelDb
    } else {
        ServerKind::PostgreSql
    }
}

/// Opens a connection and returns it with the server's `version()`. With `is_brief`, it takes that
/// from a node's announcement, and returns the announced topology too.
async fn open_and_identify(
    seed: &Endpoint,
    is_brief: bool,
) -> Result<(Connection, String, Option<Topology>)> {
    let connection = <Connection>::open(seed, None).await;
    let connection = connection.map_err(Failure::into_error)?;
    let announced = connection.wire.announcement.as_deref().filter(|_| is_brief);
    if let Some(Announcement {
        version, topology, ..
    }) = announced.and_then(Announcement::parse)
    {
        return Ok((connection, version, Some(topology)));
    }
    let messages = connection.simple_query("SELECT version()").await;
    let rows = rows_of(messages.map_err(Failure::into_error)?);
    let version = rows.first().and_then(|row| row[0].clone());
    Ok((connection, version.unwrap_or_default(), None))
}

async fn open_and_ask(way: &Endpoint) -> Result<(Topology, Connection)> {
    let connection = <Connection>::open(way, None).await;
    let connection = connection.map_err(Failure::into_error)?;
    Ok((ask(&connection).await?, connection))
}

/// Also has the node push its changes, unless the connection `listens` already.
async fn ask_marks(connection: &Connection, listens: bool) -> Result<Option<Marks>, Failure> {
    let rows = rows_of(connection.simple_query(MARKS).await?);
    if !listens {
        // A connection to a branch may not listen. It learns of changes by asking.
        let _ = connection.simple_query(LISTEN).await;
    }
    let Some([Some(topology), Some(log)]) = rows.first().map(Vec::as_slice) else {
        return Ok(None);
    };
    Ok(Some(Marks {
        topology: topology.clone(),
        log: log.clone(),
    }))
}

async fn ask(connection: &Connection) -> Result<Topology> {
    let asked = async {
        let (nodes, partitions) = futures::future::try_join(
            connection.simple_query("SELECT node_id, sql_address, alive FROM dbos.nodes"),
            connection.simple_query("SELECT partition_id, leader FROM dbos.partitions"),
        )
        .await?;
        Ok::<_, Failure>((rows_of(nodes), rows_of(partitions)))
    };
    let (nodes, partitions) = tokio::time::timeout(ASK_TIMEOUT, asked)
        .await
        .map_err(|_| Error::environment(format!("{} does not answer", connection.endpoint())))?
        .map_err(Failure::into_error)?;
    topology_of(&nodes, &partitions).ok_or_else(|| {
        Error::environment(format!("{} describes no partition", connection.endpoint()))
    })
}

fn topology_of(
    nodes: &[Vec<Option<String>>],
    partitions: &[Vec<Option<String>>],
) -> Option<Topology> {
    let nodes = nodes.iter().filter_map(|row| {
        Some(Node {
            node_id: row[0].as_ref()?.parse().ok()?,
            address: row[1].clone()?,
            alive: row[2].as_deref() == Some("t"),
        })
    });
    let nodes: Vec<Node> = nodes.collect();
    let mut leaders = vec![None; partitions.len()];
    for row in partitions {
        let partition: usize = row[0].as_ref()?.parse().ok()?;
        *leaders.get_mut(partition)? = row[1].as_ref().and_then(|leader| leader.parse().ok());
    }
    (!leaders.is_empty()).then_some(Topology { nodes, leaders })
}

fn rows_of(messages: Vec<SimpleQueryMessage>) -> Vec<Vec<Option<String>>> {
    let rows = messages.into_iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(
            (0..row.len())
                .map(|i| row.get(i).map(str::to_owned))
                .collect(),
        ),
        _ => None,
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(cells: &[Option<&str>]) -> Vec<Option<String>> {
        cells.iter().map(|cell| cell.map(str::to_owned)).collect()
    }

    #[test]
    fn the_kind_is_in_the_version() {
        assert_eq!(
            kind_of("PostgreSQL 15.0 (kernel-db 0.1.0)"),
            ServerKind::KernelDb
        );
        assert_eq!(
            kind_of("PostgreSQL 15.14 (Debian 15.14-0+deb12u1) on x86_64"),
            ServerKind::PostgreSql
        );
    }

    #[test]
    fn a_partition_without_leader_is_known_as_such() {
        let nodes = [
            text(&[Some("1"), Some("127.0.0.1:5001"), Some("t")]),
            text(&[Some("2"), Some("x:1"), Some("f")]),
        ];
        let partitions = [text(&[Some("1"), Some("2")]), text(&[Some("0"), None])];
        let topology = topology_of(&nodes, &partitions).unwrap();
        assert_eq!(topology.leaders, [None, Some(2)]);
        assert!(topology.nodes[0].alive && !topology.nodes[1].alive);
        assert_eq!(topology.partition_of(1023), 1);
    }

    #[test]
    fn a_description_without_partitions_or_with_holes_is_refused() {
        assert!(topology_of(&[], &[]).is_none());
        assert!(topology_of(&[], &[text(&[Some("3"), None])]).is_none());
    }
}
