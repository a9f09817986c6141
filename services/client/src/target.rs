//! Where to connect.
//!
//! A target is one or more `postgres://` URLs separated by commas: nodes of one cluster, or one
//! PostgreSQL. A URL may name several hosts as in libpq: `postgres://ann@one:5432,two:5432/work`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use tokio_postgres::config::Host;

use crate::error::{Error, Result};
use crate::login::{Login, Parameters, scheme_of, whole_urls, without_password};

/// Parsed connection strings. `Display` returns their text with any password; `Debug` omits it.
#[derive(Clone)]
pub struct Target {
    text: String,
    /// The connection string of each seed.
    urls: Vec<Parameters>,
    seeds: Vec<Login>,
}

/// One server's address, and how to log in there.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Endpoint {
    pub node_id: Option<i32>,
    /// The node serves the connection on the event loop of this partition.
    pub partition: Option<u32>,
    /// The statements of a session take effect in the order sent, also in different partitions.
    pub keeps_order: bool,
    pub login: Login,
}

impl Target {
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_with(text, |name| std::env::var(name).ok())
    }

    /// As [`Target::parse`], with `variable` in place of the environment.
    pub fn parse_with(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let bad = |error: Error| bad(text, &error.to_string());
        let mut urls = Vec::new();
        for url in whole_urls(text) {
            urls.extend(one_per_host(url, &variable).map_err(bad)?);
        }
        let seeds = urls.iter().map(|url| Login::of(url, &variable));
        let seeds = seeds.collect::<Result<_>>().map_err(bad)?;
        Ok(Self {
            text: text.to_owned(),
            urls,
            seeds,
        })
    }

    /// The login of each URL. There is at least one, and each names one host.
    pub fn logins(&self) -> &[Login] {
        &self.seeds
    }

    /// The URL of each server. It names the address, the user and the database, so it leads to the
    /// same place under other variables.
    pub fn urls(&self) -> Vec<String> {
        self.urls.iter().map(ToString::to_string).collect()
    }

    /// The URL of each server, in a branch. A server without branches refuses it.
    pub fn urls_in_branch(&self, branch: &str) -> Vec<String> {
        let in_branch = |url: &Parameters| {
            let mut name = url.get("dbname").unwrap_or_default().to_owned();
            name.push(format!("@{branch}"));
            let mut url = url.clone();
            url.set("dbname", name);
            url.to_string()
        };
        self.urls.iter().map(in_branch).collect()
    }

    /// Applies [`Login::for_command`] to all connections.
    #[must_use]
    pub fn for_command(mut self) -> Self {
        self.seeds = self.seeds.into_iter().map(Login::for_command).collect();
        self
    }

    /// Applies [`Login::for_service`] to all connections.
    #[must_use]
    pub fn for_service(mut self) -> Self {
        self.seeds = self.seeds.into_iter().map(Login::for_service).collect();
        self
    }

    /// Sets `dbos.mount` on all connections, so that provenance events name the mount.
    pub fn for_mount(mut self, id: i64) -> Self {
        for seed in &mut self.seeds {
            seed.add_options(&format!("-c dbos.mount={id}"));
        }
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
            if config.get_connect_timeout().is_none() {
                config.connect_timeout(connect_timeout);
            }
            Endpoint {
                node_id: None,
                partition: None,
                keeps_order: false,
                login,
            }
        };
        self.seeds.iter().map(with_defaults).collect()
    }
}

/// The hosts of a URL with several accept only a server that takes writes, unless the user has
/// chosen `target_session_attrs`.
fn one_per_host(url: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Vec<Parameters>> {
    if url.is_empty() {
        return Err(Error::environment("no URL"));
    }
    let mut all = Parameters::parse(url)?;
    all.add_server_defaults(variable)?;
    let addresses = all.addresses()?;
    let has_chosen =
        all.get("target_session_attrs").is_some() || variable("PGTARGETSESSIONATTRS").is_some();
    let needs_writes = addresses.len() > 1 && scheme_of(url).is_some() && !has_chosen;
    let mut urls = Vec::new();
    for address in addresses {
        let mut one = all.clone();
        one.set("host", address.host);
        one.set("port", address.port.to_string());
        if all.get("hostaddr").is_some() {
            one.set("hostaddr", address.hostaddr);
        }
        if needs_writes {
            one.set("target_session_attrs", "read-write");
        }
        urls.push(one);
    }
    Ok(urls)
}

/// A Unix socket in a directory of this name is a worker's relay, and the only way to the cluster.
pub const RELAY_DIRECTORY: &str = "dbos-task";
/// Inside a sandbox, this address leads to the same relay.
pub const RELAY_ADDRESS: &str = "127.84.65.83";

impl Endpoint {
    /// The same log-in on another address, as a cluster's own table of nodes names it (`host:port`).
    ///
    /// `None` also if this endpoint is on loopback and the address is not. A node listens on one
    /// address, so the client came through a forwarded port. The address belongs to another network.
    pub fn at(&self, node_id: i32, address: &str) -> Option<Self> {
        let is_relay = match self.login.config.get_hosts() {
            [Host::Unix(path)] => path.ends_with(RELAY_DIRECTORY),
            [Host::Tcp(host)] => host == RELAY_ADDRESS,
            _ => false,
        };
        if is_relay {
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
            keeps_order: false,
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
    fn each_host_gets_the_login_and_the_parameters() {
        let urls = |text| Target::parse_with(text, |_| None).unwrap().urls();
        assert_eq!(
            urls("postgres://ann:p,w@one:1,[::1]:2/work?options=-cx%3Da,b"),
            ["one:1", "[::1]:2"].map(|host| format!(
                "postgres://ann:p%2Cw@{host}/work?options=-cx%3Da%2Cb&target_session_attrs=read-write"
            ))
        );
        assert_eq!(
            urls("user=ann host=one,two port=1"),
            ["one", "two"].map(|host| format!("postgresql://ann@{host}:1/ann"))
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
