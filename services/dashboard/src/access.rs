//! Decides which requests the server accepts.
//!
//! Any web page that the user visits can make the browser send requests to a loopback port. The
//! origin checks refuse those. The Host check refuses a page whose own name has been pointed at
//! this machine (DNS rebinding), for which the browser sees the same origin.

use std::net::{IpAddr, SocketAddr};

use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use subtle::ConstantTimeEq;

use crate::error::{Error, Result};

/// The address, host names and token of a dashboard.
pub struct Access {
    /// Where the server listens. On any address but loopback, reading needs the token too.
    pub address: SocketAddr,
    /// Names that requests may use besides `localhost` and the server's own address.
    pub hosts: Vec<String>,
    pub token: String,
}

/// A token with 122 random bits.
pub fn new_token() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// True if a request has this token.
pub(crate) fn carries(headers: &HeaderMap, token: &str) -> bool {
    let sent = headers.get(header::AUTHORIZATION);
    let sent = sent.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    sent.is_some_and(|sent| sent.ct_eq(token.as_bytes()).into())
}

impl Access {
    /// The address to print for the user.
    pub fn url(&self) -> String {
        format!("http://{}/?token={}", self.authority(), self.token)
    }

    /// The address with TLS, and without the token.
    pub fn https_url(&self) -> String {
        format!("https://{}/", self.authority())
    }

    fn authority(&self) -> String {
        let port = self.address.port();
        match (self.hosts.first(), self.address.ip().is_unspecified()) {
            (Some(host), _) => format!("{host}:{port}"),
            (None, true) => format!("localhost:{port}"),
            (None, false) => self.address.to_string(),
        }
    }

    /// Applies to every request. A link from another site may open the page, but nothing else.
    pub(crate) fn check_origin(&self, headers: &HeaderMap, is_page: bool) -> Result<()> {
        let value = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or(""));
        let host = value("host").unwrap_or("");
        if !self.is_own_host(host) {
            let error = Error::new(
                StatusCode::FORBIDDEN,
                "the Host header names another server",
            );
            return Err(error.hint("use the printed address, or pass the name to --allow-host"));
        }
        let is_own = |origin: &str| {
            let authority = origin
                .strip_prefix("http://")
                .or(origin.strip_prefix("https://"));
            authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host))
        };
        let is_same_site = matches!(value("sec-fetch-site"), None | Some("same-origin" | "none"));
        match value("origin").is_none_or(is_own) && (is_same_site || is_page) {
            true => Ok(()),
            false => Err(Error::new(
                StatusCode::FORBIDDEN,
                "requests from another origin are refused",
            )),
        }
    }

    /// The port is not compared, because an SSH tunnel may change it.
    fn is_own_host(&self, host: &str) -> bool {
        let Some(authority) = host
            .parse::<Authority>()
            .ok()
            .filter(|_| !host.contains('@'))
        else {
            return false;
        };
        let (name, own) = (authority.host(), self.address.ip());
        let is_named = |allowed: &str| allowed.eq_ignore_ascii_case(name);
        let is_own = |ip: IpAddr| ip.is_loopback() || ip == own || own.is_unspecified();
        is_named("localhost")
            || self.hosts.iter().any(|allowed| is_named(allowed))
            || name.trim_matches(['[', ']']).parse().is_ok_and(is_own)
    }

    pub(crate) fn check_token(&self, headers: &HeaderMap) -> Result<()> {
        if carries(headers, &self.token) {
            return Ok(());
        }
        let error = Error::new(StatusCode::UNAUTHORIZED, "this needs the dashboard's token");
        Err(error.hint("open the address that `dbos up` or `dbos dashboard` printed"))
    }

    /// True if the client at `peer` runs as the dashboard's own Unix user or as root.
    pub(crate) async fn is_own_user(&self, peer: SocketAddr) -> bool {
        let owner = socket_owner::Owner::of_tcp(self.address, peer).await;
        owner.is_ok_and(|owner| owner.is_own_or_root())
    }

    /// For a local user whom the database would admit too. On loopback, that user needs no token.
    pub(crate) fn check_reader(&self, headers: &HeaderMap) -> Result<()> {
        match self.address.ip().is_loopback() && self.hosts.is_empty() {
            true => Ok(()),
            false => self.check_token(headers),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(address: &str, hosts: &[&str]) -> Access {
        Access {
            address: address.parse().unwrap(),
            hosts: hosts.iter().map(|host| host.to_string()).collect(),
            token: "secret".into(),
        }
    }

    #[test]
    fn only_the_servers_own_names_are_accepted() {
        let local = access("127.0.0.1:80", &[]);
        for host in ["localhost", "LOCALHOST:9", "127.0.0.1:80", "[::1]:80"] {
            assert!(local.is_own_host(host), "{host}");
        }
        for host in [
            "",
            "a.example",
            "localhost.example",
            "192.0.2.1",
            "a@localhost",
            "a b",
        ] {
            assert!(!local.is_own_host(host), "{host}");
        }
        let public = access("192.0.2.1:80", &["a.example"]);
        assert!(public.is_own_host("192.0.2.1:80") && public.is_own_host("A.example"));
        assert!(!public.is_own_host("192.0.2.2") && !public.is_own_host("b.example"));
    }

    #[test]
    fn a_dashboard_that_others_can_reach_needs_the_token_for_reading() {
        let mut headers = HeaderMap::new();
        assert!(access("127.0.0.1:80", &[]).check_reader(&headers).is_ok());
        let proxied = access("127.0.0.1:80", &["a.example"]);
        let public = access("0.0.0.0:80", &[]);
        assert!(proxied.check_reader(&headers).is_err() && public.check_reader(&headers).is_err());
        headers.insert(header::AUTHORIZATION, "Bearer secret".parse().unwrap());
        assert!(public.check_reader(&headers).is_ok());
        assert_eq!(public.url(), "http://localhost:80/?token=secret");
    }
}
