//! One connection to any node, replaced when that node dies or stops responding.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cli_console::output::Rows;
use cli_console::query::query;
use dbos_client::{Error, Login};
use dbos_operation::db::describe;
use dbos_operation::session::{self, Connector, Fault, Session, Socket};
use dbos_operation::{Failure, Result};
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

pub struct Connection(Session<Nodes>);

/// The node to try first is at the front.
struct Nodes(Vec<Login>);

struct Open {
    client: Client,
    _socket: Socket,
}

impl Connection {
    pub fn new(urls: &[String]) -> Result<Self> {
        let parse = |url: &String| {
            Login::parse(url)
                .map(Login::for_service)
                .map_err(Failure::usage)
        };
        let nodes = urls.iter().map(parse).collect::<Result<_>>()?;
        Ok(Self(Session::new(Nodes(nodes))))
    }

    /// Adds the cluster's other nodes as fallbacks. It adds none if the cluster does not list the
    /// connected address, because the addresses then belong to another network.
    pub fn learn(&mut self, addresses: &[SocketAddr]) {
        let Nodes(nodes) = &mut self.0.connector;
        let is_known = |nodes: &[Login], new| nodes.iter().any(|node| address(node) == Some(new));
        let Some(model) = nodes.first().cloned() else {
            return;
        };
        if !address(&model).is_some_and(|connected| addresses.contains(&connected)) {
            return;
        }
        for &new in addresses {
            if !is_known(nodes, new) {
                nodes.push(model.at(&new.ip().to_string(), new.port()));
            }
        }
    }

    /// Runs a query. If the node is lost meanwhile, it runs the query once more on another one.
    pub async fn rows(&mut self, sql: &str) -> Result<Rows, QueryError> {
        let attempt = |open: Arc<Open>| async move {
            let mut rows = Rows::default();
            let response = query(&open.client, sql, true, |answer| rows = answer.rows);
            let cause = match timeout(SILENCE_MAX, response).await {
                Ok(Err(error)) if error.code().is_none() || open.client.is_closed() => {
                    describe(&error)
                }
                Ok(response) => return Ok(response.map(|()| rows)),
                Err(_) => silence(),
            };
            let message = format!("the connection was lost: {cause}");
            Err(Fault::Lost(Failure::new(message)))
        };
        let Nodes(nodes) = &self.0.connector;
        let mut pause = (nodes.len() > 1).then_some(Duration::ZERO);
        let response = self.0.run(attempt, |_| pause.take()).await;
        let response = response.map_err(QueryError::Lost)?;
        response.map_err(QueryError::Refused)
    }
}

impl Connector for Nodes {
    type Connection = Open;
    type Error = Failure;

    async fn connect(&mut self) -> Result<Open, Fault<Failure>> {
        let attempts = self.0.iter().cloned().enumerate();
        let attempts = attempts.map(|(index, login)| async move {
            match timeout(SILENCE_MAX, open(login)).await {
                Ok(opened) => opened.map(|open| (index, open)),
                Err(_) => Err(Error::environment(silence())),
            }
        });
        let connected = dbos_client::first_login(attempts.collect()).await;
        let (index, open) = connected.map_err(|cause| {
            Fault::Lost(Failure::new(format!("cannot connect to any node: {cause}")))
        })?;
        self.0.rotate_left(index);
        Ok(open)
    }

    fn lost(&mut self, _: &Open) {
        self.0.rotate_left(1);
    }
}

fn silence() -> String {
    format!("no answer within {SILENCE_MAX:?}")
}

async fn open(mut login: Login) -> Result<Open, Error> {
    login.config.application_name(APPLICATION_NAME);
    let (client, _socket) = session::open(&login).await?;
    let set = client.batch_execute(SETTINGS).await;
    set.map_err(|error| Error::environment(describe(&error)))?;
    Ok(Open { client, _socket })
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
