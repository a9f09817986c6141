//! What a machine needs to join, stored encrypted in the database for the lifetime of a token.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use dbos_client::{Error, url_encode};
use dbos_operation::{Failure, Result, db};
use humantime::format_rfc3339_seconds;
use kernel_api::Durability;
use kernel_api::records::is_join_role;
use serde::{Deserialize, Serialize};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::token::Token;
use crate::home::ClusterSpec;
use crate::security::{self, write_private};

const TABLES: &str = "SELECT 1 FROM pg_catalog.pg_tables \
    WHERE schemaname = 'dbos_cluster' AND tablename IN ('invitation', 'machine')";
const ROLES: &str = "SELECT rolname::text FROM pg_catalog.pg_roles";
const INVITED: &str = "SELECT role_name FROM dbos_cluster.invitation";
const MAY_CONNECT: &str = "SELECT has_database_privilege('public', 'dbos', 'CONNECT')";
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
    let may_connect: bool = client.query_one(MAY_CONNECT, &[]).await?.try_get(0)?;
    let transaction = client.transaction().await?;
    transaction.batch_execute(&create_role).await?;
    if !may_connect {
        let grant = format!("GRANT CONNECT ON DATABASE dbos TO {role}");
        transaction.batch_execute(&grant).await?;
    }
    transaction
        .execute(INSERT, &[&role, &expires, &sealed])
        .await?;
    transaction.commit().await?;
    Ok(token)
}

/// Creates the tables if they are missing. A restore drops them.
pub async fn install(client: &Client) -> Result<()> {
    if client.query(TABLES, &[]).await?.len() < 2 {
        let script = include_str!("sql/install.sql");
        client.batch_execute(script).await?;
    }
    Ok(())
}

/// Removes the expired invitations, or `all`, and returns their number. It also drops every token's
/// role that has no invitation, such as one that an interrupted command has left.
pub async fn withdraw(client: &Client, all: bool) -> Result<u64> {
    install(client).await?;
    let names = async |sql: &str| -> Result<Vec<String>, tokio_postgres::Error> {
        let rows = client.query(sql, &[]).await?;
        rows.iter().map(|row| row.try_get(0)).collect()
    };
    let delete = include_str!("sql/withdraw.sql");
    let count = client.execute(delete, &[&all]).await?;
    // In this order, because another machine may add a role with its invitation meanwhile.
    let (roles, invited) = (names(ROLES).await?, names(INVITED).await?);
    let is_stale = |role: &&String| is_join_role(role) && !invited.contains(role);
    for role in roles.iter().filter(is_stale) {
        drop_role(client, role).await?;
    }
    Ok(count)
}

/// Disables the role instead if somebody has made other objects depend on it.
async fn drop_role(client: &Client, role: &str) -> Result<(), tokio_postgres::Error> {
    let attempts = [
        format!("DROP ROLE IF EXISTS {role}"),
        format!("REVOKE CONNECT ON DATABASE dbos FROM {role}; DROP ROLE {role}"),
    ];
    for statements in attempts {
        match client.batch_execute(&statements).await {
            Err(error) if error.code() == Some(&SqlState::DEPENDENT_OBJECTS_STILL_EXIST) => {}
            result => return result,
        }
    }
    let disable = format!("ALTER ROLE {role} NOLOGIN");
    client.batch_execute(&disable).await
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
    let row = client.query_opt(FETCH, &[&role]).await?;
    let sealed: Option<Vec<u8>> = row.map(|row| row.try_get(0)).transpose()?;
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
        Some(sqlstate::SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION)
            if cause.contains("authority") =>
        {
            Failure::new(format!(
                "the join token belongs to another cluster than the one at {addresses}"
            ))
            .hint(NEW_TOKEN)
        }
        _ => Failure::new(format!("cannot connect to {addresses}: {cause}"))
            .hint("pass the address that `dbos cluster init` or `dbos cluster token` printed"),
    }
}
