//! Every shape runs on every kind of target: rounds and operations are counted, none fails, and what each benchmark checks
//! at its end holds. Nothing is said about speed. In `make test`, PostgreSQL and three nodes run only some shapes of each
//! benchmark.
//!
//! Peers that this machine does not have are listed as ignored, "not installed"; with `DBOS_PEERS` set they fail.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bench::peers::NotInstalled;
use bench::{Kind, Options, Target, files, measure, messages, queues, sched};
use libtest_mimic::{Arguments, Trial};
use rustix::process::{Pid, Signal, kill_process};
use testkit::LocalCluster;

/// No run is tried again when it was longer than this.
const LONGEST: Duration = Duration::from_secs(5);

/// Which shapes run, for how long, and on how many files.
#[derive(Clone, Copy)]
enum Size {
    /// As `Small`, but only every third shape of each benchmark.
    Sample,
    /// A user for each partition, and few more blocks than one operation needs.
    Small,
    /// The files that `dbos bench` makes by default.
    Full,
}

impl Size {
    fn shapes<T>(self, all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        let (skipped, step) = match self {
            Self::Sample => (1, 3),
            Self::Small | Self::Full => (0, 1),
        };
        all.into_iter().skip(skipped).step_by(step)
    }

    fn duration(self) -> Duration {
        match self {
            Self::Sample | Self::Small => Duration::from_millis(75),
            Self::Full => Duration::from_millis(300),
        }
    }

    fn layout(self, shape: files::Shape) -> files::Layout {
        let mut layout = files::Layout::of(shape, None);
        if let Self::Sample | Self::Small = self {
            layout.users = layout.users.min(2);
            layout.blocks = layout.blocks.min(match shape {
                files::Shape::Write1x20 | files::Shape::Read1x20 => 32,
                _ => 4,
            });
        }
        layout
    }
}

fn options(kind: Kind, in_flight: u32, duration: Duration) -> Options {
    Options {
        kind,
        connections: 2,
        in_flight: Some(in_flight),
        rate: None,
        duration,
    }
}

fn block_on<F: Future>(work: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(tokio::task::LocalSet::new().run_until(work))
}

fn run(target: &Target, size: Size, kind: Kind, in_flight: u32) {
    let mut options = options(kind, in_flight, size.duration());
    let quiet = |line: String| assert!(!line.starts_with("errors"), "{line}");
    let run = loop {
        let run = block_on(measure(target, &options, in_flight, &quiet))
            .unwrap_or_else(|error| panic!("{:?} on {}: {error:#}", options.kind, target.name));
        assert_eq!(run.report.errors, 0, "{}", run.report);
        // A machine that is busy with something else may take longer than that for one operation of a kind.
        let cache = run.report.cache;
        let seen = cache.is_none_or(|cache| cache.hit.is_some() && cache.miss.is_some());
        if (seen && !run.latency.is_empty()) || options.duration > LONGEST {
            break run;
        }
        options.duration *= 4;
    };
    assert!(!run.latency.is_empty(), "{}", run.report);
    let cache_bytes = match options.kind {
        Kind::Fs { cache_bytes, .. } => cache_bytes as u64,
        _ => 0,
    };
    match run.report.cache {
        Some(cache) => assert!(
            cache.hits > 0
                && cache.misses > 0
                && cache.hit.is_some_and(|timed| timed.operations > 0)
                && cache.miss.is_some_and(|timed| timed.operations > 0)
                && (1..=cache_bytes).contains(&cache.bytes),
            "{cache:?}"
        ),
        None => assert_eq!(cache_bytes, 0),
    }
    assert!(run.timeline.iter().sum::<u64>() >= run.latency.len());
}

fn rounds(target: &Target, size: Size) {
    for (name, shape) in size.shapes(messages::Shape::ALL) {
        if name == "send-receive" && target.urls.is_empty() {
            continue;
        }
        let spec = messages::Spec {
            shape,
            size: 64,
            outstanding: 5,
            at_most_once: false,
            pairs: 2,
            receivers: 4,
        };
        run(target, size, Kind::Ipc(spec), 2);
    }
}

