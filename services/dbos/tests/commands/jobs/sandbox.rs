//! Sandboxed tasks, on files and sockets that these tests make.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use testkit::wait_until;

use super::sandbox_system::a_task_sees_only_what_any_user_may_read;
use super::{Process, Site};

/// No file of the machine belongs to this user.
const UNPRIVILEGED: u32 = 61_234;

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

pub fn has_fuse() -> bool {
    is_root() && fs::File::open("/dev/fuse").is_ok()
}

/// A secure cluster with the user ann. Returns her `--target`.
pub fn secure(start: &str) -> (Site, String) {
    let site = Site::empty();
    site.ok(&format!(
        "{start} --secure --nodes 1 --partitions 2 --durability memory"
    ));
    site.ok("install");
    site.ok("sql -c 'CREATE USER ann; CREATE USER wrk IN ROLE dbos_worker'");
    let ann = format!("--target '{}'", certificate(&site, "ann"));
    (site, ann)
}

fn certificate(site: &Site, role: &str) -> String {
    let issued = site.rows(&format!("cluster cert issue {role} --out {role}"));
    issued[0]["url"].as_str().unwrap().into()
}

/// A worker of another user runs a copy of the program and of its libraries.
fn worker(site: &Site, uid: Option<u32>) -> Process {
    let (url, mut command) = (certificate(site, "wrk"), site.command(""));
    if let Some(uid) = uid {
        let libraries = "$(ldd $(which dbos-server) | grep -o '/[^ ]*' | grep -v '^/lib')";
        site.sh(&format!(
            "mkdir own; cp $(which dbos dbos-server) {libraries} own; chown -R {uid} wrk"
        ));
        command = Command::new(site.path("own/dbos"));
        command
            .uid(uid)
            .gid(uid)
            .env("LD_LIBRARY_PATH", site.path("own"));
    }
    command
        .args(["worker", "--target", &url])
        .current_dir("/")
        .env("WORKER_SECRET", "x");
    let worker = Process(command.stdout(Stdio::null()).spawn().unwrap());
    wait_until("the worker has joined", || {
        site.worker_row(&worker).is_some()
    });
    worker
}

/// Runs a paragraph of `sandbox_reach.txt` as one task. Returns the lines with another result.
fn wrong_reaches(site: &Site, run: &str, paragraph: &str) -> Vec<String> {
    let cases: Vec<Vec<&str>> = paragraph
        .lines()
        .map(|line| line.splitn(3, " | ").collect())
        .collect();
    let options = cases[0][1];
    let mut script = String::new();
    for case in &cases {
        assert_eq!(case[1], options, "{paragraph}");
        script += &format!(
            "if {{ {}; }} >&2; then echo yes; else echo no; fi\n",
            case[2]
        );
    }
    let script = shlex::try_quote(&script).unwrap();
    let ended = site.run(&format!("{run} {options} -- sh -c {script}"));
    let mut results = ended.stdout.lines();
    cases
        .iter()
        .filter(|case| results.next() != Some(case[0].trim()))
        .map(|case| format!("{case:?}: {ended:?}"))
        .collect()
}

/// Starts a worker of this user. Afterwards the worker, ann's rule and the files are gone.
fn check_reach(site: &Site, ann: &str, uid: Option<u32>) {
    let mut worker = worker(site, uid);
    site.sh("umask 0; mkdir open other; touch open/file other/file; ln -s ../other open/link; chmod a+rX .. . wrk wrk/ca.crt");
    site.assert_fails(
        &format!("run {ann} --sandbox -- true"),
        126,
        "dbos job sandbox ann --require",
    );
    site.assert_fails(&format!("job sandbox ann --require {ann}"), 1, "42501");
    site.ok("job sandbox ann --require --allow-write open --allow-read wrk --allow-network");

    let own = site.path("").canonicalize().unwrap().display().to_string();
    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let _sockets = [
        SocketAddr::from_abstract_name(&own),
        SocketAddr::from_pathname(site.path("socket")),
    ]
    .map(|address| UnixListener::bind_addr(&address.unwrap()).unwrap());
    let key = site.sh("chmod 777 socket; grep -l KEY $PWD/wrk/*");
    let (port, pid) = (port.local_addr().unwrap().port(), worker.0.id());
    let run = format!(
        "run {ann} --no-env --env PATH=/usr/bin:/bin --env W={own} --env PORT={port} --env WORKER={pid} --env KEY={key}"
    );
    let paragraphs = include_str!("sandbox_reach.txt").split("\n\n").skip(1);
    let wrong = Vec::from_iter(paragraphs.flat_map(|lines| wrong_reaches(site, &run, lines)));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    for grant in [
        "--allow-read other",
        "--allow-read open/link",
        "--allow-write wrk",
        "--rootfs other",
    ] {
        site.assert_fails(&format!("{run} {grant} -- true"), 126, "it is not allowed");
    }
    site.assert_fails(
        &format!("{run} --output {own}/other/out -- true"),
        127,
        "cannot write",
    );
    let url = a_renewed_key_stays_hidden(site, ann, key.trim(), uid);
    if let Some(uid) = uid {
        a_task_sees_only_what_any_user_may_read(site, &url, uid, ann);
    }
    worker.signal(Signal::TERM);
    worker.exit_code();
    site.ok("job sandbox ann --remove");
    site.sh("rm -r open other socket");
}

