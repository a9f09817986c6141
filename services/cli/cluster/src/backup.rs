//! `dbos backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use cli_console::output::report;
use cli_console::{StoreArgs, TargetArgs};
use dbos_backup::{
    Access, Catalogues, Continuous, CreateOptions, Created, Location, Pruned, Restored, Retention,
    Summary, Wanted, time,
};
use dbos_operation::{Failure, Result, notify};
use dbos_text::escape;
use indicatif::HumanBytes;
use serde_json::json;

use crate::partial_restore::{self, PartArgs};
use crate::trial_restore;

#[derive(Subcommand)]
pub enum BackupCommand {
    /// Copy all databases and roles of a running cluster, as of one moment, into a directory or a bucket
    ///
    /// It needs a superuser. If it is interrupted, run it again. A backup holds no branches: if some
    /// are unmerged, the command stores the backup, and then fails and names them.
    Create(CreateArgs),
    /// Check every checksum of the backups in a store, and list them
    ///
    /// With --restore, it also proves that one of them restores. If the cluster watches the store,
    /// damage is one of its problems until a later run passes.
    Verify(VerifyArgs),
    /// Fill a new cluster of any shape from a backup, or restore one database, table or directory
    ///
    /// For a whole cluster, run `dbos cluster up` first, and run `dbos up` afterwards. It needs a
    /// superuser. If it is interrupted, run it again. The new cluster holds the original's work
    /// until `take-over` or `release`.
    Restore(RestoreArgs),
    /// Let a restored cluster run the original's jobs, schedules, services and alerts
    ///
    /// The store stays with the original. It needs a superuser.
    Release(ReleaseArgs),
    /// Make this cluster the owner of a store, as after the loss of the cluster that has filled it
    ///
    /// The former owner can then no longer add or remove backups there. A restored cluster also
    /// releases the original's work. It needs a superuser.
    TakeOver(TakeOverArgs),
    /// Remove old backups, and the chunks that no other backup uses
    Prune(PruneArgs),
    /// Write a new key for encrypted backups to a file
    Key {
        /// It must not exist yet
        file: PathBuf,
        /// Print one line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Stop reporting failed and old backups of a store, which `create --max-age` has started
    Unwatch(UnwatchArgs),
}

#[derive(Args)]
pub struct RetentionArgs {
    /// Keep this many of the newest backups, and remove the others
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Keep the backups from this long before the newest, such as 30d; with --keep, keep both sets
    #[arg(long, value_name = "DURATION", value_parser = dbos_text::times::span)]
    keep_for: Option<Duration>,
}

impl RetentionArgs {
    fn given(&self) -> Option<Retention> {
        (self.keep.is_some() || self.keep_for.is_some()).then(|| Retention {
            count: self.keep.unwrap_or(1),
            period: self.keep_for,
        })
    }
}

#[derive(Args)]
pub struct PruneArgs {
    /// A directory, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    #[command(flatten)]
    pub access: StoreArgs,
    #[command(flatten)]
    pub retention: RetentionArgs,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct TakeOverArgs {
    /// A directory, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    #[command(flatten)]
    pub access: StoreArgs,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct ReleaseArgs {
    /// Print one line of JSON: released, which is false if nothing was held
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct UnwatchArgs {
    /// A directory, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct CreateArgs {
    /// A new or empty directory, which only its owner will be able to read, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    #[command(flatten)]
    pub access: StoreArgs,
    /// Add a backup to the store's earlier ones, and store only the parts that have changed
    #[arg(long)]
    pub incremental: bool,
    /// Keep running, and store every change, so that `restore --to` reaches any moment
    #[arg(long)]
    pub continuous: bool,
    /// With --continuous, the time between two backups; a restore reads the changes since the last one
    #[arg(long, value_name = "DURATION", default_value = "6h", requires = "continuous", value_parser = dbos_text::times::duration)]
    pub every: Duration,
    /// Work for this percentage of the time and pause for the rest; 100 is full speed
    #[arg(long, value_name = "PERCENT", default_value_t = 20,
          value_parser = clap::value_parser!(u32).range(1..=100))]
    pub pace: u32,
    #[command(flatten)]
    pub retention: RetentionArgs,
    /// From now on, report a problem if a backup to this store fails, or its newest is older than this
    #[arg(long, value_name = "DURATION", value_parser = dbos_text::times::span)]
    pub max_age: Option<Duration>,
    /// Accept that a restore lacks the unmerged branches and the pending reviews
    #[arg(long)]
    pub without_branches: bool,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct VerifyArgs {
    /// A directory, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    #[command(flatten)]
    pub access: StoreArgs,
    /// Check only the backup with this number [default: all]
    #[arg(long)]
    pub number: Option<u32>,
    /// Restore the newest backup, or that of --number, into a temporary node in $TMPDIR, and check it there
    #[arg(long)]
    pub restore: bool,
    /// Print one line of JSON for each backup
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct RestoreArgs {
    /// A directory, or s3://BUCKET/PREFIX
    pub store: PathBuf,
    #[command(flatten)]
    pub access: StoreArgs,
    /// Restore the backup with this number [default: the newest]
    #[arg(long)]
    pub number: Option<u32>,
    /// Restore this moment of a continuous backup: a time such as '2026-01-31 12:00+01', an age or a commit stamp [default: the latest, unless --number is given]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = dbos_text::times::past_stamp)]
    pub to: Option<i64>,
    #[command(flatten)]
    pub part: PartArgs,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

impl RestoreArgs {
    pub fn wanted(&self) -> Wanted {
        Wanted {
            number: self.number,
            to: self.to,
        }
    }
}

pub async fn run(command: BackupCommand, catalogues: &dyn Catalogues) -> Result<()> {
    match command {
        BackupCommand::Create(args) => create(&args, catalogues).await,
        BackupCommand::Verify(args) => verify_and_report(&args, catalogues).await,
        BackupCommand::Release(args) => release(&args).await,
        BackupCommand::TakeOver(args) => take_over(&args).await,
        BackupCommand::Restore(args) => match args.part.request() {
            Some(request) => partial_restore::run(&args, &request, catalogues).await,
            None => restore(&args, catalogues).await,
        },
        BackupCommand::Prune(args) => prune(&args),
        BackupCommand::Unwatch(args) => unwatch(&args).await,
        BackupCommand::Key { file, json } => {
            dbos_backup::generate_key(&file)?;
            let text = format!(
                "wrote {}; keep a copy elsewhere, because a restore needs it",
                escape::path(&file)
            );
            report(json, json!({"key_file": file.to_string_lossy()}), text);
            Ok(())
        }
    }
}

async fn create(args: &CreateArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let options = CreateOptions {
        incremental: args.incremental,
        pace: args.pace,
        retention: args.retention.given(),
        age_max: args.max_age,
        without_branches: args.without_branches,
    };
    let (path, access) = (&args.store, &args.access.access());
    let (target, location) = (&args.target, Location { path, access });
    let on_backup = &|created| print_created(args, created);
    if !args.continuous {
        let mut created = dbos_backup::create(target, location, options, catalogues).await?;
        let incomplete = created.incomplete.take();
        on_backup(created);
        return incomplete.map_or(Ok(()), Err);
    }
    let continuous = Continuous {
        target,
        location,
        options,
        interval: args.every,
        catalogues,
        on_backup,
    };
    let end = time(continuous.run().await?);
    report(
        args.json,
        json!({"covers_to": end}),
        format!("stopped; all changes up to {end} are stored"),
    );
    Ok(())
}

fn print_created(args: &CreateArgs, created: Created) {
    let Created {
        summary,
        written_bytes,
        compressed_bytes,
        pruned,
        ..
    } = created;
    let mut json = summary.json();
    json["written_bytes"] = written_bytes.into();
    json["compressed_bytes"] = compressed_bytes.into();
    let (written, path) = (HumanBytes(compressed_bytes), escape::path(&args.store));
    let mut text = format!("created {summary}; wrote {written} to {path}");
    if let Some(pruned) = pruned {
        json["removed_backups"] = json!(pruned.removed_backups);
        json["removed_chunks"] = pruned.removed_chunks.into();
        json["removed_segments"] = pruned.removed_segments.into();
        text += &format!("; {}", describe(&pruned));
    }
    if let Some((from, _)) = summary.covers {
        text += &format!("; it covers every moment from {} on", time(from));
    }
    if let Some(omitted) = summary.omitted.describe() {
        text += &format!("; {omitted}");
    }
    report(args.json, json, text);
}

/// The verification itself needs no cluster, so one that does not answer changes no result.
async fn verify_and_report(args: &VerifyArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let mut outcome = verify(args, catalogues);
    let has_restored = args.restore && outcome.is_ok();
    if has_restored {
        outcome = trial_restore::run(args, catalogues).await;
    }
    let location = Location {
        path: &args.store,
        access: &args.access.access(),
    };
    let target = &args.target;
    let told =
        dbos_backup::record_verification(target, location, args.number, has_restored, &outcome);
    if let Err(failure) = told.await
        && (outcome.is_err() || target.name.is_some() || target.url.is_some())
    {
        notify(format!("warning: dbos.problems was not updated: {failure}"));
    }
    outcome
}

fn verify(args: &VerifyArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let mut print = |summary: Summary| {
        let mut text = format!("{summary} is intact");
        if let Some((from, to)) = summary.covers {
            text += &format!("; it covers {} to {}", time(from), time(to));
        }
        report(args.json, summary.json(), text);
    };
    let (path, access) = (&args.store, &args.access.access());
    dbos_backup::verify(
        Location { path, access },
        args.number,
        catalogues,
        &mut print,
    )
}

async fn restore(args: &RestoreArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let (path, access) = (&args.store, &args.access.access());
    let restored = dbos_backup::restore(
        &args.target,
        Location { path, access },
        args.wanted(),
        &[],
        catalogues,
    );
    let Restored {
        to,
        summary,
        is_new,
        erasures,
    } = restored.await?;
    let changes = to
        .map(|to| format!(" with the changes up to {}", time(to)))
        .unwrap_or_default();
    let take_over = take_over_command(args);
    if args.json {
        let mut json = summary.json();
        json["take_over"] = take_over.into();
        json["already_restored"] = (!is_new).into();
        json["repeated_erasures"] = erasures.into();
        if let Some(to) = to {
            (json["to"], json["to_stamp"]) = (time(to).into(), to.into());
        }
        println!("{json}");
    } else if is_new {
        println!("restored {summary}{changes}");
        if erasures > 0 {
            println!("repeated the later erasures: {erasures}");
        }
        if let Some(omitted) = summary.omitted.describe() {
            println!("{omitted}");
        }
        println!("the original's jobs, schedules, services and alerts are held here");
        println!("the store still belongs to the original cluster. If this one replaces it, run:");
        println!("  {}", escape::line(&take_over));
    } else {
        println!("{summary}{changes} was restored into this cluster earlier; nothing was changed");
    }
    Ok(())
}

fn take_over_command(args: &RestoreArgs) -> String {
    let mut words = vec![args.store.to_string_lossy().into_owned()];
    words.extend(args.access.arguments());
    // An argument of this process holds no NUL, which is all that the quoting refuses.
    let words = shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default();
    format!("dbos backup take-over {words}{}", args.target.flags())
}

async fn take_over(args: &TakeOverArgs) -> Result<()> {
    let location = Location {
        path: &args.store,
        access: &args.access.access(),
    };
    let store = dbos_backup::take_over(&args.target, location).await?;
    let text = format!("{} now belongs to this cluster", escape::line(&store));
    report(args.json, json!({"store": store}), text);
    Ok(())
}

async fn release(args: &ReleaseArgs) -> Result<()> {
    let released = dbos_backup::release(&args.target).await?;
    let text = if released {
        "the original's jobs, schedules, services and alerts now run in this cluster"
    } else {
        "this cluster holds no work; nothing was changed"
    };
    report(args.json, json!({"released": released}), text.to_owned());
    Ok(())
}

fn prune(args: &PruneArgs) -> Result<()> {
    let (path, access) = (&args.store, &args.access.access());
    let retention = args
        .retention
        .given()
        .ok_or_else(|| Failure::usage("pass --keep, --keep-for or both"))?;
    let pruned = dbos_backup::prune(Location { path, access }, retention)?;
    report(args.json, json!(pruned), describe(&pruned));
    Ok(())
}

fn describe(pruned: &Pruned) -> String {
    format!(
        "removed backups: {}; removed chunks: {}",
        pruned.removed_backups.len(),
        pruned.removed_chunks
    )
}

async fn unwatch(args: &UnwatchArgs) -> Result<()> {
    let (path, access) = (&args.store, &Access::default());
    let store = dbos_backup::unwatch(&args.target, Location { path, access }).await?;
    let text = format!("{} is no longer watched", escape::line(&store));
    report(args.json, json!({"store": store}), text);
    Ok(())
}
