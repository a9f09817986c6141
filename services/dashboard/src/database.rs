//! Connections to the cluster, and failover between its nodes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use dbos_client::Login;
use dbos_operation::session::{self, Connector, Fault, Session, Socket};
use futures::future::BoxFuture;
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::SqlState;
use tokio_postgres::{CancelToken, Client};

use crate::cluster::Cluster;
use crate::error::{Error, Result};

/// The nodes leave connections with this name out of their statistics.
const APPLICATION_NAME: &str = "dbos-dashboard";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// While a read runs, its node is checked at this interval and has this long to respond.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The connections that one read tries.
const ATTEMPTS_MAX: usize = 3;
/// Requests that use the database at once. Others wait for at most [`QUEUE_TIMEOUT`].
const REQUESTS_MAX: usize = 16;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const IDLE_CONNECTIONS_MAX: usize = 8;
const CONNECTION_LIMIT: &str = "SELECT rolconnlimit FROM pg_catalog.pg_roles \
    WHERE rolname = session_user AND NOT rolsuper AND rolconnlimit >= 0";
/// How long after its statement timeout a request stops waiting for the node.
const GRACE: Duration = Duration::from_secs(5);

/// Where and when a request's statements run.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Scope {
    pub database: Option<String>,
    /// Replaces the search path.
    pub schema: Option<String>,
    /// An earlier moment, in any spelling that `dbos.as_of` accepts.
    pub at: Option<String>,
    /// The role to log in as, in place of the dashboard's own. No request can set it.
    #[serde(skip)]
    pub role: Option<String>,
}

/// What a connection is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The dashboard's own queries. They leave no session state, so the connection is reused.
    Panel,
    /// A user's query.
    Read,
    Write,
}

impl Purpose {
    fn time_limit(self) -> Duration {
        Duration::from_secs(if self == Self::Panel { 10 } else { 30 })
    }
}

/// Cancels a connection's statement when dropped before [`Running::finish`]. That happens at a
/// timeout, and when the browser aborts its request. Closing the socket would not stop the node.
struct Running(Option<CancelToken>);

impl Running {
    fn on(client: &Client) -> Self {
        Self(Some(client.cancel_token()))
    }

    fn finish(mut self) {
        self.0 = None;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(token) = self.0.take() {
            tokio::spawn(
                async move { timeout(CONNECT_TIMEOUT, dbos_client::cancel(&token)).await },
            );
        }
    }
}

struct Connection {
    client: Client,
    url: String,
    scope: Scope,
    socket: Socket,
    opened: Instant,
}

#[derive(Default)]
struct Pool {
    idle: Vec<Connection>,
    /// The node that accepted the last connection.
    preferred_url: String,
    was_refused: bool,
    /// Half of the role's connection limit, so that its other clients are not refused.
    connections_max: Option<usize>,
}

pub struct Database {
    cluster: Arc<dyn Cluster>,
    pool: Mutex<Pool>,
    permits: Semaphore,
    /// An older connection is not reused.
    age_max: Duration,
}

impl Database {
    pub fn new(cluster: Arc<dyn Cluster>, age_max: Duration) -> Self {
        Self {
            cluster,
            pool: Mutex::default(),
            permits: Semaphore::new(REQUESTS_MAX),
            age_max,
        }
    }

    /// True once a node has refused the login.
    pub fn was_refused(&self) -> bool {
        self.pool().was_refused
    }

    /// Closes the idle connections that cannot be reused.
    pub fn close_old(&self) {
        self.pool()
            .idle
            .retain(|idle| !idle.client.is_closed() && idle.opened.elapsed() < self.age_max);
    }

