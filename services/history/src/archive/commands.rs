//! The commands that manage the archive, and the loop of `serve`.

use std::convert::Infallible;
use std::io::Read;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use datafusion::common::runtime::SpawnedTask;
use serde_json::json;

use super::drain::{drain, in_time};
use super::maintain::{Effort, maintain};
use super::setup::{Admin, Session};
use super::{erase, status};
use crate::cli::Global;
use crate::error::SqlError;
use crate::output::{print, with_progress};

const DRAIN_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_BYTES_MAX: u64 = 64 << 20;

#[derive(Subcommand)]
pub enum Command {
    /// Archive the events and expired jobs that wait in the cluster, and exit
    Drain(DrainArgs),
    /// Show what the archive holds, and how many events wait
    Status,
    /// Apply the retention and merge small files now
    Compact,
    /// Set how long the archive keeps events and jobs
    Retention {
        /// A period such as 90d, or "forever"
        #[arg(value_parser = parse_retention)]
        period: Retention,
    },
    /// Let this cluster feed the archive, after `disable`, a restore or a move of the directory
    Enable(DrainArgs),
    /// Stop keeping events and expired jobs for the archive; its files stay
    Disable,
    /// Erase the values that the request on standard input describes; `dbos forget` runs this
    #[command(hide = true)]
    Erase,
    /// Print the events that the request on standard input wants; `dbos forget` runs this
    #[command(hide = true)]
    Search,
}

#[derive(Args, Clone)]
pub struct DrainArgs {
    /// The archive's directory [default: the last one, or "history" in a local cluster's directory]
    #[arg(long, value_name = "PATH")]
    directory: Option<PathBuf>,
}

/// In seconds. None: for ever.
#[derive(Clone, Copy)]
pub struct Retention(Option<u32>);

fn parse_retention(text: &str) -> Result<Retention> {
    if text == "forever" {
        return Ok(Retention(None));
    }
    let seconds = humantime::parse_duration(text)?.as_secs();
    let allowed = 1..=36_525 * 86_400;
    ensure!(
        allowed.contains(&seconds),
        "the period must be from 1s to 100years, or \"forever\""
    );
    Ok(Retention(Some(seconds.try_into()?)))
}

async fn attached(global: &Global, args: &DrainArgs, is_explicit: bool) -> Result<Admin> {
    let directory = args
        .directory
        .as_ref()
        .map(std::path::absolute)
        .transpose()?;
    let mut admin = Admin::connect(global).await?;
    admin.attach(directory.as_deref(), is_explicit).await?;
    Ok(admin)
}

pub async fn run(command: Command, global: &Global) -> Result<()> {
    let admin = &match &command {
        Command::Drain(args) => attached(global, args, false).await?,
        Command::Enable(args) => attached(global, args, true).await?,
        _ => Admin::connect(global).await?,
    };
    let (counter, json) = (&AtomicUsize::new(0), global.json);
    let count = || counter.load(Ordering::Relaxed);
    match command {
        Command::Drain(_) => {
            let text = || format!("events archived: {}", count());
            with_progress(text, round(admin, counter)).await?;
            print(json, &json!({"events": count()}), text())
        }
        Command::Compact => {
            admin.require_own_archive().await?;
            let text = || format!("segments merged or removed: {}", count());
            with_progress(text, maintain(admin, Effort::Full, counter)).await?;
            print(json, &json!({"segments_replaced": count()}), text())
        }
        Command::Retention { period } => {
            admin.require_own_archive().await?;
            let mut writer = admin.writer().await?;
            writer.manifest.retention_s = period.0;
            writer.commit()?;
            status::print(admin, json).await
        }
        Command::Status | Command::Enable(_) => status::print(admin, json).await,
        Command::Disable => {
            admin.disable().await?;
            print(
                json,
                &json!({"state": "off"}),
                "the archive is off; its files stay",
            )
        }
        Command::Search => erase::search(admin, &read_request()?).await,
        Command::Erase => {
            let request = read_request()?;
            let text = || format!("segments searched: {}", count());
            let erased = with_progress(text, erase::erase(admin, &request, counter)).await?;
            print(
                json,
                &json!(erased),
                format!("events erased: {}", erased.events_erased),
            )
        }
    }
}

fn read_request() -> Result<erase::Request> {
    let request = serde_json::from_reader(std::io::stdin().take(REQUEST_BYTES_MAX));
    request.context("standard input is not a request to erase")
}

async fn round(admin: &Admin, drained: &AtomicUsize) -> Result<()> {
    drain(admin, drained).await?;
    maintain(admin, Effort::Routine, &AtomicUsize::new(0)).await
}

/// Drains and maintains the archive. After a successful start, it logs failures and tries again.
pub async fn serve(global: &Global, args: &DrainArgs) -> Result<Infallible> {
    let admin = attached(global, args, false).await?;
    tracing::info!("the archive is in {}", admin.session.root()?.display());
    // In a task of its own, writing files does not hold up the caller's other work.
    let Err(failure) = SpawnedTask::spawn(repeat(global.clone(), admin)).await;
    Err(failure.into())
}

async fn repeat(global: Global, mut admin: Admin) -> Infallible {
    let mut last_failure = None;
    loop {
        let result = resume(&global, &mut admin, last_failure.is_some()).await;
        let failure = result.err().map(|error| SqlError::of(&error));
        let failure = failure.map(|error| (error.message, error.hint));
        match &failure {
            _ if failure == last_failure => {}
            Some((message, hint)) => tracing::warn!(hint, "cannot drain: {message}"),
            None => tracing::info!("the drain works again"),
        }
        last_failure = failure;
        tokio::time::sleep(DRAIN_INTERVAL).await;
    }
}

/// Runs a round, in the directory that the kernel names now.
async fn resume(global: &Global, admin: &mut Admin, has_failed: bool) -> Result<()> {
    let last = admin.session.directory.clone();
    if has_failed || in_time(Session::read(admin.sql())).await?.directory != last {
        let mut fresh = Admin::connect(global).await?;
        // A rollback may have removed the directory's row.
        fresh.session.directory = fresh.session.directory.or(last);
        // The last round may have registered an earlier directory's consumer again. This drops it.
        fresh.attach(None, false).await?;
        *admin = fresh;
    }
    round(admin, &AtomicUsize::new(0)).await
}
