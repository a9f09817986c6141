//! One user's connections to the kernel.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use dbos_client::{Error, Login, Options, Target};
use tokio::sync::OnceCell;

pub const APPLICATION_NAME: &str = "dbos-history";
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A session in the kernel. Clones share it.
#[derive(Clone)]
pub struct Kernel {
    /// `None` for a client of the port, whose credentials the service does not have.
    target: Option<Target>,
    sql: Arc<tokio_postgres::Client>,
    client: Arc<OnceCell<dbos_client::Client>>,
}

impl Kernel {
    /// Logs in at the first node that responds.
    pub async fn connect(target: Target) -> Result<Self> {
        Ok(Self {
            sql: Arc::new(connect(&target).await?),
            target: Some(target),
            client: Arc::default(),
        })
    }

    /// A session on which a client of the port has logged in. It has no [`Kernel::client`].
    pub fn relayed(sql: tokio_postgres::Client) -> Self {
        Self {
            target: None,
            sql: Arc::new(sql),
            client: Arc::default(),
        }
    }

    /// The session's connection. It does not reconnect.
    ///
    /// While a query is planned and run, the connection is in that query's read-only transaction,
    /// so a failed statement fails the query. All scans share the connection, so each must read a
    /// response to its end before it waits for anything else.
    pub fn sql(&self) -> &Arc<tokio_postgres::Client> {
        &self.sql
    }

    /// What logs the same user in again. A client of the port may have none.
    pub fn login(&self) -> Option<Target> {
        self.target.clone()
    }

    /// A routing client of the same user, for dbfs and migrations. It connects on first use, and
    /// is outside the transaction of [`Kernel::sql`].
    pub async fn client(&self) -> Result<&dbos_client::Client> {
        let options = Options {
            connections: 1,
            application_name: APPLICATION_NAME.into(),
            ..Options::default()
        };
        let target = self.target.as_ref();
        let target = target.context("a session of the port has only one connection")?;
        let connect = || async {
            dbos_client::Client::connect_with(&target.clone().for_service(), options).await
        };
        Ok(self.client.get_or_try_init(connect).await?)
    }
}

impl fmt::Debug for Kernel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Kernel").finish_non_exhaustive()
    }
}

/// Opens a connection that is not shared, at the first node that responds.
pub async fn connect(target: &Target) -> Result<tokio_postgres::Client> {
    let attempts: Vec<_> = target.logins().iter().cloned().map(log_in).collect();
    let connected = dbos_client::first_login(attempts).await;
    connected.context("cannot connect to the cluster")
}

async fn log_in(mut login: Login) -> Result<tokio_postgres::Client, Error> {
    login.config.application_name(APPLICATION_NAME);
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, login.connect()).await;
    let silent = |_| Error::environment(format!("no response within {CONNECT_TIMEOUT:?}"));
    let (client, driver) = connected.map_err(silent)??;
    tokio::spawn(driver);
    Ok(client)
}
