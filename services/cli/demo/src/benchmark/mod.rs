//! `dbos bench`: one benchmark on a cluster or on any PostgreSQL.

mod analytics;
pub mod args;
mod jobs;
mod trace;

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bench::peers::NotInstalled;
use bench::provenance::Capture;
use bench::{Kind, Options, Target, files, messages, queues, sched, workflow};
use cli_console::exit::tell;
use cli_console::output::spinner;
use dbos_client::{Class, Client};
use dbos_cluster::{ClusterSpec, home};
use dbos_operation::{Failure, Interrupts, Result, Servers};
use dbos_text::escape;
use scheduler::jobs::failure;

use args::{BenchArgs, BenchKind};

/// Accounts of `bench txn` and `bench read` unless said otherwise.
const ACCOUNTS: u32 = 100_000;
/// Iterations of `bench compute` by default. They fit into a node's `run_limit_steps`.
const STEPS: u32 = 5_000;
/// To each node, unless said otherwise.
const CONNECTIONS: u32 = 4;

pub async fn run(mut args: BenchArgs) -> Result<()> {
    let chosen = dbos_cluster::Target::choose(args.name, args.target)?;
    args.name = chosen.local_name().map(str::to_owned);
    args.target = chosen.url;
    if let Some(trace) = &args.replay.trace {
        return trace::run(&args, trace).await;
    }
    let kind = kind(&args)?;
    if let Some(transport) = args.transport {
        transport.select();
    }
    bench::shorten_slices();
    let Some(kind) = kind else {
        return match args.kind {
            BenchKind::Jobs => jobs::run(&args).await,
            _ => analytics::run(&args).await,
        };
    };
    // Before a private server is started: it must not be left behind.
    let mut interrupts = Interrupts::listen()?;
    let progress = spinner("starting");
    let target = target(&args)?;
    let options = options(&args, kind);
    let show = |line: String| {
        if line.starts_with("errors") {
            progress.suspend(|| tell(line));
        } else {
            progress.set_message(line);
        }
    };
    let capture = match args.provenance {
        Some(_) => Some(Capture::of(&target, &options.kind, args.record_calls).await),
        None => None,
    };
    let capture = capture.transpose().map_err(|error| failed(&args, &error))?;
    // An interrupt waits for this change, which could otherwise commit after its reversal.
    let set = match capture.as_ref().zip(args.provenance.as_ref()) {
        Some((capture, level)) => capture.set(level).await,
        None => Ok(()),
    };
    let measure = async {
        set?;
        bench::run(&target, &options, &show).await
    };
    let result = tokio::select! {
        result = measure => result.map_err(|error| failed(&args, &error)),
        _ = interrupts.recv() => {
            progress.set_message("removing the benchmark's files");
            // A second signal does not wait for that.
            tokio::select! {
                removed = bench::clean_up(&target, &options) => match removed {
                    Ok(()) => Err(Failure::interrupted()),
                    Err(error) => Err(Failure::interrupted().hint(format!("the benchmark's files were not removed: {error:#}"))),
                },
                _ = interrupts.recv() => Err(Failure::interrupted()),
            }
        }
    };
    let restored = match &capture {
        Some(capture) => capture.restore().await,
        None => Ok(()),
    };
    progress.finish_and_clear();
    let restored = restored.map_err(|error| failed(&args, &error));
    // If both failed, the user needs both errors.
    let printed = result.and_then(|report| print(report, &args));
    if let (Err(_), Err(failure)) = (&printed, &restored) {
        failure.report();
    }
    printed.and(restored)
}

fn print(mut report: bench::Report, args: &BenchArgs) -> Result<()> {
    report.provenance.clone_from(&args.provenance);
    report.record_calls = args.record_calls;
    match args.json {
        true => println!("{}", serde_json::to_string(&report).map_err(Failure::new)?),
        false => println!("{}", escape::lines(&report.to_string())),
    }
    if report.errors > 0 {
        return Err(Failure::with_code(
            3,
            format!("{} operations failed", report.errors),
        ));
    }
    Ok(())
}

fn options(args: &BenchArgs, kind: Kind) -> Options {
    Options {
        kind,
        connections: args.connections.unwrap_or(CONNECTIONS),
        in_flight: args.in_flight.or(args.pairs),
        rate: args.rate,
        duration: args.duration,
    }
}

