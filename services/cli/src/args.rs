//! The list of commands, with the help that users see. Each group of commands defines its flags.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use cli_cluster::{
    BackupCommand, BranchArgs, BranchFlag, ClusterCommand, DashboardArgs, DebugCommand, DownArgs,
    HistoryArgs, InstallArgs, SnapshotArgs, StatusArgs, UpArgs,
};
use cli_console::version::VERSION;
use cli_console::{TargetArgs, exit};
use cli_demo::BenchArgs;
use cli_files::FsCommand;
use cli_jobs::{
    CronCommand, JobCommand, PoolArgs, QuotaArgs, RunArgs, ServiceCommand, TaskCommand, WorkerArgs,
    WorkflowArgs,
};
use cli_messages::{Common, MsgCommand, QueueCommand, TopicCommand};
use cli_provenance::{ForgetArgs, GovernanceArgs, ProvenanceArgs, ReplayArgs};
use cli_shell::{SqlArgs, TopArgs};

/// A cluster operating system that keeps all its state in one replicated SQL database
#[derive(Parser)]
#[command(name = "dbos", version = VERSION, after_help = exit::CODES)]
pub struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

// Only the arguments of the chosen command are built. A doc comment on a struct of arguments would
// therefore replace the command's own help.
#[derive(Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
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
    /// List what needs attention, each with its cause and its fix
    ///
    /// `dbos cluster status` also shows the processes, partitions and replicas.
    Status(StatusArgs),
    /// Collect what a bug report needs
    Debug {
        #[command(subcommand)]
        command: DebugCommand,
    },
    /// Install or update the scheduler, the file system and messaging, without starting anything
    ///
    /// `dbos up` does this for a local cluster. It is safe to run again at any time.
    Install(InstallArgs),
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
    Governance(GovernanceArgs),
    /// Erase a person's values from all rows, events, recordings and files, on every node
    ///
    /// It needs a superuser, and cannot be undone. AS OF, rollback and replay no longer reach earlier
    /// times, except named snapshots, which lose the values too. The exit code is 0 when the erasure is complete. Otherwise run it again.
    Forget(ForgetArgs),
    /// Back up a running cluster, check a backup, or restore one into a new cluster
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
    },
    /// Keep moments of the whole cluster under names, to read them or to return to them
    ///
    /// A snapshot's name works in AS OF SYSTEM TIME, `fs mount --as-of`, `fs restore --to` and
    /// `cluster rollback --to`. All but `list` need a superuser.
    Snapshot(SnapshotArgs),
    /// Try changes on a private copy of all tables and files, review them, and merge or drop them
    ///
    /// `--branch BRANCH` selects a branch for `sql`, `fs`, `queue`, `topic` and `run`. Any PostgreSQL
    /// driver selects it with the database name `dbos@BRANCH`.
    Branch(BranchArgs),
    /// Record calls of stored functions, and run them again without changing anything
    ///
    /// With a transaction id, it shows each statement of that transaction's calls on the state that
    /// they saw. With --from, it runs a period's calls on a scratch copy of the rows, and lists
    /// what --with changes.
    Replay(ReplayArgs),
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
    Sql {
        #[command(flatten)]
        args: SqlArgs,
        #[command(flatten)]
        branch: BranchFlag,
    },
    /// Archive events and jobs in Parquet files, and query them with files and live tables
    ///
    /// Runs the program dbos-history, which must be beside this program or in PATH.
    #[command(disable_help_flag = true)]
    History(HistoryArgs),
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
    /// Show or set the quotas of roles
    Quota(QuotaArgs),
    /// Submit jobs on a schedule
    Cron {
        #[command(subcommand)]
        command: CronCommand,
        #[command(flatten)]
        pool: PoolArgs,
    },
    /// Use sbatch, srun, squeue and Slurm's other commands
    Slurm {
        #[command(subcommand)]
        command: cli_jobs::slurm::SlurmCommand,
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
        branch: BranchFlag,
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
        branch: BranchFlag,
        #[command(flatten)]
        common: Common,
    },
    /// Publish messages to topics, subscribe to them, and replay them
    Topic {
        #[command(subcommand)]
        command: Box<TopicCommand>,
        #[command(flatten)]
        branch: BranchFlag,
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
    Provenance(ProvenanceArgs),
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
