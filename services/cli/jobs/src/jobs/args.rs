//! The command line of jobs, services and schedules.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use cli_console::TargetArgs;
use dbos_text::{times, units};
use scheduler::jobs::spec::Array;

use super::controls::ControlCommand;
use super::options::{ControlArgs, ScaleArgs};

#[derive(Args, Clone, Debug)]
pub struct PoolArgs {
    #[command(flatten)]
    pub target: TargetArgs,
    /// The pool: a separate queue with its own workers and job ids
    #[arg(long, global = true, default_value_t = 0)]
    pub pool: i32,
    /// Print JSON, one object per line
    #[arg(long, global = true)]
    pub json: bool,
}

// What a task runs and needs.
#[derive(Args, Clone, Debug, Default)]
pub struct TaskArgs {
    /// Run in this directory [default: the current one]
    #[arg(long, value_name = "DIR")]
    pub cwd: Option<PathBuf>,
    /// Set a variable; without a value, pass on the current one. May be repeated
    #[arg(long, value_name = "NAME[=VALUE]", value_parser = variable)]
    pub env: Vec<(String, String)>,
    /// Do not store the current environment; tasks get the worker's, and those of --env
    #[arg(long)]
    pub no_env: bool,
    /// Processors per task [default: 1; for a service, none are reserved]
    #[arg(long, value_name = "N")]
    pub cpus: Option<u32>,
    /// Memory per task, such as 512M or 4GiB; it is reserved and enforced
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    pub memory: Option<u64>,
    /// A counted resource per task, such as gpu=1. May be repeated
    #[arg(long, value_name = "NAME=N", value_parser = units::resource)]
    pub resource: Vec<(String, u64)>,
    /// Run only on workers with this label. May be repeated
    #[arg(long, value_name = "LABEL", value_delimiter = ',')]
    pub constraint: Vec<String>,
    /// Higher priorities start first [default: 0]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub priority: Option<i32>,
    /// The time between SIGTERM and SIGKILL when a task is stopped [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = times::duration_or_zero)]
    pub grace: Option<Duration>,
    /// Run in a sandbox, with the system's directories, a private /tmp, your files at $DBOS_FILES
    /// and the database. The next six options imply it
    #[arg(long)]
    pub sandbox: bool,
    #[command(flatten)]
    pub grants: cli_console::GrantArgs,
    /// Take the sandbox's system directories from this directory of the worker
    #[arg(long, value_name = "DIR")]
    pub rootfs: Option<PathBuf>,
    /// Give the sandbox only this directory of your files, such as . or /shop, or only this database, and
    /// none of your variables. May be repeated
    #[arg(long, value_name = "DIR|DATABASE")]
    pub only: Vec<String>,
    /// The program and its arguments, after --. No shell reads them unless you name one
    #[arg(trailing_var_arg = true)]
    pub command: Vec<String>,
}

// The options of a job that ends.
#[derive(Args, Clone, Debug, Default)]
pub struct BatchArgs {
    /// The job's name in listings [default: the program's name]
    #[arg(long, value_name = "NAME")]
    pub job_name: Option<String>,
    /// Stop a task after this long, such as 90s, 2h or 01:30:00
    #[arg(long, value_name = "DURATION", value_parser = times::duration)]
    pub time_limit: Option<Duration>,
    /// Run a failed task again up to this many times [default: 0]
    #[arg(long, value_name = "N")]
    pub retries: Option<u32>,
    /// Fail a task whose worker is lost or stopped, instead of running it again
    #[arg(long)]
    pub no_requeue: bool,
    /// One task per index, such as 1-200, 0-90:10, 1,5,9, or 1-200%20 for 20 at a time
    #[arg(long, value_name = "RANGES", allow_hyphen_values = true)]
    pub array: Option<Array>,
    /// Start N tasks together or not at all; each is told its rank and its peers
    #[arg(long, value_name = "N", conflicts_with = "array")]
    pub gang: Option<u32>,
    /// Run the graph of tasks in this TOML or JSON file; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["array", "gang", "command"])]
    pub file: Option<PathBuf>,
    /// Read standard input from this file on the worker [default: an empty input]
    #[arg(long, value_name = "FILE", value_parser = task_file)]
    pub input: Option<String>,
    /// Write standard output to this file on the worker instead of storing it. Each attempt
    /// empties the file. In the name, %a is the task's index and %A the job's id
    #[arg(long, value_name = "FILE", value_parser = task_file)]
    pub output: Option<String>,
    /// As --output, for standard error
    #[arg(long, value_name = "FILE", value_parser = task_file)]
    pub error: Option<String>,
    #[command(flatten)]
    pub controls: ControlArgs,
    /// For the locality policy, the partition to run near [default: that of your home directory]
    #[arg(long, value_name = "N")]
    pub shard: Option<i32>,
    /// Commit each task's files, rows, messages and jobs together with its success, or not at all.
    /// A task runs again if something that it has read has changed meanwhile. It implies --sandbox,
    /// as the next four options do
    #[arg(long)]
    pub atomic: bool,
    /// As --atomic, but leave each task's changes in a branch for `dbos branch diff` and `merge`
    #[arg(long)]
    pub review: bool,
    #[command(flatten)]
    pub isolation: cli_console::IsolationArgs,
    /// Run in this branch
    #[arg(long, conflicts_with_all = ["atomic", "review", "isolation", "serializable"])]
    pub branch: Option<String>,
    #[command(flatten)]
    pub task: TaskArgs,
}