    /// Runs `work` on a read-only connection, and again on another if its node fails.
    pub async fn read<T>(
        &self,
        scope: &Scope,
        purpose: Purpose,
        work: impl Fn(&Client) -> BoxFuture<'_, Result<T>> + Sync,
    ) -> Result<T> {
        let _permit = self.permit().await?;
        let is_reusable = purpose == Purpose::Panel && scope.at.is_none();
        let mut session = Session::new(Reader {
            database: self,
            scope,
            purpose,
            is_reusable,
        });
        let work = &work;
        let mut attempts = 0;
        let attempt = |connection: Arc<Connection>| {
            attempts += 1;
            // A busy node can seem silent too, so the last attempt gets its whole time limit.
            let is_last = attempts == ATTEMPTS_MAX;
            async move {
                let running = Running::on(&connection.client);
                let deadline = sleep(purpose.time_limit() + GRACE);
                let result = tokio::select! {
                    result = work(&connection.client) => result,
                    () = silence(&connection.url), if !is_last => Err(no_response()),
                    () = deadline => return Err(Fault::Final(no_response())),
                };
                match result {
                    Err(error) if error.is_unavailable() => Err(Fault::Lost(error)),
                    response => {
                        running.finish();
                        Ok(response)
                    }
                }
            }
        };
        let mut pauses = std::iter::repeat_n(Duration::ZERO, ATTEMPTS_MAX - 1);
        let response = session.run(attempt, |_| pauses.next()).await?;
        if is_reusable && let Some(connection) = session.into_connection() {
            self.put_idle(connection);
        }
        response
    }

    /// Runs `work` once, on a connection of its own that may write.
    pub async fn write<T, F>(&self, scope: &Scope, work: impl FnOnce(Client) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let _permit = self.permit().await?;
        let Connection { client, socket, .. } = self.connect(scope, Purpose::Write).await?;
        let running = Running::on(&client);
        let result = timeout(Purpose::Write.time_limit() + GRACE, work(client)).await;
        let result = result.map_err(|_| no_response().after_write())?;
        running.finish();
        drop(socket);
        result.map_err(Error::after_write)
    }

    /// Waits for a request's turn.
    pub async fn permit(&self) -> Result<SemaphorePermit<'_>> {
        let share = REQUESTS_MAX.div_ceil(self.pool().connections_max.unwrap_or(REQUESTS_MAX));
        let permit = timeout(QUEUE_TIMEOUT, self.permits.acquire_many(share as u32)).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            let running = REQUESTS_MAX / share;
            let message = format!("the dashboard is already running {running} queries");
            Error::new(StatusCode::TOO_MANY_REQUESTS, message)
        })
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self, scope: &Scope) -> Option<Connection> {
        self.close_old();
        let idle = &mut self.pool().idle;
        let found = idle
            .iter()
            .rposition(|connection| connection.scope == *scope);
        found.map(|index| idle.remove(index))
    }

    /// A connection to another database is closed, because it would block `DROP DATABASE`.
    fn put_idle(&self, connection: Connection) {
        let idle = &mut self.pool().idle;
        if connection.scope.database.is_none() && idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push(connection);
        }
    }

    async fn connect(&self, scope: &Scope, purpose: Purpose) -> Result<Connection> {
        let mut urls = match &scope.role {
            Some(role) => self.cluster.urls_as(role).map_err(Error::refused)?,
            None => self.cluster.urls(),
        };
        let preferred = {
            let mut pool = self.pool();
            if pool.connections_max.is_some() {
                pool.idle.clear();
            }
            pool.preferred_url.clone()
        };
        urls.sort_by_key(|url| *url != preferred);
        let attempts = urls.into_iter().map(|url| open(url, scope, purpose));
        let connection = dbos_client::first_success(attempts.collect()).await;
        let connection = connection.map_err(|last| match last {
            Some(error) if error.code().is_some() => {
                self.pool().was_refused |= error.is_refused_login();
                error
            }
            _ if self.cluster.processes().is_empty() => {
                Error::unavailable("the server does not respond")
            }
            _ => Error::unavailable("no node of the cluster responds")
                .hint(&format!("`dbos up{}` starts them", self.cluster.flags())),
        })?;
        self.pool().preferred_url.clone_from(&connection.url);
        let entered = timeout(CONNECT_TIMEOUT, async {
            if scope.role.is_none() {
                self.read_connection_limit(&connection.client).await?;
            }
            enter(&connection.client, scope).await
        });
        entered.await.unwrap_or_else(|_| Err(no_response()))?;
        Ok(connection)
    }

    async fn read_connection_limit(&self, client: &Client) -> Result<()> {
        let row = client.query_typed(CONNECTION_LIMIT, &[]).await?.pop();
        let limit: Option<i32> = row.map(|row| row.try_get(0)).transpose()?;
        self.pool().connections_max = limit.map(|limit| (limit as usize / 2).max(1));
        Ok(())
    }
}

