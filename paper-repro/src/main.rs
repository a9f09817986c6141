//! `paper-repro`: measures the experiments of the DBOS papers on this machine, beside what a user would pick instead, and
//! writes one report. `make repro` runs it; docs/performance/method.md says how.
//!
//! * [`figures`]: every measurement. [`plan`] says which of them a scale runs.
//! * [`runner`] runs their points, each when the processors are [`quiet`], and [`record`] keeps what they gave.
//! * [`systems`]: clusters, PostgreSQL and peers, started when they are needed; [`programs`] keeps what was built at the start.
//! * [`csv`], [`plot`], [`report`], [`output`]: from records to files; nothing of them measures.
//! * [`published`]: the committed report, rendered from its CSV files and its [`run_info`].
//! * [`profile`]: the functions that take the most CPU time.
//! * [`budgets`]: a node's instructions, wake-ups and syncs per operation, for `make bench`.
//! * [`bulk`] and [`everyday`]: the large statements and the small ones that figures and budgets share.
//! * [`verify`]: whether a run is whole and without errors. It never judges speed.
//!
//! An interrupted run goes on where it stopped, unless the commit or the scale changed: then earlier records are set aside. What failed is
//! done again, and stays in the records: a report counts it.

mod action;
mod affinity;
mod budgets;
mod bulk;
mod csv;
mod everyday;
mod figures;
mod machine;
mod metrics;
mod output;
mod pgbench;
mod plan;
mod probe;
mod profile;
mod programs;
mod published;
mod quiet;
mod record;
mod report;
mod run_info;
mod runner;
mod scale;
mod systems;
mod verify;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bench::plot;
use clap::Parser;
use serde::{Deserialize, Serialize};

use machine::Machine;
use plan::Experiment;
use programs::Programs;
use record::{Journal, Record};
use report::Parts;
use run_info::RunInfo;
use runner::Extent;
use scale::Scale;
use systems::Systems;

const JOURNAL: &str = "runs.jsonl";
const LOCK: &str = "lock";
const ORIGIN: &str = "origin.json";
/// The clusters of the base binary start this many ports higher.
const BASE_PORT_OFFSET: u16 = 1000;

/// Runs the experiments of the DBOS papers on DBOS and its peers, and writes a report.
///
/// An interrupted run resumes when the same command is run again. The exit code is 3 if a run
/// failed or had errors.
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// How much to measure
    #[arg(long, value_enum, default_value = "default")]
    scale: Scale,
    /// Run only these experiments (comma-separated; see --list), with all their points. The groups
    /// are paper, beyond, further, costs, and published for all that docs/report has
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Measure this `dbos` binary [default: the one beside this program]
    #[arg(long, conflicts_with = "publish")]
    dbos: Option<PathBuf>,
    /// Also measure this `dbos` binary, in alternating pairs, and print the ratios to it
    #[arg(long, value_name = "DBOS", conflicts_with = "publish")]
    base: Option<PathBuf>,
    /// Discard earlier results, except failures, and measure again. Omit it when resuming
    #[arg(long)]
    again: bool,
    /// Runs of each point [default: 5; smoke: 1]
    #[arg(long)]
    repeats: Option<u32>,
    /// Start no new run after this many minutes. Run the same command to resume [default: 29 for
    /// the whole default report, otherwise no limit]
    #[arg(long)]
    minutes: Option<u64>,
    /// Results folder [default: target/repro/SCALE, or SCALE-base with --base]
    #[arg(long)]
    out: Option<PathBuf>,
    /// First port for the clusters
    #[arg(long, default_value_t = 24_000)]
    port: u16,
    /// List the experiments, with their planned minutes, their groups and their other names
    #[arg(long)]
    list: bool,
    /// Do not measure: write the report from the records in the results folder
    #[arg(long)]
    report: bool,
    /// Do not measure: write the report, and copy its figures of the group `published` to
    /// docs/report and the README. Other published figures stay. With --only, publish only those
    #[arg(long)]
    publish: bool,
    /// Do not measure: render docs/report and the README's figures from the data in docs/report
    #[arg(long, conflicts_with_all = [
        "scale", "only", "dbos", "base", "again", "repeats", "minutes", "out", "list", "report",
        "publish",
    ])]
    render: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Count a node's instructions, wake-ups and syncs per operation, which needs valgrind, the
    /// requests per row of bulk changes, and what everyday statements cost three replicas
    ///
    /// The exit code is 3 if an operation exceeds its bound.
    Budgets(budgets::Args),
}