fn on_queues(shape: queues::Shape, stored: u32) -> Kind {
    Kind::Queue(queues::Spec {
        shape,
        size: 256,
        stored,
        consumers: 3,
    })
}

fn peer(name: &str) -> Target {
    match Target::peer(name) {
        Ok(target) => target.expect("a known name"),
        Err(error) => panic!("{name}: {error:#}"),
    }
}

fn tasks(target: &Target, in_flight: u32) {
    let fifo = sched::Spec::new(sched::Policy::Fifo);
    run(target, Size::Full, Kind::Sched(fifo), in_flight);
}

fn on_files(size: Size, shape: files::Shape) -> Kind {
    on_files_by(size, files::Calls::Usual, shape)
}

fn on_files_by(size: Size, calls: files::Calls, shape: files::Shape) -> Kind {
    Kind::Fs {
        shape,
        layout: size.layout(shape),
        calls,
        cache_bytes: 0,
    }
}

/// A peer whose files go to this folder.
fn peer_in(kind: &str, folder: &Path) -> Target {
    peer(&format!("{kind}:{}", folder.display()))
}

/// Mounts in this folder.
fn mounts(folder: &Path) -> usize {
    let all = std::fs::read_to_string("/proc/self/mountinfo").unwrap();
    let place = format!("{}/", folder.display());
    all.lines().filter(|line| line.contains(&place)).count()
}

fn entries(folder: &Path) -> usize {
    std::fs::read_dir(folder).unwrap().count()
}

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn files_by_system_calls(size: Size) {
    let folder = tempfile::tempdir().unwrap();
    for sync in ["ext4", "ext4-fsync"] {
        let mut target = peer_in(sync, folder.path());
        probe_once(&mut target, size);
        for (_, shape) in files::Shape::ALL {
            run(&target, size, on_files(size, shape), 2);
        }
    }
    let mut target = peer_in("ext4", folder.path());
    target.folder = None;
    for shape in [
        files::Shape::Write1x20,
        files::Shape::Read20x1,
        files::Shape::Aggregate,
    ] {
        run(
            &target,
            size,
            on_files_by(size, files::Calls::Paper, shape),
            2,
        );
    }
    assert_eq!(entries(folder.path()), 0, "files are removed");
    interrupted("ext4");
}

/// A run that is given up, while it fills its folder and while it measures, ends at once and leaves nothing.
fn interrupted(kind: &str) {
    let folder = tempfile::tempdir().unwrap();
    for shape in [files::Shape::Delete, files::Shape::Write] {
        let target = peer_in(kind, folder.path());
        let minutes = options(on_files(Size::Full, shape), 2, Duration::from_secs(120));
        let cut = Duration::from_millis(500);
        let start = Instant::now();
        let ended = block_on(async {
            tokio::time::timeout(cut, measure(&target, &minutes, 2, &|_| ())).await
        });
        assert!(ended.is_err(), "it ran to its end");
        assert!(start.elapsed() < Duration::from_secs(60));
        drop(target);
        assert_eq!(entries(folder.path()), 0, "{kind}: files are removed");
        assert_eq!(mounts(folder.path()), 0, "{kind}");
    }
}

fn files_through_fuse(size: Size) {
    let folder = tempfile::tempdir().unwrap();
    for sync in ["bindfs", "bindfs-fsync"] {
        let target = peer_in(sync, folder.path());
        assert_eq!(mounts(folder.path()), 1);
        for (_, shape) in files::Shape::ALL {
            let names = matches!(shape, files::Shape::Create | files::Shape::Delete);
            if sync == "bindfs" || !names {
                run(&target, size, on_files(size, shape), 2);
                continue;
            }
            let options = options(on_files(size, shape), 2, size.duration());
            let refused = block_on(measure(&target, &options, 2, &|_| ()));
            let why = refused.err().expect("names cannot be made durable");
            assert!(why.to_string().contains("fsync of a directory"), "{why}");
        }
        drop(target);
        assert_eq!(entries(folder.path()), 0, "files are removed");
        assert_eq!(mounts(folder.path()), 0);
    }
    interrupted("bindfs");
}

