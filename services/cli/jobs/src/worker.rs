//! `dbos worker`.

use std::path::PathBuf;

use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::report;
use dbos_operation::Result;
use dbos_text::units;
use dbos_worker::Options;
use serde_json::json;

#[derive(Args)]
pub struct WorkerArgs {
    /// Processors to offer to jobs [default: --capacity, or else those of this machine]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    cpus: Option<i32>,
    /// Memory to offer to jobs, such as 16G [default: that of this machine]
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    memory: Option<u64>,
    /// Share one budget of processors and memory with the pool's other workers that give this name
    #[arg(long, value_name = "NAME")]
    share_machine: Option<String>,
    /// A counted resource to offer, such as gpu=2. May be repeated
    #[arg(long, value_name = "NAME=N", value_parser = units::resource)]
    resource: Vec<(String, u64)>,
    /// A label that --constraint can ask for, such as ssd or zone=a. May be repeated
    #[arg(long, value_delimiter = ',')]
    label: Vec<String>,
    /// The pool whose jobs this worker runs
    #[arg(long, default_value_t = 0)]
    pool: i32,
    /// The worker's name in `dbos job workers` [default: host name and process id]
    #[arg(long, value_name = "NAME")]
    worker_name: Option<String>,
    /// The address at which replicas and gang members on this worker are reached
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    address: String,
    /// For the locality policy: be near the partitions that this node leads
    #[arg(long, value_name = "N")]
    node: Option<i32>,
    /// Enforce limits in groups below this cgroup v2 [default: the worker's own, if delegated]
    #[arg(long, value_name = "DIR")]
    cgroup: Option<PathBuf>,
    /// Confine each task that names its processors to that many, through its CPU affinity
    #[arg(long, conflicts_with = "no_jobs")]
    confine_cpus: bool,
    /// Run only the tasks of `dbos task`, and no jobs
    #[arg(long)]
    no_jobs: bool,
    /// For `dbos task`: the worker's id within its key [default: the lowest free one]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    id: Option<i32>,
    /// For `dbos task`: the partition key whose tasks this worker takes
    #[arg(long, default_value_t = 0)]
    key: i32,
    /// For `dbos task`: the number of tasks that may run at the same time [default: 4]
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..))]
    capacity: Option<i32>,
    /// The data shard that this worker holds, for the locality policies
    #[arg(long, default_value_t = 0)]
    shard: i32,
    /// End with one line of JSON: the numbers of tasks finished and lost to another worker
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: WorkerArgs) -> Result<()> {
    let options = Options {
        target: (*args.target).clone(),
        pool: args.pool,
        name: args.worker_name,
        address: args.address,
        cpus: args.cpus,
        memory: args.memory,
        share_machine: args.share_machine,
        resources: args.resource,
        labels: args.label,
        node: args.node,
        shard: args.shard,
        cgroup: args.cgroup,
        confine_cpus: args.confine_cpus,
        no_jobs: args.no_jobs,
        key: args.key,
        id: args.id,
        capacity: args.capacity,
        ..Options::default()
    };
    let totals = dbos_worker::run(options).await?;
    let json = json!({"finished": totals.finished, "lost": totals.lost});
    report(args.json, json, totals);
    Ok(())
}
