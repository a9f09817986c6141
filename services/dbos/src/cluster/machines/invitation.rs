//! What a machine needs to join, stored encrypted in the database for the lifetime of a token.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use dbos_client::{Error, url_encode};
use humantime::format_rfc3339_seconds;
use kernel_db::node::Durability;
use serde::{Deserialize, Serialize};
use tokio_postgres::Client;

use super::token::{ROLE_PREFIX, Token};
use crate::cluster::home::ClusterSpec;
use crate::cluster::security::{self, write_private};
use crate::db;
use crate::exit::{Failure, Result};

const IS_INSTALLED: &str = "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = 'dbos_cluster'";
const INSERT: &str = "INSERT INTO dbos_cluster.invitation VALUES ($1, $2, $3)";
const FETCH: &str = "SELECT sealed FROM dbos_cluster.invitation WHERE role_name = $1";
const NEW_TOKEN: &str = "`dbos cluster token` on a machine of the cluster prints a new one";

#[derive(Serialize, Deserialize)]
pub struct Invitation {
    pub cluster_id: String,
    pub partitions: u32,
    pub replicas: u32,
    pub durability: Durability,
    /// The authority's certificate and key, in PEM.
    pub authority: String,
}

/// Stores an invitation, and creates the role that may read it.
pub async fn create(spec: &ClusterSpec, lifetime: Duration) -> Result<Token> {
    let authority = security::authority(spec)?;
    let invitation = Invitation {
        cluster_id: spec.cluster_id.clone(),
        partitions: spec.partitions,
        replicas: spec.replicas,
        durability: spec.next_durability(),
        authority: authority.to_pem(),
    };
    let mut client = db::connect_to(&spec.target()).await?;
    withdraw(&client, false).await?;
    let token = Token::generate(authority.certificate(), lifetime)?;
    let sealed = token.seal(serde_json::to_vec(&invitation).map_err(Failure::new)?);
    let sealed = sealed.ok_or_else(|| Failure::new("cannot encrypt the invitation"))?;
    let (role, expires) = (token.role(), token.expires());
    // CREATE ROLE takes no parameters. The name and the password are generated hex digits.
    let create_role = format!(
        "CREATE ROLE {role} LOGIN PASSWORD '{}' VALID UNTIL '{}'",
        token.password(),
        format_rfc3339_seconds(expires)
    );
    let stored = async {
        let transaction = client.transaction().await?;
        transaction.batch_execute(&create_role).await?;
        let inserted = transaction
            .execute(INSERT, &[&role, &expires, &sealed])
            .await;
        inserted?;
        transaction.commit().await
    };
    stored.await.map_err(|error| db::failure(&error))?;
    Ok(token)
}

/// Removes the expired invitations, or `all`, with their roles. Returns their number. Creates the
/// tables if they are missing.
pub async fn withdraw(client: &Client, all: bool) -> Result<usize> {
    let withdrawn = async {
        if client.query(IS_INSTALLED, &[]).await?.is_empty() {
            client
                .batch_execute(include_str!("sql/install.sql"))
                .await?;
        }
        let rows = client
            .query(include_str!("sql/withdraw.sql"), &[&all])
            .await?;
        for row in &rows {
            let role: &str = row.try_get(0)?;
            let is_hex = |id: &str| id.bytes().all(|byte| byte.is_ascii_hexdigit());
            if role.strip_prefix(ROLE_PREFIX).is_some_and(is_hex) {
                let statement = format!("DROP ROLE IF EXISTS {role}");
                client.batch_execute(&statement).await?;
            }
        }
        Ok(rows.len())
    };
    withdrawn.await.map_err(|error| db::failure(&error))
}

/// Logs in with the token at one of `addresses`. `roots` receives the authority's certificate.
pub async fn fetch(token: &Token, addresses: &[SocketAddr], roots: &Path) -> Result<Invitation> {
    if token.expires() <= SystemTime::now() {
        let when = format_rfc3339_seconds(token.expires());
        return Err(Failure::new(format!("the join token expired at {when}")).hint(NEW_TOKEN));
    }
    write_private(roots, &token.authority())?;
    let (role, password) = (token.role(), token.password());
    let roots = url_encode(roots.as_os_str().as_encoded_bytes());
    let url = |address: &SocketAddr| {
        format!("postgres://{role}:{password}@{address}/dbos?sslmode=verify-ca&sslrootcert={roots}")
    };
    let urls: Vec<String> = addresses.iter().map(url).collect();
    let client = db::log_in(&urls).await;
    let client = client.map_err(|error| not_admitted(addresses, &error))?;
    let row = client.query_opt(FETCH, &[&role]).await;
    let sealed = row.and_then(|row| row.map(|row| row.try_get::<_, Vec<u8>>(0)).transpose());
    let sealed = sealed.map_err(|error| db::failure(&error))?;
    let opened = sealed.and_then(|sealed| serde_json::from_slice(&token.open(sealed)?).ok());
    opened.ok_or_else(|| {
        Failure::new("the cluster has no valid invitation for this token").hint(NEW_TOKEN)
    })
}

fn not_admitted(addresses: &[SocketAddr], error: &Error) -> Failure {
    let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    let (addresses, cause) = (addresses.join(", "), error.message());
    match error.sqlstate() {
        _ if error.is_refused_login() => Failure::new(format!(
            "the join token has been revoked, or has expired by the cluster's clock: {cause}"
        ))
        .hint(NEW_TOKEN),
        Some("08001") if cause.contains("authority") => Failure::new(format!(
            "the join token belongs to another cluster than the one at {addresses}"
        ))
        .hint(NEW_TOKEN),
        _ => Failure::new(format!("cannot connect to {addresses}: {cause}"))
            .hint("pass the address that `dbos cluster init` or `dbos cluster token` printed"),
    }
}
