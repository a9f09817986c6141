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
use dbos_operation::service::{brief_client, options as client_options};
use scheduler::jobs::{Jobs, failure};

use args::PoolArgs;

/// As [`connect`], for a caller that notices lost workers itself.
async fn open(args: &PoolArgs) -> Result<Jobs> {
    let client = brief_client(&args.target, client_options()).await?;
    Ok(Jobs::new(client, args.pool))
}

async fn connect(args: &PoolArgs) -> Result<Jobs> {
    let jobs = open(args).await?;
    jobs.notice_lost_workers().await.map_err(failure)?;
    Ok(jobs)
}