impl Args {
    fn minutes_max(&self) -> Option<u64> {
        let usual = self.scale == Scale::Default && self.only.is_empty() && self.repeats.is_none();
        self.minutes.or(usual.then_some(plan::DEFAULT_MINUTES_MAX))
    }
}

/// What records of one folder must have in common.
#[derive(Serialize, Deserialize)]
struct Origin {
    scale: String,
    machine: Machine,
    /// The fingerprint of the base binary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base: Option<String>,
    /// The fingerprint of the binary of `--dbos`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dbos: Option<String>,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let succeeded = match &args.command {
        Some(Command::Budgets(args)) => budgets::run(args),
        None => run(&args).map(|faults| {
            if faults > 0 {
                eprintln!("failed runs: {faults}; the report lists them");
            }
            faults == 0
        }),
    };
    match succeeded {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(3),
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns how many faults there are.
fn run(args: &Args) -> anyhow::Result<usize> {
    bench::shorten_slices();
    dbos_operation::inherited::raise_open_files();
    let repository = repository()?;
    if args.render {
        published::render(&repository)?;
        let report = repository.join(published::FOLDER).join(output::REPORT);
        println!("{}", report.display());
        return Ok(0);
    }
    let suffix = if args.base.is_some() { "-base" } else { "" };
    let out = match &args.out {
        Some(out) => std::path::absolute(out)?,
        None => repository.join(format!("target/repro/{}{suffix}", args.scale.name())),
    };
    let repeats = args.repeats.unwrap_or(args.scale.repeats());
    if args.list {
        let selected = plan::select(args.scale, args.base.is_some(), &args.only)?;
        plan::list(&selected, args.scale, repeats);
        return Ok(0);
    }
    if args.report || args.publish {
        return written_again(args, repeats, &out, &repository);
    }
    measure(args, repeats, &out, &repository)
}

/// Runs what the results folder lacks, and writes the report. Returns how many faults there are.
fn measure(args: &Args, repeats: u32, out: &Path, repository: &Path) -> anyhow::Result<usize> {
    let selected = plan::select(args.scale, args.base.is_some(), &args.only)?;
    let fingerprint = |binary: Option<&Path>| binary.map(programs::fingerprint).transpose();
    let base = fingerprint(args.base.as_deref())?;
    let dbos = fingerprint(args.dbos.as_deref())?;
    stop_on_ctrl_c()?;
    std::fs::create_dir_all(out)?;
    let _lock = lock(out)?;
    let origin = Origin {
        scale: args.scale.name().into(),
        machine: Machine::look(out, repository),
        base,
        dbos,
    };
    let mut journal = journal(out, &origin)?;
    if args.again {
        let chosen = |name: &str| selected.iter().any(|e| e.name() == name);
        let kept = |record: &Record| record.fault().is_some() || !chosen(&record.experiment);
        journal = journal.keep(&out.join(JOURNAL), kept)?;
        profile::forget(out, chosen)?;
    }
    let own = std::env::current_exe()?;
    let built = own.parent().context("a program has a folder")?;
    let start = |dbos: &Path, out: &Path, port| {
        let programs = Programs::keep(dbos, built, repository, out)?;
        Systems::new(
            programs,
            out.join("clusters"),
            port,
            args.scale.partitions(),
        )
    };
    let base_port = args.port.saturating_add(BASE_PORT_OFFSET);
    let base = args
        .base
        .as_ref()
        .map(|dbos| start(dbos, &out.join("base"), base_port))
        .transpose()?;
    let dbos = args.dbos.clone().unwrap_or_else(|| built.join("dbos"));
    let mut systems = start(&dbos, out, args.port)?;
    let minutes = |minutes| Instant::now() + Duration::from_secs(minutes * 60);
    let extent = Extent {
        repeats,
        end: args.minutes_max().map(minutes),
        // A smoke test spares the time: it measures nothing.
        apart: args.scale != Scale::Smoke,
        again: args.again,
    };
    runner::run(&selected, extent, &mut journal, &mut systems, base, out)?;
    let complete = |e: &&Experiment| runner::missing(e, repeats, &journal).is_empty();
    let profiled = selected.iter().filter(|e| e.figure.profiled.is_some());
    // One profile is enough to test the profiler.
    let profiled = profiled
        .filter(complete)
        .take(args.scale.one_of(1, usize::MAX));
    profile::take(&profiled.collect::<Vec<_>>(), extent, &mut systems, out)?;
    drop(systems);
    write(args, repeats, &origin, &journal, out)
}

/// Reserves the results folder. A second run would take this run's clusters for leftovers, and
/// destroy them. Opening the journal would cut off a record that this run is writing.
fn lock(out: &Path) -> anyhow::Result<File> {
    let context = || format!("cannot lock {}", out.display());
    let file = File::create(out.join(LOCK)).with_context(context)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            bail!("another run is using {}: wait until it ends", out.display())
        }
        Err(TryLockError::Error(error)) => Err(error).with_context(context),
    }
}

