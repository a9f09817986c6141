//! Reads and writes a connection string, which is a URL or a list of `key=value` pairs.
//!
//! The grammar is libpq's (`conninfo_uri_parse_options` and `conninfo_parse` in `fe-connect.c`).
//! Nothing else in the repository takes a connection string apart. No error quotes a value,
//! because a misplaced delimiter can move a password into any of them.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use super::{keywords, options};
use crate::error::{Error, Result};

const SCHEMES: [&str; 2] = ["postgresql://", "postgres://"];
const SECRETS: [&str; 2] = ["password", "sslpassword"];
/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
const ENCODED_IN_QUERY: &AsciiSet = &ENCODED.remove(b'/');

/// The parameters of one connection string. `Display` gives a URL, with any password.
///
/// An empty value differs from a missing one: it keeps the parameter's variable from applying.
#[derive(Clone, PartialEq, Eq)]
pub struct Parameters {
    scheme: &'static str,
    pairs: Vec<(&'static str, OsString)>,
}

impl Parameters {
    pub fn parse(text: &str) -> Result<Self> {
        let scheme = scheme_of(text);
        let mut parameters = Self {
            scheme: scheme.unwrap_or(SCHEMES[0]),
            pairs: Vec::new(),
        };
        match scheme {
            Some(scheme) => parameters.read_url(&text[scheme.len()..])?,
            None => parameters.read_pairs(text)?,
        }
        parameters.check_address()?;
        Ok(parameters)
    }

    pub fn get(&self, key: &str) -> Option<&OsStr> {
        let pair = self.pairs.iter().find(|(name, _)| *name == key);
        pair.map(|(_, value)| value.as_os_str())
    }

    /// Replaces any earlier value.
    pub fn set(&mut self, key: &'static str, value: impl Into<OsString>) {
        match self.pairs.iter_mut().find(|(name, _)| *name == key) {
            Some((_, old)) => *old = value.into(),
            None => self.pairs.push((key, value.into())),
        }
    }

    pub fn retain(&mut self, keep: impl Fn(&str, &OsStr) -> bool) {
        self.pairs.retain(|(key, value)| keep(key, value));
    }

    /// The value, unless it is missing or empty.
    pub(crate) fn filled(&self, key: &str) -> Option<&OsStr> {
        self.get(key).filter(|value| !value.is_empty())
    }

    /// As [`Parameters::filled`], for a value that must be text.
    pub(crate) fn text(&self, key: &str) -> Result<Option<&str>> {
        let invalid = || Error::environment(format!("the value of {key} is not UTF-8"));
        let text = self.filled(key).map(OsStr::to_str);
        text.map(|text| text.ok_or_else(invalid)).transpose()
    }

    /// The elements of `host`, `hostaddr` or `port`.
    pub(crate) fn list(&self, key: &str) -> Vec<&OsStr> {
        let lists = self.filled(key).into_iter();
        let elements = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
        elements.map(OsStr::from_bytes).collect()
    }

    /// `text` is `[user[:password]@][host][:port][,...][/dbname][?key=value[&...]]`.
    fn read_url(&mut self, mut text: &str) -> Result<()> {
        if let (credentials, rest) = split_before(text, &['@', '/'])
            && let Some(rest) = rest.strip_prefix('@')
        {
            self.read_credentials(credentials)?;
            text = rest;
        }
        text = self.read_hosts(text)?;
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        self.set_part("dbname", path.strip_prefix('/').unwrap_or(path))?;
        for pair in query.split_terminator('&') {
            let pair = pair.split_once('=');
            let Some((key, value)) = pair.filter(|(_, value)| !value.contains('=')) else {
                return Err(Error::environment(
                    "each parameter needs exactly one =; in a value, write = as %3D and & as %26",
                ));
            };
            let key = decode(key)?;
            let value = decode(value)?;
            if key == "ssl" && value == "true" {
                self.set("sslmode", "require");
            } else {
                self.set_named(&key.to_string_lossy(), value)?;
            }
        }
        Ok(())
    }

