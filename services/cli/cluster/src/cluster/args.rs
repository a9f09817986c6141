//! The arguments and help texts of `dbos up`, `dbos down` and `dbos cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use dbos_cluster::up::UpOptions;
use dbos_cluster::{ClusterSpec, choose_local};
use dbos_operation::Result;

use super::cert::CertCommand;
use super::machines::{InitArgs, JoinArgs, TokenArgs};
use super::restart::RestartArgs;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Durability {
    /// After a majority of the replicas has synced it to disk
    Fsync,
    /// After a majority has written it; survives process crashes, but not a power failure
    Memory,
}

impl From<Durability> for kernel_api::Durability {
    fn from(argument: Durability) -> Self {
        match argument {
            Durability::Fsync => Self::Fsync,
            Durability::Memory => Self::Memory,
        }
    }
}

// Name of a local cluster.
#[derive(Args, Clone, Debug)]
pub struct Name {
    /// Name of the local cluster [default: $DBOS_CLUSTER_URL, or default]
    #[arg(long)]
    name: Option<String>,
}

impl Name {
    /// The name from the flag, or else from the environment.
    pub fn chosen(&self) -> Result<String> {
        choose_local(self.name.clone())
    }

    pub fn cluster(&self) -> Result<ClusterSpec> {
        ClusterSpec::existing(&self.chosen()?)
    }
}

/// The process whose log is printed.
#[derive(Clone, Copy, Debug)]
pub enum LogSource {
    Node(u16),
    Worker,
    WorkerOf(u16),
}

