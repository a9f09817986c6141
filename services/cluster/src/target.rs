//! Which database an operation talks to: a local cluster, or any other server.

use dbos_client::{Login, without_password};
use dbos_operation::{Failure, Result, Servers};

use crate::home::ClusterSpec;

/// At most one field is set. With neither, it is the local cluster `default`.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// The name of a local cluster.
    pub name: Option<String>,
    /// A `postgres://` URL.
    pub url: Option<String>,
}

impl Target {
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
            (Some(url), None) => match Login::parse(url) {
                Ok(_) => Ok(vec![url.clone()]),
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