fn failed(args: &BenchArgs, error: &anyhow::Error) -> Failure {
    let failure = Failure::new(format!("{error:#}"));
    match error.downcast_ref::<dbos_client::Error>() {
        Some(error) if error.class() == Class::Environment => {
            let target = dbos_cluster::Target {
                name: args.name.clone(),
                url: args.target.clone(),
            };
            target.unanswered(failure)
        }
        _ => failure,
    }
}

/// An error of the job scheduler's procedures keeps its class. They refuse an unknown policy, for
/// example, as a usage error.
fn scheduler_failure(error: anyhow::Error) -> Failure {
    error
        .downcast()
        .map_or_else(|other| Failure::new(format!("{other:#}")), failure)
}

async fn connect(target: &Target) -> Result<Client> {
    let urls = target.urls.join(",").parse().map_err(failure)?;
    Client::connect(&urls).await.map_err(failure)
}

fn transfers(args: &BenchArgs) -> Result<Kind> {
    let multi_partition = args.multi_partition.unwrap_or(0.0);
    if !(0.0..=1.0).contains(&multi_partition) {
        return Err(Failure::usage("--multi-partition must be from 0 to 1"));
    }
    Ok(Kind::Txn {
        multi_partition,
        accounts: args.accounts.unwrap_or(ACCOUNTS),
        hot: args.hot,
    })
}

fn queue(args: &BenchArgs, shape: queues::Shape) -> Result<Kind> {
    let size = args.size.unwrap_or(256) as usize;
    if size > queues::SIZE_MAX {
        return Err(Failure::usage(format!(
            "--size must be from 1 to {} bytes for queues",
            queues::SIZE_MAX
        )));
    }
    Ok(Kind::Queue(queues::Spec {
        shape,
        size,
        stored: args.stored.unwrap_or(if shape == queues::Shape::Delayed {
            100_000
        } else {
            0
        }),
        consumers: args.receivers.unwrap_or(10),
    }))
}

fn fs(args: &BenchArgs, shape: files::Shape) -> Result<Kind> {
    let name = args.shape.as_deref().unwrap_or(files::Shape::ALL[0].0);
    let size = args.size.map(|n| n as usize);
    let most = files::BLOCK_MAX / if name.contains('x') { files::MIX } else { 1 };
    if size.is_some_and(|size| size > most) {
        let why = format!("--size must be from 1 to {most} bytes for the shape {name}");
        return Err(Failure::usage(why));
    }
    Ok(Kind::Fs {
        shape,
        layout: files::Layout::of(shape, size),
        calls: files::Calls::Usual,
        cache_bytes: args.cache.unwrap_or(0) as usize,
    })
}

/// None for analytics and jobs, which have reports of their own.
fn kind(args: &BenchArgs) -> Result<Option<Kind>> {
    let shape = args.shape.as_deref();
    if args
        .rate
        .is_some_and(|rate| !(rate > 0.0 && rate.is_finite()))
    {
        return Err(Failure::usage("--rate must be above 0"));
    }
    let kind = match args.kind {
        BenchKind::Analytics | BenchKind::Jobs => return Ok(None),
        BenchKind::Txn => transfers(args)?,
        BenchKind::Queue => queue(args, one_of("shape", shape, &queues::Shape::ALL)?)?,
        BenchKind::Compute => Kind::Compute {
            steps: args.steps.unwrap_or(STEPS),
        },
        BenchKind::Read => Kind::Read {
            accounts: args.accounts.unwrap_or(ACCOUNTS),
        },
        BenchKind::Workflow => Kind::Workflow(workflow::Spec {
            shape: one_of("shape", shape, &workflow::Shape::ALL)?,
            stored: args.stored.unwrap_or(0),
        }),
        BenchKind::Sched => {
            if args.policy.len() > 1 {
                return Err(Failure::usage(
                    "--policy takes several policies only with --trace",
                ));
            }
            let policy = args.policy.first().map(String::as_str);
            let policy = one_of("policy", policy, &sched::Policy::ALL[..5])?;
            let spec = sched::Spec::new(policy);
            Kind::Sched(sched::Spec {
                rows_stay: args.keep_rows,
                keys: args.workers.map_or(spec.keys, |_| 1),
                workers_per_key: args.workers.unwrap_or(spec.workers_per_key),
                ..spec
            })
        }
        BenchKind::Ipc => ipc(args, one_of("shape", shape, &messages::Shape::ALL)?)?,
        BenchKind::Fs => fs(args, one_of("shape", shape, &files::Shape::ALL)?)?,
    };
    refuse_other_peer(args)?;
    refuse_without_effect(args, Some(&kind))?;
    Ok(Some(kind))
}

