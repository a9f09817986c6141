//! The SQL connection of a backup, a restore or a check. It outlasts the failure of a node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_operation::session::{self, AnyServer, Fault};
use dbos_operation::{Failure, Result, Servers, TRY_AGAIN, UNKNOWN, db};
use kernel_api::records::{SNAPSHOT_LOST, Step};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

use crate::store::Store;

/// How long one attempt may take, and for how long a step is repeated after its first failure.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Why a step has failed for good.
pub enum Stop {
    /// The rows of the snapshot are gone. A new snapshot may succeed.
    SnapshotLost(String),
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<kernel_api::Error> for Stop {
    fn from(error: kernel_api::Error) -> Self {
        Self::Failed(Failure::new(error))
    }
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Failed(failure) => failure,
            Stop::SnapshotLost(cause) => Self::with_code(TRY_AGAIN, cause).hint(
                "no backup was added; try again with a higher --pace, or at a time without schema \
                 changes and node failures",
            ),
        }
    }
}

pub struct Session<'a> {
    pub(crate) target: &'a dyn Servers,
    sql: session::Session<AnyServer<'a>>,
}

impl<'a> Session<'a> {
    pub async fn open(target: &'a dyn Servers) -> Result<Self> {
        let settings = None;
        let mut sql = session::Session::new(AnyServer { target, settings });
        sql.connection().await?;
        Ok(Self { target, sql })
    }

    /// Tells the cluster where the backup with this stamp is, so that `dbos forget` finds it.
    pub(crate) async fn register(&mut self, stamp: i64, store: &Store) -> Result<(), Stop> {
        self.run(Step::Register, &[&stamp, &store.canonical])
            .await
            .map(drop)
    }

    /// Runs a step. Every step may be repeated, even if its outcome is unknown.
    pub async fn run(&mut self, step: Step, params: &[&(dyn ToSql + Sync)]) -> Result<Row, Stop> {
        let mut rows = self.repeat(step, step.text(), params).await?;
        rows.pop()
            .ok_or_else(|| Failure::new("the node has sent no row").into())
    }

    /// Runs a query of the system's tables.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<Row>, Stop> {
        self.repeat(Step::Identify, sql, &[]).await
    }

    /// `step` only chooses the words of an error.
    async fn repeat(
        &mut self,
        step: Step,
        sql: &str,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Stop> {
        let attempt = |client: Arc<Client>| async move {
            match tokio::time::timeout(PATIENCE, client.query(sql, params)).await {
                Ok(Ok(rows)) => Ok(Ok(rows)),
                Ok(Err(error)) => match transient(step, &error) {
                    Ok(failure) if error.code().is_none() => Err(Fault::Lost(failure)),
                    Ok(failure) => Err(Fault::Transient(failure)),
                    Err(stop) => Ok(Err(stop)),
                },
                Err(_) => Err(Fault::Lost(Failure::new("the node does not respond"))),
            }
        };
        let mut first_failure = None;
        let pause = |_: &Failure| {
            let waited = first_failure.get_or_insert_with(Instant::now).elapsed();
            (waited < PATIENCE).then_some(RETRY_PAUSE)
        };
        self.sql.run(attempt, pause).await.map_err(|failure| {
            Failure::with_code(TRY_AGAIN, failure.message)
                .hint("run the same command again when the cluster is available")
        })?
    }
}

/// The error as a failure if another attempt may succeed.
fn transient(step: Step, error: &tokio_postgres::Error) -> Result<Failure, Stop> {
    let failure = db::failure(error);
    let Some(error) = error.as_db_error() else {
        return Ok(failure);
    };
    match error.code().code() {
        SNAPSHOT_LOST => Err(Stop::SnapshotLost(error.message().to_string())),
        sqlstate::SYNTAX_ERROR if step == Step::ListTables || step == Step::VerifyTable => {
            let failure = Failure::new("the server does not support `dbos cluster check`");
            Err(failure
                .hint("finish the upgrade, then run `dbos up`")
                .into())
        }
        sqlstate::SYNTAX_ERROR | sqlstate::FEATURE_NOT_SUPPORTED | sqlstate::UNDEFINED_TABLE
            if step != Step::VerifyTable =>
        {
            let failure = Failure::new("the server does not support `dbos backup`");
            let hint = "finish the upgrade, then run `dbos up`; for PostgreSQL, use pg_dump";
            Err(failure.hint(hint).into())
        }
        sqlstate::QUERY_CANCELED | sqlstate::ADMIN_SHUTDOWN | sqlstate::PROTOCOL_VIOLATION => {
            Ok(failure)
        }
        _ if matches!(failure.code, TRY_AGAIN | UNKNOWN) => Ok(failure),
        _ => Err(failure.into()),
    }
}