    fn read_credentials(&mut self, text: &str) -> Result<()> {
        // libpq would send these parameters as the password, to the host after the @.
        let starts_query = |rest: &str| {
            let pair = rest.split_once('=');
            pair.is_some_and(|(key, _)| keywords::find(key).is_some())
        };
        if text.split('?').skip(1).any(starts_query) {
            return Err(Error::environment("write an @ in a parameter as %40"));
        }
        let (user, password) = text.split_once(':').unwrap_or((text, ""));
        self.set_part("user", user)?;
        self.set_part("password", password)
    }

    /// Returns the text after the last host.
    fn read_hosts<'a>(&mut self, mut text: &'a str) -> Result<&'a str> {
        let invalid = || Error::environment("write an IPv6 address as [ADDRESS]:PORT");
        let mut hosts = Vec::new();
        let mut ports = Vec::new();
        loop {
            let (host, rest) = match text.strip_prefix('[') {
                Some(rest) => rest
                    .split_once(']')
                    .filter(|(address, _)| !address.is_empty())
                    .ok_or_else(invalid)?,
                None => split_before(text, &[':', '/', '?', ',']),
            };
            let (port, rest) = split_before(rest, &['/', '?', ',']);
            hosts.push(host);
            ports.push(match port {
                "" => "",
                port => port.strip_prefix(':').ok_or_else(invalid)?,
            });
            let Some(next) = rest.strip_prefix(',') else {
                self.set_part("host", &hosts.join(","))?;
                self.set_part("port", &ports.join(","))?;
                return Ok(rest);
            };
            text = next;
        }
    }

    /// An empty part of a URL counts as missing.
    fn set_part(&mut self, key: &'static str, encoded: &str) -> Result<()> {
        if !encoded.is_empty() {
            self.set(key, decode(encoded)?);
        }
        Ok(())
    }

    fn read_pairs(&mut self, text: &str) -> Result<()> {
        let mut text = text.trim_start_matches(is_space);
        while !text.is_empty() {
            let pair = text.split_once('=');
            let pair = pair.map(|(key, rest)| (key.trim_end_matches(is_space), rest));
            let is_word = |key: &str| key.chars().all(|c| c.is_alphanumeric() || c == '_');
            let Some((key, rest)) = pair.filter(|(key, _)| is_word(key)) else {
                return Err(Error::environment(
                    "it is neither a postgres:// URL nor a list of key=value pairs",
                ));
            };
            let (value, rest) = split_value(rest.trim_start_matches(is_space))?;
            self.set_named(key, value.into())?;
            text = rest.trim_start_matches(is_space);
        }
        Ok(())
    }

    fn set_named(&mut self, key: &str, value: OsString) -> Result<()> {
        if key == "requiressl" {
            let is_on = value.as_bytes().starts_with(b"1");
            self.set("sslmode", if is_on { "require" } else { "prefer" });
            return Ok(());
        }
        let unknown = || Error::environment(format!("unknown parameter {key:?}"));
        self.set(keywords::find(key).ok_or_else(unknown)?, value);
        Ok(())
    }

    /// An @ or a / in a password moves a part of it into the address, which messages show.
    fn check_address(&self) -> Result<()> {
        let has_sign = |host: &&OsStr| {
            let host = host.as_bytes();
            host.contains(&b'@') && !host.starts_with(b"/")
        };
        if self.list("host").iter().any(has_sign) {
            return Err(Error::environment("write an @ in a password as %40"));
        }
        let is_number = |port: &&OsStr| {
            let digits = port.as_bytes().trim_ascii();
            digits.iter().all(u8::is_ascii_digit)
        };
        if !self.list("port").iter().all(is_number) {
            return Err(Error::environment(
                "the port is not a number; in a password, write / as %2F and @ as %40",
            ));
        }
        Ok(())
    }

    /// `host:port,host:port`, if that form can hold the parameters `host` and `port`.
    fn authority(&self) -> Option<String> {
        let hosts = self.list("host");
        let ports = self.list("port");
        let has_no_port = hosts.len() == 1 && self.get("port").is_none();
        if hosts.is_empty() || hosts.len() != ports.len() && !has_no_port {
            return None;
        }
        let address = |(index, host): (usize, &&OsStr)| {
            let host = match host.to_str() {
                Some(ip) if ip.parse::<std::net::Ipv6Addr>().is_ok() => format!("[{ip}]"),
                _ => url_encode(host.as_bytes()),
            };
            match ports.get(index).filter(|port| !port.is_empty()) {
                Some(port) => format!("{host}:{}", url_encode(port.as_bytes())),
                None => host,
            }
        };
        let addresses: Vec<String> = hosts.iter().enumerate().map(address).collect();
        Some(addresses.join(","))
    }
}