/// The project's folder, around the current one: it may have been moved since this program was built.
fn repository() -> anyhow::Result<PathBuf> {
    let here = std::env::current_dir()?;
    let is_root = |folder: &&Path| folder.join("paper-repro/Cargo.toml").is_file();
    let root = here.ancestors().find(is_root);
    let root = root.context("run this command inside the DBOS repository")?;
    Ok(root.to_path_buf())
}

/// The report of an earlier run, and its publication if that is asked for.
fn written_again(
    args: &Args,
    repeats: u32,
    out: &Path,
    repository: &Path,
) -> anyhow::Result<usize> {
    let text = std::fs::read_to_string(out.join(ORIGIN))
        .with_context(|| format!("no results in {}: run `make repro` first", out.display()))?;
    let origin: Origin = serde_json::from_str(&text).context("reading origin.json")?;
    let _lock = lock(out)?;
    let journal = Journal::open(&out.join(JOURNAL))?;
    let mut due = plan::select(args.scale, false, &args.only)?;
    if args.publish {
        if origin.base.is_some() {
            bail!(
                "cannot publish: {} has a comparison with a base binary",
                out.display()
            );
        }
        if origin.dbos.is_some() {
            bail!(
                "cannot publish: {} has the results of a binary that --dbos named",
                out.display()
            );
        }
        if args.only.is_empty() {
            let recorded = |name| journal.records.iter().any(|r| r.experiment == name);
            due = plan::all(args.scale, false);
            due.retain(|e| e.figure.runs_at(args.scale) || recorded(e.name()));
        }
        due.retain(|e| e.figure.is_published());
        if due.is_empty() {
            bail!("cannot publish: docs/report has only the figures of ONLY=published");
        }
        output::check(&due, repeats, &journal.records)?;
    }
    let faults = write(args, repeats, &origin, &journal, out)?;
    if args.publish && args.only.is_empty() {
        published::publish(out, repository)?;
    } else if args.publish {
        let names: Vec<&str> = due.iter().map(Experiment::name).collect();
        published::update(out, repository, &names)?;
    }
    Ok(faults)
}

/// Everything there are records of goes into the report. Prints the tables of the figures that
/// `--only` names.
fn write(
    args: &Args,
    repeats: u32,
    origin: &Origin,
    journal: &Journal,
    out: &Path,
) -> anyhow::Result<usize> {
    let scale = args.scale;
    let all = plan::all(scale, origin.base.is_some());
    let recorded = |name| journal.records.iter().any(|r| r.experiment == name);
    let (shown, absent): (Vec<_>, Vec<_>) = all.into_iter().partition(|e| recorded(e.name()));
    let results = output::results(&shown, &journal.records);
    let (mut faults, mut missing) = (Vec::new(), Vec::new());
    for (experiment, results) in shown.iter().zip(&results) {
        faults.extend(verify::faults(experiment, results));
        let (left, of) = verify::missing(experiment, results, repeats);
        if left > 0 {
            missing.push(format!("{} ({left} of {of} runs)", experiment.name()));
        }
    }
    let absent = absent.iter().filter(|e| e.figure.runs_at(scale));
    missing.extend(absent.map(|e| e.name().to_string()));
    let parts = Parts {
        run: &RunInfo::new(
            (scale, repeats),
            (&origin.machine, &last_day(out)?),
            &shown,
            &results,
            profile::read(out),
        ),
        experiments: &shown,
        results: &results,
        faults: &faults,
        missing: &missing,
    };
    output::write(&parts, out)?;
    for shown in parts.figures() {
        let is_named = args.only.iter().any(|name| name == shown.figure.name);
        // The rows of a feature's cost have no head.
        let table = shown.view.table.as_ref().filter(|of| !of.head.is_empty());
        let tables = table.into_iter().chain(&shown.view.further_tables);
        for table in tables.filter(|_| is_named) {
            println!("{}:\n\n{}", shown.figure.name, report::table(table));
        }
        if let Some(ratios) = &shown.against_base {
            let (name, unit) = (shown.figure.name, shown.figure.unit);
            println!("{name}, {unit}:\n\n{}", report::table(ratios));
        }
    }
    for fault in &faults {
        eprintln!("{fault}");
    }
    for shown in parts.figures() {
        for gap in shown.gaps() {
            eprintln!("{}: {gap}", shown.figure.name);
        }
    }
    if !missing.is_empty() {
        eprintln!("not measured yet: {}", missing.join(", "));
    }
    println!("{}", out.join(output::REPORT).display());
    Ok(faults.len())
}

