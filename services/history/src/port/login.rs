//! The start of a connection. The kernel decides whether the client may log in.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use dbos_client::{Target, url_encode};
use pgwire::messages::response::{GssEncResponse, SslResponse};
use pgwire::messages::startup::{
    Authentication, NegotiateProtocolVersion, ParameterStatus, SecretKey, Startup,
};
use pgwire::messages::{
    PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend, ProtocolVersion,
    SslNegotiationMetaMessage,
};
use socket_owner::Owner;
use tokio_postgres::config::Host;

use super::wire::{Reader, Writer, violation};
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;
use crate::query::REPORTED;

/// URLs that say where the nodes are and how to verify them. They hold no credentials.
pub struct Nodes(Vec<String>);

impl Nodes {
    pub fn of(target: &Target) -> Result<Self> {
        let mut urls = Vec::new();
        for login in target.logins() {
            // A server may identify the client of a Unix socket by the service's Unix user.
            let [Host::Tcp(host)] = login.config.get_hosts() else {
                bail!("the port needs the TCP address of the cluster, not a Unix socket");
            };
            let port = login.config.get_ports().first().unwrap_or(&5432);
            let mode = login.required_ssl_mode().unwrap_or("prefer");
            let roots = login
                .roots()
                .map(|path| url_encode(path.as_os_str().as_encoded_bytes()));
            let (host, roots) = (url_encode(host), roots.unwrap_or_default());
            urls.push(format!(
                "postgres://{host}:{port}?sslmode={mode}&sslrootcert={roots}"
            ));
        }
        Ok(Self(urls))
    }

    async fn log_in(&self, parameters: &[(&str, &str)]) -> Result<Kernel> {
        let mut tail = String::new();
        for (name, value) in parameters {
            tail += &format!("&{name}={}", url_encode(value));
        }
        let urls: Vec<_> = self.0.iter().map(|url| format!("{url}{tail}")).collect();
        // PGPASSWORD and PGSSLCERT in the environment belong to the service.
        Kernel::connect(Target::parse_with(&urls.join(","), |_| None)?).await
    }
}

pub enum Opening {
    Session {
        kernel: Kernel,
        settings: Vec<(String, String)>,
    },
    Cancel((i32, i32)),
}

pub async fn open(reader: &mut Reader, writer: &mut Writer, nodes: &Nodes) -> Result<Opening> {
    loop {
        let refusal = match reader.receive().await? {
            Frontend::SslNegotiation(SslNegotiationMetaMessage::PostgresGss(_)) => {
                Backend::GssEncResponse(GssEncResponse::Refuse)
            }
            Frontend::SslNegotiation(_) => Backend::SslResponse(SslResponse::Refuse),
            Frontend::CancelRequest(request) => match request.secret_key {
                SecretKey::I32(secret) => return Ok(Opening::Cancel((request.pid, secret))),
                _ => bail!(violation("invalid cancel request")),
            },
            Frontend::Startup(startup) => {
                negotiate(&startup, writer)?;
                let kernel = authenticate(&startup, reader, writer, nodes).await?;
                let settings = settings(&startup.parameters)?;
                return Ok(Opening::Session { kernel, settings });
            }
            _ => bail!(violation("expected a startup message")),
        };
        writer.put(refusal)?;
        writer.flush().await?;
    }
}

/// The port speaks version 3.0 of the protocol, without extensions.
fn negotiate(startup: &Startup, writer: &mut Writer) -> Result<()> {
    let names = startup.parameters.keys();
    let extensions: Vec<_> = names
        .filter(|name| name.starts_with("_pq_."))
        .cloned()
        .collect();
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        let offer = NegotiateProtocolVersion::new(ProtocolVersion::PROTOCOL3_0.into(), extensions);
        writer.put(Backend::NegotiateProtocolVersion(offer))?;
    }
    Ok(())
}

/// Asks for a password only if the kernel does. The port needs it in clear text, because it must
/// itself prove it to the kernel.
async fn authenticate(
    startup: &Startup,
    reader: &mut Reader,
    writer: &mut Writer,
    nodes: &Nodes,
) -> Result<Kernel> {
    let given = |name| {
        startup
            .parameters
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    };
    let user = (
        "user",
        given("user").ok_or_else(|| violation("the startup message names no user"))?,
    );
    let database = ("dbname", given("database").unwrap_or("dbos"));
    match nodes.log_in(&[user, database]).await {
        Err(error)
            if SqlError::of(&error).state == SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {}
        decided => return decided,
    }
    writer.put(Backend::Authentication(Authentication::CleartextPassword))?;
    writer.flush().await?;
    let Frontend::PasswordMessageFamily(response) = reader.receive().await? else {
        bail!(violation("expected a password"));
    };
    let password = response.into_password()?.password;
    nodes
        .log_in(&[user, database, ("password", &password)])
        .await
}

/// A node without logins sees only the service's Unix user, so the port checks the client's.
pub fn check_unix_user(kernel: &Kernel, client: Option<Owner>) -> Result<()> {
    if !kernel.checks_unix_user() || client.is_some_and(|client| client.is_own_or_root()) {
        return Ok(());
    }
    let who = client.map_or("an unknown Unix user".into(), |client| {
        format!("Unix user {}", client.uid)
    });
    let message = format!("{who} may not connect: the cluster has no logins");
    let error = SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message);
    bail!(error.hint(
        "connect as the service's Unix user, or start the cluster with --secure or --allow-local-users"
    ))
}

/// The settings of a startup message. Drivers send their locale's encoding and time zone unasked.
/// Those are left out, and [`greet`] reports the actual values.
fn settings(parameters: &BTreeMap<String, String>) -> Result<Vec<(String, String)>> {
    let mut settings = options(parameters.get("options").map_or("", String::as_str))?;
    for (name, value) in parameters {
        let is_reported = REPORTED
            .iter()
            .any(|(known, _)| known.eq_ignore_ascii_case(name));
        let is_protocol =
            ["user", "database", "options"].contains(&name.as_str()) || name.starts_with("_pq_.");
        if !is_reported && !is_protocol {
            settings.push((name.clone(), value.clone()));
        }
    }
    Ok(settings)
}

/// Parses `-c name=value` and `--name=value`. A backslash escapes the next character.
fn options(text: &str) -> Result<Vec<(String, String)>> {
    let (mut words, mut word, mut characters) = (Vec::new(), String::new(), text.chars());
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            _ if character.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    let assignments = words
        .iter()
        .map(|word| word.trim_start_matches("-c").trim_start_matches("--"));
    let parse = |assignment: &str| match assignment.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => bail!(violation(format!(
            "the option \"{assignment}\" is not -c name=value"
        ))),
    };
    assignments
        .filter(|word| !word.is_empty())
        .map(parse)
        .collect()
}

pub fn greet(writer: &mut Writer) -> Result<()> {
    writer.put(Backend::Authentication(Authentication::Ok))?;
    for (name, value) in REPORTED {
        writer.put(Backend::ParameterStatus(ParameterStatus::new(
            name.into(),
            value.into(),
        )))?;
    }
    Ok(())
}
