//! The connection of `dbos governance` and `dbos forget`. All of their statements may be repeated.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_client::{Params, ServerKind};
use dbos_operation::session::{self, AnyServer, Fault};
use dbos_operation::{Failure, Result, Servers, TRY_AGAIN, UNKNOWN, db, notify, service};
use tokio_postgres::types::FromSqlOwned;
use tokio_postgres::{Client, Row};

use crate::governance as sql;

const SUBJECT_BYTES_MAX: usize = 512;
/// For how long a statement is repeated after conflicts and failovers.
const PATIENCE: Duration = Duration::from_secs(60);
/// A longer wait is explained to the user.
const QUIET_WAIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const HAS_RELATION: &str = "SELECT to_regclass($1::text) IS NOT NULL";
const ERASURES: &str = include_str!("../../sql/governance/erasures.sql");
const FORMER_OIDS: &str = include_str!("../../sql/governance/former_oids.sql");
const IS_TRUSTED: &str = include_str!("../../sql/governance/is_trusted.sql");

/// Checks the length of a subject.
pub fn subject(text: &str) -> Result<String, String> {
    match (1..=SUBJECT_BYTES_MAX).contains(&text.len()) {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {SUBJECT_BYTES_MAX} bytes")),
    }
}

/// How a column spells a subject, given the oid of the column's type. `None` if it cannot hold it.
pub type Spelling = fn(subject: &str, type_oid: u32) -> Option<String>;

/// A connection that outlasts conflicts and the failure of a node.
pub struct Session<'a> {
    target: &'a dyn Servers,
    pub sql: session::Session<AnyServer<'a>>,
}

/// A table with personal columns.
pub struct Table {
    pub name: String,
    /// Counts the rows in which the subject `$1` has a personal value.
    pub count_query: String,
}

impl<'a> Session<'a> {
    /// For a caller that knows the server to be a DBOS cluster.
    pub async fn of_cluster(target: &'a dyn Servers) -> Result<Self> {
        // A purpose from the URL or from the role's settings would hide values from the commands.
        let settings = Some("SET dbos.purpose = ''");
        let mut sql = session::Session::new(AnyServer { target, settings });
        sql.connection().await?;
        Ok(Self { target, sql })
    }

    pub async fn open(target: &'a dyn Servers) -> Result<Self> {
        let mut session = Self::of_cluster(target).await?;
        let connection = session.sql.connection().await?;
        if dbos_operation::db::server_kind(&connection).await? == ServerKind::PostgreSql {
            return Err(Failure::new(
                "governance needs a DBOS cluster, but this server is PostgreSQL",
            ));
        }
        Ok(session)
    }

    async fn repeat<T>(
        &mut self,
        statement: impl AsyncFn(&Client) -> Result<T, tokio_postgres::Error>,
    ) -> Result<T> {
        let statement = &statement;
        let attempt = |client: Arc<Client>| async move {
            statement(&client).await.map_err(|error| {
                let failure = db::failure(&error);
                match failure.code {
                    _ if client.is_closed() => Fault::Lost(failure),
                    TRY_AGAIN | UNKNOWN => Fault::Transient(failure),
                    _ => Fault::Final(failure),
                }
            })
        };
        let started = Instant::now();
        let mut is_explained = false;
        let pause = |failure: &Failure| {
            if started.elapsed() >= PATIENCE {
                return None;
            }
            if !is_explained && started.elapsed() >= QUIET_WAIT {
                notify(format!("waiting for the cluster: {}", failure.message));
                is_explained = true;
            }
            Some(RETRY_PAUSE)
        };
        self.sql.run(attempt, pause).await
    }

    pub async fn query(&mut self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        self.repeat(async |client| client.query(sql, params).await)
            .await
    }

    pub async fn row(&mut self, sql: &str, params: Params<'_>) -> Result<Row> {
        self.repeat(async |client| client.query_one(sql, params).await)
            .await
    }

    pub async fn value<T: FromSqlOwned>(&mut self, sql: &str, params: Params<'_>) -> Result<T> {
        Ok(self.row(sql, params).await?.try_get(0)?)
    }

    /// Returns the number in the command's tag.
    pub async fn execute(&mut self, sql: &str, params: Params<'_>) -> Result<u64> {
        self.repeat(async |client| client.execute(sql, params).await)
            .await
    }