/// Each peer does one kind of benchmark.
fn refuse_other_peer(args: &BenchArgs) -> Result<()> {
    let target = args.target.as_deref().unwrap_or_default();
    let (does, name) = match target.split(':').next().unwrap_or_default() {
        "grpc" | "grpc-stream" | "grpc-stream-unbatched" | "tcp" | "redis" | "nats" => {
            (BenchKind::Ipc, "ipc")
        }
        "jetstream" | "jetstream-nosync" => (BenchKind::Queue, "queue"),
        "etcd" | "etcd-one" | "slurm" => (BenchKind::Sched, "sched"),
        "ext4" | "ext4-fsync" | "bindfs" | "bindfs-fsync" => (BenchKind::Fs, "fs"),
        "duckdb" => (BenchKind::Analytics, "analytics"),
        _ => return Ok(()),
    };
    if args.kind != does {
        let why = format!("--target {target:?} works only with `dbos bench {name}`");
        return Err(Failure::usage(why));
    }
    match args.shape.as_deref() {
        Some("send-receive") => Err(Failure::usage(
            "--shape send-receive needs a database as target: use ping-pong",
        )),
        _ => Ok(()),
    }
}

/// Who gives an option expects something of it: one that would change nothing is an error.
fn refuse_without_effect(args: &BenchArgs, kind: Option<&Kind>) -> Result<()> {
    use messages::Shape;
    let round = match kind {
        Some(Kind::Ipc(spec)) => Some(spec.shape),
        _ => None,
    };
    let many = [Shape::FanOut, Shape::FanOutShared, Shape::AllToAll];
    let has_receivers = round.is_some_and(|shape| many.contains(&shape));
    let blocks = matches!(kind, Some(Kind::Fs { shape, .. }) if shape.has_blocks());
    let reads = kind.is_some_and(reads_files);
    let (ipc, fs) = (round.is_some(), args.kind == BenchKind::Fs);
    let txn = args.kind == BenchKind::Txn;
    let workflow = args.kind == BenchKind::Workflow;
    let queue = args.kind == BenchKind::Queue;
    let analytics = args.kind == BenchKind::Analytics;
    let idle = matches!(kind, Some(Kind::Queue(spec)) if spec.shape == queues::Shape::Idle);
    let peer = args.target.as_deref().filter(|name| !is_database(name));
    let database = peer.is_none();
    let has_effect = |flag: &str| match flag {
        "policy" | "workers" | "keep-rows" => args.kind == BenchKind::Sched && database,
        "record-calls" => args.kind == BenchKind::Sched,
        "provenance" => (args.kind == BenchKind::Sched || ipc || fs) && database,
        "shape" => ipc || fs || workflow || queue || analytics,
        "stored" => workflow || (queue && !idle),
        "rows" | "scale" | "against" | "reload" => analytics,
        "size" => ipc || blocks || queue,
        "cache" => reads && database,
        "outstanding" => round == Some(Shape::Batch),
        "at-most-once" => ipc && round != Some(Shape::SendReceive) && database,
        "pairs" => ipc && round != Some(Shape::SendReceive),
        "receivers" => idle || has_receivers,
        "steps" => args.kind == BenchKind::Compute,
        "accounts" => txn || args.kind == BenchKind::Read,
        "connections" => !workflow && peer.is_none_or(|name| name.starts_with("etcd")),
        "transport" => peer.is_none_or(|name| name.starts_with("grpc")),
        _ => txn,
    };
    let given = [
        ("policy", !args.policy.is_empty()),
        ("workers", args.workers.is_some()),
        ("keep-rows", args.keep_rows),
        ("provenance", args.provenance.is_some()),
        ("record-calls", args.record_calls),
        ("shape", args.shape.is_some()),
        ("rows", args.rows.is_some()),
        ("scale", args.scale.is_some()),
        ("against", !args.against.is_empty()),
        ("reload", args.reload),
        ("size", args.size.is_some()),
        ("cache", args.cache.is_some()),
        ("outstanding", args.outstanding.is_some()),
        ("at-most-once", args.at_most_once),
        ("pairs", args.pairs.is_some()),
        ("receivers", args.receivers.is_some()),
        ("accounts", args.accounts.is_some()),
        ("connections", args.connections.is_some()),
        ("multi-partition", args.multi_partition.is_some()),
        ("transport", args.transport.is_some()),
        ("steps", args.steps.is_some()),
        ("hot", args.hot),
        ("stored", args.stored.is_some()),
    ];
    for (flag, given) in given {
        if given && !has_effect(flag) {
            return Err(without_effect(flag));
        }
    }
    Ok(())
}

