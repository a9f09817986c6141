//! Which database an operation talks to: a local cluster, or any other server.
//!
//! Every command chooses it here, from its flags and the environment.

use std::fmt::{Display, Formatter};
use std::fs::File;
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use dbos_client::{LocalNode, Login, whole_urls, without_password};
use dbos_operation::{Failure, Result, Servers};
use dbos_text::removed_variable;

use crate::home::ClusterSpec;
use crate::process;

/// The variable that `dbos slurm env` sets.
pub const URL_VARIABLE: &str = "DBOS_CLUSTER_URL";

const DEFAULT_NAME: &str = "default";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const URL_HINT: &str = "use postgres://USER@HOST:PORT/DATABASE";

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

/// The first of [`VARIABLES`] that is set, and its value.
fn first_variable() -> Option<(&'static str, String)> {
    // A task without a login has its URL only for other programs. A local cluster's name tells more.
    let has_no_login = std::env::var_os("DBOS_TASK_USER").is_some_and(|user| user.is_empty());
    let mut variables = VARIABLES.into_iter().skip(has_no_login.into());
    variables.find_map(|variable| {
        let value = std::env::var_os(variable).filter(|value| !value.is_empty())?;
        // A value that is not UTF-8 must fail, and not leave the choice to the next variable.
        Some((variable, value.to_string_lossy().into_owned()))
    })
}

/// The local cluster of a command that takes no URL: that of `--name`, or else of the environment.
///
/// # Errors
/// The environment selects a URL. The command must not act on another cluster in its place.
pub fn choose_local(name: Option<String>) -> Result<String> {
    let target = Target::choose(name, None)?;
    if let Some(name) = target.local_name() {
        return Ok(name.to_owned());
    }
    let (variable, _) = first_variable().unwrap_or_default();
    Err(Failure::usage(format!(
        "{variable} selects {target}, but this command acts only on a local cluster"
    ))
    .hint("pass --name; `dbos cluster list` shows the local clusters"))
}

/// True if this is the default cluster, and no variable selects another.
pub(crate) fn needs_no_flag(name: &str) -> bool {
    name == DEFAULT_NAME && Target::from_environment().local_name() == Some(name)
}

impl Target {
    /// The target of `--name` or `--target`, or else that of the environment.
    pub fn choose(name: Option<String>, url: Option<String>) -> Result<Self> {
        match (&name, &url) {
            (None, None) => Ok(Self::from_environment()),
            (Some(_), Some(_)) => Err(Failure::usage(
                "--name and --target cannot be used together",
            )
            .hint("use --name for a local cluster, or --target for any other server")),
            // As from a script's unset variable. It would reach the default server.
            (_, Some(url)) if url.trim().is_empty() => {
                Err(Failure::usage("--target is empty").hint(URL_HINT))
            }
            _ => Ok(Self { name, url }),
        }
    }

    /// The target of a client that has not named one (docs/reference/command-line.md).
    pub fn from_environment() -> Self {
        match first_variable().map(|(_, value)| value) {
            Some(url) if url.contains("://") || url.contains('=') => Self {
                name: None,
                url: Some(url),
            },
            name => Self { name, url: None },
        }
    }

    /// The name of the local cluster, or `None` for a URL.
    pub fn local_name(&self) -> Option<&str> {
        let name = self.name.as_deref().unwrap_or(DEFAULT_NAME);
        self.url.is_none().then_some(name)
    }

    /// The local cluster, which must exist, or `None` for a URL.
    pub fn cluster(&self) -> Result<Option<ClusterSpec>> {
        self.local_name().map(ClusterSpec::existing).transpose()
    }

    /// Makes this the target of the commands that `program` runs, if its variables select another.
    pub fn pass_to(&self, program: &mut std::process::Command) {
        let inherited = Self::from_environment();
        if inherited.url == self.url && inherited.local_name() == self.local_name() {
            return;
        }
        for variable in VARIABLES {
            program.env_remove(variable);
        }
        let value = self.url.as_deref().or(self.local_name());
        program.env(URL_VARIABLE, value.unwrap_or_default());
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

/// Names the cluster in a question or a message, without a password.
impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match &self.url {
            Some(url) => write!(f, "the cluster at {}", without_password(url)),
            None => write!(f, "cluster {}", self.local_name().unwrap_or_default()),
        }
    }
}

impl Servers for Target {
    fn urls(&self) -> Result<Vec<String>> {
        match &self.url {
            Some(text) => {
                let checked = |url: &str| match Login::parse(url) {
                    Ok(_) => Ok(url.to_owned()),
                    Err(error) => {
                        let message = format!("--target {:?}: {error}", without_password(url));
                        Err(Failure::usage(message).hint(URL_HINT))
                    }
                };
                whole_urls(text).into_iter().map(checked).collect()
            }
            None => {
                let spec = ClusterSpec::existing(self.local_name().unwrap_or_default())?;
                refuse_other_listener(&spec)?;
                prefer_socket(&spec);
                Ok(spec.urls())
            }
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

/// Spares a command the TCP connection on which the first node would offer its Unix socket.
fn prefer_socket(spec: &ClusterSpec) -> Option<()> {
    let node = spec.ids().first().copied().filter(|_| !spec.secure)?;
    let node = LocalNode {
        address: spec.sql_address(node),
        pid: process::daemon(spec, node)
            .recorded_pid()?
            .try_into()
            .ok()?,
        uid: std::fs::metadata(&spec.data).ok()?.uid(),
        socket_directory: spec.load_config(node).ok()?.socket_directory,
    };
    node.prefer_socket();
    Some(())
}

/// Fails if the cluster is down and its ports lead elsewhere, as to a cluster of another
/// `XDG_DATA_HOME`. The certificates of a secure cluster rule that out by themselves.
fn refuse_other_listener(spec: &ClusterSpec) -> Result<()> {
    let nodes = spec.ids();
    if spec.secure || nodes.iter().any(|n| process::running(spec, *n).is_some()) {
        return Ok(());
    }
    // A node that was started by hand, or in a container, is not found as a process.
    let is_open = |node: &u16| {
        let lock = File::open(spec.data_dir(*node).join("LOCK"));
        lock.is_ok_and(|lock| lock.try_lock_shared().is_err())
    };
    if nodes.iter().any(is_open) {
        return Ok(());
    }
    let mut addresses = nodes.iter().map(|node| spec.sql_address(*node));
    let Some(address) =
        addresses.find(|address| TcpStream::connect_timeout(address, PROBE_TIMEOUT).is_ok())
    else {
        return Ok(());
    };
    let message = format!(
        "cluster {} is not running, and another program listens on {address}",
        spec.name
    );
    Err(Failure::new(message).hint(format!(
        "stop that program and run `dbos up{0}`, or move the cluster with `dbos up{0} --port BASE`",
        spec.name_flag()
    )))
}
