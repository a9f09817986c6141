//! The command line: every command and flag, with the help that users see.

use std::convert::Infallible;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::cluster::{ClusterCommand, DownArgs, UpArgs};
use crate::exit;

/// DBOS in Rust: a cluster operating system whose state is rows of one replicated, transactional database.
#[derive(Parser)]
#[command(name = "dbos", version, after_help = exit::CODES, disable_help_subcommand = true)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Start a local cluster with the scheduler, the file system, messaging and a worker
    ///
    /// Creates the cluster or resumes it on its data, installs the services that are missing, and
    /// starts one worker in the background. It is safe to run again at any time.
    Up(UpArgs),
    /// Stop what `dbos up` started: the worker, then the nodes. The data is kept
    Down(DownArgs),
    /// Start, inspect and stop clusters on this machine
    Cluster {
        #[command(subcommand)]
        command: ClusterCommand,
    },
    /// Run one node in the foreground until SIGTERM or Ctrl-C
    Node {
        /// Configuration file; `dbos config --default` prints one
        #[arg(long)]
        config: PathBuf,
    },
    /// Print configuration: every setting with its unit and reason
    Config {
        /// The defaults
        #[arg(long, required = true)]
        default: bool,
    },
    /// Run SQL: with -c, from standard input, or in a shell
    Sql {
        /// Statements to run [default: those on standard input, or a shell on a terminal]
        ///
        /// They are one transaction, unless they say BEGIN and COMMIT. But a change of the schema is a transaction of its own, and
        /// ends the one before it: what fails later takes neither back.
        #[arg(short = 'c', long = "command")]
        command: Option<String>,
        #[command(flatten)]
        target: TargetArgs,
        /// One JSON object per row
        ///
        /// Numbers are JSON numbers with all their digits, int8 beyond 2^53 too, which some readers round; numeric has those of a
        /// double. Of a script of several statements all values are strings.
        #[arg(long)]
        json: bool,
    },
    /// Submit, schedule and look at tasks
    Task {
        #[command(subcommand)]
        command: TaskCommand,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Be a worker: take tasks and run them, until Ctrl-C
    ///
    /// Then no more are taken, and those that run may end. A second Ctrl-C ends them: another worker runs them again.
    Worker(WorkerArgs),
    /// Files and directories
    Fs {
        #[command(subcommand)]
        command: FsCommand,
        #[command(flatten)]
        target: TargetArgs,
        /// The user whose files are meant
        #[arg(long, global = true, default_value = "dbos")]
        user: String,
    },
    /// Messages between receivers
    Msg {
        #[command(subcommand)]
        command: MsgCommand,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Measure throughput and latency
    Bench(BenchArgs),
    /// Show it all: a three-node cluster of its own at work, the death of a leader, SQL over the state
    Demo {
        /// End with one line of JSON: acked, found, lost, doubled, unknown, leader_killed, failover_ms
        #[arg(long)]
        json: bool,
    },
    /// Print a completion script for a shell
    Completions { shell: clap_complete::Shell },
}

/// Which database a command talks to.
#[derive(Args, Clone, Debug)]
pub struct TargetArgs {
    /// Local cluster [default: default]
    #[arg(long, global = true)]
    pub name: Option<String>,
    /// Any postgres:// URL instead of a local cluster
    #[arg(long, global = true)]
    pub target: Option<String>,
}

impl TargetArgs {
    /// For the commands in hints: the same database again.
    pub fn flags(&self) -> String {
        match (&self.target, &self.name) {
            (Some(url), _) => format!(" --target '{url}'"),
            (None, Some(name)) => format!(" --name {name}"),
            (None, None) => String::new(),
        }
    }
}

#[derive(Subcommand)]
pub enum TaskCommand {
    /// Create the scheduler's tables and procedures
    Install,
    /// Submit a command as a task, for the next free worker
    Submit {
        /// Partition key of the task: workers of this key take it. Tasks and workers of several keys are spread over the partitions
        #[arg(long, default_value_t = 0)]
        key: i32,
        /// Place it on a worker now, by this procedure, which you may have changed; without a free slot nothing is submitted
        #[arg(long, value_enum)]
        policy: Option<Placement>,
        /// Shard of data that the task reads, for the policy locality [default: 0]
        #[arg(long, requires = "policy")]
        shard: Option<i32>,
        /// Program and arguments, behind all options
        #[arg(required = true, trailing_var_arg = true)]
        command: Vec<String>,
        /// Wait so long for its end, as in 500ms or 10s; exit code 1 if it has not ended, or not with exit code 0
        #[arg(long, value_parser = crate::bench::duration)]
        wait: Option<std::time::Duration>,
        /// One line of JSON: task_id, key, with --policy worker_id, and with --wait exit_code, null if it has not ended
        #[arg(long)]
        json: bool,
    },
    /// Tasks and their states, those of a partition key newest first
    List {
        /// At most this many; 0 for all
        #[arg(long, default_value_t = 50, value_name = "N")]
        limit: u32,
        /// One JSON object per task
        #[arg(long)]
        json: bool,
    },
    /// Workers and their free capacity
    Workers {
        /// One JSON object per worker
        #[arg(long)]
        json: bool,
    },
}

/// A procedure that chooses a worker for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Placement {
    /// The first worker with a free slot (sched_fifo)
    Fifo,
    /// The worker with the most free slots (sched_least_loaded)
    LeastLoaded,
    /// The first worker with a free slot that holds the shard (sched_locality)
    Locality,
}