fn reads_files(kind: &Kind) -> bool {
    use files::Shape::{Read, Read1x20, Read20x1, SeqRead};
    matches!(
        kind,
        Kind::Fs {
            shape: Read | Read1x20 | Read20x1 | SeqRead,
            ..
        }
    )
}

fn without_effect(flag: &str) -> Failure {
    let why = format!("--{flag} has no effect on this benchmark, shape or target");
    Failure::usage(why).hint("`dbos bench --help` says which benchmarks take it")
}

/// The value of `known` that the flag names, or the first if the flag is not given.
fn one_of<T: Copy>(flag: &str, given: Option<&str>, known: &[(&str, T)]) -> Result<T> {
    let chosen = given.unwrap_or(known[0].0);
    let found = known.iter().find(|(name, _)| *name == chosen);
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        Failure::usage(format!("--{flag} {chosen:?}: use {}", names.join(", ")))
    })
}

fn ipc(args: &BenchArgs, shape: messages::Shape) -> Result<Kind> {
    use messages::Shape;
    if shape != Shape::SendReceive && args.pairs.is_some() && args.in_flight.is_some() {
        return Err(Failure::usage(
            "--pairs and --in-flight mean the same for this shape: give only one",
        ));
    }
    let default_receivers = if shape == Shape::AllToAll { 8 } else { 40 };
    let receivers = args.receivers.unwrap_or(default_receivers);
    if shape == Shape::AllToAll && receivers < 2 {
        return Err(Failure::usage(
            "--receivers must be at least 2 for all-to-all",
        ));
    }
    Ok(Kind::Ipc(messages::Spec {
        shape,
        size: args.size.unwrap_or(64) as usize,
        outstanding: args.outstanding.unwrap_or(20),
        // As many as are in flight.
        pairs: 1,
        receivers,
        at_most_once: args.at_most_once,
    }))
}

/// Whether a target speaks SQL; others are peers that are no database.
pub fn is_database(target: &str) -> bool {
    let urls = ["postgres://", "postgresql://"];
    target == "local-postgres" || urls.iter().any(|scheme| target.starts_with(scheme))
}

pub fn target(args: &BenchArgs) -> Result<Target> {
    match args.target.as_deref() {
        Some(name) => named(name),
        None => {
            let name = args.name.as_deref().unwrap_or_default();
            let spec = ClusterSpec::existing(name)?;
            // This fails if another program has taken the cluster's ports.
            dbos_operation::Servers::urls(&spec.target())?;
            Ok(of_cluster(&spec))
        }
    }
}

/// A target that is no local cluster.
fn named(name: &str) -> Result<Target> {
    let failed = |e: anyhow::Error| {
        match e.downcast_ref::<NotInstalled>() {
        Some(missing) => Failure::new(missing)
            .hint("install it with the system's package manager, or set DBOS_PEERS to a folder that scripts/build/peers.sh of the source tree has filled"),
        None => Failure::new(format!("{e:#}")),
    }
    };
    match name {
        "local-postgres" => {
            warn_of_another_file_system();
            Target::local_postgres().map_err(failed)
        }
        url if is_database(url) => Ok(Target::url(url)),
        other => Target::peer(other).map_err(failed)?.ok_or_else(|| {
            let other = dbos_client::without_password(other);
            Failure::usage(format!(
                "--target {other:?}: use postgres://..., local-postgres, {}",
                bench::PEERS.join(", ")
            ))
        }),
    }
}

/// Durable rates on different disks say nothing about each other.
fn warn_of_another_file_system() {
    let device = |path: &Path| {
        path.ancestors()
            .find_map(|path| Some(path.metadata().ok()?.dev()))
    };
    let own = bench::peers::on_disk();
    if let Ok(clusters) = home()
        && device(&clusters) != device(&own)
    {
        tell(format!(
            "PostgreSQL's data ({}) and the clusters' data ({}) are on different file systems: for a fair comparison, set TMPDIR to a folder on the second",
            own.display(),
            clusters.display()
        ));
    }
}

/// A local cluster as a benchmark's target.
pub fn of_cluster(spec: &ClusterSpec) -> Target {
    let shape = [
        spec.ids().len() as u32,
        spec.current_partitions(),
        spec.replicas,
    ];
    Target::cluster(
        &spec.name,
        spec.urls(),
        spec.data.clone(),
        shape,
        &spec.durability(),
    )
}
