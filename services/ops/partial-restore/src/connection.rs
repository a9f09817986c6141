//! A SQL session whose settings make values and definitions mean the same in both clusters.

use dbos_client::Params;
use dbos_operation::{Failure, Result, Servers, UNKNOWN, db};
use provenance::governance::Session;
use tokio_postgres::Client;
use tokio_postgres::types::FromSqlOwned;

const SETTINGS: &str = include_str!("../sql/settings.sql");

pub struct Connection {
    pub urls: Vec<String>,
    pub client: Client,
}

impl Connection {
    pub async fn open(target: &dyn Servers) -> Result<Self> {
        let (urls, client) = (target.urls()?, db::connect_to(target).await?);
        client.batch_execute(SETTINGS).await?;
        Ok(Self { urls, client })
    }

    /// Refuses PostgreSQL, and any other role than a superuser.
    pub async fn of_superuser(target: &dyn Servers) -> Result<Self> {
        if !Session::open(target).await?.is_superuser().await? {
            return Err(Failure::new("only a superuser can restore a backup"));
        }
        Self::open(target).await
    }

    pub async fn databases(&self) -> Result<Vec<String>> {
        self.texts("SELECT datname::text FROM pg_database", &[])
            .await
    }

    pub async fn has_database(&self, name: &str) -> Result<bool> {
        Ok(self.databases().await?.iter().any(|own| own == name))
    }

    /// Connects to another database of this cluster, which an error calls `cluster`.
    pub async fn database(&self, name: &str, cluster: &str) -> Result<Self> {
        // A connection to an unknown name would reach the default database.
        if !self.has_database(name).await? {
            return Err(Failure::not_found(format!(
                "{cluster} has no database {name:?}"
            )));
        }
        Self::open(&db::in_database(self.urls.clone(), name)).await
    }

    pub async fn database_oid(&self) -> Result<u32> {
        self.value(
            "SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database()",
            &[],
        )
        .await
    }

    /// The functions in checks and indexes may call others by unqualified names.
    pub async fn resolve_public_names(&self) -> Result<()> {
        self.run("SET search_path = pg_catalog, public").await
    }

    pub async fn has_relation(&self, name: &str) -> Result<bool> {
        self.value("SELECT to_regclass($1::text) IS NOT NULL", &[&name])
            .await
    }

    pub async fn value<T: FromSqlOwned>(&self, sql: &str, params: Params<'_>) -> Result<T> {
        Ok(self.client.query_one(sql, params).await?.try_get(0)?)
    }

    /// The first column of a query.
    pub async fn texts(&self, sql: &str, params: Params<'_>) -> Result<Vec<String>> {
        let rows = self.client.query(sql, params).await?;
        rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    pub async fn run(&self, sql: &str) -> Result<()> {
        Ok(self.client.batch_execute(sql).await?)
    }

    pub async fn run_all(&self, statements: &[String]) -> Result<()> {
        for statement in statements {
            self.run(statement).await?;
        }
        Ok(())
    }

    /// Runs the statement that makes the restored part visible.
    pub async fn publish(&self, sql: &str) -> Result<()> {
        self.client
            .batch_execute(sql)
            .await
            .map_err(|error| match error.code() {
                Some(_) => error.into(),
                None => Failure::with_code(UNKNOWN, format!("outcome unknown: {error}")),
            })
    }
}