#[derive(Args, Clone, Debug)]
pub struct SubmitArgs {
    /// Start no earlier than this, such as 22:30+01, 2030-01-31T08:00Z or +10m
    #[arg(long, value_name = "TIME", value_parser = times::future)]
    pub at: Option<String>,
    /// Start after these jobs have succeeded; if one does not, this job is aborted
    #[arg(long, value_name = "ID[,ID]", value_delimiter = ',')]
    pub after: Vec<i64>,
    /// Start after these jobs have ended without success; if one succeeds, this job is aborted
    #[arg(long, value_name = "ID[,ID]", value_delimiter = ',')]
    pub after_failure: Vec<i64>,
    /// Start after these jobs have ended in any way
    #[arg(long, value_name = "ID[,ID]", value_delimiter = ',')]
    pub after_any: Vec<i64>,
    #[command(flatten)]
    pub batch: BatchArgs,
}

#[derive(Args)]
pub struct RunArgs {
    /// Connect the command to this standard input and output, or to this terminal. Nothing is stored
    #[arg(short = 'i', long, conflicts_with_all = ["array", "gang", "file", "input", "output", "error",
          "stdin", "retries", "atomic", "isolation", "serializable", "json"])]
    pub interactive: bool,
    #[command(flatten)]
    pub style: OutputArgs,
    #[command(flatten)]
    pub pool: PoolArgs,
    #[command(flatten)]
    pub job: SubmitArgs,
}

#[derive(Args, Clone, Copy, Debug, Default)]
pub struct OutputArgs {
    /// Start each line with its task's index, or with its name in a graph
    #[arg(long)]
    pub label: bool,
    /// Do not escape control characters on a terminal; pipes and files always get exact bytes
    #[arg(long)]
    pub raw: bool,
    /// Exit with 0 even if a pipe or file has received truncated output, or that of several attempts
    #[arg(long)]
    pub allow_inexact_output: bool,
}

