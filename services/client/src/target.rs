//! Where to connect.
//!
//! A target is one or more `postgres://` URLs separated by commas: nodes of one cluster, or one PostgreSQL. User, database
//! and application name come from the first URL; the others are further ways in.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use tokio_postgres::config::Host;

use crate::error::{Error, Result};
use crate::login::{Login, without_password};

/// Parsed connection strings. `Display` returns their text with any password; `Debug` omits it.
#[derive(Clone)]
pub struct Target {
    text: String,
    seeds: Vec<Login>,
}

/// One server's address, and how to log in there.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Endpoint {
    pub node_id: Option<i32>,
    /// The node serves the connection on the event loop of this partition.
    pub partition: Option<u32>,
    pub login: Login,
}

impl Target {
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_with(text, |name| std::env::var(name).ok())
    }

    /// As [`Target::parse`], with `variable` in place of the environment.
    pub fn parse_with(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let mut seeds = Vec::new();
        for url in &crate::hosts::one_url_per_host(text) {
            let login =
                Login::parse_with(url, &variable).map_err(|error| bad(text, &error.to_string()))?;
            if login.config.get_hosts().len() != 1 {
                return Err(bad(text, "each URL must name exactly one host"));
            }
            seeds.push(login);
        }
        if seeds.is_empty() {
            return Err(bad(text, "no URL"));
        }
        Ok(Self {
            text: text.to_owned(),
            seeds,
        })
    }

    /// The login of each URL. There is at least one, and each names one host.
    pub fn logins(&self) -> &[Login] {
        &self.seeds
    }

    /// The connection string of each server, in a branch. A server without branches refuses it.
    pub fn urls_in_branch(&self, branch: &str) -> Vec<String> {
        let one = |(url, login): (String, &Login)| {
            let database = login
                .config
                .get_dbname()
                .or(login.config.get_user())
                .unwrap_or("dbos");
            let name = format!("{database}@{branch}");
            if !url.contains("://") {
                return format!(
                    "{url} dbname='{}'",
                    name.replace('\\', r"\\").replace('\'', r"\'")
                );
            }
            let separator = if url.contains('?') { '&' } else { '?' };
            format!("{url}{separator}dbname={}", crate::url_encode(name))
        };
        crate::hosts::one_url_per_host(&self.text)
            .into_iter()
            .zip(&self.seeds)
            .map(one)
            .collect()
    }

    /// Sets `dbos.mount` on all connections, so that provenance events name the mount.
    pub fn for_mount(mut self, id: i64) -> Self {
        self.seeds
            .iter_mut()
            .for_each(|seed| seed.act_for_mount(id));
        self
    }

    pub(crate) fn endpoints(
        &self,
        application_name: &str,
        connect_timeout: Duration,
    ) -> Vec<Endpoint> {
        let with_defaults = |seed: &Login| {
            let mut login = seed.clone();
            let config = &mut login.config;
            if config.get_application_name().is_none() {
                config.application_name(application_name);
            }
            if config.get_user().is_none() {
                config.user("dbos");
            }
            config.connect_timeout(connect_timeout);
            Endpoint {
                node_id: None,
                partition: None,
                login,
            }
        };
        self.seeds.iter().map(with_defaults).collect()
    }
}

/// A Unix socket in a directory of this name is a worker's relay, and the only way to the cluster.
pub const RELAY_DIRECTORY: &str = "dbos-task";

impl Endpoint {
    /// The same log-in on another address, as a cluster's own table of nodes names it (`host:port`).
    ///
    /// `None` also if this endpoint is on loopback and the address is not. A node listens on one
    /// address, so the client came through a forwarded port. The address belongs to another network.
    pub fn at(&self, node_id: i32, address: &str) -> Option<Self> {
        if matches!(self.login.config.get_hosts(), [Host::Unix(path)] if path.ends_with(RELAY_DIRECTORY))
        {
            return None;
        }
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_matches(['[', ']']);
        let is_remote = |ip: IpAddr| !ip.is_loopback() && !ip.is_unspecified();
        if self.is_loopback() && host.parse().is_ok_and(is_remote) {
            return None;
        }
        let login = self.login.at(host, port.parse().ok()?);
        Some(Self {
            node_id: Some(node_id),
            partition: None,
            login,
        })
    }

    fn is_loopback(&self) -> bool {
        let Some(Host::Tcp(host)) = self.login.config.get_hosts().first() else {
            return false;
        };
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = self
            .login
            .config
            .get_ports()
            .first()
            .copied()
            .unwrap_or(5432);
        match self.login.config.get_hosts().first() {
            Some(Host::Tcp(host)) => write!(f, "{host}:{port}"),
            Some(Host::Unix(path)) => write!(f, "{}:{port}", path.display()),
            None => f.write_str("no host"),
        }
    }
}

impl FromStr for Target {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Target({:?})", without_password(&self.text))
    }
}

fn bad(text: &str, why: &str) -> Error {
    let text = without_password(text);
    Error::environment(format!("cannot understand the target {text:?}: {why}")).hint(
        "a target is postgres://user@host:port/database, or several of these separated by commas",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoints(text: &str) -> Vec<Endpoint> {
        Target::parse(text)
            .unwrap()
            .endpoints("test", Duration::from_secs(1))
    }

    #[test]
    fn several_urls_are_several_ways_in() {
        let found = endpoints("postgres://127.0.0.1:5001/dbos, postgres://127.0.0.1:5002/dbos");
        assert_eq!(
            found.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["127.0.0.1:5001", "127.0.0.1:5002"]
        );
    }

    #[test]
    fn another_node_is_reached_with_the_same_log_in() {
        let seed = &endpoints("postgres://ann:pw@127.0.0.1:5001/work")[0];
        let other = seed.at(7, "127.0.0.1:5009").unwrap();
        assert_eq!(other.to_string(), "127.0.0.1:5009");
        assert_eq!(other.login.config.get_user(), Some("ann"));
        assert_eq!(other.login.config.get_dbname(), Some("work"));
        assert!(seed.at(7, "no port").is_none());
    }

    #[test]
    fn a_forwarded_port_leads_to_no_address_behind_it() {
        let leads_there = |host| {
            let seed = &endpoints(&format!("postgres://{host}:6440/dbos"))[0];
            seed.at(2, "10.0.1.2:5440").is_some()
        };
        let hosts = ["127.0.0.1", "[::1]", "localhost", "10.0.1.1", "db1"];
        assert_eq!(hosts.map(leads_there), [false, false, false, true, true]);
    }

    #[test]
    fn nonsense_is_an_error_with_a_hint() {
        for text in ["", " , ", "postgres://a:99999999/x", "what is this"] {
            assert!(
                Target::parse(text).unwrap_err().get_hint().is_some(),
                "{text}"
            );
        }
    }
}
