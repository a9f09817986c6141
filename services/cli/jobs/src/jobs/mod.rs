//! `dbos run`, `dbos job`, `dbos service` and `dbos cron`.

mod access;
pub mod args;
pub mod cron;
mod integrity;
pub mod job;
mod logs;
pub mod run;
pub mod service;
mod show;
mod spec;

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

/// Prints a command's result as one line of JSON or of text.
fn report(as_json: bool, json: serde_json::Value, text: impl std::fmt::Display) {
    match as_json {
        true => println!("{json}"),
        false => println!("{}", dbos_text::escape::line(&text.to_string())),
    }
}
