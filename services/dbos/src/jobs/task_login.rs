//! How a task with a login of its own reaches the worker's database.

use dbos_client::Node;
use scheduler::jobs::agent::TaskLogin;
use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// The address of the worker's `target` with the task's login, and nothing of the worker's.
pub fn config(target: &Config, login: &TaskLogin) -> Config {
    let mut config = Config::new();
    match target.get_hosts().first() {
        Some(Host::Tcp(host)) => config.host(host),
        Some(Host::Unix(path)) => config.host_path(path),
        None => &mut config,
    };
    config.port(port(target)).user(&login.user);
    if let Some(password) = &login.password {
        config.password(password);
    }
    config
}

/// A URL without a password, of a live node if the server lists its nodes.
pub fn url(target: &Config, user: &str, nodes: &[Node]) -> String {
    let host = match target.get_hosts().first() {
        Some(Host::Tcp(host)) if host.contains(':') => format!("[{host}]"),
        Some(Host::Tcp(host)) => host.clone(),
        Some(Host::Unix(path)) => encode(&path.to_string_lossy()),
        None => "localhost".into(),
    };
    let live = nodes.iter().find(|node| node.alive);
    let address = live.map_or(format!("{host}:{}", port(target)), |node| {
        node.address.clone()
    });
    // A server takes the user's name if the client names no database.
    let database = target.get_dbname().or(target.get_user()).unwrap_or("dbos");
    format!(
        "postgresql://{}@{address}/{}",
        encode(user),
        encode(database)
    )
}

fn port(target: &Config) -> u16 {
    target.get_ports().first().copied().unwrap_or(5432)
}

fn encode(text: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || byte == b'_' {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}
