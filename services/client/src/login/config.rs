//! Translates libpq's parameters for tokio-postgres, whose own parser differs in grammar, names
//! and units.

use std::ffi::OsStr;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{
    ChannelBinding, LoadBalanceHosts, SslNegotiation, TargetSessionAttrs,
};

use super::parameters::Parameters;
use crate::error::{Error, Result};

const DEFAULT_PORT: u16 = 5432;

/// One element of each of the lists `host`, `hostaddr` and `port`. The first two may be empty.
pub(crate) struct Address<'a> {
    pub host: &'a OsStr,
    pub hostaddr: &'a OsStr,
    pub port: u16,
}

impl Parameters {
    /// There is at least one.
    pub(crate) fn addresses(&self) -> Result<Vec<Address<'_>>> {
        let hosts = self.list("host");
        let hostaddrs = self.list("hostaddr");
        let ports = self.list("port");
        let count = hosts.len().max(hostaddrs.len()).max(1);
        let fits = |list: &[&OsStr]| list.is_empty() || list.len() == count;
        if !fits(&hosts) || !fits(&hostaddrs) || !fits(&ports) && ports.len() > 1 {
            return Err(Error::environment(
                "the lists host, hostaddr and port differ in length",
            ));
        }
        let address = |index: usize| {
            let port = ports.get(index).or(ports.first()).copied();
            let address = Address {
                host: hosts.get(index).copied().unwrap_or_default(),
                hostaddr: hostaddrs.get(index).copied().unwrap_or_default(),
                port: parse_port(port.unwrap_or_default())?,
            };
            // libpq would use a socket directory that was chosen when it was compiled.
            if address.host.is_empty() && address.hostaddr.is_empty() {
                return Err(Error::environment("it names no host"));
            }
            Ok(address)
        };
        (0..count).map(address).collect()
    }

    /// `None` for a value that is not positive, which selects the default.
    fn positive(&self, key: &str) -> Result<Option<u32>> {
        let number = self.integer(key)?.filter(|number| *number > 0);
        Ok(number.map(i32::unsigned_abs))
    }

    fn integer(&self, key: &str) -> Result<Option<i32>> {
        let invalid = |_| Error::environment(format!("{key} must be an integer"));
        let number = self.text(key)?.map(|text| text.trim().parse());
        number.transpose().map_err(invalid)
    }

    /// The first of `choices` is the default.
    fn choice<T: Copy>(&self, key: &str, choices: &[(&str, T)]) -> Result<T> {
        let value = self.text(key)?.unwrap_or(choices[0].0);
        let found = choices.iter().find(|(name, _)| *name == value);
        found.map(|(_, choice)| *choice).ok_or_else(|| {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            let error = Error::environment(format!("{key} must be one of {}", names.join(", ")));
            match super::keywords::variable_of(key) {
                Some(variable) => error.hint(format!("correct the URL, or unset {variable}")),
                None => error,
            }
        })
    }
}

fn parse_port(text: &OsStr) -> Result<u16> {
    if text.is_empty() {
        return Ok(DEFAULT_PORT);
    }
    let port = text.to_str().and_then(|text| text.trim().parse().ok());
    let port = port.filter(|port| *port > 0);
    port.ok_or_else(|| Error::environment("the port must be a number from 1 to 65535"))
}

/// Adds the servers to `config`. Unless TLS `needs_name`, a `hostaddr` takes the place of its host.
pub fn add_addresses(config: &mut Config, all: &Parameters, needs_name: bool) -> Result<()> {
    for address in all.addresses()? {
        config.port(address.port);
        let mut host = address.host;
        if !address.hostaddr.is_empty() {
            let ip = address.hostaddr.to_str().and_then(|ip| ip.parse().ok());
            let ip: IpAddr = ip.ok_or_else(|| Error::environment("hostaddr is no IP address"))?;
            if host.is_empty() || !needs_name {
                host = address.hostaddr;
            }
            if needs_name {
                config.hostaddr(ip);
            }
        }
        if host.as_bytes().starts_with(b"/") {
            config.host_path(host);
        } else {
            config.host(host.to_string_lossy());
        }
    }
    Ok(())
}

