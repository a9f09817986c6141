//! The environment that lets a service's replica find its system database and its own workflows.
//!
//! At launch, a library recovers the pending workflows that carry its executor id. The scheduler
//! never runs two processes under one instance name, so that name is a safe executor id.

use dbos_client::{Node, url_encode};
use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// The variable from which all libraries read their executor id.
pub const EXECUTOR_ID: &str = "DBOS__VMID";

/// The suffix that the TypeScript library gives to a system database by default.
const DATABASE_SUFFIX: &str = "_dbos_sys";
/// PostgreSQL's limit on a name, in bytes.
const NAME_BYTES_MAX: usize = 63;
/// Where the list of nodes begins in a URL. libpq and SQLAlchemy read the list as parameters, and
/// try each node in turn. node-postgres and sqlx would fail on a list, but ignore a URL's fragment.
const FAILOVER: &str = "#&host=";
/// How long libpq waits for a node that does not respond, before it tries the next one.
const CONNECT_TIMEOUT_S: u32 = 5;

/// How the replicas on one worker reach the database.
#[derive(Clone)]
pub struct Deployment {
    /// The user and password as they appear in a URL.
    login: String,
    /// `host:port` of the worker's own target, for a server that does not list its nodes.
    address: String,
    pool: i32,
    /// Each is `key=value`, encoded for a URL.
    parameters: Vec<String>,
}

impl Deployment {
    /// Replicas log in as their worker does with `target`.
    pub fn new(target: &Config, pool: i32) -> Self {
        let mut login = url_encode(target.get_user().unwrap_or("dbos").as_bytes());
        if let Some(password) = target.get_password() {
            login = format!("{login}:{}", url_encode(password));
        }
        let host = match target.get_hosts().first() {
            Some(Host::Tcp(host)) if host.contains(':') => format!("[{host}]"),
            Some(Host::Tcp(host)) => host.clone(),
            Some(Host::Unix(path)) => url_encode(path.as_os_str().as_encoded_bytes()),
            None => "localhost".into(),
        };
        let port = target.get_ports().first().unwrap_or(&5432);
        Self {
            login,
            address: format!("{host}:{port}"),
            pool,
            parameters: Vec::new(),
        }
    }

    /// Adds parameters to the URLs. Each is `key=value`, and already encoded.
    pub fn with_parameters(self, parameters: Vec<String>) -> Self {
        Self { parameters, ..self }
    }

    /// The variables for the replica named `instance`, such as `shop-0`. `nodes` is empty on
    /// PostgreSQL.
    pub fn variables(&self, instance: &str, nodes: &[Node]) -> Vec<(&'static str, String)> {
        let (service, number) = instance.rsplit_once('-').unwrap_or((instance, "0"));
        let addresses = preferred_order(nodes, number.parse().unwrap_or(0));
        let mut url = format!(
            "postgresql://{}@{}/{}",
            self.login,
            addresses.first().copied().unwrap_or(&self.address),
            database_name(service)
        );
        if !self.parameters.is_empty() {
            url = format!("{url}?{}", self.parameters.join("&"));
        }
        // Services in different pools may share a name.
        let executor = match self.pool {
            0 => instance.to_owned(),
            pool => format!("{instance}@{pool}"),
        };
        vec![
            (
                "DBOS_SYSTEM_DATABASE_URL",
                with_failover(&url, instance, &addresses),
            ),
            ("DBOS_DATABASE_URL", url),
            (EXECUTOR_ID, executor),
        ]
    }
}

/// The instance name that an executor id has in `pool`, unless it is of another pool.
pub fn instance_name(executor: &str, pool: i32) -> Option<&str> {
    let (instance, own_pool) = executor.split_once('@').unwrap_or((executor, "0"));
    (own_pool.parse() == Ok(pool)).then_some(instance)
}

/// Removes the list of nodes from a replica's `DBOS_SYSTEM_DATABASE_URL`.
pub fn without_failover(url: &str) -> &str {
    url.split_once(FAILOVER).map_or(url, |(first, _)| first)
}

fn with_failover(url: &str, instance: &str, addresses: &[&str]) -> String {
    if addresses.len() < 2 {
        return url.to_owned();
    }
    let (hosts, ports): (Vec<&str>, Vec<&str>) = addresses
        .iter()
        .filter_map(|address| address.rsplit_once(':'))
        .map(|(host, port)| (host.trim_matches(['[', ']']), port))
        .unzip();
    let separator = if url.contains('?') { '&' } else { '?' };
    // For libpq, the `#` becomes the last character of the application name.
    format!(
        "{url}{separator}application_name={instance}{FAILOVER}{}&port={}&connect_timeout={CONNECT_TIMEOUT_S}",
        hosts.join(","),
        ports.join(",")
    )
}

/// Live nodes come first. Each replica starts at a different one, which spreads the connections.
fn preferred_order(nodes: &[Node], replica: usize) -> Vec<&str> {
    let (mut live, dead): (Vec<&Node>, Vec<&Node>) = nodes.iter().partition(|node| node.alive);
    let first = replica.checked_rem(live.len()).unwrap_or(0);
    live.rotate_left(first);
    let ordered = live.into_iter().chain(dead);
    ordered.map(|node| node.address.as_str()).collect()
}

/// The system database of a service. The name needs no quoting in SQL or in a URL.
pub fn database_name(service: &str) -> String {
    let mut name = service
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    if name.starts_with(|c: char| c.is_ascii_digit()) {
        name.insert(0, '_');
    }
    name.truncate(NAME_BYTES_MAX - DATABASE_SUFFIX.len());
    name + DATABASE_SUFFIX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(target: &str, pool: i32, instance: &str, alive: &[bool]) -> Vec<String> {
        let node = |(node_id, alive): (i32, &bool)| Node {
            node_id,
            address: format!("127.0.0.1:{node_id}"),
            alive: *alive,
        };
        let nodes: Vec<Node> = (1..).zip(alive).map(node).collect();
        let deployment = Deployment::new(&target.parse().unwrap(), pool);
        let variables = deployment.variables(instance, &nodes);
        variables.into_iter().map(|(_, value)| value).collect()
    }

    #[test]
    fn a_replica_starts_at_a_live_node_and_knows_all_others() {
        let found = values(
            "postgres://127.0.0.1:1",
            0,
            "My-shop-1",
            &[false, true, true],
        );
        let url = "postgresql://dbos@127.0.0.1:3/my_shop_dbos_sys";
        let first = format!("{url}?application_name=My-shop-1");
        let list = "#&host=127.0.0.1,127.0.0.1,127.0.0.1&port=3,2,1&connect_timeout=5";
        assert_eq!(found, [&format!("{first}{list}"), url, "My-shop-1"]);
        assert_eq!(without_failover(&found[0]), first);
    }

    #[test]
    fn on_postgresql_a_replica_gets_the_address_and_login_of_its_worker() {
        let found = values("postgres://ann:p%40ss@[::1]:7/jobs", 2, "3d-0", &[]);
        let url = "postgresql://ann:p%40ss@[::1]:7/_3d_dbos_sys";
        assert_eq!(found, [url, url, "3d-0@2"]);
        assert_eq!(instance_name(&found[2], 2), Some("3d-0"));
        assert_eq!(instance_name(&found[2], 0), None);
    }

    #[test]
    fn a_long_service_name_gives_a_valid_database_name() {
        assert_eq!(database_name(&"x".repeat(63)).len(), NAME_BYTES_MAX);
    }
}