impl fmt::Display for Parameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let encoded = |key| self.filled(key).map(|value| url_encode(value.as_bytes()));
        let mut written = Vec::new();
        f.write_str(self.scheme)?;
        if let Some(user) = encoded("user") {
            written.push("user");
            f.write_str(&user)?;
            if let Some(password) = encoded("password") {
                written.push("password");
                write!(f, ":{password}")?;
            }
            f.write_str("@")?;
        }
        if let Some(authority) = self.authority() {
            written.extend(["host", "port"]);
            f.write_str(&authority)?;
        }
        if let Some(database) = encoded("dbname") {
            written.push("dbname");
            write!(f, "/{database}")?;
        }
        let others = self.pairs.iter().filter(|(key, _)| !written.contains(key));
        for (index, (key, value)) in others.enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            let value = percent_encode(value.as_bytes(), ENCODED_IN_QUERY);
            write!(f, "{separator}{key}={value}")?;
        }
        Ok(())
    }
}

pub(crate) fn scheme_of(text: &str) -> Option<&'static str> {
    SCHEMES.into_iter().find(|scheme| text.starts_with(scheme))
}

fn split_before<'a>(text: &'a str, delimiters: &[char]) -> (&'a str, &'a str) {
    text.split_at(text.find(delimiters).unwrap_or(text.len()))
}

/// As `isspace` in C.
fn is_space(character: char) -> bool {
    character.is_ascii_whitespace() || character == '\x0b'
}

/// The value at the start of `text` without its quotes and escapes, and the text after it.
fn split_value(text: &str) -> Result<(String, &str)> {
    let is_quoted = text.starts_with('\'');
    let mut characters = text.char_indices().skip(is_quoted.into());
    let mut value = String::new();
    while let Some((offset, character)) = characters.next() {
        match character {
            '\\' => value.extend(characters.next().map(|(_, escaped)| escaped)),
            '\'' if is_quoted => return Ok((value, &text[offset + 1..])),
            _ if !is_quoted && is_space(character) => return Ok((value, &text[offset..])),
            _ => value.push(character),
        }
    }
    if is_quoted {
        return Err(Error::environment("a value lacks its closing quote"));
    }
    Ok((value, ""))
}

fn decode(text: &str) -> Result<OsString> {
    let is_escape = |rest: &str| {
        let digits = rest.get(..2).filter(|digits| *digits != "00");
        digits.is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    };
    if !text.split('%').skip(1).all(is_escape) {
        return Err(Error::environment(
            "a % needs two hexadecimal digits other than 00; write the sign itself as %25",
        ));
    }
    Ok(OsString::from_vec(percent_decode_str(text).collect()))
}

/// Percent-encodes a user's name or a parameter's value for a URL.
pub fn url_encode(text: impl AsRef<[u8]>) -> String {
    percent_encode(text.as_ref(), ENCODED).to_string()
}

/// Splits a list of URLs at each comma before a scheme, and returns at least one connection
/// string. Any other comma belongs to its URL. A list of `key=value` pairs is never split.
pub fn whole_urls(text: &str) -> Vec<&str> {
    let mut rest = text.trim_start();
    let mut urls = Vec::new();
    let next_url = |text: &str| {
        let mut commas = text.match_indices(',').map(|(offset, _)| offset);
        commas.find(|comma| scheme_of(text[comma + 1..].trim_start()).is_some())
    };
    while let Some(comma) = scheme_of(rest).and_then(|_| next_url(rest)) {
        urls.push(rest[..comma].trim_end());
        rest = rest[comma + 1..].trim_start();
    }
    urls.push(rest);
    urls
}

