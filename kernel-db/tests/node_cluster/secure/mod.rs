//! Clusters with `tls_dir`.

mod clients;
mod expiry;
mod logins;
mod peers;
mod purge;
mod saslprep;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use kernel_db::node::Durability;
use testkit::tls::{Authority, Credential, install};
use tokio_postgres::{Client, Error};

use crate::cluster::{Cluster, PATIENCE, eventually};

struct Secure {
    cluster: Cluster,
    authority: Authority,
}

impl Secure {
    /// Each node has two event loops, so that TLS connections move between them.
    fn prepare(nodes: usize) -> Self {
        let cluster = Cluster::prepare_steady(nodes, 2, nodes as u32, Durability::Memory);
        let secure = Self {
            cluster: cluster.configured(|config| {
                config.tls_dir = format!("tls-{}", config.node_id).into();
                config.cluster_id = "5ec0".repeat(8);
                config.cores = 2;
            }),
            authority: Authority::generate(),
        };
        for id in secure.cluster.configs().ids() {
            let authority = &secure.authority;
            install(&secure.tls_dir(id), &authority.pem(), &authority.node());
        }
        secure
    }

    /// With the superuser's connection to node 1, which has run `setup`.
    async fn start(nodes: usize, setup: &str) -> (Self, Client) {
        let mut secure = Self::prepare(nodes);
        secure.cluster.spawn_all();
        let admin = secure.admin(1).await;
        secure.cluster.ready(&admin).await;
        admin.batch_execute(setup).await.unwrap();
        (secure, admin)
    }

    fn tls_dir(&self, node: u64) -> PathBuf {
        self.cluster.dir().join(format!("tls-{node}"))
    }

    /// `more` may override the other parameters.
    fn url(&self, node: u64, more: &str) -> String {
        let port = self.cluster.address(node).port();
        format!("host=127.0.0.1 port={port} dbname=dbos sslmode=require {more}")
    }

    async fn login(
        &self,
        node: u64,
        more: &str,
        own: Option<&Credential>,
    ) -> Result<Client, Error> {
        self.authority.try_connect(&self.url(node, more), own).await
    }

    /// Connects as `dbos` as soon as the node accepts the authority.
    async fn admin(&self, node: u64) -> Client {
        let (own, deadline) = (self.authority.user("dbos"), Instant::now() + PATIENCE);
        loop {
            match self.login(node, "user=dbos", Some(&own)).await {
                Ok(client) => return client,
                Err(error) if Instant::now() > deadline => {
                    panic!("{error:?}\n{}", self.cluster.logs())
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    }
}

/// The SQLSTATE and the message of a login that must fail.
#[track_caller]
fn refusal(login: Result<Client, Error>) -> String {
    let error = login.expect_err("the login succeeded");
    let error = error.as_db_error().unwrap_or_else(|| panic!("{error:?}"));
    format!("{} {}", error.code().code(), error.message())
}

/// Waits for a row of the audit table.
async fn assert_audited(admin: &Client, event: &str, user: &str, detail: &str) {
    let rows = "SELECT string_agg(concat_ws('|', event, user_name, detail), E'\\n')
                FROM pg_catalog.dbos_audit WHERE client LIKE '127.0.0.1:%'";
    let wanted = format!("{event}|{user}|{detail}");
    eventually(admin, rows, |rows| rows.lines().any(|row| row == wanted)).await;
}