/// The day of the last record in `out`, in UTC.
fn last_day(out: &Path) -> anyhow::Result<String> {
    let written = out.join(JOURNAL).metadata()?.modified()?;
    let time = humantime::format_rfc3339_seconds(written).to_string();
    Ok(time.split('T').next().unwrap_or_default().into())
}

/// The records of `out`, if they are of this origin; others are set aside under their commit's name.
fn journal(out: &Path, origin: &Origin) -> anyhow::Result<Journal> {
    let (path, noted) = (out.join(JOURNAL), out.join(ORIGIN));
    if let Ok(text) = std::fs::read_to_string(&noted) {
        let earlier: Origin = serde_json::from_str(&text).context("reading origin.json")?;
        let alike = (&earlier.scale, &earlier.base) == (&origin.scale, &origin.base)
            && earlier.dbos == origin.dbos
            && earlier.machine.is_like(&origin.machine);
        if !alike {
            set_aside(out, &earlier.machine.commit)?;
        }
    }
    std::fs::write(&noted, serde_json::to_string_pretty(origin)?)?;
    Journal::open(&path)
}

/// Renames all that was measured at an earlier commit: `runs.COMMIT.jsonl` and the like.
fn set_aside(out: &Path, commit: &str) -> anyhow::Result<()> {
    let mut name = commit.replace('+', "-changed");
    // Other changes to the same commit, or another machine.
    while out.join(format!("runs.{name}.jsonl")).exists() {
        name += "-again";
    }
    for measured in [JOURNAL, profile::FILE, runner::HISTOGRAMS] {
        let aside = match measured.split_once('.') {
            Some((stem, kind)) => format!("{stem}.{name}.{kind}"),
            None => format!("{measured}.{name}"),
        };
        let path = out.join(measured);
        if path.exists() {
            eprintln!("renaming {measured} to {aside}: it was measured at commit {commit}");
            std::fs::rename(path, out.join(aside))?;
        }
    }
    Ok(())
}

/// The first Ctrl-C ends the run behind the point it is at; a second one ends the process.
fn stop_on_ctrl_c() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let listen = async {
        while tokio::signal::ctrl_c().await.is_ok() {
            if runner::STOP.swap(true, Ordering::SeqCst) {
                std::process::exit(130);
            }
            eprintln!(
                "stopping after this run; a second Ctrl-C exits now and leaves servers running"
            );
        }
    };
    std::thread::Builder::new()
        .name("ctrl-c".into())
        .spawn(move || runtime.block_on(listen))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_other_sources_gave_stays_in_a_report() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path();
        let origin = |sources: &str| Origin {
            scale: "default".into(),
            base: None,
            dbos: None,
            machine: Machine {
                sources: sources.into(),
                ..machine::tests::machine()
            },
        };
        let measured = ["runs.jsonl", "profiles.json", "histograms/a.hdr"];
        let measure = |sources| {
            journal(out, &origin(sources)).unwrap();
            std::fs::create_dir_all(out.join(runner::HISTOGRAMS)).unwrap();
            for name in measured {
                std::fs::write(out.join(name), "").unwrap();
            }
        };
        measure("a");
        journal(out, &origin("a")).unwrap();
        assert!(measured.iter().all(|name| out.join(name).exists()));
        measure("b");
        journal(out, &origin("c")).unwrap();
        assert!(!out.join(profile::FILE).exists() && !out.join(runner::HISTOGRAMS).exists());
        for name in ["0123-changed", "0123-changed-again"] {
            assert!(out.join(format!("runs.{name}.jsonl")).exists());
            assert!(out.join(format!("profiles.{name}.json")).exists());
            assert!(out.join(format!("histograms.{name}/a.hdr")).exists());
        }
    }
}
