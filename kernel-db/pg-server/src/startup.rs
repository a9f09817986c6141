//! Turns a startup message into a connection's session, partition and settings.

use bytes::BytesMut;
use pg_wire::startup::{self as wire, Encryption};
use pgwire::messages::startup::NegotiateProtocolVersion;
use tokio::io::{AsyncRead, AsyncWrite};

use super::backend::{Login, Method, Notice};
use super::commands::parse_request;
use super::dispatch::{PARTITION, invalid_partition};
use super::errors::from_wire;
use super::settings::Settings;
use crate::settings::{REQUEST, SESSION};
use kernel_base::error::Result;
use kernel_sql_types::errors::invalid_setting;
use kernel_sql_types::settings::is_identity;

pub type Opened = wire::Opened<Hello>;

/// What a client that starts asks for.
#[derive(Default)]
pub struct Hello {
    pub relay: Option<String>,
    pub confinement: Option<String>,
    pub branches: Vec<String>,
    pub user: String,
    pub database: String,
    pub session: Option<u128>,
    pub next_request: u64,
    /// The partition whose event loop is to serve the connection.
    pub partition: Option<u32>,
    pub settings: Settings,
    /// Settings that were refused but do not keep the client out.
    pub warnings: Vec<Notice>,
    /// Speaks 3.2: cancel keys may be longer than four bytes.
    pub long_keys: bool,
    /// Sent before anything else: negotiation of version and options.
    pub negotiate: Option<NegotiateProtocolVersion>,
    /// How the client proves its user's name, on a secure node.
    pub method: Option<Method>,
}

impl Hello {
    pub fn login(&self, client: &str) -> Login {
        let identity = self
            .settings
            .values()
            .iter()
            .filter(|(name, _)| is_identity(name));
        Login {
            user: self.user.clone(),
            database: self.database.clone(),
            client: client.to_owned(),
            method: self.method,
            relay: self.relay.clone(),
            confinement: self.confinement.clone(),
            branches: self.branches.clone(),
            identity: identity
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        }
    }
}

/// As [`wire::open`], and checks the settings of the startup message.
pub async fn open(
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    input: &mut BytesMut,
    encryption: Encryption,
) -> Result<Opened> {
    let opened = wire::open(socket, input, encryption).await;
    opened.map_err(from_wire)?.try_map(hello)
}

fn hello(given: wire::Hello) -> Result<Hello> {
    let mut hello = Hello {
        database: given.database.unwrap_or_else(|| given.user.clone()),
        user: given.user,
        next_request: 1,
        long_keys: given.long_keys,
        negotiate: given.negotiate,
        ..Hello::default()
    };
    for (name, value) in given.options.iter().chain(&given.parameters) {
        option(&mut hello, name, value)?;
    }
    Ok(hello)
}

fn option(hello: &mut Hello, name: &str, value: &str) -> Result<()> {
    match name {
        SESSION => hello.session = Some(parse_session(value)?),
        PARTITION => hello.partition = Some(value.parse().map_err(|_| invalid_partition(value))?),
        REQUEST => hello.next_request = parse_request(value)?,
        name if name.eq_ignore_ascii_case(kernel_base::branch::BRANCH) => {
            hello.branches.push(value.into())
        }
        // The first value stays, so a relay can put its own before those of its client.
        "dbos.relay" => drop(hello.relay.get_or_insert_with(|| value.into())),
        kernel_base::context::CONFINED => {
            hello.confinement.get_or_insert_with(|| value.into());
        }
        kernel_base::context::LOGIN_JOB => hello.settings.inherit(name.into(), value.into()),
        name => {
            if let Err(error) = hello.settings.start(name, value) {
                // Clients send their locale's encoding unasked; they are told what holds instead.
                if error.sqlstate() != sqlstate::FEATURE_NOT_SUPPORTED {
                    return Err(error);
                }
                hello.warnings.push(Notice::warning_of(&error));
            }
        }
    }
    Ok(())
}

pub(crate) fn parse_session(value: &str) -> Result<u128> {
    let hex = value.len() == 32 && value.bytes().all(|b| b.is_ascii_hexdigit());
    let parsed = hex.then(|| u128::from_str_radix(value, 16).ok()).flatten();
    parsed.ok_or_else(|| invalid_setting(SESSION, value).hint("use 32 hex digits"))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn greet(pairs: &[(&str, &str)]) -> Result<Box<Hello>> {
        let packet = testkit::raw::startup(3 << 16, pairs);
        let mut socket = tokio::io::join(&packet[..], tokio::io::sink());
        let mut input = BytesMut::new();
        let opening = open(&mut socket, &mut input, Encryption::Unavailable);
        match opening.now_or_never().unwrap()? {
            Opened::Hello(hello) => Ok(hello),
            _ => panic!("no startup message"),
        }
    }

    #[test]
    fn session_and_settings_come_from_the_options() {
        let options = "-c dbos.session=000000000000000000000000000000ff -c dbos.request=7 --statement-timeout=5s -capplication_name=a\\ b";
        let hello = greet(&[("user", "u"), ("options", options)]).unwrap();
        assert_eq!(
            (hello.session, hello.next_request, hello.database.as_str()),
            (Some(255), 7, "u")
        );
        assert_eq!(hello.settings.get("statement_timeout").unwrap(), "5000");
        assert_eq!(hello.settings.get("application_name").unwrap(), "a b");
        assert!(hello.negotiate.is_none());
    }

    #[test]
    fn a_locale_the_server_does_not_have_is_only_a_warning() {
        let pairs = [
            ("user", "u"),
            ("client_encoding", "SQL_ASCII"),
            ("TimeZone", "Europe/Berlin"),
        ];
        let hello = greet(&pairs).unwrap();
        assert_eq!(hello.warnings.len(), 1);
        assert_eq!(hello.settings.get("TimeZone").unwrap(), "Europe/Berlin");
    }

    #[test]
    fn a_wrong_setting_is_refused() {
        for (pair, state) in [
            (("options", "-c dbos.session=xyz"), "22023"),
            (("options", "-c dbos.request=0"), "22023"),
            (("no_such", "1"), "42704"),
        ] {
            let refused = greet(&[("user", "u"), pair]).err().unwrap();
            assert_eq!(refused.sqlstate(), state, "{pair:?}");
        }
    }
}
