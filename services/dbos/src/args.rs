//! The command line: every command and flag, with the help that users see.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::cluster::{ClusterCommand, DownArgs, UpArgs};
use crate::dashboard::DashboardArgs;
use crate::exit;
use crate::fs::args::FsCommand;
use crate::jobs::args::{CronCommand, JobCommand, PoolArgs, RunArgs, ServiceCommand};
use crate::jobs::replay::TraceArgs;
use crate::mq::args::{Common, QueueCommand, TopicCommand};
use crate::msg::MsgCommand;
use crate::top::TopArgs;
use crate::worker::WorkerArgs;
use crate::workflow::args::WorkflowArgs;

/// A cluster operating system that keeps all its state in one replicated SQL database
#[derive(Parser)]
#[command(name = "dbos", version, after_help = exit::CODES)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Start a local cluster with the scheduler, the file system, messaging, workers and a dashboard
    ///
    /// Creates the cluster or resumes it on its data, installs the services that are missing, and
    /// starts one worker per node and the dashboard in the background. It is safe to run again at
    /// any time.
    Up {
        #[command(flatten)]
        args: UpArgs,
        /// Do not start the dashboard
        #[arg(long)]
        no_dashboard: bool,
    },
    /// Stop what `dbos up` started: the dashboard, the workers and the nodes. The data is kept
    Down(DownArgs),
    /// Install or update the scheduler, the file system and messaging, without starting anything
    ///
    /// `dbos up` does this for a local cluster. It is safe to run again at any time.
    Install(crate::install::InstallArgs),
    /// Serve the web dashboard in the foreground until Ctrl-C
    ///
    /// The printed address holds a token, which the buttons and the SQL console need. `dbos up`
    /// starts a dashboard in the background, and `dbos cluster status` prints its address.
    Dashboard(DashboardArgs),
    /// Start, inspect and stop clusters on this machine
    Cluster {
        #[command(subcommand)]
        command: ClusterCommand,
    },
    /// Mark personal columns, and manage purposes and opt-outs
    Governance(crate::governance::GovernanceArgs),
    /// Erase a person's values from all rows, events, recordings and files, on every node
    ///
    /// It needs a superuser, and cannot be undone. AS OF, rollback and replay no longer reach earlier
    /// times. The exit code is 0 when the erasure is complete. Otherwise run it again.
    Forget(crate::forget::ForgetArgs),
    /// Back up a running cluster, check a backup, or restore one into a new cluster
    Backup {
        #[command(subcommand)]
        command: crate::backup::BackupCommand,
    },
    /// Record calls of stored functions, and run them again without changing anything
    ///
    /// With a transaction id, it shows each statement of that transaction's calls on the state that
    /// they saw. With --from, it runs a period's calls in a sandbox, and lists what --with changes.
    Replay(crate::replay::ReplayArgs),
    /// Run one node in the foreground until SIGTERM or Ctrl-C
    Node {
        /// The node's configuration file; `dbos config --default` prints an example
        #[arg(long)]
        config: PathBuf,
        /// Only check that the node could start, and print its identity as JSON. It may be running
        #[arg(long)]
        check: bool,
    },
    /// Print a node configuration that explains every setting
    Config {
        /// Print the default values
        #[arg(long, required = true)]
        default: bool,
    },
    /// Run SQL from -c, from a file or from standard input, or open a SQL shell
    ///
    /// A script stops at its first error and names the line. It runs as one transaction, unless it
    /// has its own BEGIN and COMMIT.
    ///
    /// Scripts and the shell understand psql's common \d commands, \timing and \watch; \? lists
    /// them. The shell completes keywords and names with Tab.
    Sql(SqlArgs),
    /// Archive events and jobs in Parquet files, and query them with files and live tables
    ///
    /// Runs the program dbos-history, which must be beside this program or in PATH.
    #[command(disable_help_flag = true)]
    History(crate::history::HistoryArgs),
    /// Watch nodes, partitions, load, jobs, busy procedures, hot keys and events; q ends it
    ///
    /// If standard output is not a terminal, it prints the overview once.
    Top(TopArgs),
    /// Run a command as a job, print its output, and exit with its code; Ctrl-C cancels it
    ///
    /// The job runs in the current directory and environment. Its standard input is empty.
    Run(Box<RunArgs>),
    /// Submit, inspect and cancel jobs
    Job {
        #[command(subcommand)]
        command: JobCommand,
        #[command(flatten)]
        pool: PoolArgs,
    },
    /// Keep replicas of a command running, and update them without downtime
    Service {
        #[command(subcommand)]
        command: ServiceCommand,
        #[command(flatten)]
        pool: PoolArgs,
    },
    /// Submit jobs on a schedule
    Cron {
        #[command(subcommand)]
        command: CronCommand,
        #[command(flatten)]
        pool: PoolArgs,
    },
    /// Inspect, cancel, resume and fork the workflows of DBOS Transact applications
    Workflow(WorkflowArgs),
    /// Use the paper's minimal task scheduler; for real work, use `dbos run` and `dbos job`
    Task {
        #[command(subcommand)]
        command: TaskCommand,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Run a worker in the foreground: it runs jobs and tasks until Ctrl-C
    ///
    /// After Ctrl-C the worker takes no new tasks and waits for the running ones. A second Ctrl-C
    /// kills them, and another worker runs them again.
    Worker(WorkerArgs),
    /// Supervise tasks for a worker, which uses this internally
    #[command(hide = true)]
    Runner,
    /// Store, read and mount files and directories
    Fs {
        #[command(subcommand)]
        command: FsCommand,
        #[command(flatten)]
        target: TargetArgs,
        /// Whose directory tree to use [default: dbos, or with access control your role's name]
        #[arg(long, global = true)]
        user: Option<String>,
    },
    /// Send messages to queues, and share them among consumers
    Queue {
        #[command(subcommand)]
        command: Box<QueueCommand>,
        #[command(flatten)]
        common: Common,
    },
    /// Publish messages to topics, subscribe to them, and replay them
    Topic {
        #[command(subcommand)]
        command: Box<TopicCommand>,
        #[command(flatten)]
        common: Common,
    },
    /// Use the paper's numbered mailboxes; for real work, use `dbos queue` and `dbos topic`
    Msg {
        #[command(subcommand)]
        command: MsgCommand,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Record who reads and writes what, and ask where data came from and where it went
    Provenance(crate::provenance::ProvenanceArgs),
    /// Measure throughput and latency
    Bench(BenchArgs),
    /// Run a demo: jobs, files and queues on a temporary cluster, with crashes and a rollback
    Demo {
        /// End with a JSON line: acked, found, lost, doubled, unknown, failover_ms and more
        #[arg(long)]
        json: bool,
        /// Leave the cluster, its workers, the demo's service and the dashboard running
        #[arg(long)]
        keep: bool,
    },
    /// Print a completion script for a shell
    Completions {
        /// The shell that will load the script
        shell: clap_complete::Shell,
    },
    /// Write the man pages of all commands into a directory
    Man {
        /// The directory, such as ~/.local/share/man/man1; it is created if needed
        directory: PathBuf,
    },
}

/// Which database a command talks to.
#[derive(Args, Clone, Debug, Default)]
pub struct TargetArgs {
    /// Name of the local cluster [default: default]
    #[arg(long, global = true)]
    pub name: Option<String>,
    /// Connect to this postgres:// URL instead of a local cluster
    #[arg(long, global = true, value_name = "URL")]
    pub target: Option<String>,
}

impl TargetArgs {
    /// For the commands in hints: the same database again.
    pub fn flags(&self) -> String {
        match (&self.target, &self.name) {
            (Some(url), _) => format!(" --target '{}'", dbos_client::without_password(url)),
            (None, Some(name)) => format!(" --name {name}"),
            (None, None) => String::new(),
        }
    }
}

#[derive(Args)]
pub struct SqlArgs {
    /// Run these statements
    #[arg(short = 'c', long, value_name = "SQL", allow_hyphen_values = true,
          value_parser = OsStringValueParser::new().try_map(statements))]
    pub command: Option<OsString>,
    /// Run the script in this file (UTF-8 or UTF-16); - is standard input
    ///
    /// It is an error if the script ends inside a transaction.
    #[arg(short = 'f', long, conflicts_with = "command")]
    pub file: Option<PathBuf>,
    /// Commit each statement separately, as psql does, except between BEGIN and COMMIT
    ///
    /// Use it for scripts that are too large for one transaction.
    #[arg(long)]
    pub autocommit: bool,
    #[command(flatten)]
    pub target: TargetArgs,
    /// Print one JSON object per row
    ///
    /// Integers keep all their digits, although some JSON readers round them above 2^53. numeric
    /// values have the precision of a double. In a script of several statements all values are
    /// strings, unless --autocommit is given. Of columns that share a name, the last keeps the
    /// name and the others get a suffix: _1, _2 and so on.
    #[arg(long)]
    pub json: bool,
    /// Print rows as CSV with a header line; NULL is an empty field
    ///
    /// Text that a spreadsheet would run as a formula gets a leading apostrophe.
    #[arg(long, conflicts_with = "json")]
    pub csv: bool,
    /// With --csv, print all values unchanged, for programs
    #[arg(long, requires = "csv")]
    pub exact: bool,
    /// Connect to this database of the local cluster instead of dbos
    #[arg(short = 'd', long, value_name = "NAME", conflicts_with = "target")]
    pub database: Option<String>,
}

