//! `dbos forget`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use cli_console::exit::tell;
use cli_console::{StoreArgs, TargetArgs, confirm, require_terminal};
use dbos_backup::erasures::{self, Recorded};
use dbos_backup::{Access, Claimant, Location};
use dbos_cluster::{Target, history, install};
use dbos_operation::{Failure, Result, Servers, db, service};
use dbos_text::escape;
use provenance::forget::{Copies, Report, Request, forget, preview};
use provenance::governance::{Session, subject};

#[derive(Args)]
pub struct ForgetArgs {
    /// The people, as the subject columns spell them
    #[arg(required = true, value_name = "SUBJECT", value_parser = subject)]
    subjects: Vec<String>,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    /// Confirm that the rows and dropped tables which the command cannot attribute hold nothing of these people
    #[arg(long)]
    keep_uncertain: bool,
    /// Succeed even if a store of backups is missing, cannot be opened, or belongs to another cluster
    #[arg(long)]
    skip_unreached_backups: bool,
    /// How long to wait for the nodes to rewrite their files
    #[arg(long, default_value = "30m", value_parser = dbos_text::times::span)]
    timeout: Duration,
    /// Print one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: StoreArgs,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: ForgetArgs) -> Result<()> {
    let action = "erase the personal values of these subjects for good";
    if !args.yes {
        require_terminal(&args.target, action)?;
    }
    let mut session = Session::open(&args.target).await?;
    let copies = LocalCopies {
        target: &args.target,
        access: args.access.access(),
        claimant: Claimant::read(&args.target).await,
        unreached: RefCell::default(),
        foreign: RefCell::default(),
        skips_unreached: args.skip_unreached_backups,
    };
    let request = Request {
        subjects: &args.subjects,
        keep_uncertain: args.keep_uncertain,
        timeout: args.timeout,
        spelling: crate::spelling,
        copies: &copies,
    };
    let found = preview(&mut session, &request).await?;
    if !args.yes {
        found.iter().for_each(tell);
        if found.is_empty() {
            tell("no live row has personal values of these subjects");
        }
        tell("AS OF, rollback and replay will not reach any time before the erasure");
        confirm(&args.target, action)?;
    }
    let urls = db::in_database(args.target.urls()?, "dbos");
    install::mark_processes(&service::client_at(&urls, &args.target).await?).await?;
    let report = forget(&mut session, &request).await?;
    warn_of_stores(&report, &copies);
    print(&report, args.json);
    report.outcome()
}

/// The archives and backups that this machine can reach.
struct LocalCopies<'a> {
    target: &'a Target,
    access: Access,
    /// A failure matters only if the cluster has backups.
    claimant: Result<Claimant>,
    skips_unreached: bool,
    /// Why a bucket or an encrypted directory was not updated.
    unreached: RefCell<HashMap<PathBuf, Failure>>,
    /// The stores that another cluster owns.
    foreign: RefCell<HashMap<PathBuf, Failure>>,
}

impl LocalCopies<'_> {
    fn record(&self, location: Location<'_>, stamps: &[i64], all: &[String]) -> Result<bool> {
        let claimant = self.claimant.as_ref().map_err(Failure::clone)?;
        match erasures::store_if_used(claimant, location, stamps, all)? {
            Recorded::Yes => Ok(true),
            Recorded::Unused => Ok(false),
            Recorded::Foreign(failure) => {
                let mut foreign = self.foreign.borrow_mut();
                foreign.insert(location.path.into(), failure);
                Ok(false)
            }
        }
    }
}

impl Copies for LocalCopies<'_> {
    fn history(&self) -> Result<Command> {
        history::command(self.target)
    }

    fn has_local_archive(&self) -> Result<bool> {
        let archives = self
            .target
            .cluster()?
            .map(|spec| spec.archives())
            .transpose()?;
        Ok(archives.is_some_and(|all| !all.is_empty()))
    }

    fn update_backup(&self, path: &Path, stamps: &[i64], all: &[String]) -> Result<bool> {
        let location = Location {
            path,
            access: &self.access,
        };
        if !location.needs_access() {
            let access = &Access::default();
            let exists = path
                .try_exists()
                .map_err(|error| Failure::of_file(path, &error))?;
            return Ok(exists && self.record(Location { path, access }, stamps, all)?);
        }
        // Stores may have different keys, or be gone for good. Neither may delay the other steps.
        self.record(location, stamps, all).or_else(|failure| {
            self.unreached.borrow_mut().insert(path.into(), failure);
            Ok(false)
        })
    }

    fn await_backup<'a>(
        &'a self,
        store: &'a str,
        erasures: &'a [String],
    ) -> Pin<Box<dyn Future<Output = Result<bool>> + 'a>> {
        Box::pin(async move {
            if self.foreign.borrow().contains_key(Path::new(store)) {
                if self.skips_unreached {
                    return Ok(false);
                }
                return Err(Failure::new(format!(
                    "{} lacks the erasure, because another cluster owns it: take it over, or pass \
                     --skip-unreached-backups",
                    escape::line(store)
                )));
            }
            if dbos_backup::await_erasures(self.target, store, erasures).await? {
                return Ok(true);
            }
            if self.skips_unreached {
                return Ok(false);
            }
            let remedy = if self.unreached.borrow().contains_key(Path::new(store)) {
                "pass its --key-file and S3 options, or --skip-unreached-backups"
            } else {
                "this cluster's backups are not there; mount them, or pass --skip-unreached-backups"
            };
            Err(Failure::new(format!(
                "{} lacks the erasure: {remedy}",
                escape::line(store)
            )))
        })
    }
}

fn warn_of_stores(report: &Report, copies: &LocalCopies<'_>) {
    let unreached = copies.unreached.borrow();
    for backup in report.backups.iter().filter(|backup| !backup.updated) {
        if let Some(cause) = copies.foreign.borrow().get(Path::new(&backup.directory)) {
            let advice = cause.hint.as_deref().unwrap_or_default();
            tell(format!(
                "warning: {}, and lacks the erasure; {advice}",
                cause.message
            ));
            continue;
        }
        tell(format!(
            "warning: the backups in {} were not reached; if they still exist, run \
                 `dbos governance update-backup` on them",
            backup.directory
        ));
        if let Some(cause) = unreached.get(Path::new(&backup.directory)) {
            tell(format!(
                "warning: {cause}; a restore brings the values back until that command or the next \
                 backup has run with the store's --key-file and S3 options"
            ));
        }
    }
}

fn print(report: &Report, as_json: bool) {
    for row in &report.uncertain {
        tell(format!(
            "warning: the events of {} stay: the transaction that deleted this row inserted one \
                 of the subject, with other values",
            escape::line(row)
        ));
    }
    if as_json {
        return println!("{}", serde_json::json!(report));
    }
    let purged = report.nodes.iter().filter(|node| node.complete).count();
    println!("live rows        {}", report.rows);
    println!("events           {}", report.events);
    println!("recorded calls   {}", report.recorded_calls);
    if report.snapshots > 0 {
        println!("snapshots        {}", report.snapshots);
    }
    println!("archived events  {}", report.archived_events);
    println!("nodes purged     {purged} of {}", report.nodes.len());
    for backup in report.backups.iter().filter(|own| own.updated) {
        let directory = escape::line(&backup.directory);
        println!("the backups in {directory} keep their files; a restore repeats the erasure");
    }
    if report.complete {
        println!(
            "the erasure of {} is complete",
            escape::line(&report.subjects.join(", "))
        );
    }
}
