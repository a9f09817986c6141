//! libpq's parameters, and the environment variables that supply their defaults.

use std::process::Command;

use super::parameters::Parameters;
use crate::error::{Error, Result};

/// They say where a connection leads, and as whom.
const SERVER: [(&str, &str); 5] = [
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("dbname", "PGDATABASE"),
];

/// They ask something of the server. A user who sets such a variable has another server in mind
/// than a local cluster.
const DEMANDS: [(&str, &str); 12] = [
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("service", "PGSERVICE"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];

const OTHERS: [(&str, &str); 11] = [
    ("application_name", "PGAPPNAME"),
    ("client_encoding", "PGCLIENTENCODING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("options", crate::attribution::VARIABLE),
    ("password", "PGPASSWORD"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslsni", "PGSSLSNI"),
];

/// The last five have no effect without GSSAPI, TLS compression and encrypted keys.
const WITHOUT_VARIABLE: [&str; 13] = [
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "passfile",
    "replication",
    "tcp_user_timeout",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "sslcompression",
    "sslpassword",
];

/// Each server setting that has a variable of its own, with that variable.
pub const SETTINGS: [(&str, &str); 3] = [
    ("datestyle", "PGDATESTYLE"),
    ("timezone", "PGTZ"),
    ("geqo", "PGGEQO"),
];

/// If it starts with 1, `sslmode` defaults to `require`.
pub const REQUIRE_SSL: &str = "PGREQUIRESSL";

fn with_variables() -> impl Iterator<Item = (&'static str, &'static str)> {
    SERVER.into_iter().chain(DEMANDS).chain(OTHERS)
}

/// `None` if libpq has no such parameter.
pub fn find(key: &str) -> Option<&'static str> {
    let mut keys = with_variables().map(|(key, _)| key).chain(WITHOUT_VARIABLE);
    keys.find(|known| *known == key)
}

pub fn variable_of(key: &str) -> Option<&'static str> {
    let found = with_variables().find(|(known, _)| *known == key);
    found.map(|(_, variable)| variable)
}

/// `&parameter=` for each variable that is set and would redirect or refuse a connection. A
/// complete URL that ends in this is not affected by variables that are meant for other servers.
pub fn without_inherited_demands() -> String {
    let address = SERVER.iter().filter(|(key, _)| *key == "hostaddr");
    let is_set = |(_, variable): &&(&str, &str)| std::env::var_os(variable).is_some();
    let parameters = address.chain(&DEMANDS).filter(is_set);
    parameters.flat_map(|(key, _)| ["&", *key, "="]).collect()
}

/// Keeps this shell's connection settings, job and branch from a process that outlives it.
pub fn remove_connection_variables(command: &mut Command) {
    for (_, variable) in with_variables().chain(SETTINGS) {
        command.env_remove(variable);
    }
    command.env_remove(REQUIRE_SSL);
}

impl Parameters {
    /// Completes the address, the user and the database as libpq does.
    pub(crate) fn add_server_defaults(
        &mut self,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<()> {
        self.add_variables(SERVER.into_iter(), variable);
        if self.filled("user").is_none() {
            let unknown = |_| Error::environment("it names no user, and the Unix user has no name");
            self.set("user", whoami::username().map_err(unknown)?);
        }
        if self.filled("dbname").is_none() {
            let user = self.get("user").unwrap_or_default().to_owned();
            self.set("dbname", user);
        }
        Ok(())
    }

    /// Completes all parameters as libpq does.
    pub(super) fn add_defaults(&mut self, variable: &dyn Fn(&str) -> Option<String>) -> Result<()> {
        self.add_variables(with_variables(), variable);
        self.add_server_defaults(variable)
    }

    fn add_variables(
        &mut self,
        keywords: impl Iterator<Item = (&'static str, &'static str)>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) {
        for (key, name) in keywords {
            if let Some(value) = variable(name).filter(|_| self.get(key).is_none()) {
                self.set(key, value);
            }
        }
    }
}
