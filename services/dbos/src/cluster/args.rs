//! The arguments and help texts of `dbos up`, `dbos down` and `dbos cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Durability {
    /// On disk on a majority before the reply
    Fsync,
    /// Written on a majority before the reply, synced in the background
    Memory,
}

/// Name of a local cluster.
#[derive(Args, Clone, Debug)]
pub struct Name {
    /// Name of the cluster
    #[arg(long, default_value = "default")]
    pub name: String,
}

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Start a cluster: a new one, or an existing one on its data
    Up(UpArgs),
    /// Nodes, partitions and replicas
    Status {
        #[command(flatten)]
        name: Name,
        /// One line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a node's log
    Logs {
        /// Its number
        node: u16,
        /// Go on with what is added
        #[arg(short = 'f', long)]
        follow: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Kill a node's process (SIGKILL)
    Kill {
        /// Its number
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Stop a node's process where it is (SIGSTOP): it keeps its sockets and says nothing
    Pause {
        /// Its number
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Let a paused node go on (SIGCONT)
    Resume {
        /// Its number
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Start a node that was killed or stopped, restart one that runs, or with --rolling all
    Restart {
        /// Its number
        #[arg(required_unless_present = "rolling", conflicts_with = "rolling")]
        node: Option<u16>,
        /// All nodes, one at a time, while clients run; each must catch up before the next one stops
        #[arg(long)]
        rolling: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Add a node while the cluster runs, and spread replicas and leaderships over it
    Add {
        /// Its number [default: the next one]; that of a node whose addition was interrupted: goes on with it
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        node: Option<u16>,
        #[command(flatten)]
        name: Name,
    },
    /// Remove a node, running or not
    ///
    /// Its replicas move to the others, then its process and data go. Said again, it goes on with what was interrupted.
    Remove {
        /// Its number
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Bring all tables of the cluster back to an earlier moment, in one transaction
    Rollback {
        /// When: a time ('2026-01-31 12:00:00+00'), an interval back from now ('-90s'), or a commit stamp in microseconds
        #[arg(long, allow_hyphen_values = true)]
        to: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        /// One line: the moment gone back to, the one to return to, and rows restored and removed per table
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Stop all nodes; the data stays
    Down(DownArgs),
    /// Clusters of this user
    List {
        /// Only the cluster of this name
        #[arg(long)]
        name: Option<String>,
        /// One JSON object per cluster
        #[arg(long)]
        json: bool,
    },
    /// Stop a cluster and remove its data
    Destroy {
        #[command(flatten)]
        name: Name,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        /// All clusters of this user
        #[arg(long)]
        all: bool,
    },
}

#[derive(Args, Clone, Debug, Default)]
pub struct UpArgs {
    /// Name of the cluster
    #[arg(long, default_value = "default")]
    pub name: String,
    /// Number of nodes [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=50))]
    pub nodes: Option<u16>,
    /// Number of partitions [default: 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub partitions: Option<u32>,
    /// Copies of every partition: 1, 3 or 5 [default: 3, or 1 with fewer than three nodes]
    #[arg(long)]
    pub replicas: Option<u32>,
    /// When a commit is acknowledged [default: fsync]
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// SQL port of node 1; node n has BASE+n-1, nodes talk to each other 100 above, and metrics are 150 above [default: 5440, or
    /// what is free]
    #[arg(long, value_name = "BASE", value_parser = clap::value_parser!(u16).range(1024..=65000))]
    pub port: Option<u16>,
    /// Print one line of JSON instead of text
    #[arg(long)]
    pub json: bool,
    /// Made by `dbos demo`, which may remove it.
    #[arg(skip)]
    pub demo: bool,
}

#[derive(Args, Clone, Debug)]
pub struct DownArgs {
    #[command(flatten)]
    pub name: Name,
}
