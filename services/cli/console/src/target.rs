//! The flags `--name` and `--target`.

use std::ops::Deref;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use dbos_cluster::Target;
use dbos_operation::{Failure, Result, Servers};

/// A [`Target`] that a command can flatten into its arguments.
#[derive(Clone, Debug, Default)]
pub struct TargetArgs {
    target: Target,
    /// True if a flag has chosen the target, and false if the environment has.
    pub is_explicit: bool,
    /// All connections are in this branch.
    pub branch: Option<String>,
}

// Which database a command talks to.
#[derive(Args)]
struct Flags {
    /// Name of the local cluster [default: $DBOS_CLUSTER_URL, or default]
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
        let is_explicit = name.is_some() || target.is_some();
        let target = Target::choose(name, target).map_err(|failure| {
            let hint = failure.hint.unwrap_or_default();
            let message = format!("{}; {hint}", failure.message);
            clap::Error::raw(ErrorKind::ValueValidation, message)
        })?;
        Ok(Self {
            target,
            is_explicit,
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
