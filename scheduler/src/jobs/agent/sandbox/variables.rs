//! The variables and addresses by which a sandboxed task finds the database and the network.

use std::collections::BTreeMap;
use std::io;

use dbos_client::{RELAY_ADDRESS, url_encode};

use crate::runner::{
    AllowedHost, FILES, Forward, Host, PROGRAMS, RUNTIME, Route, Sandbox, Start, TASK_USER,
};

/// The submitter's variables with these prefixes name a server, credentials or local directories.
const DROPPED: [&str; 9] = [
    "PGHOST",
    "PGPASS",
    "PGSERVICE",
    "PGSSL",
    "PGCHANNELBINDING",
    "PGREQUIRE",
    "PGGSS",
    "XDG_",
    "DBOS_FILES",
];
const SYSTEM_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// These are on [`RELAY_ADDRESS`]. They leave 5432 to a task that starts a PostgreSQL of its own.
const DATABASE_PORT: u16 = 5431;
const PROXY_PORT: u16 = 5430;
/// A host without a port has a listener on these. The proxy reaches its others.
const WEB_PORTS: [u16; 2] = [80, 443];

fn has_proxy(sandbox: &Sandbox) -> bool {
    let grants = &sandbox.grants;
    !sandbox.shares_network() && (grants.allow_network || !grants.allow_host.is_empty())
}

/// The addresses of a task with a network of its own. The cluster's come before the granted ones.
pub fn forwards(sandbox: &Sandbox, host: &dyn Host) -> Vec<Forward> {
    if sandbox.shares_network() {
        return Vec::new();
    }
    let mut all = Vec::new();
    let mut add = |host: &str, port, route| {
        let host = host.to_owned();
        all.push(Forward { host, port, route });
    };
    add(RELAY_ADDRESS, DATABASE_PORT, Route::Task);
    if has_proxy(sandbox) {
        add(RELAY_ADDRESS, PROXY_PORT, Route::Proxy);
    }
    for (name, port) in host.addresses() {
        add(&name, port, Route::Node);
    }
    for allowed in &sandbox.grants.allow_host {
        for port in allowed.port.map_or(WEB_PORTS.into(), |port| vec![port]) {
            let host = AllowedHost {
                port: Some(port),
                ..allowed.clone()
            };
            add(&allowed.name, port, Route::Host { host });
        }
    }
    all
}

/// Each form suits libpq, SQLAlchemy and pgx. The one over TCP also suits pgjdbc.
fn task_url(sandbox: &Sandbox, database: &str) -> String {
    let database = url_encode(database);
    if sandbox.shares_network() {
        format!("postgresql://localhost:5432/{database}?host={RUNTIME}&user={TASK_USER}")
    } else {
        format!("postgresql://{RELAY_ADDRESS}:{DATABASE_PORT}/{database}?user={TASK_USER}")
    }
}

/// A variable that the job sets explicitly stays.
fn set_proxy(start: &mut Start) {
    let proxy = format!("http://{RELAY_ADDRESS}:{PROXY_PORT}");
    let proxies = ["http_proxy", "https_proxy", "all_proxy"].map(|name| (name, &*proxy));
    for (name, value) in proxies
        .into_iter()
        .chain([("no_proxy", "localhost,127.0.0.1,::1")])
    {
        let spellings = [name.to_owned(), name.to_uppercase()];
        let explicit = spellings.iter().find_map(|name| start.variables.get(name));
        let value = explicit.map_or(value, String::as_str).to_owned();
        start
            .variables
            .extend(spellings.map(|name| (name, value.clone())));
    }
    // Without it, Node.js ignores the others.
    start
        .variables
        .entry("NODE_USE_ENV_PROXY".into())
        .or_insert("1".into());
}

pub fn set(start: &mut Start, sandbox: &Sandbox, database: &str) -> io::Result<()> {
    let mut stored: BTreeMap<String, String> =
        serde_json::from_str(start.environment.as_deref().unwrap_or("{}"))?;
    stored.retain(|name, _| !DROPPED.iter().any(|prefix| name.starts_with(prefix)));
    stored.retain(|name, _| sandbox.grants.inherits(name));
    let defaults = [
        ("PGHOST", RUNTIME),
        ("PGPORT", "5432"),
        ("PGUSER", TASK_USER),
        ("PGDATABASE", database),
        ("TMPDIR", "/tmp"),
    ];
    stored.extend(defaults.map(|(name, value)| (name.into(), value.into())));
    let path = start
        .variables
        .get("PATH")
        .or(stored.get("PATH"))
        .map_or(SYSTEM_PATH, String::as_str);
    let url = task_url(sandbox, database);
    let path = format!("{path}:{PROGRAMS}");
    let own = [
        ("PATH", &*path),
        ("HOME", "/tmp"),
        ("DBOS_SANDBOX", "1"),
        ("DBOS_TASK_URL", &url),
        ("DBOS_TASK_USER", TASK_USER),
        ("DBOS_TASK_PASSWORD", ""),
        // Also without a mount. An empty variable would turn the task's paths into others.
        ("DBOS_FILES", FILES),
    ];
    start
        .variables
        .extend(own.map(|(name, value)| (name.into(), value.into())));
    if has_proxy(sandbox) {
        set_proxy(start);
    }
    start.environment = Some(serde_json::to_string(&stored)?);
    Ok(())
}