/// The source of one read's connections.
struct Reader<'a> {
    database: &'a Database,
    scope: &'a Scope,
    purpose: Purpose,
    is_reusable: bool,
}

impl Connector for Reader<'_> {
    type Connection = Connection;
    type Error = Error;

    async fn connect(&mut self) -> std::result::Result<Connection, Fault<Error>> {
        if self.is_reusable
            && let Some(idle) = self.database.take_idle(self.scope)
        {
            return Ok(idle);
        }
        let connected = self.database.connect(self.scope, self.purpose).await;
        connected.map_err(Fault::Final)
    }

    fn lost(&mut self, connection: &Connection) {
        let mut pool = self.database.pool();
        pool.idle.retain(|idle| idle.url != connection.url);
    }
}

fn no_response() -> Error {
    Error::unavailable("the node did not respond in time")
}

async fn open(url: String, scope: &Scope, purpose: Purpose) -> Result<Connection> {
    let mut login = Login::parse(&url)?;
    if purpose == Purpose::Panel {
        login = login.for_service();
        // Provenance names this actor for what a page reads, so no write of the user follows from it.
        login.add_options("-c dbos.mount=dashboard");
    }
    login.add_options(&format!(
        "-c statement_timeout={}",
        purpose.time_limit().as_millis()
    ));
    // A user who has asked for read-only transactions gets no others.
    if purpose != Purpose::Write {
        login.add_options("-c default_transaction_read_only=on");
        // The check for a server that takes writes would see this setting.
        login.config.target_session_attrs(TargetSessionAttrs::Any);
    }
    let config = &mut login.config;
    config.application_name(APPLICATION_NAME);
    if let Some(database) = &scope.database {
        config.dbname(database);
    }
    let connected = timeout(CONNECT_TIMEOUT, session::open(&login)).await;
    let (client, socket) = connected.map_err(|_| no_response())??;
    if purpose == Purpose::Read {
        let guarded = client.batch_execute("SET dbos.side_effects = off");
        timeout(CONNECT_TIMEOUT, guarded)
            .await
            .map_err(|_| no_response())??;
    }
    let scope = scope.clone();
    Ok(Connection {
        client,
        url,
        scope,
        socket,
        opened: Instant::now(),
    })
}

async fn enter(client: &Client, scope: &Scope) -> Result<()> {
    // Some names, such as `postgres`, lead to the database `dbos` unless they exist.
    if let Some(name) = &scope.database {
        let row = client
            .query_one("SELECT concat_ws('@', current_database(), nullif(current_setting('dbos.branch', true), ''))", &[])
            .await?;
        if row.try_get::<_, &str>(0)? != name {
            return Err(Error::refused(format!("there is no database {name}")));
        }
    }
    if let Some(schema) = &scope.schema {
        let sql = "SELECT set_config('search_path', quote_ident($1), false)";
        client.execute(sql, &[schema]).await?;
    }
    if let Some(at) = &scope.at {
        // PostgreSQL would accept the setting and ignore it.
        if let Err(error) = client
            .batch_execute("SELECT 1 FROM dbos.tables LIMIT 0")
            .await
        {
            return Err(match error.code() {
                Some(&SqlState::UNDEFINED_TABLE) => {
                    Error::refused("only DBOS can show an earlier moment")
                }
                _ => error.into(),
            });
        }
        // Only SET takes the name of a snapshot.
        let go_back = format!("SET dbos.as_of = '{}'", at.replace('\'', "''"));
        client.execute(&go_back, &[]).await?;
    }
    Ok(())
}

/// Returns once the node fails to accept a new connection. A paused node keeps its sockets open,
/// so a statement that it holds looks like a slow one.
async fn silence(url: &str) {
    loop {
        sleep(PROBE_INTERVAL).await;
        let scope = Scope::default();
        match timeout(PROBE_INTERVAL, open(url.to_owned(), &scope, Purpose::Panel)).await {
            Ok(Ok(_)) => {}
            // A refusal, such as too many connections, is a response.
            Ok(Err(error)) if error.code().is_some() => {}
            _ => return,
        }
    }
}
