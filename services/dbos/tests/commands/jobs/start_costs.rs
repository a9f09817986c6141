//! What commands and sandboxes do before their work, in counts that the machine's speed cannot raise.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use testkit::wait_until;

use super::Site;
use super::sandbox::has_fuse;

/// Counts the connections to a node, and the pieces in which their requests arrive. A command that
/// takes longer than a second finds the leaders, and its later requests bypass this proxy.
#[derive(Default)]
struct Counts {
    connections: AtomicUsize,
    sends: AtomicUsize,
}

impl Counts {
    /// Returns the proxy's port.
    fn listen(self: &Arc<Self>, node_port: u16) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let counts = Arc::clone(self);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                counts.connections.fetch_add(1, Ordering::Relaxed);
                let node = TcpStream::connect(("127.0.0.1", node_port)).unwrap();
                let counts = Arc::clone(&counts);
                thread::spawn(move || counts.forward(client, node));
            }
        });
        port
    }

    fn forward(&self, mut client: TcpStream, mut node: TcpStream) {
        let mut responses = node.try_clone().unwrap();
        let mut to_client = client.try_clone().unwrap();
        thread::spawn(move || std::io::copy(&mut responses, &mut to_client));
        let mut buffer = vec![0; 1 << 20];
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            // Terminate asks for no response.
            if buffer[0] != b'X' {
                self.sends.fetch_add(1, Ordering::Relaxed);
            }
            if node.write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        let _ = node.shutdown(Shutdown::Both);
    }
}

/// The connections and the sends of a command, in which `TARGET` stands for the flag.
fn count(site: &Site, line: &str, exit_code: i32) -> [usize; 2] {
    let counts = Arc::<Counts>::default();
    let port = counts.listen(site.home.port());
    let target = format!("--target postgres://dbos@127.0.0.1:{port}/dbos?sslmode=disable");
    let ended = site.run(&line.replace("TARGET", &target));
    assert_eq!(ended.code, Some(exit_code), "{line}: {ended:?}");
    [&counts.connections, &counts.sends].map(|count| count.load(Ordering::Relaxed))
}

#[test]
fn a_command_needs_few_connections_and_sends() {
    let site = Site::installed(1, "install");
    let _worker = site.worker("--cpus 1");
    site.write("note", "hello\n");
    site.ok("fs put note /note");
    for (line, exit_code, connections_max, sends_max) in [
        ("run TARGET -- true", 0, 2, 6),
        ("run TARGET -- sh -c 'exit 7'", 7, 2, 6),
        ("job submit TARGET -- true", 0, 2, 4),
        ("fs TARGET cat /note", 0, 1, 5),
        ("fs TARGET ls /", 0, 1, 6),
    ] {
        let [connections, sends] = count(&site, line, exit_code);
        assert!(
            (1..=connections_max).contains(&connections) && sends <= sends_max,
            "{line}: {connections} connections, {sends} sends"
        );
    }
}

/// The open and the recently closed TCP connections to a port of 127.0.0.1, by their other ends.
fn tcp_connections(port: u16) -> BTreeSet<String> {
    let address = format!("0100007F:{port:04X}");
    let other_end = |line: &str| match Vec::from_iter(line.split_whitespace())[1..3] {
        [local, remote] if local == address => Some(remote.to_owned()),
        [local, remote] if remote == address => Some(local.to_owned()),
        _ => None,
    };
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    table.lines().filter_map(other_end).collect()
}

#[test]
fn a_command_reaches_a_local_cluster_without_tcp() {
    let site = Site::new(1);
    let opens_tcp = |transport: &str| {
        let before = tcp_connections(site.home.port());
        let mut command = site.command("job list");
        let output = command.env("DBOS_TRANSPORT", transport).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        !tcp_connections(site.home.port()).is_subset(&before)
    };
    assert!(!opens_tcp("auto"));
    assert!(opens_tcp("tcp"));
}

#[test]
fn a_run_outlives_the_only_node_that_it_was_given() {
    let site = Site::installed(3, "task install");
    let _worker = site.worker("--cpus 1");
    let target = format!("postgres://dbos@127.0.0.1:{}/dbos", site.home.port() + 2);
    let script = "echo >started; until [ -e go ]; do sleep 0.05; done; echo done; exit 3";
    thread::scope(|scope| {
        let run = scope.spawn(|| site.run(&format!("run --target {target} -- sh -c '{script}'")));
        site.lines("started", 1);
        site.ok("cluster kill 3");
        site.write("go", "");
        let ended = run.join().unwrap();
        assert_eq!((ended.code, &*ended.stdout), (Some(3), "done\n"));
    });
}