fn log_source(text: &str) -> Result<LogSource, &'static str> {
    match text {
        "worker" => Ok(LogSource::Worker),
        _ if text.starts_with("worker-") => text["worker-".len()..]
            .parse()
            .map(LogSource::WorkerOf)
            .map_err(|_| "expected worker-N with a node id"),
        id => id
            .parse()
            .map(LogSource::Node)
            .map_err(|_| "expected a node id or `worker`"),
    }
}

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Create a cluster, or start the stopped nodes of an existing one
    ///
    /// This starts only the nodes. `dbos up` also installs the services and starts workers.
    Up(UpArgs),
    /// Create a secure cluster that other machines can join, and print a join token
    Init(InitArgs),
    /// Make this machine a node of a cluster that `init` has created
    ///
    /// Repeat the command to finish an interrupted join.
    Join(JoinArgs),
    /// Print a new join token
    Token {
        #[command(flatten)]
        args: TokenArgs,
        /// Revoke all tokens instead. With --json, print their number: revoked
        #[arg(long, conflicts_with = "valid")]
        revoke: bool,
    },
    /// Issue or rotate the certificates of a secure cluster
    Cert {
        #[command(subcommand)]
        command: CertCommand,
    },
    /// Show the processes, partitions and replicas of a cluster
    Status {
        #[command(flatten)]
        name: Name,
        /// Print one line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the log of a node or of the background worker
    Logs {
        /// Node id, or `worker` for the first worker of `dbos up`, or `worker-N` for that of node N
        #[arg(value_parser = log_source)]
        node: LogSource,
        /// Keep printing new lines as they are written
        #[arg(short = 'f', long)]
        follow: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Kill a node's process (SIGKILL) to simulate a crash
    Kill {
        /// Node id
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Suspend a node's process (SIGSTOP): its connections stay open, but it does not respond
    Pause {
        /// Node id
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Resume a paused node (SIGCONT)
    Resume {
        /// Node id
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Start or restart one node, or restart all nodes with --rolling
    ///
    /// The configuration files are checked first. If one is invalid, no node is stopped.
    ///
    /// On a cluster of several machines, and with --target, each node restarts itself from the
    /// program file that is installed on its machine, and only while the other nodes are healthy.
    Restart(RestartArgs),
    /// Add a node to a running cluster, and move a share of the replicas and leaders to it
    ///
    /// On a cluster of several machines, this prints a join token for the new machine.
    Add {
        /// Node id; repeat the id of an interrupted addition to finish it [default: the next unused id]
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        node: Option<u16>,
        /// The rack or data centre of the new node; replicas spread over zones
        #[arg(long)]
        zone: Option<String>,
        #[command(flatten)]
        name: Name,
    },
    /// Remove a node, whether it is running or not
    ///
    /// Its replicas move to the other nodes. Then its process is stopped and its data is deleted.
    /// Repeat the command to finish an interrupted removal.
    #[command(name = "rm", visible_alias = "remove")]
    Remove {
        /// Node id
        node: u16,
        #[command(flatten)]
        name: Name,
    },
    /// Rebuild a node whose data is lost or damaged from the other nodes
    ///
    /// It adds a node with the next unused id in the same zone, and then removes this one with its
    /// data. Repeat the command to finish an interrupted replacement.
    Replace {
        /// Node id
        node: u16,
        /// Print one line of JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Add partitions to a running cluster, and spread the rows over all of them
    ///
    /// It needs a superuser, and free disk space for a second copy of the rows. The cluster
    /// continues if the command is interrupted; run it again to wait for the end.
    Repartition(super::repartition::RepartitionArgs),
    /// Verify the foreign keys, unique constraints and indexes of all databases against the rows
    ///
    /// It prints each row that breaks one, and then exits with 1. It needs a superuser, takes no
    /// locks and changes nothing, so it can run while the cluster is in use.
    Check(super::check::CheckArgs),
    /// Make a cluster of one node from the surviving replicas, after a majority is lost for good
    ///
    /// Run `dbos down` first. It shows what each partition may lose, and asks. It keeps the original
    /// directories. If it is interrupted, run it again.
    Recover(super::recover::RecoverArgs),
    /// Roll back the tables and the schema of the cluster to an earlier time, in one transaction
    ///
    /// It keeps later revocations, owners, policies, ended shares, marks and opt-outs, and lists them.
    Rollback {
        /// A time ('2026-01-31 12:00+01'), an age (90s or -90s), a
        /// commit timestamp in microseconds, or the name of a snapshot
        #[arg(long, allow_hyphen_values = true)]
        to: String,
        /// Roll back only this table, which may have been dropped since; repeatable. The default
        /// schema is public, and the default database is dbos
        #[arg(long = "table", value_name = "[[DATABASE.]SCHEMA.]TABLE")]
        tables: Vec<String>,
        /// Also give back the privileges, owners, policies and shares of that time, as after a
        /// mistaken REVOKE
        #[arg(long)]
        restore_access: bool,
        /// Do not ask for confirmation; required when standard input is not a terminal
        #[arg(long)]
        yes: bool,
        /// Print one line of JSON: to, before (the timestamp that undoes the rollback), tables,
        /// objects and kept
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
    /// The same as `dbos down`
    #[command(hide = true)]
    Down(DownArgs),
    /// List your local clusters
    List {
        /// List only the cluster with this name
        #[arg(long)]
        name: Option<String>,
        /// Print one JSON object per cluster
        #[arg(long)]
        json: bool,
    },
    /// Stop a cluster and delete its data
    Destroy {
        #[command(flatten)]
        name: Name,
        /// Do not ask for confirmation; required when standard input is not a terminal
        #[arg(long)]
        yes: bool,
        /// Destroy all of your local clusters
        #[arg(long, conflicts_with = "name")]
        all: bool,
    },
    /// Restart the workers that die; `dbos up` uses this internally
    #[command(hide = true)]
    Supervise {
        #[command(flatten)]
        name: Name,
        /// Data directory of the cluster, which identifies the process
        #[arg(long)]
        data: PathBuf,
    },
    /// Run the background worker; `dbos up` uses this internally
    #[command(hide = true)]
    Worker {
        #[command(flatten)]
        name: Name,
        /// Data directory of the cluster, which identifies the process
        #[arg(long)]
        data: PathBuf,
        /// The node that the worker belongs to; absent for the first worker
        #[arg(long)]
        node: Option<u16>,
    },
}

#[derive(Args, Clone, Debug)]
pub struct UpArgs {
    #[command(flatten)]
    pub name: Name,
    /// Number of nodes [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=50))]
    pub nodes: Option<u16>,
    /// Number of partitions [default: 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub partitions: Option<u32>,
    /// Replicas of each partition: 1, 3 or 5 [default: 3, or 1 with fewer than three nodes]
    #[arg(long)]
    pub replicas: Option<u32>,
    /// When a commit is acknowledged [default: fsync]
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// Event loops of each node [default: 0, the machine's cores divided among the nodes]
    ///
    /// A node runs at most one loop per partition. An existing cluster that is stopped takes the
    /// new value.
    #[arg(long, value_parser = clap::value_parser!(u32).range(..=i64::from(kernel_api::NodeConfig::CORES_MAX)))]
    pub cores: Option<u32>,
    /// Zones that the nodes take in turn, such as a,b,c; replicas spread over zones
    ///
    /// An existing cluster that is stopped takes the new values.
    #[arg(long = "zone", value_name = "ZONE", value_delimiter = ',')]
    pub zones: Vec<String>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// SQL port of node 1 [default: 5440, or the next free range]
    ///
    /// Node n listens for SQL on BASE+n-1, for other nodes 100 ports higher, and for metrics 150
    /// ports higher. An existing cluster that is stopped moves to these ports.
    #[arg(long, value_name = "BASE", value_parser = clap::value_parser!(u16).range(1024..=65000))]
    pub port: Option<u16>,
    /// Require TLS and logins. The cluster remembers this, and a stopped one can switch to it
    #[arg(long)]
    pub secure: bool,
    /// Admit every Unix user of this machine, each of whom can then run commands as you
    ///
    /// Without it, a new cluster that has no logins admits only your user, root and its tasks. The
    /// cluster remembers this. A stopped one takes the new value, and =false closes it again.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", conflicts_with = "secure")]
    pub allow_local_users: Option<bool>,
    /// Keep running, restart nodes and workers that die, and stop the cluster on SIGTERM or Ctrl-C
    #[arg(long)]
    pub foreground: bool,

    /// Print one line of JSON instead of text
    #[arg(long)]
    pub json: bool,
}

impl UpArgs {
    pub(super) fn options(&self) -> Result<UpOptions> {
        Ok(UpOptions {
            name: self.name.chosen()?,
            nodes: self.nodes,
            partitions: self.partitions,
            replicas: self.replicas,
            durability: self.durability.map(Into::into),
            cores: self.cores,
            zones: self.zones.clone(),
            data: self.data.clone(),
            port: self.port,
            secure: self.secure,
            allow_local_users: self.allow_local_users,
            ..UpOptions::default()
        })
    }
}

#[derive(Args, Clone, Debug)]
pub struct DownArgs {
    #[command(flatten)]
    pub name: Name,
    /// Print one line of JSON: name, nodes_stopped, worker_stopped and data
    #[arg(long)]
    pub json: bool,
}