/// SQL may start with a `--` comment. In `-c --json`, however, the SQL is missing.
fn statements(value: OsString) -> Result<OsString, &'static str> {
    match value.as_encoded_bytes() {
        [b'-', rest @ ..] if !rest.iter().any(u8::is_ascii_whitespace) => {
            Err("expected SQL, but this looks like an option")
        }
        _ => Ok(value),
    }
}

#[derive(Subcommand)]
pub enum TaskCommand {
    /// Create the scheduler's tables and procedures
    Install,
    /// Submit a command as a task; the next free worker runs it
    Submit {
        /// Partition key of the task. Only workers with the same key take it. Different keys spread
        /// tasks and workers over the partitions
        #[arg(long, default_value_t = 0)]
        key: i32,
        /// Assign the task to a worker now, with this scheduling procedure. If no worker has a free
        /// slot, nothing is submitted
        #[arg(long, value_enum)]
        policy: Option<Placement>,
        /// The data shard that the task reads, for --policy locality [default: 0]
        #[arg(long, requires = "policy")]
        shard: Option<i32>,
        /// The program and its arguments, after all options. A single argument is run as a shell
        /// command line. The task runs in the worker's directory and environment
        #[arg(required = true, trailing_var_arg = true)]
        command: Vec<String>,
        /// Wait up to this long for the task to end, such as 500ms or 10s. The exit code is 1 if
        /// the task fails or has not ended by then
        #[arg(long, value_parser = crate::times::short_duration)]
        wait: Option<std::time::Duration>,
        /// Print one line of JSON: task_id, key, worker_id (with --policy) and exit_code (with
        /// --wait; null if the task has not ended)
        #[arg(long)]
        json: bool,
    },
    /// Wait for a task to end; the exit code is 0 only if it succeeded
    Wait {
        /// The task's id
        id: i64,
        /// The task's partition key
        #[arg(long, default_value_t = 0)]
        key: i32,
        /// Give up after this long, with exit code 6
        #[arg(long, default_value = "24h", value_parser = crate::times::short_duration)]
        timeout: std::time::Duration,
        /// Print one line of JSON: task_id, key and exit_code
        #[arg(long)]
        json: bool,
    },
    /// Cancel a task; it ends with exit code 143
    Cancel {
        /// The task's id
        id: i64,
        /// The task's partition key
        #[arg(long, default_value_t = 0)]
        key: i32,
        /// Print one line of JSON: task_id, key and cancelled
        #[arg(long)]
        json: bool,
    },
    /// List tasks and their states, by partition key and then newest first
    List {
        /// Show at most this many tasks; 0 shows all
        #[arg(long, default_value_t = 50, value_name = "N")]
        limit: u32,
        /// Print one JSON object per task
        #[arg(long)]
        json: bool,
    },
    /// List workers and their free slots
    Workers {
        /// Print one JSON object per worker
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BenchKind {
    /// Scheduling; an operation is one call of the scheduling procedure
    Sched,
    /// Messages; an operation is one round of the pattern chosen with --shape
    Ipc,
    /// Files; an operation is the file access chosen with --shape
    Fs,
    /// Transactions; an operation is one transfer between two accounts
    Txn,
    /// Point reads; an operation reads one row by its key
    Read,
    /// Durable workflows; an operation replays the SQL of DBOS Transact for a workflow or a step
    Workflow,
    /// Queues; an operation sends, receives and acknowledges 100 messages, or one in the shape idle
    Queue,
    /// Computation; an operation is one procedure call that runs a loop and updates one row
    Compute,
    /// Queries over a large table: a count, a grouping, a join, a top 10 and a window function
    Analytics,
}

#[derive(Args, Clone, Debug)]
pub struct BenchArgs {
    /// What to measure
    #[arg(value_enum)]
    pub kind: BenchKind,
    /// Name of the local cluster
    #[arg(long, default_value = "default", conflicts_with = "target")]
    pub name: String,
    /// Measure another system instead of a local cluster; --help lists them
    ///
    /// For every benchmark: a postgres:// URL, or local-postgres for a temporary PostgreSQL server.
    ///
    /// For ipc: grpc, grpc-stream, tcp, redis, nats.
    ///
    /// For queue: jetstream (syncs each write; nats-server 2.10 or newer), jetstream-nosync.
    ///
    /// For sched: etcd, etcd-one, slurm.
    ///
    /// For fs: ext4:DIR, ext4-fsync:DIR, and through a FUSE mount bindfs:DIR, bindfs-fsync:DIR.
    #[arg(long)]
    pub target: Option<String>,
    /// For sched on a database, the policy: fifo (default), least-loaded, locality, push, pull
    #[arg(long)]
    pub policy: Option<String>,
    /// For sched on a database: put this many workers under one key, instead of 10 under each of 64
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=1_000_000))]
    pub workers: Option<i32>,
    /// For sched on a database: keep the tasks in the tables until the next sched benchmark
    #[arg(long)]
    pub keep_rows: bool,
    /// For sched, ipc and fs on a cluster: capture the benchmark's tables at this level during the
    /// run [default: as they are]
    #[arg(long, value_name = "LEVEL", value_parser = bench::provenance::LEVELS)]
    pub provenance: Option<String>,
    /// For sched with --provenance: also record the scheduler's calls for `dbos replay`
    #[arg(long, requires = "provenance")]
    pub record_calls: bool,
    /// For ipc, fs, workflow and queue, the access pattern; --help lists them
    ///
    /// For ipc: ping-pong (default), batch, fan-out, all-to-all, send-receive.
    ///
    /// For fs: create (default), delete; write, read (one random block); write-1x20, write-20x1,
    /// read-1x20, read-20x1 (files x random blocks); seq-write, seq-read (parallel files);
    /// aggregate.
    ///
    /// For workflow: direct (default), queue (a workflow of three steps); step (one step).
    ///
    /// For queue: batch (default); delayed (the stored messages are delayed); idle (one message to
    /// waiting consumers).
    #[arg(long)]
    pub shape: Option<String>,
    /// The message size in bytes [default: 64 for ipc, 256 for queue]. For fs shapes that read or
    /// write, the block size in bytes [default: depends on the shape]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=16 << 20))]
    pub size: Option<u32>,
    /// For fs on a cluster: read through a client cache of this size [without a value: 268435456]
    ///
    /// Shapes that read random blocks fill the cache first. Hits and misses are timed separately.
    #[arg(long, value_name = "BYTES", num_args = 0..=1, default_missing_value = "268435456",
          value_parser = clap::value_parser!(u32).range(1..=1 << 30))]
    pub cache: Option<u32>,
    /// For the ipc shape batch: messages sent before waiting for replies [default: 20]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub outstanding: Option<u32>,
    /// For ipc, except send-receive: concurrent rounds, each with its own mailboxes (the same as
    /// --in-flight)
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub pairs: Option<u32>,
    /// For ipc: receivers of fan-out [default: 40], or participants of all-to-all [default: 8].
    /// For the queue shape idle: waiting consumers [default: 10]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub receivers: Option<u32>,
    /// For txn: the fraction of transfers that span two partitions, from 0 to 1 [default: 0]
    #[arg(long)]
    pub multi_partition: Option<f64>,
    /// For txn and read: the number of accounts [default: 100000]
    #[arg(long, value_parser = clap::value_parser!(u32).range(128..=1_000_000))]
    pub accounts: Option<u32>,
    /// For compute: iterations of the procedure's loop [default: 5000]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub steps: Option<u32>,
    /// For txn: make one account take part in every transfer
    #[arg(long)]
    pub hot: bool,
    /// For workflow and queue: store this many finished workflows or messages first [default: 0]
    ///
    /// Workflows stay in the schema bench_workflow_stored, and a later run with the same number reuses
    /// them. A million take a few gigabytes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=100_000_000))]
    pub stored: Option<u32>,
    /// For analytics: the rows of the large table [default: 1000000]
    ///
    /// The tables stay in the schema bench_analytics, and a later run with the same number reuses them.
    #[arg(long, value_name = "N",
          value_parser = clap::value_parser!(u32).range(1..=i64::from(::bench::analytics::ROWS_MAX)))]
    pub rows: Option<u32>,
    /// Connections per node of a database or of etcd [default: 4]
    ///
    /// The workflow benchmark opens one connection per concurrent operation instead, up to 256.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub connections: Option<u32>,
    /// How clients reach a database or gRPC: auto, tcp, unix or shm [default: auto]
    ///
    /// `auto` takes the target's Unix socket if it has one on this machine. Only a DBOS node has
    /// `shm`, which is shared memory. The variable DBOS_TRANSPORT sets the default.
    #[arg(long)]
    pub transport: Option<dbos_client::Transport>,
    /// Total number of concurrent operations
    ///
    /// By default 1, 4, 16 and 64 are tried, and the best result is reported. With --rate the
    /// default is up to 1024 operations, or 64 rounds of messages.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=65536))]
    pub in_flight: Option<u32>,
    /// Start this many operations per second (open loop); latency counts from the planned start
    #[arg(long)]
    pub rate: Option<f64>,
    /// How long to measure, such as 10s, 500ms or 2m
    #[arg(long, default_value = "10s", value_parser = crate::times::short_duration)]
    pub duration: std::time::Duration,
    #[command(flatten)]
    pub replay: TraceArgs,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
}