#[derive(Subcommand)]
pub enum JobCommand {
    /// Submit a job and print its id
    ///
    /// The job runs in the current directory and environment. The #SBATCH lines of a script are
    /// honoured or refused; options on the command line override them. Such a script is stored, so later edits
    /// do not change the job. Any other script runs from where it is.
    Submit(Box<SubmitArgs>),
    /// List jobs, newest first
    #[command(alias = "ls")]
    List {
        /// Only jobs in these states
        #[arg(long, value_delimiter = ',',
              value_parser = ["pending", "running", "succeeded", "failed", "cancelled", "aborted"])]
        state: Vec<String>,
        /// Only this user's jobs
        #[arg(long)]
        user: Option<String>,
        /// Show at most this many jobs; 0 shows all
        #[arg(long, default_value_t = 50, value_name = "N")]
        limit: u32,
    },
    /// Show a job's options, its tasks and the accounting of their attempts
    Show {
        /// The job's id
        id: i64,
        /// Only the task with this index, or in a graph with this name
        #[arg(long, value_name = "INDEX|NAME")]
        task: Option<String>,
        /// Show at most this many tasks and attempts [default: 20, or 1000 with --json]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=10_000))]
        limit: Option<i32>,
    },
    /// Print a job's stored output; its stderr goes to standard error
    Logs {
        /// The job's id; without it, --grep searches all jobs, newest first
        #[arg(required_unless_present = "grep")]
        id: Option<i64>,
        /// Only the lines that contain this text, in any case of ASCII letters
        #[arg(long, value_name = "TEXT", value_parser = super::grep::parse_text)]
        grep: Option<String>,
        /// Keep printing until the job has ended
        #[arg(short = 'f', long, requires = "id")]
        follow: bool,
        /// Only the task with this index, or in a graph with this name
        #[arg(long, value_name = "INDEX|NAME", requires = "id")]
        task: Option<String>,
        /// Only this attempt, counted from 1
        #[arg(long, value_name = "N", requires = "id")]
        attempt: Option<i32>,
        #[command(flatten)]
        style: OutputArgs,
    },
    /// Wait for jobs to end; the exit code is 0 only if every task succeeded
    Wait {
        /// The jobs' ids
        #[arg(required = true)]
        ids: Vec<i64>,
        /// Give up after this long, with exit code 6
        #[arg(long, value_name = "DURATION", value_parser = times::duration)]
        timeout: Option<Duration>,
    },
    #[command(flatten)]
    Control(ControlCommand),
    /// Run the tasks of an ended job again that did not succeed
    Retry {
        /// The job's id
        id: i64,
        /// Run only the atomic tasks whose inputs have changed or whose outputs are gone, and the tasks
        /// and jobs that follow them
        #[arg(long)]
        if_stale: bool,
    },
    /// List the changed inputs and the lost outputs of an atomic job, and of the jobs before and after it
    Stale {
        /// The job's id
        id: i64,
    },
    /// Explain why a job's tasks are waiting
    Why {
        /// The job's id
        id: i64,
    },
    /// Let another role read a job's command and output, but not its variables
    Share {
        /// The job's id
        id: i64,
        /// The role; its members may read the job too
        role: String,
        /// The same as `dbos job unshare`
        #[arg(long, hide = true)]
        revoke: bool,
    },
    /// Stop sharing a job with a role
    Unshare {
        /// The job's id
        id: i64,
        /// The role
        role: String,
    },
    /// List or set the Unix users under which the jobs of roles run
    RunAs {
        /// Only this role
        role: Option<String>,
        /// The role's new Unix user; only an administrator can set it
        #[arg(value_name = "USER")]
        unix_user: Option<String>,
        /// Remove the role's Unix user, so that its tasks fail
        #[arg(long, requires = "role", conflicts_with = "unix_user")]
        remove: bool,
    },
    /// List, set or remove the rules that require the sandbox
    ///
    /// The --allow options of a rule are the most that a job may ask for.
    Sandbox(super::sandbox::RuleArgs),
    /// List the pool's workers and their free resources
    Workers,
    /// Show the scheduling policies, or switch to one
    Policy {
        /// fifo, least-loaded, fair-share, locality, shortest-first, learned, or your own
        #[arg(id = "policy", value_name = "POLICY")]
        name: Option<String>,
    },
}

#[derive(Args, Clone, Debug)]
pub struct ServiceArgs {
    /// Number of replicas [default: 1]
    #[arg(long, value_name = "N")]
    pub replicas: Option<u16>,
    /// Healthy means that a GET of this path on the replica's port succeeds
    #[arg(long, value_name = "PATH", group = "health", value_parser = http_path)]
    pub health_http: Option<String>,
    /// Healthy means that the replica's port accepts connections
    #[arg(long, group = "health")]
    pub health_tcp: bool,
    /// Healthy means that this shell line succeeds in the replica's environment
    #[arg(long, value_name = "LINE", group = "health")]
    pub health_cmd: Option<String>,
    /// Remove the health check: a replica is healthy once it has run for a second
    #[arg(long, group = "health")]
    pub no_health: bool,
    /// Restart a replica that has been unhealthy for this long [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = times::duration)]
    pub health_grace: Option<Duration>,
    /// Replicas that an update may stop early; with 0 it starts an extra one [default: 0]
    #[arg(long, value_name = "N")]
    pub max_unavailable: Option<u16>,
    /// Whether an update reverts when one of its replicas has failed three times [default: true]
    #[arg(long, value_name = "BOOL")]
    pub revert: Option<bool>,
    /// Start replicas only where this SQL condition on the row `worker` holds
    #[arg(long, value_name = "SQL")]
    pub place_where: Option<String>,
    #[command(flatten)]
    pub scale: ScaleArgs,
    #[command(flatten)]
    pub task: TaskArgs,
}

#[derive(Args, Clone, Debug)]
pub struct ServiceName {
    /// The service's name
    #[arg(value_name = "NAME")]
    pub service: String,
    /// Wait until the change is complete and all replicas are healthy
    #[arg(long)]
    pub wait: bool,
    /// With --wait, fail after this long
    #[arg(long, value_name = "DURATION", default_value = "5m", requires = "wait",
          value_parser = times::duration)]
    pub timeout: Duration,
}

