//! The database of a new connection, and the removal of temporary schemas.

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::logins::{apply_identity, cannot_check_logins};
use super::{Connection, Gateway};
use crate::clock::wall_us;
use crate::event_loop::loops::FIRST;
use crate::event_loop::tasks::EventLoop;
use kernel_base::context::Context;
use kernel_base::error::{Error, Notice, Result};
use kernel_base::transaction::DEFAULT_USER;
use kernel_pg_server::{Admission, Login, Method};
use kernel_sql::catalog::{Actor, Catalog, DEFAULT_DATABASE, Database, Object};
use kernel_sql::functions::quoted_identifier;
use kernel_sql::prepare::prepare;
use kernel_sql::settings::{IS_SUPERUSER, name_scope};

const DEFAULT_NAME: &str = "dbos";
/// How long a connection to the default database waits for that database's newest settings.
const SETTINGS_WAIT: Duration = Duration::from_millis(250);
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
const DROP_TIMEOUT: Duration = Duration::from_secs(10);
/// 1 January 2020. Transaction ids count microseconds from here, and last for 71 years.
const ID_EPOCH_US: i64 = 1_577_836_800_000_000;
/// The low bits of a transaction id are those of the node's id.
const ID_NODE_BITS: u32 = 12;

#[derive(Default)]
pub(super) struct Databases {
    /// Wakes the sweep when a connection with a temporary schema has ended.
    pub sweep: Notify,
}

