//! Splits a target into URLs that name one host each.
//!
//! A comma separates whole URLs, or the hosts of one URL as in libpq:
//! `postgres://ann@one:5432,two:5432/work`, or `host=one,two port=5432,5432`.

use crate::login::take_parameters;

const SCHEMES: [&str; 2] = ["postgres://", "postgresql://"];
const ATTRIBUTES: &str = "target_session_attrs=";

/// One connection string per host. The hosts of a URL with several accept only a server that takes
/// writes, unless the URL has its own `target_session_attrs`.
pub fn one_url_per_host(target: &str) -> Vec<String> {
    if let Some(strings) = expand_pairs(target) {
        return strings;
    }
    let mut urls: Vec<String> = Vec::new();
    for piece in target.split(',').map(str::trim).filter(|p| !p.is_empty()) {
        match urls.last_mut() {
            Some(url) if ends_with_host(url) && starts_with_host(piece) => {
                url.push(',');
                url.push_str(piece);
            }
            _ => urls.push(piece.to_owned()),
        }
    }
    urls.iter().flat_map(|url| expand(url)).collect()
}

/// `None` unless `target` is one list of `key=value` pairs with several hosts.
fn expand_pairs(target: &str) -> Option<Vec<String>> {
    let (rest, taken) = take_parameters(target, &["host", "port"]);
    let list = |key: &str| -> Vec<&str> {
        let values = taken.iter().filter(|(name, _)| name == key);
        values.flat_map(|(_, value)| value.split(',')).collect()
    };
    let hosts = list("host");
    let ports = list("port");
    let is_one_list = taken.iter().filter(|(key, _)| key == "host").count() == 1;
    let has_ports = ports.len() <= 1 || ports.len() == hosts.len();
    if target.contains("://") || !is_one_list || hosts.len() < 2 || !has_ports {
        return None;
    }
    let with_host = |(index, host): (usize, &&str)| {
        let port = ports.get(index).or(ports.first()).unwrap_or(&"5432");
        format!("host='{host}' port='{port}' {}", rest.trim())
    };
    Some(hosts.iter().enumerate().map(with_host).collect())
}

/// The scheme; the login and the hosts; the database and the parameters.
fn parts(url: &str) -> Option<(&str, &str, &str)> {
    let scheme = SCHEMES.into_iter().find(|scheme| url.starts_with(scheme))?;
    let rest = &url[scheme.len()..];
    let (authority, tail) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    Some((scheme, authority, tail))
}

fn ends_with_host(url: &str) -> bool {
    parts(url).is_some_and(|(_, _, tail)| tail.is_empty())
}

/// False for a URL, and for a connection string of keys and values.
fn starts_with_host(piece: &str) -> bool {
    let host = piece.split(['/', '?']).next().unwrap_or_default();
    parts(piece).is_none() && !host.contains('=')
}

fn expand(url: &str) -> Vec<String> {
    let Some((scheme, authority, tail)) = parts(url) else {
        return vec![url.to_owned()];
    };
    let (login, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    if !hosts.contains(',') {
        return vec![url.to_owned()];
    }
    let tail = match (tail.contains(ATTRIBUTES), tail.contains('?')) {
        (true, _) => tail.to_owned(),
        (false, true) => format!("{tail}&{ATTRIBUTES}read-write"),
        (false, false) => format!("{tail}?{ATTRIBUTES}read-write"),
    };
    let with_host = |host| format!("{scheme}{login}{host}{tail}");
    hosts.split(',').map(with_host).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_gets_the_login_and_the_parameters() {
        assert_eq!(
            one_url_per_host("postgres://ann:p,w@one:1,[::1]:2/work?connect_timeout=2"),
            ["one:1", "[::1]:2"].map(|host| format!(
                "postgres://ann:p,w@{host}/work?connect_timeout=2&target_session_attrs=read-write"
            ))
        );
        assert_eq!(
            one_url_per_host("postgresql://one,two?target_session_attrs=any"),
            ["one", "two"].map(|host| format!("postgresql://{host}?target_session_attrs=any"))
        );
    }

    #[test]
    fn a_list_of_pairs_may_name_several_hosts() {
        assert_eq!(
            one_url_per_host("user=ann host=one,two port=1,2 dbname=work"),
            ["host='one' port='1'", "host='two' port='2'"]
                .map(|address| format!("{address} user=ann dbname=work"))
        );
    }

    #[test]
    fn whole_urls_stay_as_they_are() {
        let urls = ["postgres://one", "host=two port=2", "postgres://three/db"];
        assert_eq!(one_url_per_host(&urls.join(", ")), urls);
    }
}
