//! An event loop's client connections, and signals to the connections of any node.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::future::ready;
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{self, Arc};
use std::time::Duration;

use super::direct::Calls;
use super::order::Order;
use super::txn::{OpenTxn, SessionLocks};
use super::{Gateway, StatementCounter};
use crate::cluster::Cluster;
use crate::protocol::{SignalBackend, answer, call};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_pg_server::{Activity, ConnInfo, StatementTimeout};
use kernel_sql::catalog::{Catalog, Object};
use kernel_sql::cluster::Signal;

/// More than the largest `connections_max`.
const PIDS_PER_NODE: i32 = 100_000;
/// So many ranges fit into 31 bits. Nodes whose ids differ by a multiple share a range.
const PID_RANGES: u64 = 21_000;
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The pids of a node's connections. Node 3 has 300,001 to 399,999.
pub fn pids_of(node: u64) -> RangeInclusive<i32> {
    let first = (node % PID_RANGES) as i32 * PIDS_PER_NODE;
    first + 1..=first + PIDS_PER_NODE - 1
}

/// What the gateway keeps for one client connection.
pub(super) struct Connection {
    pub info: Rc<ConnInfo>,
    pub order: Rc<Order>,
    /// Its explicit transaction, which may have a catalogue of its own.
    pub explicit: RefCell<Weak<RefCell<Option<Box<OpenTxn>>>>>,
    pub locks: SessionLocks,
    pub calls: Rc<Calls>,
    /// It has started a standing call, whose plan a leader may still hold.
    pub has_stood: Cell<bool>,
    /// Read it through `flags`.
    running: RefCell<Vec<sync::Weak<AtomicBool>>>,
}

impl Connection {
    /// The cancel flags of what runs, the oldest first.
    fn flags(&self) -> RefMut<'_, Vec<sync::Weak<AtomicBool>>> {
        let mut running = self.running.borrow_mut();
        let capacity = running.capacity();
        self.calls.report_flags(&mut running);
        if running.len() >= capacity {
            running.retain(|flag| flag.strong_count() > 0);
        }
        running
    }

    /// A statement's own, set to end it.
    pub fn flag(&self) -> Arc<AtomicBool> {
        let flag = Arc::default();
        self.flags().push(Arc::downgrade(&flag));
        flag
    }

    /// Ends the statement that runs, the oldest; as in PostgreSQL, what was sent behind it is run.
    fn cancel(&self) {
        if self.info.cancel_await() {
            return;
        }
        let running = self.flags();
        let mut flags = running.iter().filter_map(sync::Weak::upgrade);
        // A thread may still be on its way out of one that was given up before.
        if let Some(flag) = flags.find(|flag| !flag.load(Ordering::Relaxed)) {
            flag.store(true, Ordering::Relaxed);
        }
    }

    /// Ends all its statements, also those that run on a thread.
    pub fn cancel_all(&self) {
        for flag in self.flags().iter().filter_map(|f| f.upgrade()) {
            flag.store(true, Ordering::Relaxed);
        }
    }

    fn terminate(&self) {
        self.cancel_all();
        self.info.activity.terminate();
    }
}

/// What `pg_stat_database` counts of some connections.
#[derive(Clone, Copy, Default)]
pub struct DatabaseCounts {
    pub open: u64,
    /// Open and ended.
    pub sessions: u64,
    pub commits: u64,
    pub rollbacks: u64,
    pub deadlocks: u64,
}

impl DatabaseCounts {
    fn add(&mut self, activity: &Activity) {
        self.sessions += 1;
        self.commits += activity.commits.get();
        self.rollbacks += activity.rollbacks.get();
        self.deadlocks += activity.deadlocks.get();
    }
}

/// The client connections of one event loop.
pub struct Connections {
    cluster: Rc<Cluster>,
    counter: Rc<StatementCounter>,
    /// By pid.
    connections: RefCell<BTreeMap<i32, Rc<Connection>>>,
    /// Of the connections that have ended, by the oid of their database.
    ended: RefCell<BTreeMap<u32, DatabaseCounts>>,
}