impl Gateway {
    /// The time in microseconds, strictly increasing on this node.
    fn unique_us(&self) -> i64 {
        let last = &self.core.loops().last_unique_us;
        last.fetch_max(wall_us() - 1, Ordering::Relaxed);
        last.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(super) fn next_transaction_id(&self) -> i64 {
        let node = self.config.node_id % (1 << ID_NODE_BITS);
        (self.unique_us() - ID_EPOCH_US) << ID_NODE_BITS | node as i64
    }

    /// Reads the newest catalogue, because another node may just have changed the database or the
    /// role. While that is impossible, only the default database is reachable. A secure node then
    /// admits only the certificate of `dbos`, because no statement can withdraw that login.
    async fn refresh_for(&self, login: &Login) -> Result<()> {
        let is_certain = !self.config.is_secure()
            || login.method == Some(Method::Certificate) && login.user == DEFAULT_USER;
        if is_certain && login.database == DEFAULT_NAME {
            self.refresh_within(SETTINGS_WAIT).await;
            return Ok(());
        }
        let wait = Duration::from_millis(self.config.leader_wait_ms);
        if self.refresh_within(wait).await {
            return Ok(());
        } else if !is_certain {
            return Err(cannot_check_logins());
        }
        let message = format!("database \"{}\" cannot be looked up now", login.database);
        Err(Error::retry("57P03", message)
            .hint("a majority of the nodes must be alive; try again, or connect to \"dbos\""))
    }

    pub(super) async fn admit_to(self: Rc<Self>, login: Login) -> Result<Admission> {
        let is_secure = self.config.is_secure();
        if is_secure && login.method.is_none() {
            return Err(Error::internal(
                "a client of a secure node has not logged in",
            ));
        }
        self.refresh_for(&login).await?;
        let catalog = self.catalog();
        let fallback = self.config.database_fallback && !is_secure;
        let (database, warning) = find(&catalog, &login.database, fallback)?;
        let role = catalog.admit(&login.user, database, is_secure)?;
        let mut context = Context {
            role_id: role.map_or(0, |role| role.meta.oid),
            user: login.user.clone(),
            database: database.name.clone(),
            database_id: database.meta.oid,
            temp_schema: format!("pg_temp_{}_{}", self.config.node_id, self.unique_us()),
            ..Context::default()
        };
        context.put(
            "max_connections",
            Some(self.config.connections_max.to_string()),
        );
        if is_secure {
            context.put("ssl", Some("on".into()));
        }
        if database.meta.oid != DEFAULT_DATABASE {
            context.put(
                "default_transaction_isolation",
                Some("read committed".into()),
            );
        }
        context.settings.extend(database.settings.clone());
        let own = catalog
            .role(&context.user)
            .map(|role| role.settings.clone());
        context.settings.extend(own.unwrap_or_default());
        // The owner of this database is a member of `pg_database_owner`.
        let catalog = catalog.scoped(&Arc::new(name_scope(&context)));
        let mut warnings = Vec::from_iter(warning);
        warnings.extend(apply_identity(&catalog, &login, &mut context)?);
        if !catalog.is_superuser_role(catalog.role_of(&Actor::of(&context))) {
            context.put(IS_SUPERUSER, Some("off".into()));
        }
        warnings.extend(crate::admin::backup::unfinished_warning(&catalog));
        Ok(Admission { context, warnings })
    }

    /// Checks a change of the connection's role, and returns whether it is then a superuser.
    pub(super) async fn verify_actor(
        self: Rc<Self>,
        connection: Rc<Connection>,
        actor: Actor,
    ) -> Result<bool> {
        let verify = || {
            let catalog = self
                .catalog_of(&connection)
                .scoped(&connection.info.scope());
            Ok(catalog.is_superuser_role(catalog.acting_role(&actor)?))
        };
        if verify().is_err() {
            // The role may have been created or granted through another node a moment ago.
            let wait = Duration::from_millis(self.config.leader_wait_ms);
            self.refresh_catalog(Instant::now() + wait).await?;
        }
        verify()
    }

    /// Drops the temporary schemas of connections that have ended, also by a crash of this node, and
    /// those of nodes that have left the cluster.
    pub(super) async fn sweep_temporary_schemas(self: Rc<Self>) {
        loop {
            let woken = tokio::time::timeout(SWEEP_INTERVAL, self.databases.sweep.notified()).await;
            self.end_connections_to_dropped();
            // One loop is enough for the periodic sweep.
            if woken.is_err() && self.core.index() != FIRST {
                continue;
            }
            for (database_id, schema) in self.abandoned_schemas().await {
                if let Err(error) = self.drop_schema(database_id, &schema).await {
                    tracing::debug!(schema, "could not drop a temporary schema: {error}");
                }
            }
        }
    }

    /// DROP DATABASE misses a connection that begins while it runs, or whose node is cut off.
    fn end_connections_to_dropped(&self) {
        let catalog = self.catalog();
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

    /// The temporary schemas that this loop's connections have or may create.
    fn live_schemas(&self) -> Vec<String> {
        let connections = self.connections.borrow();
        let contexts = connections.values().map(|c| c.info.context());
        contexts
            .map(|context| context.temp_schema.clone())
            .collect()
    }

    /// Reads the catalogue before the connections, so the creator of each schema is listed unless it
    /// has ended.
    async fn abandoned_schemas(&self) -> Vec<(u32, String)> {
        let catalog = self.catalog();
        let schemas = catalog
            .databases()
            .flat_map(|db| catalog.children(db.meta.oid));
        let schemas = schemas.filter_map(|schema| Some((schema, node_of(schema.name())?)));
        let schemas: Vec<_> = schemas.collect();
        if schemas.is_empty() {
            return Vec::new();
        }
        let of_other = |other: &EventLoop| std::future::ready(other.gateway.live_schemas());
        let others = self.core.ask_others(of_other).await.into_iter().flatten();
        let live: HashSet<String> = others.chain(self.live_schemas()).collect();
        let nodes = self.placement.nodes();
        let abandoned =
            schemas
                .into_iter()
                .filter(|(schema, node)| match *node == self.config.node_id {
                    true => !live.contains(schema.name()),
                    // A node that has just joined has a higher id than all that this one knows.
                    false => {
                        nodes.iter().all(|n| n.id != *node) && nodes.iter().any(|n| n.id > *node)
                    }
                });
        abandoned
            .map(|(schema, _)| (schema.meta().parent, schema.name().to_string()))
            .collect()
    }

    async fn drop_schema(&self, database_id: u32, schema: &str) -> Result<()> {
        let context = Context {
            database_id,
            ..Context::of_user(DEFAULT_USER)
        };
        let sql = format!(
            "DROP SCHEMA IF EXISTS {} CASCADE",
            quoted_identifier(schema)
        );
        let catalog = self.catalog().scoped(&Arc::new(name_scope(&context)));
        let deadline = Instant::now() + DROP_TIMEOUT;
        self.run_internal(
            prepare(&catalog, &sql, &[])?,
            Some(Arc::new(context)),
            deadline,
        )
        .await
    }
}

/// The node in the name of a temporary schema.
fn node_of(schema: &str) -> Option<u64> {
    let (node, _) = schema.strip_prefix("pg_temp_")?.split_once('_')?;
    node.parse().ok()
}

/// The database that a name reaches, and a warning if that has another name.
fn find<'a>(
    catalog: &'a Catalog,
    name: &str,
    fallback: bool,
) -> Result<(&'a Database, Option<Notice>)> {
    let message = format!("database \"{name}\" does not exist");
    match (catalog.database_entry(name), catalog.database(DEFAULT_NAME)) {
        (Some(found), _) if !found.dropped => Ok((found, None)),
        (None, Some(default)) if fallback => {
            let warning = Notice {
                severity: "WARNING".to_string(),
                sqlstate: "01000".to_string(),
                message: format!("{message}; connected to \"{DEFAULT_NAME}\" instead"),
                detail: None,
                hint: Some(format!(
                    "connect to \"{DEFAULT_NAME}\", or run CREATE DATABASE"
                )),
            };
            Ok((default, Some(warning)))
        }
        _ => Err(Error::new("3D000", message)),
    }
}
