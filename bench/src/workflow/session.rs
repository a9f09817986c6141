//! A connection that runs the named statements of `sql/workflow`.

use std::cell::RefCell;
use std::collections::HashMap;

use anyhow::{Context, bail};
use dbos_client::Transport;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row, Statement};

const FILES: [&str; 2] = [
    include_str!("../../sql/workflow/replay.sql"),
    include_str!("../../sql/workflow/setup.sql"),
];

pub(super) type Parameter<'a> = &'a (dyn ToSql + Sync);

pub(super) struct Session {
    client: Client,
    /// By name and by the length of the statement's list of ids.
    prepared: RefCell<HashMap<(&'static str, usize), Statement>>,
}

/// The statement that follows the line `-- name: NAME`.
fn text(name: &str) -> anyhow::Result<&'static str> {
    let sections = FILES.iter().flat_map(|file| file.split("-- name: "));
    let mut named = sections.filter_map(|section| section.split_once('\n'));
    let found = named.find(|(heading, _)| *heading == name);
    Ok(found.with_context(|| format!("no statement {name}"))?.1)
}

impl Session {
    pub async fn connect(url: &str, schema: &str) -> anyhow::Result<Self> {
        let client = Transport::selected()?.connect(url).await?.client;
        let session = Self {
            client,
            prepared: RefCell::default(),
        };
        // The libraries create their own database, whose default is READ COMMITTED.
        let settings = format!(
            "SET search_path = {schema}; SET default_transaction_isolation = 'read committed'"
        );
        session.script(&settings).await?;
        // PostgreSQL would cache a sequential scan while the tables are new, and keep that plan
        // until autovacuum analyses them. A server without these settings needs neither.
        let tuning = "SELECT set_config(name, 'off', false) FROM pg_settings \
                      WHERE name IN ('enable_seqscan', 'jit')";
        session.script(tuning).await?;
        Ok(session)
    }

    pub async fn script(&self, sql: &str) -> anyhow::Result<()> {
        Ok(self.client.batch_execute(sql).await?)
    }

    /// The empty query with which the library's pool tests a connection before each use.
    pub async fn ping(&self) -> anyhow::Result<()> {
        self.script(";").await
    }

    /// Runs `body` in an explicit transaction, after a ping.
    pub async fn transaction<T>(
        &self,
        body: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        self.ping().await?;
        self.script("BEGIN ISOLATION LEVEL READ COMMITTED").await?;
        match body.await {
            Ok(value) => self.script("COMMIT").await.map(|()| value),
            Err(error) => {
                // The body's error is the cause, even if the connection is lost too.
                let _ = self.script("ROLLBACK").await;
                Err(error)
            }
        }
    }

    pub async fn rows(
        &self,
        name: &'static str,
        parameters: &[Parameter<'_>],
    ) -> anyhow::Result<Vec<Row>> {
        self.query(name, parameters, 0).await
    }

    /// Runs a statement that must return exactly one row.
    pub async fn one(
        &self,
        name: &'static str,
        parameters: &[Parameter<'_>],
    ) -> anyhow::Result<Row> {
        match <[Row; 1]>::try_from(self.rows(name, parameters).await?) {
            Ok([row]) => Ok(row),
            Err(rows) => bail!("{name} returned {} rows instead of one", rows.len()),
        }
    }

    /// Runs a statement whose `IDS` stands for one parameter per id, after the other parameters.
    pub async fn rows_for_ids(
        &self,
        name: &'static str,
        parameters: &[Parameter<'_>],
        ids: &[String],
    ) -> anyhow::Result<Vec<Row>> {
        let mut all = parameters.to_vec();
        all.extend(ids.iter().map(|id| id as Parameter<'_>));
        self.query(name, &all, ids.len()).await
    }

    async fn query(
        &self,
        name: &'static str,
        parameters: &[Parameter<'_>],
        ids: usize,
    ) -> anyhow::Result<Vec<Row>> {
        let cached = self.prepared.borrow().get(&(name, ids)).cloned();
        let statement = match cached {
            Some(statement) => statement,
            None => {
                let numbers = parameters.len() - ids + 1..=parameters.len();
                let list: Vec<String> = numbers.map(|n| format!("${n}::varchar")).collect();
                let sql = text(name)?.replace("IDS", &list.join(", "));
                let statement = self.client.prepare(&sql).await.context(name)?;
                let mut prepared = self.prepared.borrow_mut();
                prepared.insert((name, ids), statement.clone());
                statement
            }
        };
        let rows = self.client.query(&statement, parameters).await;
        rows.context(name)
    }
}