/// Returns the worker's URL.
fn a_renewed_key_stays_hidden(site: &Site, ann: &str, key: &str, uid: Option<u32>) -> String {
    let job = site.submit(&format!(
        "{ann} --allow-read wrk --allow-write open --cwd open -- sh -c \
         'echo > began; until test -e renewed; do sleep 0.1; done; test ! -e {key}'"
    ));
    site.lines("open/began", 1);
    let url = certificate(site, "wrk");
    let owner = uid.unwrap_or(rustix::process::geteuid().as_raw());
    site.sh(&format!("chown -R {owner} wrk; touch open/renewed"));
    site.ok(&format!("job wait {job}"));
    url
}

#[test]
fn a_task_reaches_only_what_it_was_granted_even_if_its_worker_is_not_root() {
    let (site, ann) = secure("cluster up");
    check_reach(&site, &ann, None);
    if is_root() {
        check_reach(&site, &ann, Some(UNPRIVILEGED));
    }
}

#[test]
fn a_new_secure_cluster_sandboxes_users_and_provenance_has_their_true_job() {
    let (site, ann) = secure("up --no-dashboard");
    site.ok("sql -c 'CREATE TABLE t (k int PRIMARY KEY); GRANT ALL ON t TO ann'");
    site.ok("provenance enable t");
    let claim = "--env 'PGOPTIONS=-c dbos.login_job=0/77 -c dbos.job=0/77'";
    site.ok(&format!("run {ann} {claim} -- psql -c 'RESET ALL' -c \"SET dbos.job = '0/77'\" -c 'INSERT INTO t VALUES (1)'"));
    let jobs =
        "sql --csv -c \"SELECT job FROM dbos.provenance_events WHERE table_name = 'public.t'\"";
    assert_eq!(site.ok(jobs).lines().nth(1), Some("0/1"));
    site.assert_fails(
        &format!("run {ann} --allow-network -- true"),
        126,
        "network is not allowed",
    );
    let is_told = |target: &str| {
        let submitted = site.run(&format!("job submit {target} --hold -- true"));
        submitted.stderr.contains("a rule runs this job")
    };
    assert!(is_told(&ann) && !is_told(""));

    site.sh(&format!("echo hello | dbos fs {ann} put - /notes"));
    let appended = site.run(&format!(
        "run {ann} -- sh -c 'echo again >> ${{DBOS_FILES?}}/notes'"
    ));
    if appended.code == Some(0) || has_fuse() {
        assert_eq!(
            site.ok(&format!("fs {ann} cat /notes")),
            "hello\nagain\n",
            "{appended:?}"
        );
    } else {
        assert!(appended.stderr.contains("runs without $DBOS_FILES"));
    }

    // Not even an administrator's grant shows the cluster's directory.
    site.sh("chmod -R a+rX .. ../dbos/default/cluster.toml; chmod go= ../dbos/default/tls/*.pem ../dbos/default/node-1/tls/*.pem ann/*");
    assert_eq!(
        site.ok("run --allow-read .. -- sh -c 'ls ../dbos || echo hidden'"),
        "hidden\n"
    );
    for grant in ["--allow-read ../dbos/default", "--allow-write .."] {
        site.assert_fails(
            &format!("run {grant} -- true"),
            126,
            "belongs to the cluster",
        );
    }

    // The task's login counts against its owner's quota.
    site.ok("quota set ann --statement-memory 8M");
    let large = "SELECT length(repeat('x', 30000000))";
    site.assert_fails(
        &format!("run {ann} -- psql -c \"{large}\""),
        1,
        "statement_memory",
    );
}

#[test]
fn a_sandbox_has_its_own_root_and_limits() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 4");
    a_task_runs_in_another_root_directory(&site);
    site.play_with("sandbox_rule", "slurm.sh", super::slurm_commands::OURS);
    a_task_that_exhausts_its_sandbox_ends_alone(&site);
}

