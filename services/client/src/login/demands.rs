//! The parameters of libpq that demand security, apart from `sslmode` and the certificates.
//!
//! Each is honoured or refused. Ignoring one would connect with less protection than the user has
//! asked for.

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, Host};

use super::tls::{Mode, Tls};
use crate::error::{Error, Result};

/// Each parameter with its environment variable.
pub const PARAMETERS: [(&str, &str); 8] = [
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
];

/// `&parameter=` for each such variable that is set. A URL that ends in this is not affected by
/// demands that are meant for other servers.
pub fn without_inherited_demands() -> String {
    let is_set = |(_, variable): &&(&str, &str)| std::env::var_os(variable).is_some();
    let parameters = PARAMETERS.iter().filter(is_set);
    parameters.flat_map(|(key, _)| ["&", *key, "="]).collect()
}

/// Applies the parameters in `given`, and the variables of those that it lacks.
pub fn apply(
    config: &mut Config,
    tls: &Tls,
    given: &[(String, String)],
    variable: impl Fn(&str) -> Option<String>,
) -> Result<()> {
    let is_unix = config
        .get_hosts()
        .iter()
        .any(|host| matches!(host, Host::Unix(_)));
    let may_encrypt = tls.mode != Mode::Disable;
    for (key, name) in PARAMETERS {
        let in_text = given.iter().rev().find(|(given, _)| given == key);
        let value = in_text.map(|(_, value)| value.clone());
        let value = value.or_else(|| variable(name)).unwrap_or_default();
        let is_met = match (key, value.as_str()) {
            (_, "") | ("channel_binding", "prefer") | ("gssencmode", "disable" | "prefer") => true,
            ("channel_binding", "disable") => {
                config.channel_binding(ChannelBinding::Disable);
                true
            }
            ("channel_binding", "require") => {
                config.channel_binding(ChannelBinding::Require);
                true
            }
            ("requirepeer", _) => !is_unix,
            ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2") => true,
            ("ssl_min_protocol_version", _) => !may_encrypt,
            ("sslcertmode", "allow") => true,
            ("sslcertmode", "disable") => tls.certificate.is_none(),
            // libpq reads revocation lists only if it checks the server's certificate.
            ("sslcrl" | "sslcrldir", _) if in_text.is_none() => !may_encrypt || tls.roots.is_none(),
            _ => false,
        };
        if !is_met {
            return Err(Error::environment(format!(
                "{key}={value} is not supported: remove it from the connection string, or unset {name}"
            )));
        }
    }
    Ok(())
}
