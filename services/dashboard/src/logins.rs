//! The users who have logged in with a role's password.
//!
//! Each connection of such a user logs in to a node with that password, so the node decides what the
//! user may do. `SET ROLE` would not be enough, because the console could reset it. The passwords are
//! only in memory, and a restart ends all sessions.

use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use axum::http::{HeaderMap, StatusCode};
use dbos_client::Login;
use futures::FutureExt;
use futures::future::ready;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use crate::access::{carries, new_token};
use crate::cluster::{Cluster, NodeAction, Process};
use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};

const LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Another login ends the role's oldest session.
const SESSIONS_PER_ROLE_MAX: usize = 16;
/// How long a connection is reused. Only a new one notices `NOLOGIN` or a changed password.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(30);
/// Longer than a node's delay after wrong passwords.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);

/// For whom a request runs.
pub struct Caller {
    /// `None` for the dashboard's own login.
    pub role: Option<String>,
    pub cluster: Arc<dyn Cluster>,
    pub database: Database,
}

#[derive(Clone, Deserialize, PartialEq)]
pub struct Credentials {
    role: String,
    password: String,
}

struct Session {
    token: String,
    credentials: Credentials,
    started: Instant,
    /// `started` alone would not count the time for which the machine is suspended.
    expires: SystemTime,
    /// The sessions of a role share it, and with it the limit on concurrent queries.
    caller: Arc<Caller>,
}

/// The sessions, oldest first.
#[derive(Default)]
pub struct Logins(Mutex<Vec<Session>>);

impl Logins {
    /// Has a node check the password, and returns the token of a new session.
    pub async fn log_in(
        &self,
        cluster: &Arc<dyn Cluster>,
        credentials: Credentials,
    ) -> Result<String> {
        let cluster = Arc::new(AsRole {
            cluster: Arc::clone(cluster),
            credentials: credentials.clone(),
        });
        cluster.check().await?;
        let (token, caller) = self.add(cluster, credentials);
        // The first connection reads the role's connection limit, before a page needs several.
        let scope = Scope::default();
        let first = caller
            .database
            .read(&scope, Purpose::Panel, |_| ready(Ok(())).boxed());
        first.await.map(|()| token)
    }

    /// Returns the new session's token.
    fn add(&self, cluster: Arc<AsRole>, credentials: Credentials) -> (String, Arc<Caller>) {
        let mut sessions = self.sessions();
        sessions.retain(|old| {
            old.credentials.role != credentials.role || old.credentials == credentials
        });
        let is_own = |index: &usize| sessions[*index].credentials.role == credentials.role;
        let own: Vec<usize> = (0..sessions.len()).filter(is_own).collect();
        let caller = match own.first() {
            Some(index) => Arc::clone(&sessions[*index].caller),
            None => Arc::new(Caller {
                role: Some(credentials.role.clone()),
                database: Database::new(Arc::clone(&cluster) as _, CONNECTION_AGE_MAX),
                cluster,
            }),
        };
        if own.len() >= SESSIONS_PER_ROLE_MAX {
            sessions.remove(own[0]);
        }
        let token = new_token();
        sessions.push(Session {
            token: token.clone(),
            credentials,
            started: Instant::now(),
            expires: SystemTime::now() + LIFETIME,
            caller: Arc::clone(&caller),
        });
        (token, caller)
    }

    pub fn log_out(&self, headers: &HeaderMap) {
        self.sessions()
            .retain(|session| !carries(headers, &session.token));
    }

    pub fn find(&self, headers: &HeaderMap) -> Option<Arc<Caller>> {
        let sessions = self.sessions();
        let found = sessions
            .iter()
            .find(|session| carries(headers, &session.token));
        found.map(|session| Arc::clone(&session.caller))
    }

    /// Closes the connections of users who have left. It never returns.
    pub async fn close_idle_connections(&self) {
        loop {
            sleep(CONNECTION_AGE_MAX).await;
            for session in self.sessions().iter() {
                session.caller.database.close_old();
            }
        }
    }

    /// The sessions that are still valid. A refused password is not tried again, because each attempt
    /// delays the role's other logins.
    fn sessions(&self) -> MutexGuard<'_, Vec<Session>> {
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.retain(|session| {
            session.started.elapsed() < LIFETIME
                && SystemTime::now() < session.expires
                && !session.caller.database.was_refused()
        });
        sessions
    }
}

/// A cluster without the dashboard's own certificates, and without control of its processes.
struct AsRole {
    cluster: Arc<dyn Cluster>,
    credentials: Credentials,
}

impl AsRole {
    async fn check(&self) -> Result<()> {
        let Credentials { role, password } = &self.credentials;
        // A connection would take a missing value from the dashboard's environment.
        if [role, password]
            .iter()
            .any(|text| text.is_empty() || text.contains('\0'))
        {
            return Err(Error::refused("a login needs a role and a password"));
        }
        let attempts: Vec<_> = self.urls().into_iter().map(try_login).collect();
        match timeout(LOGIN_TIMEOUT, dbos_client::first_login(attempts)).await {
            Ok(Err(error)) if error.is_refused_login() => {
                Err(Error::new(StatusCode::UNAUTHORIZED, error.message()))
            }
            Ok(result) => Ok(result?),
            Err(_) => Err(Error::unavailable("no node checked the password in time")),
        }
    }
}

async fn try_login(url: String) -> dbos_client::Result<()> {
    Login::parse(&url)?.connect().await.map(drop)
}

impl Cluster for AsRole {
    fn name(&self) -> String {
        self.cluster.name()
    }

    fn flags(&self) -> String {
        " --target URL".into()
    }

    fn urls(&self) -> Vec<String> {
        let Credentials { role, password } = &self.credentials;
        self.cluster.urls_with_password(role, password)
    }

    fn urls_as(&self, role: &str) -> Result<Vec<String>, String> {
        Err(format!(
            "these tables belong to the role {role}: log in as {role}"
        ))
    }

    fn processes(&self) -> Vec<Process> {
        Vec::new()
    }

    fn node_command(&self, _: NodeAction, _: u16) -> Option<Command> {
        None
    }
}
