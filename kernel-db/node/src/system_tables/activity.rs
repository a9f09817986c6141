//! The rows about connections, their statements and their locks.

use std::collections::HashSet;
use std::net::SocketAddr;

use super::{ClusterStatus, int4, int8, text};
use kernel_base::context::TASK_INDEX;
use kernel_base::locks::{ADVISORY, LockMode};
use kernel_pg_server::ConnInfo;
use kernel_sql::Value;
use kernel_sql::audit::without_password;
use kernel_sql::catalog::Key;
use kernel_sql::schema::catalog_lock_key;

impl ClusterStatus {
    /// This loop's rows of [`kernel_sql::cluster::ACTIVITY`].
    pub(super) fn activity_rows(&self) -> Vec<Vec<Value>> {
        let connections = self.connections.list();
        connections.iter().map(|info| activity(info)).collect()
    }

    /// This loop's rows of `dbos.connections`.
    pub(super) fn label_rows(&self) -> Vec<Vec<Value>> {
        let row = |info: &ConnInfo| {
            let context = info.context();
            let labels = [
                context.job(),
                context.setting(TASK_INDEX),
                context.setting("dbos.mount"),
            ];
            let labels =
                labels.map(|label| label.map_or(Value::Null, |text| truncated(text).into()));
            Vec::from_iter([Value::Int4(info.pid)].into_iter().chain(labels))
        };
        let connections = self.connections.list();
        connections.iter().map(|info| row(info)).collect()
    }

    /// The rows of `dbos.waiters`.
    pub(super) async fn waiter_rows(&self) -> Vec<Vec<Value>> {
        let waiters = self.txns.change_waiters().await;
        let catalog = self.schema.catalog();
        let now_us = self.cluster.txn_env(None).wall_us;
        let rows = waiters.into_iter().map(|waiter| {
            let role = catalog.role_by_oid(waiter.account);
            // The name of a line begins with the oid of its database.
            let name = String::from_utf8_lossy(waiter.line.as_deref().unwrap_or_default());
            let line = name.split_once(' ').and_then(|(database, line)| {
                Some((catalog.object(database.parse().ok()?)?.name(), line))
            });
            vec![
                Value::Int4(waiter.pid),
                role.map_or(Value::Null, |role| role.name.as_str().into()),
                line.map_or(Value::Null, |(database, _)| database.into()),
                line.map_or(Value::Null, |(_, line)| line.into()),
                Value::Timestamptz(now_us.saturating_sub_unsigned(waiter.waited_us)),
            ]
        });
        rows.collect()
    }

    /// This loop's rows of [`kernel_sql::cluster::DATABASE_COUNTS`].
    pub(super) fn database_count_rows(&self) -> Vec<Vec<Value>> {
        let all = self.connections.database_counts().into_iter();
        let rows = all.map(|(database, counts)| {
            vec![
                Value::Oid(database),
                int8(counts.open),
                int8(counts.sessions),
                int8(counts.commits),
                int8(counts.rollbacks),
                int8(counts.deadlocks),
            ]
        });
        rows.collect()
    }

    /// This loop's rows of `dbos.sessions` and `dbos.statements`.
    pub(super) fn client_rows(&self) -> (Vec<Vec<Value>>, Vec<Vec<Value>>) {
        let (mut sessions, mut statements) = (Vec::new(), Vec::new());
        for info in self.connections.list() {
            let id = match info.session {
                Some(session) => format!("{session:032x}"),
                None => format!("pid {}", info.pid),
            };
            let running = info.running.borrow();
            let state = if running.is_empty() { "idle" } else { "active" };
            sessions.push(vec![
                int4(self.cluster.config.node_id),
                text(id.clone()),
                text(
                    format!("{} {}", info.peer, info.application_name.borrow())
                        .trim_end()
                        .to_string(),
                ),
                text(state.to_string()),
                int8(info.submitted.get()),
            ]);
            for one in running.iter() {
                statements.push(vec![
                    int4(self.cluster.config.node_id),
                    text(id.clone()),
                    Value::Timestamptz(one.started_us),
                    text(without_password(&one.query).into_owned()),
                ]);
            }
        }
        (sessions, statements)
    }

    /// The cluster's rows of [`kernel_sql::cluster::LOCKS`]. A lock that a transaction holds in
    /// several partitions has one row.
    pub async fn lock_rows(&self) -> Vec<Vec<Value>> {
        let (mut rows, mut listed) = (Vec::new(), HashSet::new());
        for mut lock in self.txns.locks().await {
            if let Some(table) = self
                .defined_table(&lock.span.from)
                .filter(|_| !lock.granted)
            {
                lock.table = table;
                lock.whole_table = true;
            }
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

    /// The storage id of the table whose definition `key` locks. DDL and LOCK TABLE wait there first.
    fn defined_table(&self, key: &[u8]) -> Option<u32> {
        let object = Key(u64::from_be_bytes(*key.last_chunk()?));
        let oid = object.oid().filter(|_| catalog_lock_key(object) == key)?;
        Some(self.schema.catalog().table_by_oid(oid)?.id)
    }

    /// The cluster's rows of [`kernel_sql::cluster::BLOCKERS`].
    pub async fn blocker_rows(&self) -> Vec<Vec<Value>> {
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
