//! `dbos run`, `dbos job`, `dbos service` and `dbos cron`.

mod access;
pub mod args;
pub mod cron;
mod graph;
mod integrity;
pub mod job;
mod logs;
mod old_workers;
mod public_roots;
pub mod replay;
pub mod run;
mod sbatch;
mod script;
pub mod service;
mod show;
mod spec;
pub mod sponsor;
pub mod table;
pub mod task_login;
pub mod units;

use dbos_client::Error;
use scheduler::jobs::{Jobs, is_not_installed};

use crate::exit::{Failure, Result};
use crate::service::NOT_INSTALLED;
use args::PoolArgs;

async fn connect(args: &PoolArgs) -> Result<Jobs> {
    let jobs = Jobs::new(crate::service::client(&args.target).await?, args.pool);
    jobs.notice_lost_workers().await.map_err(failure)?;
    Ok(jobs)
}

/// The procedures refuse invalid arguments with an error of class 22.
fn failure(error: Error) -> Failure {
    let is_invalid = error.sqlstate().is_some_and(|code| code.starts_with("22"));
    match is_not_installed(&error) {
        true => crate::service::failure(error).hint(NOT_INSTALLED),
        false if is_invalid => Failure::usage(error.message()),
        false => crate::service::failure(error),
    }
}

/// Prints a command's result as one line of JSON or of text.
fn report(as_json: bool, json: serde_json::Value, text: impl std::fmt::Display) {
    match as_json {
        true => println!("{json}"),
        false => println!("{}", crate::escape::line(&text.to_string())),
    }
}
