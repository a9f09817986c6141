//! The parameters of libpq that this client can honour only with some values.
//!
//! It refuses the other values. Ignoring one would connect to another server, or with less
//! protection, than the user has asked for.

use super::keywords::variable_of;
use super::parameters::Parameters;
use super::tls::{Mode, Tls};
use crate::error::{Error, Result};

const KEYS: [&str; 12] = [
    "client_encoding",
    "gssencmode",
    "passfile",
    "replication",
    "require_auth",
    "requirepeer",
    "service",
    "ssl_max_protocol_version",
    "ssl_min_protocol_version",
    "sslcertmode",
    "sslcrl",
    "sslcrldir",
];

/// `given` has the parameters of the connection string, and `all` also those of the variables.
pub fn check(all: &Parameters, given: &Parameters, tls: &Tls) -> Result<()> {
    let hosts = all.list("host");
    let is_unix = hosts
        .iter()
        .any(|host| host.as_encoded_bytes().starts_with(b"/"));
    let may_encrypt = tls.mode != Mode::Disable;
    for key in KEYS {
        let Some(value) = all.text(key)? else {
            continue;
        };
        let is_met = match (key, value) {
            ("client_encoding", name) => is_utf8(name),
            ("gssencmode", "disable" | "prefer") => true,
            ("replication", "0" | "off" | "false" | "no") => true,
            ("requirepeer", _) => !is_unix,
            ("ssl_max_protocol_version", "TLSv1.3") => true,
            ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2") => true,
            ("ssl_max_protocol_version" | "ssl_min_protocol_version", _) => !may_encrypt,
            ("sslcertmode", "allow") => true,
            ("sslcertmode", "disable") => tls.certificate.is_none(),
            // libpq reads revocation lists only if it checks the server's certificate.
            ("sslcrl" | "sslcrldir", _) if given.get(key).is_none() => {
                !may_encrypt || tls.roots.is_none()
            }
            _ => false,
        };
        if !is_met {
            let remedy = match variable_of(key).filter(|_| given.get(key).is_none()) {
                Some(variable) => format!("unset {variable}"),
                None => "remove it from the connection string".to_owned(),
            };
            return Err(Error::environment(format!(
                "{key}={value} is not supported: {remedy}"
            )));
        }
    }
    Ok(())
}

/// True if a client that speaks UTF-8 satisfies the `client_encoding` of this name.
fn is_utf8(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['-', '_'], "");
    ["utf8", "unicode", "auto"].contains(&name.as_str())
}