#[derive(Subcommand)]
pub enum ServiceCommand {
    /// Create a service: replicas of a command that are restarted whenever they end
    ///
    /// Each replica gets a port in PORT and DBOS_PORT, and a stable name in DBOS_INSTANCE.
    ///
    /// For a DBOS Transact library it also gets DBOS_SYSTEM_DATABASE_URL, DBOS_DATABASE_URL and the
    /// executor id DBOS__VMID, unless you set them.
    Create {
        #[command(flatten)]
        name: ServiceName,
        #[command(flatten)]
        options: Box<ServiceArgs>,
    },
    /// Change the number of replicas
    Scale {
        #[command(flatten)]
        name: ServiceName,
        /// The new number of replicas
        #[arg(required_unless_present_any = ["replicas", "scale_by"], conflicts_with_all = ["replicas", "scale_by"])]
        count: Option<u16>,
        /// The same as COUNT
        #[arg(long, value_name = "N")]
        replicas: Option<u16>,
        #[command(flatten)]
        scale: ScaleArgs,
    },
    /// Roll out a new version; what is not given stays as it is
    ///
    /// The directory and the environment stay those of `create`, except for --cwd and --env.
    Update {
        #[command(flatten)]
        name: ServiceName,
        #[command(flatten)]
        options: Box<ServiceArgs>,
    },
    /// Roll out an earlier version
    Rollback {
        #[command(flatten)]
        name: ServiceName,
        /// The version [default: the last fully healthy one that ran before the current one]
        #[arg(long, value_name = "VERSION")]
        to: Option<i32>,
    },
    /// List a service's versions and what is in them, newest first
    Versions {
        /// The service's name
        #[arg(value_name = "NAME")]
        service: String,
    },
    /// List the services, or the replicas of one with their states and addresses
    #[command(alias = "ls")]
    List {
        /// The service whose replicas to list
        #[arg(value_name = "NAME")]
        service: Option<String>,
    },
    /// Print the output of a service's current replicas
    Logs {
        /// The service's name
        #[arg(value_name = "NAME")]
        service: String,
        /// Keep printing until Ctrl-C
        #[arg(short = 'f', long)]
        follow: bool,
        /// Do not escape control characters on a terminal
        #[arg(long)]
        raw: bool,
    },
    /// Stop a service's replicas and remove it
    Rm(ServiceName),
}

#[derive(Args, Clone, Debug)]
pub struct ScheduleName {
    /// The schedule's name
    #[arg(value_name = "NAME")]
    pub schedule: String,
}

#[derive(Subcommand)]
pub enum CronCommand {
    /// Submit a job at each time that a cron line names
    ///
    /// A script with #SBATCH lines is stored now. Any other script is read again at each run.
    Add {
        #[command(flatten)]
        name: ScheduleName,
        /// Minute, hour, day, month and weekday, such as '30 2 * * mon-fri', or @hourly, @daily,
        /// @weekly, @monthly, @yearly. A sixth field in front gives the second
        spec: String,
        /// The time zone of the line, such as Europe/Berlin [default: the local zone]
        #[arg(long, aliases = ["timezone", "tz"], value_name = "ZONE")]
        time_zone: Option<String>,
        /// What a due time does while the last job has not ended [default: allow]
        #[arg(long, value_parser = ["allow", "skip", "queue", "replace"])]
        overlap: Option<String>,
        /// Which times fire late, as after an outage [default: recent]
        #[arg(long, value_parser = ["recent", "skip", "once", "all"])]
        missed: Option<String>,
        #[command(flatten)]
        job: Box<BatchArgs>,
    },
    /// List the schedules with their next times and last jobs
    #[command(alias = "ls")]
    List,
    /// Stop submitting jobs; times during the pause do not fire later
    Pause(ScheduleName),
    /// Undo `pause`
    Resume(ScheduleName),
    /// Remove a schedule; its jobs stay
    Rm(ScheduleName),
}

/// `NAME=VALUE`, or `NAME` for its current value.
fn variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("expected NAME=VALUE, such as MODE=fast".into()),
        Some((name, value)) => Ok((name.into(), value.into())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.into(), value)),
            Err(_) => Err(format!("{text} is not set; give a value, as in {text}=1")),
        },
    }
}

/// A file that a task opens on its worker.
fn task_file(text: &str) -> Result<String, String> {
    if text.is_empty() || text == "-" {
        return Err("expected the name of a file that the worker can reach".into());
    }
    Ok(text.into())
}

fn http_path(text: &str) -> Result<String, String> {
    match text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(text.into()),
        false => Err("expected a path without spaces, such as /health".into()),
    }
}