/// The connection string with other values for some parameters. An invalid one stays as it is,
/// so that the attempt to connect reports its mistake.
pub fn with_parameters(text: &str, values: &[(&'static str, &str)]) -> String {
    let Ok(mut parameters) = Parameters::parse(text) else {
        return text.to_owned();
    };
    for (key, value) in values {
        parameters.set(key, *value);
    }
    parameters.to_string()
}

/// As [`with_parameters`], for one more setting of the server. The user's other settings stay.
pub fn with_setting(text: &str, name: &str, value: &str) -> String {
    let given = Parameters::parse(text).ok();
    let given = given.and_then(|given| given.get("options").map(OsStr::to_owned));
    let others = given.or_else(|| std::env::var_os(crate::attribution::VARIABLE));
    let others = options::select(&others.unwrap_or_default().to_string_lossy(), |_| true);
    let all = format!("{others} {}", options::argument(name, value));
    with_parameters(text, &[("options", all.trim_start())])
}

/// A connection string, or a list of URLs, without passwords. An invalid one that may hold a
/// password becomes `...`.
pub fn without_password(text: &str) -> String {
    let strip = |text: &str| match Parameters::parse(text) {
        Ok(mut parameters) if SECRETS.iter().any(|key| parameters.get(key).is_some()) => {
            parameters.retain(|key, _| !SECRETS.contains(&key));
            parameters.to_string()
        }
        Err(_) if text.contains(['@', '=']) => "...".to_owned(),
        _ => text.to_owned(),
    };
    let stripped: Vec<String> = whole_urls(text).into_iter().map(strip).collect();
    stripped.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_removed_in_every_spelling() {
        for (text, expected) in [
            ("postgres://a:s3@h:1/d", "postgres://a@h:1/d"),
            ("postgres://a:s?3,x@h/d", "postgres://a@h/d"),
            ("postgres://h:1/d?user=a@b", "postgres://h:1/d?user=a@b"),
            ("postgres://h/?password=s3&user=a@b", "postgres://a%40b@h"),
            ("postgres://h/d?p%61ssword=s3", "postgres://h/d"),
            ("postgres://a:s3@h?password=", "postgres://a@h"),
            ("postgres://h?sslpassword=s3", "postgres://h"),
            (
                "postgres://a:s@h, postgres://b:s@i",
                "postgres://a@h,postgres://b@i",
            ),
            ("host=h password = 's \\' 3' user=a", "postgresql://a@h"),
            ("postgres://a:s@3@h/d", "..."),
            ("postgres://a:s/3@h/d", "..."),
            ("postgres://h:1?password=s3&user=a@b", "..."),
            ("a:s3@h/d", "..."),
            ("host=h password='s 3", "..."),
            ("mysql://h", "mysql://h"),
        ] {
            assert_eq!(without_password(text), expected);
        }
    }

    #[test]
    fn any_value_comes_back_from_its_url() {
        for value in [&b"/a b/\xff&%41,/@?=:["[..], b""] {
            for key in ["user", "password", "host", "dbname", "options"] {
                let mut parameters = Parameters::parse("host=::1 port=1 user=a").unwrap();
                parameters.set(key, OsStr::from_bytes(value));
                let read = Parameters::parse(&parameters.to_string()).unwrap();
                for (key, value) in &parameters.pairs {
                    assert_eq!(read.get(key), Some(&**value), "{parameters}");
                }
            }
        }
    }

    #[test]
    fn a_further_setting_keeps_the_others() {
        let url = with_setting("host=h options=-crole=r", "a.b", "c d");
        let parameters = Parameters::parse(&url).unwrap();
        assert_eq!(parameters.get("options").unwrap(), r"-crole=r -c a.b=c\ d");
    }

    #[test]
    fn only_a_comma_before_a_scheme_separates_urls() {
        let urls = ["postgres://a,b/d?options=-cx%3Da,b", "postgresql://c"];
        assert_eq!(whole_urls(&urls.join(" , ")), urls);
        let pairs = "password=a,postgres://b";
        assert_eq!(whole_urls(pairs), [pairs]);
    }
}
