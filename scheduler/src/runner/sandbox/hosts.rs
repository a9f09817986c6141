//! The hosts of `--allow-host`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A host's name or address, with one port or with all.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct AllowedHost {
    /// In lower case, and without brackets.
    pub name: String,
    pub port: Option<u16>,
}

impl AllowedHost {
    pub fn covers(&self, other: &Self) -> bool {
        self.name == other.name && self.port.is_none_or(|port| other.port == Some(port))
    }
}

impl FromStr for AllowedHost {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("{text:?} is not HOST or HOST:PORT, such as example.org:443 or [::1]:80");
        let (name, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((name, port)) => {
                let port = port.parse().ok().filter(|port| *port > 0);
                (name, Some(port.ok_or_else(invalid)?))
            }
            None => (text, None),
        };
        if let Some(address) = name.strip_circumfix('[', ']') {
            let name = address
                .parse::<Ipv6Addr>()
                .map_err(|_| invalid())?
                .to_string();
            return Ok(Self { name, port });
        }
        let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
        let is_label = |label: &str| {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            !label.is_empty() && label.bytes().all(is_plain)
        };
        if name.len() > 253 || !name.split('.').all(is_label) {
            return Err(invalid());
        }
        Ok(Self { name, port })
    }
}

impl TryFrom<String> for AllowedHost {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<AllowedHost> for String {
    fn from(host: AllowedHost) -> Self {
        host.to_string()
    }
}

impl fmt::Display for AllowedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.parse() {
            Ok(IpAddr::V6(address)) => write!(f, "[{address}]")?,
            _ => f.write_str(&self.name)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(text: &str) -> AllowedHost {
        text.parse().unwrap()
    }

    #[test]
    fn a_host_has_one_spelling() {
        assert_eq!(host("Example.ORG.:443").to_string(), "example.org:443");
        assert_eq!(host("[0::1]").to_string(), "[::1]");
        assert_eq!(host("[::1]:80").port, Some(80));
        for text in [
            "",
            "a:",
            "a:0",
            "a:65536",
            "::1",
            "*.a",
            "a b",
            "a\nb",
            "https://a",
            "a/b",
            "a..b",
        ] {
            assert!(text.parse::<AllowedHost>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_host_without_a_port_covers_all_its_ports_and_no_other_name() {
        assert!(host("a.org").covers(&host("a.org:22")));
        assert!(!host("a.org:22").covers(&host("a.org")));
        assert!(!host("a.org:22").covers(&host("a.org:23")));
        assert!(!host("a.org").covers(&host("b.a.org:22")));
    }
}