#[test]
fn the_mount_of_a_sandbox_joins_only_when_the_task_uses_it() {
    if !has_fuse() {
        return;
    }
    let site = Site::installed(1, "install");
    let _worker = site.worker("--cpus 1");
    let mounts = "dbos sql --csv -c \"SELECT count(*) FROM fs.mount\" | tail -1";
    let script = format!("{mounts}; echo hello >$DBOS_FILES/note; {mounts}");
    let counted = site.ok(&format!("run --sandbox -- sh -c '{script}'"));
    assert_eq!(counted, "0\n1\n");
    assert_eq!(site.ok("fs cat /note"), "hello\n");
}

#[test]
fn a_job_costs_four_log_entries_also_in_a_sandbox() {
    const JOBS: u32 = 10;
    let site = Site::installed(1, "install");
    let _worker = site.worker("--cpus 1");
    let entries = || {
        let csv = site.ok("sql --csv -c 'SELECT sum(commit_index) FROM dbos.replicas'");
        csv.lines().nth(1).unwrap().parse::<f64>().unwrap()
    };
    // Without a directory or a PATH that the sandbox lacks, it stores no warning.
    for flags in ["", "--sandbox --cwd /usr --env PATH=/usr/bin"] {
        let line = format!("run {flags} -- /bin/true");
        site.ok(&line);
        let began = Instant::now();
        let before = entries();
        (0..JOBS).for_each(|_| drop(site.ok(&line)));
        let logged = entries() - before;
        // The worker's leases and samples follow the clock.
        let bound = 4.0 * f64::from(JOBS) + 10.0 * began.elapsed().as_secs_f64().ceil();
        assert!(logged <= bound, "{line}: {logged} entries");
    }
}

#[test]
fn a_mount_that_cannot_join_is_reported_and_the_next_task_gets_another() {
    if !has_fuse() {
        return;
    }
    // The cluster has no file system.
    let site = Site::new(1);
    let _worker = site.worker("--cpus 1");
    let unused = site.run("run --sandbox --cwd /usr -- true");
    assert_eq!(unused.code, Some(0));
    assert!(!unused.stderr.contains("DBOS_FILES"), "{unused:?}");

    let script = "echo hello >$DBOS_FILES/note";
    let job = site.submit(&format!("--sandbox --array 1-2 -- sh -c '{script}'"));
    wait_until("both tasks have failed", || {
        site.show(job)["counts"]["failed"] == 2
    });
    let log = site.run(&format!("job logs {job}")).stderr;
    let notices = log.matches("the mount of $DBOS_FILES has failed: ");
    assert_eq!(notices.count(), 2, "{log}");
    assert!(log.contains("does not exist"), "{log}");
}

#[test]
fn an_interactive_job_that_must_wait_starts_when_a_worker_joins() {
    let site = Site::new(1);
    thread::scope(|scope| {
        let run = scope.spawn(|| site.ok("run --interactive -- echo started"));
        wait_until("the job is pending", || !site.rows("job list").is_empty());
        let _worker = site.worker("--cpus 1");
        assert_eq!(run.join().unwrap(), "started\n");
    });
}

#[test]
fn a_mount_that_one_atomic_attempt_has_not_used_serves_the_branch_of_the_next() {
    if !has_fuse() {
        return;
    }
    let site = Site::installed(1, "install");
    let worker = site.worker("--cpus 1");
    // The tasks 4 and 8 write a file, and the last one then fails.
    let script = "i=$DBOS_TASK_INDEX; sleep 0.05; \
                  [ $((i % 4)) != 0 ] || echo $DBOS_BRANCH >$DBOS_FILES/$i; [ $i != 8 ]";
    let mut mounts = BTreeSet::new();
    thread::scope(|scope| {
        let run =
            scope.spawn(|| site.run(&format!("run --atomic --array 1-8 -- sh -c '{script}'")));
        while !run.is_finished() {
            mounts.extend(mount_points(worker.0.id()));
            thread::sleep(Duration::from_millis(5));
        }
        let ended = run.join().unwrap();
        assert_eq!(ended.code, Some(1), "{ended:?}");
    });
    // Two suffice, unless a stall lets a spare expire.
    assert!((2..8).contains(&mounts.len()), "{mounts:?}");
    assert!(site.ok("fs cat /4").starts_with("job-0-1-4-1-"));
    site.assert_fails("fs cat /8", 4, "no such file");
    wait_until("no mount is left", || {
        mount_points(worker.0.id()).is_empty()
    });
}

/// Where a worker has mounted files for its sandboxes.
fn mount_points(worker_pid: u32) -> Vec<String> {
    let table = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let prefix = format!("/dev/shm/dbos-sandboxes-0/{worker_pid}-");
    let points = table.lines().filter_map(|line| line.split(' ').nth(1));
    let own = points.filter(|point| point.starts_with(&prefix));
    own.map(str::to_owned).collect()
}