    async fn has_relation(&mut self, name: &str) -> Result<bool> {
        self.value(HAS_RELATION, &[&name]).await
    }

    pub async fn is_installed(&mut self) -> Result<bool> {
        self.has_relation("governance.forgotten").await
    }

    pub async fn is_superuser(&mut self) -> Result<bool> {
        self.value("SELECT current_setting('is_superuser')::bool", &[])
            .await
    }

    /// Brings the schema up to date. Another role than a superuser uses it as it is.
    pub async fn install(&mut self) -> Result<()> {
        if self.is_superuser().await? {
            let client = service::client(self.target).await?;
            let mut migration = std::pin::pin!(sql::SERVICE.migrate(&client));
            match tokio::time::timeout(QUIET_WAIT, &mut migration).await {
                Ok(migrated) => migrated?,
                Err(_) => {
                    notify(
                        "waiting to install the schema governance; `dbos status` shows problems such as a full disk",
                    );
                    migration.await?
                }
            };
        } else if !self.is_installed().await? {
            return Err(Failure::new("only a superuser can add the first purpose"));
        }
        Ok(())
    }

    /// The tables whose subject column can hold `subject`. It refuses a spelling such as `007`, which
    /// would silently match no row.
    pub async fn tables_of(&mut self, subject: &str, spelling: Spelling) -> Result<Vec<Table>> {
        self.tables_beside(&[], subject, spelling).await
    }

    /// As [`Self::tables_of`], but it also accepts a subject that one of `other_types` can hold.
    pub(crate) async fn tables_beside(
        &mut self,
        other_types: &[u32],
        subject: &str,
        spelling: Spelling,
    ) -> Result<Vec<Table>> {
        let rows = self.query(sql::TABLES, &[]).await?;
        let fits = |type_oid| spelling(subject, type_oid).is_some_and(|own| own == subject);
        let mut types = other_types.to_vec();
        types.extend(rows.iter().map(|row| row.get::<_, u32>(1)));
        if types.is_empty() || types.iter().copied().any(fits) {
            let fitting = rows.iter().filter(|row| fits(row.get(1)));
            let tables = fitting.map(|row| Table {
                name: row.get(0),
                count_query: row.get(2),
            });
            return Ok(tables.collect());
        }
        let hint = match types.iter().find_map(|own| spelling(subject, *own)) {
            Some(spelling) => format!("spell it {spelling}"),
            None => "`dbos governance status` shows the subject columns".to_owned(),
        };
        Err(Failure::usage(format!("no subject column can hold {subject:?}")).hint(hint))
    }

    /// Whether superusers own this table and its schema. A command that visits every database reads no
    /// other, because it would run the code or believe the rows of a database's owner. The session
    /// ignores that owner's search path from here on.
    pub async fn trusts(&mut self, table: &str) -> Result<bool> {
        self.execute("SET search_path = pg_catalog", &[]).await?;
        let is_trusted = self
            .query(IS_TRUSTED, &[&table])
            .await?
            .first()
            .map(|row| row.get(0));
        if is_trusted == Some(false) {
            let database = self.database().await?;
            dbos_operation::notify(format!(
                "warning: ignoring {table} in the database {database:?}: it is not a superuser's table"
            ));
        }
        Ok(is_trusted == Some(true))
    }

    async fn database(&mut self) -> Result<String> {
        self.value("SELECT pg_catalog.current_database()::text", &[])
            .await
    }

    /// The oids that this database has in backups from before it was restored alone.
    pub async fn former_oids(&mut self) -> Result<Vec<i64>> {
        let (name, urls) = (
            self.database().await?,
            db::in_database(self.target.urls()?, "dbos"),
        );
        let mut main = Session::of_cluster(&urls).await?;
        if !main.trusts("dbos_backup.former_oids").await? {
            return Ok(Vec::new());
        }
        Ok(main
            .query(FORMER_OIDS, &[&name])
            .await?
            .iter()
            .map(|row| row.get(0))
            .collect())
    }

    /// The record of each erasure, as JSON.
    pub async fn erasures(&mut self) -> Result<Vec<String>> {
        if !self.is_installed().await? {
            return Ok(Vec::new());
        }
        let former = self.former_oids().await?;
        let rows = self.query(ERASURES, &[&former]).await?;
        Ok(rows.iter().map(|row| row.get(0)).collect())
    }
}
