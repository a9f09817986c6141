//! The branch of one run of a command: an attempt of an atomic job, or the delivery of a message.
//!
//! Each statement here may be repeated. A merge ends its branch, so it takes effect at most once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_client::{Login, Params, Row};
use dbos_operation::{TRY_AGAIN, UNKNOWN, code_of, db};
use serde_json::json;
use tokio_postgres::Client;

use crate::{Conflict, LIFETIME_MAX, MERGE_SETTINGS};

/// A command runs at most so often because of conflicts. `sched.after_conflict` has the same bound.
pub const CONFLICTS_MAX: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// For a lock on a file. The kernel waits as long for its own locks.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a statement has failed for good.
#[derive(Debug)]
pub struct Refusal {
    /// Empty if the connection was lost.
    pub sqlstate: String,
    pub message: String,
    /// The merge has met a lock that the trunk holds on a file.
    is_locked: bool,
}

impl Refusal {
    /// True if the command may succeed on a newer base.
    pub fn is_conflict(&self) -> bool {
        [
            sqlstate::MERGE_CONFLICT,
            sqlstate::UNIQUE_VIOLATION,
            sqlstate::EXCLUSION_VIOLATION,
            sqlstate::FOREIGN_KEY_VIOLATION,
            sqlstate::LOCK_NOT_AVAILABLE,
        ]
        .contains(&&*self.sqlstate)
    }

    fn may_pass(&self) -> bool {
        let code = &*self.sqlstate;
        let is_lost = code.is_empty() || code.starts_with("08") || code.starts_with("57P");
        let is_passing = [TRY_AGAIN, UNKNOWN].contains(&code_of(code)) && !code.starts_with("53");
        is_lost || is_passing && !self.is_conflict()
    }
}

impl From<tokio_postgres::Error> for Refusal {
    fn from(error: tokio_postgres::Error) -> Self {
        let conflicts = Conflict::all_of(&error);
        Self {
            sqlstate: error.code().map_or("", |code| code.code()).to_owned(),
            is_locked: conflicts.iter().any(Conflict::is_lock),
            message: conflicts
                .first()
                .map_or_else(|| db::describe(&error), Conflict::to_string),
        }
    }
}

impl From<std::io::Error> for Refusal {
    fn from(error: std::io::Error) -> Self {
        Self {
            sqlstate: String::new(),
            is_locked: false,
            message: error.to_string(),
        }
    }
}

impl From<Refusal> for std::io::Error {
    fn from(refusal: Refusal) -> Self {
        Self::other(refusal.message)
    }
}

/// A connection that is opened again after a failure.
pub struct Session {
    logins: Vec<Login>,
    client: Option<Client>,
    /// False when the caller's lease has run out.
    may_retry: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Session {
    pub fn new(logins: Vec<Login>, may_retry: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self {
            logins,
            client: None,
            may_retry: Arc::new(may_retry),
        }
    }

    /// Repeats a statement while its error may pass.
    pub async fn run(&mut self, sql: &str, params: Params<'_>) -> Result<Vec<Row>, Refusal> {
        loop {
            match self.run_once(sql, params).await {
                Err(refusal) if refusal.may_pass() && (self.may_retry)() => self.client = None,
                result => return result,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// As [`Session::run`], for a statement that merges. It waits for the trunk's locks on files.
    pub async fn merge(&mut self, sql: &str, params: Params<'_>) -> Result<Vec<Row>, Refusal> {
        let deadline = Instant::now() + LOCK_WAIT_MAX;
        loop {
            let began = Instant::now();
            match self.run(sql, params).await {
                Err(refusal) if refusal.is_locked && began < deadline && (self.may_retry)() => {}
                result => return result,
            }
            // A try locks rows, so the holder gets most of the time.
            tokio::time::sleep(RETRY_PAUSE + 2 * began.elapsed()).await;
        }
    }

    async fn run_once(&mut self, sql: &str, params: Params<'_>) -> Result<Vec<Row>, Refusal> {
        let client = match self.client.take() {
            Some(client) => client,
            None => self.connect().await?,
        };
        Ok(self.client.insert(client).query(sql, params).await?)
    }

    async fn connect(&self) -> Result<Client, Refusal> {
        let attempts = Vec::from_iter(self.logins.iter().map(Login::connect));
        let connected =
            tokio::time::timeout(CONNECT_TIMEOUT, dbos_client::first_login(attempts)).await;
        let connected = connected
            .unwrap_or_else(|_| Err(dbos_client::Error::environment("no server responds")));
        let (client, driver) = connected.map_err(|error| Refusal {
            sqlstate: error.sqlstate().unwrap_or_default().to_owned(),
            message: error.to_string(),
            is_locked: false,
        })?;
        tokio::spawn(driver);
        client.batch_execute(MERGE_SETTINGS).await?;
        Ok(client)
    }
}

pub struct PrivateBranch {
    pub name: String,
    pub trunk: Session,
}

impl PrivateBranch {
    /// Its name is `prefix` and six random hexadecimal digits. Without `lifetime`, it does not expire.
    pub async fn create(
        mut trunk: Session,
        prefix: &str,
        lifetime: Option<Duration>,
    ) -> Result<Self, Refusal> {
        let name = format!("{prefix}{:.6}", uuid::Uuid::new_v4().simple().to_string());
        let expires_s = lifetime.map(|time| time.min(LIFETIME_MAX).as_secs());
        let options = json!({"brief": true, "expires_s": expires_s}).to_string();
        match trunk
            .run(
                "SELECT dbos_create_branch($1, $2::text::jsonb)",
                &[&name, &options],
            )
            .await
        {
            Err(refusal) if refusal.sqlstate != sqlstate::DUPLICATE_OBJECT => Err(refusal),
            _ => Ok(Self { name, trunk }),
        }
    }

    /// If this fails, a later run drops the branch, or it expires.
    pub async fn discard(&mut self) {
        let _ = self
            .trunk
            .run("SELECT dbos_drop_branch($1)", &[&self.name])
            .await;
    }
}
