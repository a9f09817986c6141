//! Which database an operation talks to: a local cluster, or any other server.

use dbos_client::{Login, without_password};
use dbos_operation::{Failure, Result, Servers};
use dbos_text::removed_variable;

use crate::home::ClusterSpec;

/// The variable that `dbos slurm env` sets.
pub const URL_VARIABLE: &str = "DBOS_CLUSTER_URL";

/// Each holds a connection string or the name of a local cluster. The first that is set decides.
/// The Python package has the same list in `discovery.py`.
const VARIABLES: [&str; 4] = [
    "DBOS_TASK_URL",
    // For the few processes that it does not stop, such as tasks and `dbos slurm env`.
    removed_variable::NAME,
    URL_VARIABLE,
    "DBOS_TASK_CLUSTER",
];

/// Fails while the environment names a cluster in a variable that has been removed.
pub fn refuse_removed_variable() -> Result<()> {
    if removed_variable::stops_commands() {
        return Err(Failure::usage(removed_variable::MESSAGE).hint(removed_variable::HINT));
    }
    Ok(())
}

/// At most one field is set. With neither, it is the local cluster `default`.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// The name of a local cluster.
    pub name: Option<String>,
    /// A `postgres://` URL.
    pub url: Option<String>,
}

impl Target {
    /// The target of a client that has not named one (docs/reference/command-line.md).
    pub fn from_environment() -> Self {
        let mut values = VARIABLES.iter().filter_map(|name| std::env::var(name).ok());
        match values.find(|value| !value.is_empty()) {
            Some(url) if url.contains("://") || url.contains('=') => Self {
                name: None,
                url: Some(url),
            },
            name => Self { name, url: None },
        }
    }

    /// The name of the local cluster, or `None` for a URL.
    pub fn local_name(&self) -> Option<&str> {
        let name = self.name.as_deref().unwrap_or("default");
        self.url.is_none().then_some(name)
    }

    /// The local cluster, which must exist, or `None` for a URL.
    pub fn cluster(&self) -> Result<Option<ClusterSpec>> {
        self.local_name().map(ClusterSpec::existing).transpose()
    }

    /// The arguments that select the same database in a hint's command.
    pub fn flags(&self) -> String {
        match (&self.url, &self.name) {
            (Some(url), _) => format!(" --target '{}'", without_password(url)),
            (None, Some(name)) => format!(" --name {name}"),
            (None, None) => String::new(),
        }
    }
}

impl Servers for Target {
    fn urls(&self) -> Result<Vec<String>> {
        match (&self.url, &self.name) {
            (Some(_), Some(_)) => Err(Failure::usage(
                "--name and --target cannot be used together",
            )
            .hint("use --name for a local cluster, or --target for any other server")),
            (Some(url), None) => match Login::parse(&whole_urls(url)[0]) {
                Ok(_) => Ok(whole_urls(url)),
                Err(error) => Err(Failure::usage(format!(
                    "--target {:?}: {error}",
                    without_password(url)
                ))
                .hint("use postgres://USER@HOST:PORT/DATABASE")),
            },
            (None, name) => Ok(ClusterSpec::existing(name.as_deref().unwrap_or("default"))?.urls()),
        }
    }

    fn unanswered(&self, failure: Failure) -> Failure {
        if self.url.is_some() {
            return failure;
        }
        failure.hint(format!(
            "`dbos cluster status{0}` shows which nodes are running. `dbos up{0}` starts \
             everything, `dbos cluster up{0}` only the nodes",
            self.flags()
        ))
    }
}

/// Splits a list of URLs, and returns at least one. The hosts of one URL stay together.
fn whole_urls(text: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for piece in text.split(',') {
        let starts_url = ["postgres://", "postgresql://"]
            .iter()
            .any(|scheme| piece.trim_start().starts_with(scheme));
        match urls.last_mut() {
            Some(url) if !starts_url => *url += &format!(",{piece}"),
            _ => urls.push(piece.trim_start().to_owned()),
        }
    }
    urls
}
