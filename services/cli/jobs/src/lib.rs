//! `dbos run`, `job`, `service`, `cron`, `quota`, `slurm`, `task`, `worker` and `workflow`.

mod jobs;
mod quota;
pub mod slurm;
mod task;
mod worker;
mod workflow;

use cli_console::{TargetArgs, block_on};
use dbos_operation::Result;

pub use jobs::args::{CronCommand, JobCommand, PoolArgs, RunArgs, ServiceCommand};
pub use quota::QuotaArgs;
pub use task::args::TaskCommand;
pub use worker::WorkerArgs;
pub use workflow::args::WorkflowArgs;

pub fn run(args: RunArgs) -> Result<()> {
    block_on(jobs::run::run(args))
}

pub fn job(command: JobCommand, pool: &PoolArgs) -> Result<()> {
    block_on(jobs::job::run(command, pool))
}

pub fn service(command: ServiceCommand, pool: &PoolArgs) -> Result<()> {
    block_on(jobs::service::run(command, pool))
}

pub fn cron(command: CronCommand, pool: &PoolArgs) -> Result<()> {
    block_on(jobs::cron::run(command, pool))
}

pub fn quota(args: QuotaArgs) -> Result<()> {
    block_on(quota::run(args))
}

pub fn task(command: TaskCommand, target: &TargetArgs) -> Result<()> {
    block_on(task::run(command, target))
}

pub fn worker(args: WorkerArgs) -> Result<()> {
    block_on(worker::run(args))
}

pub fn workflow(args: WorkflowArgs) -> Result<()> {
    block_on(workflow::run(args))
}
