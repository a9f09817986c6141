//! The flags `--name` and `--target`.

use std::ops::Deref;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use dbos_cluster::Target;
use dbos_operation::{Failure, Result, Servers};

/// A [`Target`] that a command can flatten into its arguments.
#[derive(Clone, Debug, Default)]
pub struct TargetArgs {
    target: Target,
    /// All connections are in this branch.
    pub branch: Option<String>,
}

/// Which database a command talks to.
#[derive(Args)]
struct Flags {
    /// Name of the local cluster [default: default]
    #[arg(long, global = true)]
    name: Option<String>,
    /// Connect to this postgres:// URL instead of a local cluster
    #[arg(long, global = true, value_name = "URL")]
    target: Option<String>,
}

impl Args for TargetArgs {
    fn augment_args(command: Command) -> Command {
        Flags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Flags::augment_args_for_update(command)
    }
}

impl FromArgMatches for TargetArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Flags { name, target } = Flags::from_arg_matches(matches)?;
        // A sandbox has no local cluster, only its socket.
        let is_sandboxed = name.is_none() && std::env::var_os("DBOS_SANDBOX").is_some();
        let url = target.or_else(|| std::env::var("DBOS_TASK_URL").ok().filter(|_| is_sandboxed));
        // A task belongs to its worker's cluster.
        let name = name.or_else(|| {
            std::env::var("DBOS_TASK_CLUSTER")
                .ok()
                .filter(|_| url.is_none())
        });
        Ok(Self {
            target: Target { name, url },
            branch: None,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Deref for TargetArgs {
    type Target = Target;

    fn deref(&self) -> &Target {
        &self.target
    }
}

impl Servers for TargetArgs {
    fn urls(&self) -> Result<Vec<String>> {
        let urls = self.target.urls()?;
        match &self.branch {
            Some(branch) => Ok(dbos_operation::service::servers(&urls)?.urls_in_branch(branch)),
            None => Ok(urls),
        }
    }

    fn unanswered(&self, failure: Failure) -> Failure {
        self.target.unanswered(failure)
    }
}