/// The daemon that mounts something in this folder.
fn daemon(folder: &Path) -> Option<Pid> {
    let place = folder.display().to_string();
    std::fs::read_dir("/proc").unwrap().find_map(|entry| {
        let entry = entry.ok()?;
        let said = std::fs::read(entry.path().join("cmdline")).ok()?;
        let said = String::from_utf8_lossy(&said).into_owned();
        let ours = said.contains("bindfs\0-f") && said.contains(&place);
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        ours.then(|| Pid::from_raw(pid))?
    })
}

/// Whoever dies, no mount stays.
fn no_mount_outlives_its_benchmark() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let target = peer_in("bindfs", folder);
    kill_process(daemon(folder).unwrap(), Signal::KILL).unwrap();
    drop(target);
    assert_eq!((mounts(folder), entries(folder)), (0, 0), "its daemon");

    let start = || {
        let mut bench = Command::new(testkit::binary().unwrap());
        let target = format!("bindfs:{}", folder.display());
        bench.args(["bench", "fs", "--shape", "write", "--duration", "10m"]);
        bench.args(["--target", &target]).stderr(Stdio::null());
        let bench = bench.spawn().unwrap();
        wait_until("it mounts", || mounts(folder) == 1);
        bench
    };
    let mut stopped = start();
    kill_process(Pid::from_child(&stopped), Signal::INT).unwrap();
    assert_eq!(stopped.wait().unwrap().code(), Some(130));
    assert_eq!((mounts(folder), entries(folder)), (0, 0), "Ctrl-C");

    let mut killed = start();
    killed.kill().unwrap();
    killed.wait().unwrap();
    wait_until("the daemon unmounts", || mounts(folder) == 0);
    wait_until("the daemon ends", || daemon(folder).is_none());
    assert_eq!(entries(folder), 1, "the folder stays");
}

/// Each run probes the disk of the target's folder with 400 fdatasyncs. One run covers that.
fn probe_once(target: &mut Target, size: Size) {
    run(target, size, on_files(size, files::Shape::Create), 2);
    target.folder = None;
}

fn every_benchmark(mut target: Target, size: Size) {
    probe_once(&mut target, size);
    let target = &target;
    rounds(target, size);
    for (_, shape) in size.shapes(queues::Shape::ALL) {
        run(
            target,
            size,
            on_queues(shape, if shape == queues::Shape::Idle { 0 } else { 300 }),
            2,
        );
    }
    for (_, shape) in size.shapes(files::Shape::ALL) {
        run(target, size, on_files(size, shape), 2);
    }
    let one_buffer = on_files_by(size, files::Calls::Paper, files::Shape::Write20x1);
    run(target, size, one_buffer, 2);
    if target.name != "local-postgres" {
        let cache_bytes = 64 << 20;
        let shape = files::Shape::Read20x1;
        let layout = size.layout(shape);
        run(
            target,
            size,
            Kind::Fs {
                shape,
                layout,
                calls: files::Calls::Usual,
                cache_bytes,
            },
            2,
        );
    }
    let accounts = 640;
    let transfers = Kind::Txn {
        multi_partition: 0.5,
        accounts,
        hot: false,
    };
    // Reads fail unless every account is opened anew.
    run(target, size, transfers, 4);
    run(target, size, Kind::Read { accounts }, 4);
    run(target, size, Kind::Compute { steps: 100 }, 4);
    for (_, policy) in size.shapes(sched::Policy::ALL) {
        let spec = sched::Spec {
            keys: 2,
            multi_partition: 0.5,
            // Only `scan` reads tasks that are there before.
            tasks: if policy == sched::Policy::Scan { 50 } else { 0 },
            ..sched::Spec::new(policy)
        };
        run(target, size, Kind::Sched(spec), 4);
    }
}

fn on_a_cluster(nodes: u16, size: Size) {
    let count = nodes.to_string();
    let cluster = LocalCluster::start(&["--nodes", &count, "--partitions", "2"]).unwrap();
    let urls = (1..=nodes).map(|node| cluster.url(node)).collect();
    let replicas = if nodes < 3 { 1 } else { 3 };
    let shape = [u32::from(nodes), 2, replicas];
    let target = Target::cluster("test", urls, std::env::temp_dir(), shape, "fsync");
    every_benchmark(target, size);
}

