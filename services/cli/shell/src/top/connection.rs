//! One connection to any node, replaced when that node dies or stops responding.

use std::net::SocketAddr;
use std::time::Duration;

use cli_console::output::Rows;
use cli_console::query::query;
use dbos_client::{Error, Login};
use dbos_operation::db::describe;
use dbos_operation::{Failure, Result};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::Client;
use tokio_postgres::config::Host;

/// The nodes leave connections of this name out of their statistics.
const APPLICATION_NAME: &str = "dbos-top";
/// A node that works responds within its statement timeout, if only with an error.
const SETTINGS: &str = "SET statement_timeout = '4s'; SET TimeZone = 'UTC'; SET DateStyle = 'ISO'";
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub enum QueryError {
    /// The node responded with an error.
    Refused(tokio_postgres::Error),
    /// No node responded.
    Lost(Failure),
}

pub struct Connection {
    /// The node to try first is at the front.
    nodes: Vec<Login>,
    open: Option<Open>,
}

struct Open {
    client: Client,
    driver: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl Connection {
    pub fn new(urls: &[String]) -> Result<Self> {
        let parse = |url: &String| Login::parse(url).map_err(Failure::usage);
        Ok(Self {
            nodes: urls.iter().map(parse).collect::<Result<_>>()?,
            open: None,
        })
    }

    /// Adds the cluster's other nodes as fallbacks. It adds none if the cluster does not list the
    /// connected address, because the addresses then belong to another network.
    pub fn learn(&mut self, addresses: &[SocketAddr]) {
        let is_known = |nodes: &[Login], new| nodes.iter().any(|node| address(node) == Some(new));
        let Some(model) = self.nodes.first().cloned() else {
            return;
        };
        if !address(&model).is_some_and(|own| addresses.contains(&own)) {
            return;
        }
        for &new in addresses {
            if !is_known(&self.nodes, new) {
                self.nodes.push(model.at(&new.ip().to_string(), new.port()));
            }
        }
    }

    /// Runs a query. If the node is lost meanwhile, it runs the query once more on another one.
    pub async fn rows(&mut self, sql: &str) -> Result<Rows, QueryError> {
        match self.try_rows(sql).await {
            Err(QueryError::Lost(_)) if self.nodes.len() > 1 => self.try_rows(sql).await,
            result => result,
        }
    }

    async fn try_rows(&mut self, sql: &str) -> Result<Rows, QueryError> {
        let open = match self.open.take() {
            Some(open) => open,
            None => self.connect().await.map_err(QueryError::Lost)?,
        };
        let mut rows = Rows::default();
        let response = query(&open.client, sql, true, |answer| rows = answer.rows);
        let cause = match timeout(SILENCE_MAX, response).await {
            Ok(Err(error)) if error.code().is_none() || open.client.is_closed() => describe(&error),
            Ok(response) => {
                self.open = Some(open);
                return response.map(|()| rows).map_err(QueryError::Refused);
            }
            Err(_) => silence(),
        };
        self.nodes.rotate_left(1);
        let message = format!("the connection was lost: {cause}");
        Err(QueryError::Lost(Failure::new(message)))
    }

    async fn connect(&mut self) -> Result<Open> {
        let attempts = self.nodes.iter().cloned().enumerate();
        let attempts = attempts.map(|(index, login)| async move {
            match timeout(SILENCE_MAX, open(login)).await {
                Ok(opened) => opened.map(|open| (index, open)),
                Err(_) => Err(Error::environment(silence())),
            }
        });
        let connected = dbos_client::first_login(attempts.collect()).await;
        let (index, open) = connected
            .map_err(|cause| Failure::new(format!("cannot connect to any node: {cause}")))?;
        self.nodes.rotate_left(index);
        Ok(open)
    }
}

fn silence() -> String {
    format!("no answer within {SILENCE_MAX:?}")
}

async fn open(mut login: Login) -> Result<Open, Error> {
    login.config.application_name(APPLICATION_NAME);
    let (client, driver) = login.connect().await?;
    let driver = tokio::spawn(driver);
    let open = Open { client, driver };
    let set = open.client.batch_execute(SETTINGS).await;
    set.map_err(|error| Error::environment(describe(&error)))?;
    Ok(open)
}

fn address(login: &Login) -> Option<SocketAddr> {
    let config = &login.config;
    let ([Host::Tcp(host)], [port]) = (config.get_hosts(), config.get_ports()) else {
        return None;
    };
    let host = if host == "localhost" {
        "127.0.0.1"
    } else {
        host
    };
    Some(SocketAddr::new(host.parse().ok()?, *port))
}
