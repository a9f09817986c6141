//! An application's database on a cluster or on PostgreSQL, with one open connection.

use anyhow::{Context, ensure};
use bench::peers::NotInstalled;
use dbos_client::{Transport, with_parameters};
use tokio::runtime::Runtime;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::error::SqlState;

use crate::pgbench;
use crate::systems::{System, Systems};

/// Where a cluster puts the tables of a new database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// In the database's home partition. PostgreSQL has only this layout.
    Default,
    /// Over all partitions.
    Spread,
}

pub struct Database {
    system: System,
    url: String,
    client: tokio_postgres::Client,
    runtime: Runtime,
}

impl Database {
    /// The database that the system starts with, at its first node.
    pub fn initial(systems: &mut Systems, system: &System) -> anyhow::Result<Self> {
        let url = systems.target(system)?.urls.first().context("no URL")?;
        Self::connect(system.clone(), url.clone())
    }

    fn connect(system: System, url: String) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let client = runtime.block_on(Transport::Auto.connect(&url))?.client;
        Ok(Self {
            system,
            url,
            client,
            runtime,
        })
    }

    /// Opens another database of the same server. Creates it if it does not exist.
    pub fn open(&self, name: &str, layout: Layout) -> anyhow::Result<Self> {
        let count = format!("SELECT count(*) FROM pg_database WHERE datname = '{name}'");
        if self.number(&count)? == 0 {
            self.create(name, layout)?;
        }
        let url = with_parameters(&self.url, &[("dbname", name)]);
        Self::connect(self.system.clone(), url)
    }

    /// For libpq's programs.
    pub fn socket_url(&self) -> String {
        pgbench::socket_url(&self.system, &self.url)
    }

    fn create(&self, name: &str, layout: Layout) -> anyhow::Result<()> {
        if layout == Layout::Spread {
            self.require_layouts()?;
        }
        self.run(&format!("CREATE DATABASE {name}"))?;
        if layout == Layout::Spread {
            self.run(&format!("ALTER DATABASE {name} SET dbos.layout = spread"))?;
        }
        Ok(())
    }

    /// The binary of `--base` or `--dbos` may lack the setting. That is no failed run.
    fn require_layouts(&self) -> anyhow::Result<()> {
        let shown = self.client.simple_query("SHOW dbos.layout");
        match self.runtime.block_on(shown) {
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_OBJECT) => {
                Err(NotInstalled("this binary has no setting dbos.layout".into()).into())
            }
            result => Ok(result.map(drop)?),
        }
    }

    /// Runs one statement, and returns the first column of its rows.
    pub fn run(&self, statement: &str) -> anyhow::Result<Vec<String>> {
        let messages = self.runtime.block_on(self.client.simple_query(statement));
        let first_column = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or_default().to_owned()),
            _ => None,
        };
        let messages = messages.with_context(|| statement.to_owned())?;
        Ok(messages.iter().filter_map(first_column).collect())
    }

    /// Sends each statement of a file separately.
    pub fn run_each(&self, script: &str) -> anyhow::Result<()> {
        let mut statements = script.split_terminator(";\n");
        statements.try_for_each(|statement| self.run(statement).map(drop))
    }

    pub fn number(&self, query: &str) -> anyhow::Result<u64> {
        let number = self.run(query)?.concat().parse();
        number.with_context(|| format!("no number: {query}"))
    }

    pub fn is_true(&self, query: &str) -> anyhow::Result<bool> {
        Ok(self.run(query)? == ["t"])
    }

    pub fn expect_true(&self, query: &str) -> anyhow::Result<()> {
        ensure!(self.is_true(query)?, "wrong result: not true: {query}");
        Ok(())
    }
}