fn trial(name: &str, size: Size, test: fn(Size)) -> Trial {
    Trial::test(name, move || {
        test(size);
        Ok(())
    })
}

/// A test with a server that may not be on this machine.
fn with_server(name: &'static str, test: fn(&Target)) -> Trial {
    with_peer(name, name, move || {
        let target = peer(name);
        test(&target);
        let addresses = listening_addresses_of_children();
        assert!(!addresses.is_empty());
        assert!(
            addresses.iter().all(|address| address.ip().is_loopback()),
            "{addresses:?}"
        );
    })
}

fn listening_addresses_of_children() -> Vec<std::net::SocketAddr> {
    use procfs::net::{TcpState, tcp, tcp6};
    use procfs::process::{FDTarget, all_processes};
    let own = i32::try_from(std::process::id()).unwrap();
    let files: Vec<FDTarget> = all_processes()
        .unwrap()
        .flatten()
        .filter(|process| process.stat().is_ok_and(|stat| stat.ppid == own))
        .flat_map(|child| child.fd().into_iter().flatten().flatten())
        .map(|file| file.target)
        .collect();
    let is_open = |inode| {
        files
            .iter()
            .any(|file| matches!(file, FDTarget::Socket(open) if *open == inode))
    };
    let sockets = tcp().unwrap().into_iter().chain(tcp6().unwrap_or_default());
    sockets
        .filter(|socket| socket.state == TcpState::Listen && is_open(socket.inode))
        .map(|socket| socket.local_address)
        .collect()
}

/// A test with a peer that may not be on this machine: starting it is what tells.
fn with_peer(name: &str, target: &str, test: impl FnOnce() + Send + 'static) -> Trial {
    let missing = match Target::peer(target) {
        Err(error) if error.is::<NotInstalled>() => Some(format!("{error}")),
        _ => None,
    };
    let kind = missing.clone().unwrap_or_default();
    let trial = Trial::test(name, move || {
        test();
        Ok(())
    });
    trial.with_kind(kind).with_ignored_flag(missing.is_some())
}

fn main() {
    let arguments = Arguments::from_args();
    let probe = tempfile::tempdir().unwrap();
    let bindfs = format!("bindfs:{}", probe.path().display());
    let mut trials = vec![
        with_server("redis", |target| rounds(target, Size::Full)),
        with_server("nats", |target| rounds(target, Size::Full)),
        with_server("jetstream-nosync", |target| {
            run(target, Size::Full, on_queues(queues::Shape::Batch, 0), 2)
        }),
        with_server("etcd", |target| tasks(target, 4)),
        with_server("slurm", |target| tasks(target, 2)),
        with_peer("bindfs", &bindfs, || files_through_fuse(Size::Full)),
        with_peer("bindfs_mounts", &bindfs, no_mount_outlives_its_benchmark),
    ];
    let mut in_both_tiers = |name: &str, short: Size, test: fn(Size)| {
        trials.push(trial(name, short, test));
        trials.push(trial(&format!("long_{name}"), Size::Full, test).with_ignored_flag(true));
    };
    in_both_tiers("messages_go_round_on_connections", Size::Small, |size| {
        for name in ["tcp", "grpc", "grpc-stream", "grpc-stream-unbatched"] {
            rounds(&peer(name), size);
        }
    });
    in_both_tiers("files_by_system_calls", Size::Small, files_by_system_calls);
    in_both_tiers("postgres_does_every_benchmark", Size::Sample, |size| {
        every_benchmark(Target::local_postgres().unwrap(), size);
    });
    in_both_tiers("one_node_does_every_benchmark", Size::Small, |size| {
        on_a_cluster(1, size)
    });
    in_both_tiers("three_nodes_do_every_benchmark", Size::Sample, |size| {
        on_a_cluster(3, size)
    });
    libtest_mimic::run(&arguments, trials).exit();
}
