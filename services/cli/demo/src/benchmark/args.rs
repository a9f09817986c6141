//! The arguments of `dbos bench`.

use clap::{Args, ValueEnum};

use super::trace::TraceArgs;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BenchKind {
    /// Scheduling; an operation is one call of the scheduling procedure
    Sched,
    /// Real jobs; arrays of short processes on a private worker, against xargs
    Jobs,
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
    /// Analytical queries, one at a time; --shape chooses the tables and the queries
    Analytics,
}

#[derive(Args, Clone, Debug)]
pub struct BenchArgs {
    /// What to measure
    #[arg(value_enum)]
    pub kind: BenchKind,
    /// Name of the local cluster [default: $DBOS_CLUSTER_URL, or default]
    #[arg(long, conflicts_with = "target")]
    pub name: Option<String>,
    /// Measure another system instead of a local cluster; --help lists them
    ///
    /// For every benchmark: a postgres:// URL, or local-postgres for a temporary PostgreSQL server.
    ///
    /// For analytics: duckdb.
    ///
    /// For ipc: grpc, grpc-stream, grpc-stream-unbatched (one write per message), tcp, redis, nats.
    ///
    /// For queue: jetstream (syncs each write; nats-server 2.10 or newer), jetstream-nosync.
    ///
    /// For sched: etcd, etcd-one, slurm.
    ///
    /// For fs: ext4:DIR, ext4-fsync:DIR, and through a FUSE mount bindfs:DIR, bindfs-fsync:DIR.
    #[arg(long)]
    pub target: Option<String>,
    /// For sched on a database, the policy: fifo (default), least-loaded, locality, push, pull
    ///
    /// With --trace: the job policies to compare, separated by commas.
    #[arg(long, value_delimiter = ',')]
    pub policy: Vec<String>,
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
    /// For ipc, fs, workflow, queue and analytics, the access pattern; --help lists them
    ///
    /// For ipc: ping-pong (default), batch, fan-out, fan-out-shared (a cluster's receivers share
    /// one connection), all-to-all, send-receive.
    ///
    /// For fs: create (default), delete; write, read (one random block); write-1x20, write-20x1,
    /// read-1x20, read-20x1 (files x random blocks); seq-write, seq-read (parallel files);
    /// aggregate.
    ///
    /// For workflow: direct (default), queue (a workflow of three steps); step (one step).
    ///
    /// For queue: batch (default); packed (on a packed queue); delayed (the stored messages are
    /// delayed); idle (one message to waiting consumers).
    ///
    /// For analytics: orders (default; five queries over one large table); tpch (22 queries derived
    /// from TPC-H); cookbook (questions about jobs and files). The last two need DuckDB.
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
    /// For ipc on a cluster, except send-receive: the receivers' results are not stored
    #[arg(long)]
    pub at_most_once: bool,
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
    /// For analytics, except tpch: the rows of each large table [default: 1000000]
    ///
    /// The tables stay in the schema bench_analytics or bench_cookbook, and a later run with the
    /// same number reuses them.
    #[arg(long, value_name = "N",
          value_parser = clap::value_parser!(u32).range(1..=i64::from(bench::analytics::ROWS_MAX)))]
    pub rows: Option<u32>,
    /// For the analytics shape tpch: the scale factor, from 0.01 to 10 [default: 0.1]
    ///
    /// Scale 1 is about a gigabyte of text. The tables stay in the schema bench_tpch.
    #[arg(long, value_name = "FACTOR")]
    pub scale: Option<f64>,
    /// For analytics: also run each query on these systems in turn, and print the ratios
    ///
    /// A list of local-postgres, duckdb and postgres:// URLs, separated by commas.
    #[arg(long, value_name = "SYSTEMS", value_delimiter = ',')]
    pub against: Vec<String>,
    /// For analytics: load the tables even if an earlier run has left them
    #[arg(long)]
    pub reload: bool,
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
    #[arg(long, default_value = "10s", value_parser = dbos_text::times::short_duration)]
    pub duration: std::time::Duration,
    #[command(flatten)]
    pub replay: TraceArgs,
    /// Print one line of JSON, or with --trace one for each policy
    #[arg(long)]
    pub json: bool,
}