/// Everything but the addresses, the password, `options` and TLS.
pub fn of(all: &Parameters) -> Result<Config> {
    let mut config = Config::new();
    config.user(all.text("user")?.unwrap_or_default());
    config.dbname(all.text("dbname")?.unwrap_or_default());
    let fallback = all.text("fallback_application_name")?;
    let name = all.text("application_name")?;
    if let Some(name) = name.or(fallback.filter(|_| all.get("application_name").is_none())) {
        config.application_name(name);
    }
    if let Some(seconds) = all.positive("connect_timeout")? {
        config.connect_timeout(Duration::from_secs(seconds.into()));
    }
    if let Some(milliseconds) = all.positive("tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(milliseconds.into()));
    }
    config.keepalives(all.integer("keepalives")? != Some(0));
    if let Some(seconds) = all.positive("keepalives_idle")? {
        config.keepalives_idle(Duration::from_secs(seconds.into()));
    }
    if let Some(seconds) = all.positive("keepalives_interval")? {
        config.keepalives_interval(Duration::from_secs(seconds.into()));
    }
    if let Some(count) = all.positive("keepalives_count")? {
        config.keepalives_retries(count);
    }
    // tokio-postgres tells a primary from a standby only by whether the session may write.
    let attributes = [
        ("any", TargetSessionAttrs::Any),
        ("read-write", TargetSessionAttrs::ReadWrite),
        ("read-only", TargetSessionAttrs::ReadOnly),
        ("primary", TargetSessionAttrs::ReadWrite),
        ("standby", TargetSessionAttrs::ReadOnly),
        ("prefer-standby", TargetSessionAttrs::Any),
    ];
    config.target_session_attrs(all.choice("target_session_attrs", &attributes)?);
    let bindings = [
        ("prefer", ChannelBinding::Prefer),
        ("disable", ChannelBinding::Disable),
        ("require", ChannelBinding::Require),
    ];
    config.channel_binding(all.choice("channel_binding", &bindings)?);
    let negotiations = [
        ("postgres", SslNegotiation::Postgres),
        ("direct", SslNegotiation::Direct),
    ];
    config.ssl_negotiation(all.choice("sslnegotiation", &negotiations)?);
    let orders = [
        ("disable", LoadBalanceHosts::Disable),
        ("random", LoadBalanceHosts::Random),
    ];
    config.load_balance_hosts(all.choice("load_balance_hosts", &orders)?);
    Ok(config)
}

/// A copy without any server. `Config` cannot remove one, so this lists all its other fields.
pub fn without_addresses(old: &Config) -> Config {
    let mut config = Config::new();
    config
        .ssl_mode(old.get_ssl_mode())
        .ssl_negotiation(old.get_ssl_negotiation())
        .keepalives(old.get_keepalives())
        .keepalives_idle(old.get_keepalives_idle())
        .target_session_attrs(old.get_target_session_attrs())
        .channel_binding(old.get_channel_binding())
        .load_balance_hosts(old.get_load_balance_hosts());
    if let Some(user) = old.get_user() {
        config.user(user);
    }
    if let Some(password) = old.get_password() {
        config.password(password);
    }
    if let Some(database) = old.get_dbname() {
        config.dbname(database);
    }
    if let Some(options) = old.get_options() {
        config.options(options);
    }
    if let Some(name) = old.get_application_name() {
        config.application_name(name);
    }
    if let Some(timeout) = old.get_connect_timeout() {
        config.connect_timeout(*timeout);
    }
    if let Some(timeout) = old.get_tcp_user_timeout() {
        config.tcp_user_timeout(*timeout);
    }
    if let Some(interval) = old.get_keepalives_interval() {
        config.keepalives_interval(interval);
    }
    if let Some(count) = old.get_keepalives_retries() {
        config.keepalives_retries(count);
    }
    config
}