#[derive(Args, Clone, Debug)]
pub struct WorkerArgs {
    /// Worker number, unique within its partition key: a second process with the same is refused
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i32).range(0..))]
    pub id: i32,
    /// Partition key whose tasks this worker takes; a key without a worker keeps its tasks waiting
    #[arg(long, default_value_t = 0)]
    pub key: i32,
    /// Tasks that run at the same time
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(i32).range(1..))]
    pub capacity: i32,
    /// Shard of data that this worker holds, for the locality-aware policy
    #[arg(long, default_value_t = 0)]
    pub shard: i32,
    /// End with one line of JSON: finished and lost
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// The path of what may be a directory: with or without a slash at its end.
fn directory(path: &str) -> Result<String, Infallible> {
    Ok(match path.trim_end_matches('/') {
        "" => path.into(),
        trimmed => trimmed.into(),
    })
}

#[derive(Subcommand)]
pub enum FsCommand {
    /// Create the file system's tables and procedures, and the user
    Install,
    /// Make a directory
    Mkdir {
        #[arg(value_parser = directory)]
        path: String,
    },
    /// Copy a local file into the file system
    ///
    /// It is written as .NAME.ID.part, which `ls --all` shows, and renamed at the end. Ctrl-C removes it. What a killed `put` has
    /// left for an hour the next one into this directory removes.
    Put(PutArgs),
    /// Append a local file to a file
    ///
    /// Up to 4 MiB are one step (1,023 blocks of a parallel file). More of it goes piece by piece, of which a command that is
    /// interrupted leaves the first.
    Append {
        /// Local file; - is standard input
        local: String,
        path: String,
    },
    /// Print a file
    Cat {
        path: String,
        /// First byte
        #[arg(long, default_value_t = 0)]
        offset: u64,
        /// Number of bytes
        #[arg(long)]
        length: Option<u64>,
    },
    /// Entries of a directory, but those whose names begin with a dot
    Ls {
        #[arg(default_value = "/", value_parser = directory)]
        path: String,
        /// These too
        #[arg(short = 'a', long)]
        all: bool,
        /// One JSON object per entry
        #[arg(long)]
        json: bool,
    },
    /// Size, kind and times
    Stat {
        #[arg(value_parser = directory)]
        path: String,
        /// One line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Rename a file or a directory
    Mv {
        #[arg(value_parser = directory)]
        from: String,
        to: String,
        /// Give the file to this user, as TO in the user's tree
        #[arg(long)]
        to_user: Option<String>,
        /// Replace a file called TO, in one step
        #[arg(long, conflicts_with = "to_user")]
        force: bool,
    },
    /// Cut a file's content into blocks of another size
    Reblock {
        path: String,
        /// Bytes of a block
        #[arg(long, value_parser = clap::value_parser!(i32).range(1..=dbfs::WRITE_MAX as i64))]
        block_size: i32,
    },
    /// Cut or extend a file to a size
    Truncate {
        path: String,
        /// Bytes
        size: u64,
    },
    /// Delete a file or an empty directory
    Rm {
        #[arg(value_parser = directory)]
        path: String,
    },
}

#[derive(Args)]
pub struct PutArgs {
    /// Local file; - is standard input
    pub local: String,
    pub path: String,
    /// Spread the blocks over all partitions
    #[arg(long)]
    pub parallel: bool,
    /// Bytes of a block [default: the user's, 65536 unless changed]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(1..=dbfs::WRITE_MAX as i64))]
    pub block_size: Option<i32>,
    /// Replace a file of that name, in one step at the end
    #[arg(long)]
    pub force: bool,
}

#[derive(Subcommand)]
pub enum MsgCommand {
    /// Create the message table and procedures
    Install,
    /// Send one message to each receiver: to all or to none. Exit code 6 if a mailbox is full
    Send {
        /// Who sends
        #[arg(long, default_value_t = 0)]
        from: i64,
        /// Receivers, separated by commas
        #[arg(long, required = true, value_delimiter = ',')]
        to: Vec<i64>,
        /// What it says
        text: String,
        /// One JSON object per message: message_id and receiver_id
        #[arg(long)]
        json: bool,
    },
    /// Print messages, then remove them
    ///
    /// What could not be printed stays. Of two that receive at once both may get the same.
    #[command(alias = "recv")]
    Receive {
        receiver: i64,
        /// At most this many
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(i32).range(1..))]
        limit: i32,
        /// Wait for a message so long, as in 500ms or 10s
        #[arg(long, value_parser = crate::bench::duration)]
        wait: Option<std::time::Duration>,
        /// One JSON object per message: message_id, sender_id, and text, or hex if it is none
        #[arg(long)]
        json: bool,
    },
    /// Unread messages by receiver
    Unread {
        /// One JSON object per receiver
        #[arg(long)]
        json: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BenchKind {
    /// Scheduling: one call of the loaded procedure
    Sched,
    /// Messages: one round
    Ipc,
    /// Files: one operation on a file
    Fs,
    /// Transactions: one transfer between two accounts, some of them in different partitions
    Txn,
    /// Point reads: one row by its key
    Read,
}

#[derive(Args, Clone, Debug)]
pub struct BenchArgs {
    #[arg(value_enum)]
    pub kind: BenchKind,
    /// Local cluster
    #[arg(long, default_value = "default", conflicts_with = "target")]
    pub name: String,
    /// postgres://... of any PostgreSQL, or local-postgres for a private one made and removed by this command.
    /// ipc: also grpc, grpc-stream, tcp, redis, nats. sched: also etcd, etcd-one, slurm. fs: also ext4:DIR, ext4-fsync:DIR and,
    /// mounted there by FUSE for the run, bindfs:DIR, bindfs-fsync:DIR
    #[arg(long)]
    pub target: Option<String>,
    /// sched, on a database: fifo, least-loaded, locality, push, pull
    #[arg(long)]
    pub policy: Option<String>,
    /// sched, on a database: its tasks stay in the tables, to be looked at with SQL, until the next such benchmark
    #[arg(long)]
    pub keep_rows: bool,
    /// ipc: ping-pong, batch, fan-out, all-to-all, send-receive. fs: create, delete, write, read (a random block),
    /// write-1x20, write-20x1, read-1x20, read-20x1 (files x random blocks), seq-write, seq-read (parallel files), aggregate
    #[arg(long)]
    pub shape: Option<String>,
    /// ipc: bytes of a message [default: 64]. fs, where blocks are written or read: bytes of a block [default: the
    /// shape's own]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=16 << 20))]
    pub size: Option<u32>,
    /// fs, on a cluster: reads go through the client's read cache, of so many bytes [without a number: 268435456]; it is
    /// filled before a shape that reads random blocks, and hits and misses are timed apart
    #[arg(long, value_name = "BYTES", num_args = 0..=1, default_missing_value = "268435456",
          value_parser = clap::value_parser!(u32).range(1..=1 << 30))]
    pub cache: Option<u32>,
    /// ipc batch: messages before their answers [default: 20]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub outstanding: Option<u32>,
    /// ipc, except send-receive: rounds at the same time, each with mailboxes of its own; another name for --in-flight
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub pairs: Option<u32>,
    /// ipc fan-out: receivers [default: 40]; all-to-all: participants [default: 8]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub receivers: Option<u32>,
    /// txn: fraction of transfers between two partitions, 0 to 1
    #[arg(long)]
    pub multi_partition: Option<f64>,
    /// txn, read: number of accounts
    #[arg(long, value_parser = clap::value_parser!(u32).range(128..=1_000_000))]
    pub accounts: Option<u32>,
    /// txn: every transfer has the same account on one side
    #[arg(long)]
    pub hot: bool,
    /// Connections per node of a database or of etcd [default: 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub connections: Option<u32>,
    /// Operations in flight in all. Without it 1, 4, 16 and 64 are tried and the best is reported; with --rate there are up to
    /// 1024, or 64 rounds of messages
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=65536))]
    pub in_flight: Option<u32>,
    /// Open loop: operations offered per second, timed from the intended start
    #[arg(long)]
    pub rate: Option<f64>,
    /// How long to measure, such as 10s, 500ms or 2m
    #[arg(long, default_value = "10s", value_parser = crate::bench::duration)]
    pub duration: std::time::Duration,
    /// One line of JSON
    #[arg(long)]
    pub json: bool,
}
