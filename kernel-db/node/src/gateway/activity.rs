//! The connections of the whole cluster: their pids, their state, and signals to them.

use std::collections::HashSet;
use std::future::ready;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Connection, Gateway};
use crate::event_loop::tasks::EventLoop;
use crate::peers::OnLoss;
use crate::protocol::{SignalBackend, answer, call};
use kernel_base::error::{Error, Result};
use kernel_base::locks::ADVISORY;
use kernel_base::locks::LockMode;
use kernel_pg_server::ConnInfo;
use kernel_sql::Value;
use kernel_sql::audit::without_password;
use kernel_sql::introspect::Signal;

/// More than the largest `connections_max`.
const PIDS_PER_NODE: i32 = 100_000;
/// So many ranges fit into 31 bits. Nodes whose ids differ by a multiple share a range.
const PID_RANGES: u64 = 21_000;
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The pids of a node's connections. Node 3 has 300,001 to 399,999.
pub(super) fn pids_of(node: u64) -> RangeInclusive<i32> {
    let first = (node % PID_RANGES) as i32 * PIDS_PER_NODE;
    first + 1..=first + PIDS_PER_NODE - 1
}

impl Connection {
    pub(super) fn terminate(&self) {
        for flag in self.flags().iter().filter_map(|f| f.upgrade()) {
            flag.store(true, Ordering::Relaxed);
        }
        self.info.activity.terminate();
    }
}

impl Gateway {
    /// Signals the connection with this pid on any node. Returns false if there is none.
    pub(crate) async fn signal(&self, pid: i32, signal: Signal) -> Result<bool> {
        let request = SignalBackend {
            pid,
            terminate: signal == Signal::Terminate,
        };
        if self.signal_node(request).await {
            return Ok(true);
        }
        let mut others = self.peers.nodes().into_iter();
        let Some(node) = others.find(|node| pids_of(*node).contains(&pid)) else {
            return Ok(false);
        };
        let response = (self.peers).call(node, call::Body::Signal(request), OnLoss::Retry);
        match tokio::time::timeout(SIGNAL_TIMEOUT, response).await {
            Ok(Ok(Ok(answer::Body::Reply(found)))) => Ok(found[..] == [1]),
            _ => {
                let message = format!("node {node}, which serves pid {pid}, does not respond");
                Err(Error::new("08006", message).hint("check the node in dbos.nodes"))
            }
        }
    }

    /// Signals the connection on any loop of this node.
    pub(super) async fn signal_node(&self, request: SignalBackend) -> bool {
        if self.signal_here(&request) {
            return true;
        }
        let signal = move |other: &EventLoop| ready(other.gateway.signal_here(&request));
        self.core.ask_others(signal).await.contains(&true)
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

    /// This loop's rows of [`kernel_sql::introspect::ACTIVITY`].
    pub(crate) fn activity_rows(&self) -> Vec<Vec<Value>> {
        let connections = self.connections.borrow();
        connections.values().map(|c| activity(&c.info)).collect()
    }

    /// The cluster's rows of [`kernel_sql::introspect::LOCKS`]. A lock that a transaction holds in
    /// several partitions has one row.
    pub(crate) async fn lock_rows(&self) -> Vec<Vec<Value>> {
        let (mut rows, mut listed) = (Vec::new(), HashSet::new());
        for lock in self.txns.locks().await {
            let is_exclusive = !matches!(lock.mode, LockMode::KeyShare | LockMode::Share);
            let kind = (lock.whole_table, is_exclusive, lock.granted);
            let advisory = Some(lock.span.from).filter(|key| key.starts_with(ADVISORY));
            if advisory.is_none() && !listed.insert((lock.txn, lock.table, kind)) {
                continue;
            }
            let since = i64::try_from(lock.since_us).ok().filter(|_| !lock.granted);
            rows.push(vec![
                Value::Int4(lock.pid),
                Value::Oid(lock.table),
                Value::Bool(lock.whole_table),
                Value::Bool(is_exclusive),
                Value::Bool(lock.granted),
                since.map_or(Value::Null, Value::Timestamptz),
                advisory.map_or(Value::Null, Value::Bytea),
            ]);
        }
        rows
    }

    /// The cluster's rows of [`kernel_sql::introspect::BLOCKERS`].
    pub(crate) async fn blocker_rows(&self) -> Vec<Vec<Value>> {
        let locks = self.txns.locks().await;
        let pairs = locks.iter().flat_map(|lock| {
            let row = |(_, pid): &(u64, i32)| vec![Value::Int4(lock.pid), Value::Int4(*pid)];
            lock.blockers.iter().map(row)
        });
        pairs.collect()
    }
}

fn activity(info: &ConnInfo) -> Vec<Value> {
    let (activity, running) = (&info.activity, info.running.borrow());
    let (current, last) = (running.front(), activity.last.borrow());
    let shown = current.or(last.as_ref());
    let started = current.map(|running| running.started_us);
    let state = match activity.transaction_us.get() {
        _ if current.is_some() => "active",
        None => "idle",
        Some(_) if activity.aborted.get() => "idle in transaction (aborted)",
        Some(_) => "idle in transaction",
    };
    let time = |micros: Option<i64>| micros.map_or(Value::Null, Value::Timestamptz);
    let peer = info.peer.parse::<SocketAddr>().ok();
    vec![
        Value::Int4(info.pid),
        Value::Oid(info.scope().database),
        Value::Oid(info.scope().actor.login),
        Value::from(&*info.user),
        Value::from(info.application_name.borrow().as_str()),
        peer.map_or(Value::Null, |peer| Value::from(peer.ip().to_string())),
        peer.map_or(Value::Null, |peer| Value::Int4(peer.port().into())),
        time(Some(activity.connected_us)),
        time(activity.transaction_us.get().or(started)),
        time(shown.map(|shown| shown.started_us)),
        time(started.or(Some(activity.ready_us.get()))),
        Value::from(state),
        Value::from(truncated(&without_password(
            shown.map_or("", |shown| &shown.query),
        ))),
    ]
}

/// PostgreSQL's default of `track_activity_query_size`.
const QUERY_BYTES_MAX: usize = 1024;

fn truncated(query: &str) -> &str {
    let mut ends = (0..=query.len().min(QUERY_BYTES_MAX)).rev();
    ends.find_map(|end| query.get(..end)).unwrap_or_default()
}
