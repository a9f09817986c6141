//! How a task reaches the worker's database. It never gets the worker's certificate.

use std::convert::Infallible;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dbos_client::{CREDENTIAL_VARIABLES, Login, Node, ServerKind, url_encode, without_password};
use dbos_cluster::Target;
use dbos_cluster::security::ADMINISTRATOR;
use dbos_operation::Result;
use scheduler::jobs::agent::TaskLogin;
use tokio_postgres::Config;
use tokio_postgres::config::Host;
use workflows::Deployment;

use crate::public_roots::PublicRoots;

/// As often as a node reads its own files.
const ROOTS_POLL: Duration = Duration::from_secs(1);

/// Makes the URLs of one worker's tasks.
pub struct TaskLogins {
    /// The worker's first URL. It has a password only on PostgreSQL.
    target: Config,
    /// The worker's `sslmode`, if it requires TLS. Tasks check the server as strictly as it does.
    ssl_mode: Option<&'static str>,
    roots: Option<PublicRoots>,
    /// On a secure local cluster, the administrator's certificate. Only a task that runs as the
    /// cluster's Unix user can read it.
    administrator: Option<PathBuf>,
}

impl TaskLogins {
    /// `urls` are those with which the worker logs in to `target`.
    pub fn new(urls: &[String], target: &Target, kind: ServerKind) -> Result<Self> {
        let first = urls.first().map_or("", String::as_str);
        let first = match kind {
            ServerKind::KernelDb => without_password(first),
            ServerKind::PostgreSql => first.to_owned(),
        };
        let is_passed_on =
            |name: &str| name.starts_with("PG") && !CREDENTIAL_VARIABLES.contains(&name);
        let variable = |name: &str| std::env::var(name).ok().filter(|_| is_passed_on(name));
        let login = Login::parse_with(&first, variable)?;
        let roots = login.roots().map(std::path::absolute).transpose()?;
        let local = target.cluster()?;
        Ok(Self {
            ssl_mode: login.required_ssl_mode(),
            roots: roots.map(PublicRoots::new),
            administrator: local.and_then(|spec| spec.administrator_identity()),
            target: login.config,
        })
    }

    /// A URL without a password, of a live node if the server lists its nodes.
    pub fn url(&self, user: &str, nodes: &[Node]) -> String {
        let target = &self.target;
        let host = match target.get_hosts().first() {
            Some(Host::Tcp(host)) if host.contains(':') => format!("[{host}]"),
            Some(Host::Tcp(host)) => host.clone(),
            Some(Host::Unix(path)) => url_encode(path.as_os_str().as_bytes()),
            None => "localhost".into(),
        };
        let live = nodes.iter().find(|node| node.alive);
        let address = live.map_or(format!("{host}:{}", self.port()), |node| {
            node.address.clone()
        });
        // A server takes the user's name if the client names no database.
        let database = target.get_dbname().or(target.get_user()).unwrap_or("dbos");
        let (user, database) = (url_encode(user), url_encode(database));
        let url = format!("postgresql://{user}@{address}/{database}");
        for_drivers(&match self.tls_parameters(PublicRoots::path).as_slice() {
            [] => url,
            // The submitter's PGSSLCERT is in the task's environment, and names another role.
            parameters => format!("{url}?{}&sslcert=", parameters.join("&")),
        })
    }

    /// How a replica connects. `login` is `None` for a job without an owner.
    pub fn deployment(&self, login: Option<&TaskLogin>, pool: i32) -> Deployment {
        let is_administrators = login.is_none_or(|login| login.user == ADMINISTRATOR);
        if let Some(identity) = self.administrator.as_ref().filter(|_| is_administrators) {
            let mut parameters = self.tls_parameters(PublicRoots::original);
            parameters.extend(["sslcert", "sslkey"].map(|key| path_parameter(key, identity)));
            let config = self.config(ADMINISTRATOR, None);
            return Deployment::new(&config, pool).with_parameters(parameters);
        }
        let own = login.map(|login| self.config(&login.user, login.password.as_deref()));
        Deployment::new(own.as_ref().unwrap_or(&self.target), pool)
            .with_parameters(self.tls_parameters(PublicRoots::path))
    }

    /// Lets running tasks see a new authority.
    pub async fn follow_rotations(&self) -> Infallible {
        let Some(roots) = &self.roots else {
            match std::future::pending::<Infallible>().await {}
        };
        loop {
            tokio::time::sleep(ROOTS_POLL).await;
            roots.refresh();
        }
    }

    fn tls_parameters(&self, path: fn(&PublicRoots) -> PathBuf) -> Vec<String> {
        let mode = self.ssl_mode.map(|mode| format!("sslmode={mode}"));
        let roots = self.roots.as_ref().map(path);
        let roots = roots.map(|path| path_parameter("sslrootcert", &path));
        mode.into_iter().chain(roots).collect()
    }

    /// The worker's address with another login.
    fn config(&self, user: &str, password: Option<&str>) -> Config {
        let mut config = Config::new();
        match self.target.get_hosts().first() {
            Some(Host::Tcp(host)) => config.host(host),
            Some(Host::Unix(path)) => config.host_path(path),
            None => &mut config,
        };
        config.port(self.port()).user(user);
        if let Some(password) = password {
            config.password(password);
        }
        config
    }

    fn port(&self) -> u16 {
        self.target.get_ports().first().copied().unwrap_or(5432)
    }
}

/// The same URL as libpq, SQLAlchemy, pgx and pgjdbc all read it: with the long scheme, and with the
/// user among its parameters. `url` has no password.
pub fn for_drivers(url: &str) -> String {
    let Some((user, rest)) = url
        .split_once("://")
        .and_then(|(_, rest)| rest.split_once('@'))
    else {
        return url.to_owned();
    };
    let separator = if rest.contains('?') { '&' } else { '?' };
    format!("postgresql://{rest}{separator}user={user}")
}

fn path_parameter(key: &str, path: &Path) -> String {
    let value = url_encode(path.as_os_str().as_bytes());
    format!("{key}={}", value.replace("%2F", "/"))
}
