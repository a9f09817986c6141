//! The arguments of `dbos task`.

use clap::{Subcommand, ValueEnum};

#[derive(Subcommand)]
pub enum TaskCommand {
    /// Create the scheduler's tables and procedures
    #[command(hide = true)]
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
        #[arg(long, value_parser = dbos_text::times::short_duration)]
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
        #[arg(long, default_value = "24h", value_parser = dbos_text::times::short_duration)]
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