fn a_task_that_exhausts_its_sandbox_ends_alone(site: &Site) {
    site.ok("job sandbox --require");
    let neighbour = site.submit("-- sleep 600");
    let forks = "run -- sh -c 'for i in $(seq 700); do sleep 600 & done; wait'";
    site.assert_fails(forks, 137, "at most 512 processes");
    site.assert_fails(
        "run --memory 32M -- sh -c 'dd if=/dev/zero bs=100M count=1 | sleep 600'",
        137,
        "memory",
    );
    site.assert_fails(
        "run --memory 32M -- dd if=/dev/zero of=/tmp/full bs=1M count=40",
        1,
        "No space left",
    );
    site.assert_fails(
        "run -- sh -c 'sleep 600 & kill -KILL -1; kill -SEGV $$'",
        139,
        "signal",
    );
    assert_eq!(site.ok("run --output out -- echo kept"), "kept\n");
    site.assert_fails("run -- no-such-program", 127, "no such program");
    site.assert_fails("run --gang 2 -- true", 126, "--allow-network");
    let stopped =
        site.run("run --time-limit 2s -- sh -c 'trap \"echo bye; exit\" TERM; sleep 600 & wait'");
    assert_eq!(stopped.stdout, "bye\n");
    assert_eq!(site.show(neighbour)["state"], "running");
    site.write_program("script", "#!/bin/sh\r\necho $DBOS_SANDBOX\r\n");
    site.assert_fails("run -- ./script", 127, "--allow-read");
    assert_eq!(site.ok("run --sandbox -- ./script"), "1\n");
    site.ok("job sandbox --remove");
    assert_eq!(site.ok("run -- ./script"), "\n");
}

#[test]
fn tasks_leave_their_owner_connections_and_mounts_end_with_their_worker() {
    let (site, ann) = secure("cluster up");
    let worker = worker(&site, None);
    site.ok("job sandbox ann --require");
    site.ok("quota set ann --connections 12");
    site.submit(&format!(
        "{ann} -- sh -c 'for i in $(seq 14); do psql -c \"SELECT pg_sleep(25)\" & done; sleep 600'"
    ));
    wait_until("the task is refused", || {
        site.run("job logs 1").stderr.contains("connections of 12")
    });
    site.ok(&format!("job show {ann} 1"));
    let children = site.sh(&format!("cat /proc/{}/task/*/children", worker.0.id()));
    site.sh(&format!("kill -9 {}", worker.0.id()));
    wait_until("its mount has ended", || {
        !children.split_whitespace().any(super::is_alive)
    });
}

fn a_task_runs_in_another_root_directory(site: &Site) {
    site.sh("umask 22; mkdir -p root/etc; echo inner > root/etc/name; cp --parents /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') root");
    let script = "read name < /etc/name; echo $name /etc/*; echo > /etc/new || echo read-only";
    assert_eq!(
        site.ok(&format!("run --rootfs root -- /bin/sh -c '{script}'")),
        "inner /etc/name\nread-only\n"
    );
    site.assert_fails("run --rootfs nowhere -- true", 127, "nowhere");
}

#[test]
fn a_task_is_refused_where_linux_has_no_user_namespaces() {
    let site = Site::new(1);
    let script = "echo 1 > /proc/sys/user/max_user_namespaces; exec unshare --map-user 1 --map-group 1 $0 worker";
    let mut command = Command::new("unshare");
    command
        .args(["--map-root-user", "sh", "-c", script])
        .arg(testkit::binary().unwrap());
    let _worker = Process(command.envs(site.home.environment()).spawn().unwrap());
    site.assert_fails("run --sandbox -- true", 126, "user.max_user_namespaces");
    site.ok("run -- true");
}

#[test]
fn a_sandboxed_service_has_its_port_and_its_health_checks() {
    let site = Site::new(1);
    let _worker = site.worker("");
    let serve = "cd /tmp; psql $DBOS_DATABASE_URL -Atc \"SELECT 42\" > index.html; exec /usr/bin/python3 -m http.server -b 127.0.0.1 $PORT";
    for (name, health) in [
        ("a", "--health-tcp"),
        ("b", "--health-http /"),
        ("c", "--health-cmd 'grep 42 /tmp/index.html'"),
    ] {
        site.ok(&format!("sql -c 'CREATE DATABASE {name}_dbos_sys'"));
        site.ok(&format!(
            "service create {name} --sandbox {health} -- sh -c '{serve}'"
        ));
    }
    site.ok("service create deaf --sandbox --health-tcp -- sleep 600");
    site.ok("cron add tick '* * * * * *' --sandbox -- test -S /run/dbos-task/.s.PGSQL.5432");
    let ports = || site.ok("sql --csv -c 'SELECT port FROM sched.running WHERE healthy'");
    wait_until("three replicas are healthy", || ports().lines().count() > 3);
    for port in ports().lines().skip(1) {
        wait_until("the replica responds", || {
            let (mut socket, mut page) = (
                TcpStream::connect(format!("127.0.0.1:{port}")).unwrap(),
                String::new(),
            );
            let _ = socket
                .write_all(b"GET / HTTP/1.0\r\n\r\n")
                .and_then(|()| socket.read_to_string(&mut page));
            page.ends_with("42\n")
        });
    }
    wait_until("the schedule has run", || {
        !site.rows("job list --state succeeded").is_empty()
    });
}
