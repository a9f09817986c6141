//! One user's connections to the kernel.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use dbos_client::{Error, Login, Options, Target};
use tokio::sync::OnceCell;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A session in the kernel. Clones share it.
#[derive(Clone)]
pub struct Kernel {
    target: Target,
    sql: Arc<tokio_postgres::Client>,
    client: Arc<OnceCell<dbos_client::Client>>,
    checks_unix_user: bool,
}

impl Kernel {
    /// Logs in at the first node that responds.
    pub async fn connect(target: Target) -> Result<Self> {
        let (sql, checks_unix_user) = open(&target).await?;
        Ok(Self {
            target,
            sql: Arc::new(sql),
            checks_unix_user,
            client: Arc::default(),
        })
    }

    /// True if the node has no logins, and has admitted this process for its Unix user.
    pub fn checks_unix_user(&self) -> bool {
        self.checks_unix_user
    }

    pub fn target(&self) -> &Target {
        &self.target
    }

    /// The session's connection. It does not reconnect.
    ///
    /// While a query is planned and run, the connection is in that query's read-only transaction,
    /// so a failed statement fails the query. All scans share the connection, so each must read a
    /// response to its end before it waits for anything else.
    pub fn sql(&self) -> &Arc<tokio_postgres::Client> {
        &self.sql
    }

    /// A routing client of the same user, for dbfs and migrations. It connects on first use, and
    /// is outside the transaction of [`Kernel::sql`].
    pub async fn client(&self) -> Result<&dbos_client::Client> {
        let options = Options {
            connections: 1,
            application_name: "dbos-history".into(),
            ..Options::default()
        };
        let connect = || dbos_client::Client::connect_with(&self.target, options);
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
    Ok(open(target).await?.0)
}

/// Also returns [`Kernel::checks_unix_user`].
async fn open(target: &Target) -> Result<(tokio_postgres::Client, bool)> {
    let attempts: Vec<_> = target.logins().iter().cloned().map(log_in).collect();
    let connected = dbos_client::first_login(attempts).await;
    connected.context("cannot connect to the cluster")
}

async fn log_in(mut login: Login) -> Result<(tokio_postgres::Client, bool), Error> {
    login.config.application_name("dbos-history");
    if login.config.get_user().is_none() {
        login.config.user("dbos");
    }
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, login.connect()).await;
    let silent = |_| Error::environment(format!("no response within {CONNECT_TIMEOUT:?}"));
    let (client, driver) = connected.map_err(silent)??;
    let checks_unix_user = driver.parameter(socket_owner::PARAMETER).is_some();
    tokio::spawn(driver);
    Ok((client, checks_unix_user))
}
