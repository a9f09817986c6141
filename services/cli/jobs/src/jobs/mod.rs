//! `dbos run`, `dbos job`, `dbos service` and `dbos cron`.

mod access;
pub mod args;
mod controls;
pub mod cron;
mod grep;
mod integrity;
pub mod interactive;
pub mod job;
mod logs;
mod options;
pub mod run;
mod sandbox;
pub mod service;
mod show;
mod spec;
mod stale;

use dbos_operation::Result;
use scheduler::jobs::{Jobs, failure};

use args::PoolArgs;

async fn connect(args: &PoolArgs) -> Result<Jobs> {
    let jobs = Jobs::new(
        dbos_operation::service::client(&args.target).await?,
        args.pool,
    );
    jobs.notice_lost_workers().await.map_err(failure)?;
    Ok(jobs)
}