impl Connections {
    pub fn new(cluster: &Rc<Cluster>, counter: &Rc<StatementCounter>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            counter: Rc::clone(counter),
            connections: RefCell::default(),
            ended: RefCell::default(),
        })
    }

    /// Registers the connection at its first use.
    pub(super) fn enter(&self, gateway: &Gateway, info: &Rc<ConnInfo>) -> Rc<Connection> {
        let mut connections = self.connections.borrow_mut();
        let new = || {
            let order = Rc::default();
            Rc::new(Connection {
                info: Rc::clone(info),
                calls: Calls::new(
                    Weak::clone(&gateway.this),
                    Rc::clone(&self.counter),
                    Rc::clone(info),
                    Rc::clone(&order),
                    gateway.routes(),
                ),
                order,
                explicit: RefCell::default(),
                locks: SessionLocks::default(),
                has_stood: Cell::default(),
                running: RefCell::default(),
            })
        };
        Rc::clone(connections.entry(info.pid).or_insert_with(new))
    }

    pub(super) fn get(&self, pid: i32) -> Option<Rc<Connection>> {
        self.connections.borrow().get(&pid).cloned()
    }

    /// In the order of their pids.
    pub fn list(&self) -> Vec<Rc<ConnInfo>> {
        let connections = self.connections.borrow();
        connections.values().map(|c| Rc::clone(&c.info)).collect()
    }

    /// Releases the connection's advisory locks.
    pub fn unlock_all(&self, pid: i32) {
        if let Some(connection) = self.get(pid) {
            connection.unlock_all();
        }
    }

    /// Forgets a connection that has ended.
    pub fn close(&self, pid: i32) {
        self.unlock_all(pid);
        if let Some(connection) = self.connections.borrow_mut().remove(&pid) {
            connection.calls.close();
            let info = &connection.info;
            let mut ended = self.ended.borrow_mut();
            let counts = ended.entry(info.scope().database).or_default();
            counts.add(&info.activity);
            counts.rollbacks += u64::from(info.activity.transaction_us.get().is_some());
        }
    }

    /// The counts since the node's start, by the oid of the database.
    pub fn database_counts(&self) -> BTreeMap<u32, DatabaseCounts> {
        let mut all = self.ended.borrow().clone();
        for info in self.list() {
            let counts = all.entry(info.scope().database).or_default();
            counts.add(&info.activity);
            counts.open += 1;
        }
        all
    }

    /// Removes a connection from the list, while its statements still run.
    pub fn forget(&self, pid: i32) {
        self.connections.borrow_mut().remove(&pid);
    }

    pub fn cancel(&self, pid: i32) {
        if let Some(connection) = self.get(pid) {
            connection.cancel();
        }
    }

    /// Applies changes of the catalogue to the open connections.
    pub fn follow_catalog(&self, catalog: &Catalog) {
        self.terminate_in_dropped_databases(catalog);
        for Connection { info, .. } in self.connections.borrow().values().map(Rc::as_ref) {
            info.set_statement_timeout(StatementTimeout {
                quota_ms: catalog.statement_timeout_quota(info.account),
                ..info.statement_timeout()
            });
        }
    }

    /// DROP DATABASE misses a connection that begins while it runs, or whose node is cut off.
    /// The counts of dropped databases go too.
    fn terminate_in_dropped_databases(&self, catalog: &Catalog) {
        self.ended
            .borrow_mut()
            .retain(|database, _| catalog.object(*database).is_some());
        for connection in self.connections.borrow().values() {
            let database = catalog.object(connection.info.scope().database);
            if database
                .and_then(Object::as_database)
                .is_none_or(|d| d.dropped)
            {
                connection.terminate();
            }
        }
    }

    pub(super) fn terminate_in_branch(&self, id: u64) {
        let connections = self.connections.borrow();
        let own = connections
            .values()
            .filter(|connection| connection.info.branch == Some(id));
        own.for_each(|connection| connection.terminate());
    }

    /// Signals the connection with this pid on any node. Returns false if there is none.
    pub async fn signal(&self, pid: i32, signal: Signal) -> Result<bool> {
        let request = SignalBackend {
            pid,
            terminate: signal == Signal::Terminate,
        };
        if self.signal_node(request).await {
            return Ok(true);
        }
        let mut others = self.cluster.peers.nodes().into_iter();
        let Some(node) = others.find(|node| pids_of(*node).contains(&pid)) else {
            return Ok(false);
        };
        let response = self
            .cluster
            .peers
            .call(node, call::Body::Signal(request), OnLoss::Retry);
        match tokio::time::timeout(SIGNAL_TIMEOUT, response).await {
            Ok(Ok(Ok(answer::Body::Reply(found)))) => Ok(found[..] == [1]),
            _ => {
                let message = format!("node {node}, which serves pid {pid}, does not respond");
                Err(Error::new(sqlstate::CONNECTION_FAILURE, message)
                    .hint("check the node in dbos.nodes"))
            }
        }
    }

    /// Signals the connection on any loop of this node.
    pub async fn signal_node(&self, request: SignalBackend) -> bool {
        if self.signal_here(&request) {
            return true;
        }
        let signal = move |other: Rc<Self>| ready(other.signal_here(&request));
        self.cluster
            .event_loop
            .ask_others(signal)
            .await
            .contains(&true)
    }

    fn signal_here(&self, request: &SignalBackend) -> bool {
        let connections = self.connections.borrow();
        let Some(connection) = connections.get(&request.pid) else {
            return false;
        };
        match request.terminate {
            true => connection.terminate(),
            false => connection.cancel(),
        }
        true
    }
}
