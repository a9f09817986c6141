//! The arguments of `cluster init`, `join` and `token`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::address::Address;
use super::token::VARIABLE;
use crate::cluster::args::{Durability, Name};
use crate::times::lifetime;

/// The default of `--valid`.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(30 * 60);

#[derive(Args)]
pub struct InitArgs {
    /// This machine's host name or IP address, with or without a port [default port: 5440]
    ///
    /// The node listens there for clients, and 100 ports higher for other nodes. Write an IPv6
    /// address with a port in square brackets.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Address,
    /// Number of partitions [default: 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub partitions: Option<u32>,
    /// Replicas of each partition once that many machines have joined: 1, 3 or 5 [default: 3]
    #[arg(long)]
    pub replicas: Option<u32>,
    /// When a commit is acknowledged [default: fsync]
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    #[command(flatten)]
    pub token: TokenArgs,
}

#[derive(Args)]
pub struct TokenArgs {
    /// How long the token is valid, up to 24 hours
    #[arg(long, value_name = "DURATION", default_value = "30m",
          value_parser = |text: &str| lifetime(text, Duration::from_secs(86_400)))]
    pub valid: Duration,
    /// Print one line of JSON: name, node, address, token and expires
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

#[derive(Args)]
pub struct JoinArgs {
    /// The address of any machine of the cluster [default port: 5440]
    pub address: Address,
    /// The join token [default: one line of standard input]
    ///
    /// Other users of this machine can read a command's arguments, so prefer standard input or the
    /// variable.
    #[arg(long, env = VARIABLE, hide_env_values = true)]
    pub token: Option<String>,
    /// This machine's address, as for `init` [default: the one that it uses to reach ADDRESS]
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<Address>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// Print one line of JSON: name, node, address, url and nodes
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}
