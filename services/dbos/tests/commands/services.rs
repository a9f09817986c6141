//! The services' commands on a real cluster: what a person sees, and what is left when a command is killed.

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;
use testkit::{LocalCluster, wait_until};

fn cluster(service: &str) -> LocalCluster {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    cluster.dbos(&[service, "install"]).unwrap();
    cluster
}

fn json(text: &str) -> Vec<Value> {
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Exit code and standard error of a command that must fail.
fn fails(cluster: &LocalCluster, args: &[&str]) -> (i32, String) {
    let Output { status, stderr, .. } = cluster.command(args).output().unwrap();
    assert!(!status.success(), "{args:?} succeeded");
    (status.code().unwrap(), String::from_utf8(stderr).unwrap())
}

/// The first scenario needs an empty tree, and the last one changes the block size.
#[test]
fn file_commands_survive_mistakes_and_interruptions() {
    let cluster = cluster("fs");
    a_put_that_is_killed_leaves_nothing_to_be_seen(&cluster);
    file_commands_say_what_is_wrong(&cluster);
    a_wrong_path_is_told_before_the_file_is_read(&cluster);
    what_is_printed_is_of_one_file(&cluster);
    what_is_interrupted_ends_at_the_server_too(&cluster);
    a_parallel_file_of_small_blocks_is_written_in_smaller_pieces(&cluster);
}

fn a_put_that_is_killed_leaves_nothing_to_be_seen(cluster: &LocalCluster) {
    for flags in [&[][..], &["--parallel"]] {
        let mut args = vec!["fs", "put", "-", "/file"];
        args.extend(flags);
        let mut put: Child = cluster
            .command(&args)
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        // Two whole pieces, and the beginning of a third that never ends.
        let mut input = put.stdin.take().unwrap();
        input.write_all(&vec![7; 5 << 21]).unwrap();
        let parts = || json(&cluster.dbos(&["fs", "ls", "--all", "--json"]).unwrap());
        let written = |entry: &Value| entry["size"].as_u64().unwrap() >= 8 << 20;
        wait_until("two pieces are there", || parts().iter().any(written));
        put.kill().unwrap();
        put.wait().unwrap();
        drop(input);
        assert_eq!(
            cluster.dbos(&["fs", "ls", "--json"]).unwrap(),
            "",
            "{flags:?}"
        );
        assert_eq!(fails(cluster, &["fs", "stat", "/file"]).0, 4);
        assert_eq!(fails(cluster, &["fs", "cat", "/file"]).0, 4);
        // The name is free, and clean-up can remove what is left.
        let again = cluster
            .command(&["fs", "put", "/etc/passwd", "/file"])
            .status()
            .unwrap();
        assert!(again.success());
        assert_eq!(
            cluster.dbos(&["fs", "cat", "/file"]).unwrap(),
            std::fs::read_to_string("/etc/passwd").unwrap()
        );
        cluster.dbos(&["fs", "rm", "/file"]).unwrap();
        for part in parts() {
            let name = part["name"].as_str().unwrap();
            assert!(
                name.starts_with(".file.") && name.ends_with(".part"),
                "{name}"
            );
            if flags.is_empty() {
                cluster.dbos(&["fs", "rm", &format!("/{name}")]).unwrap();
            }
        }
        // Not of a `put`: a file and a directory of names alike.
        let directory = format!("/.d.{}.part", "0".repeat(32));
        let own = ["/.mine.part", &directory];
        cluster.dbos(&["fs", "put", "/etc/passwd", own[0]]).unwrap();
        cluster.dbos(&["fs", "mkdir", own[1]]).unwrap();
        // Or the next `put` does, once nobody can be at work on it any more.
        let later = "UPDATE directory SET modified_at = now() - interval '61 minutes'";
        cluster.dbos(&["sql", "-c", later]).unwrap();
        let next = ["fs", "put", "/etc/passwd", "/next"];
        cluster.dbos(&next).unwrap();
        cluster.dbos(&["fs", "rm", "/next"]).unwrap();
        for path in own {
            cluster.dbos(&["fs", "rm", path]).unwrap();
        }
        assert!(parts().is_empty(), "{flags:?}");
    }
}

fn file_commands_say_what_is_wrong(cluster: &LocalCluster) {
    for args in [
        ["fs", "mkdir", "/d"].as_slice(),
        &["fs", "put", "/etc/passwd", "/a"],
        &["fs", "put", "/etc/passwd", "/b"],
        &["fs", "put", "/etc/passwd", "/d/x"],
    ] {
        cluster.dbos(args).unwrap();
    }
    for (args, code, text) in [
        (["fs", "cat", "/d"].as_slice(), 1, "is a directory"),
        (&["fs", "cat", "/none"], 4, "no such file"),
        (&["fs", "cat", "relative"], 1, "not absolute"),
        (&["fs", "ls", "/none"], 4, "no such file or directory"),
        (&["fs", "mv", "/a", "/b"], 1, "exists already"),
        (&["fs", "mv", "/a", "/d/x"], 1, "exists already"),
        (&["fs", "mv", "/a", "/none/a"], 4, "no such directory"),
        (&["fs", "mv", "/none", "/c"], 4, "no such file"),
        (&["fs", "put", "/etc/passwd", "/a"], 1, "exists already"),
        (&["fs", "put", "/nowhere", "/c"], 4, "/nowhere"),
        (&["fs", "put", "/etc", "/c"], 1, "/etc is a directory"),
        (&["fs", "append", "/etc/passwd", "/none"], 4, "no such file"),
        (&["fs", "truncate", "/d", "0"], 1, "is a directory"),
        (&["fs", "rm", "/none"], 4, "no such file"),
        (&["fs", "rm", "/d/"], 1, "`dbos fs ls --all /d`"),
        (&["fs", "mv", "/a", "/c/"], 1, r#"bad path "/c/""#),
        (
            &["fs", "stat", "/a", "--user", "nobody"],
            4,
            "`dbos install --user nobody`",
        ),
        (&["task", "list"], 1, "`dbos install`"),
        (&["msg", "send", "--to", "1", "hello"], 1, "`dbos install`"),
    ] {
        let (found, stderr) = fails(cluster, args);
        assert!(
            found == code && stderr.contains(text),
            "{args:?}: {found}: {stderr}"
        );
        assert!(stderr.starts_with("dbos: "), "{stderr}");
    }
    let stat = json(&cluster.dbos(&["fs", "stat", "/a", "--json"]).unwrap());
    let time = stat[0]["modified_at"].as_str().unwrap();
    assert!(
        time.len() == 20 && time.starts_with("20") && time.ends_with('Z'),
        "{time}"
    );
}

fn a_wrong_path_is_told_before_the_file_is_read(cluster: &LocalCluster) {
    cluster.dbos(&["fs", "mkdir", "/directory"]).unwrap();
    let mut put = cluster.command(&["fs", "put", "-", "/directory/"]);
    let mut put = put.stdin(Stdio::piped()).spawn().unwrap();
    wait_until("it is refused", || put.try_wait().unwrap().is_some());
}

fn what_is_printed_is_of_one_file(cluster: &LocalCluster) {
    let local = tempfile::NamedTempFile::new().unwrap();
    for (path, byte) in [("/f", 1), ("/new", 2)] {
        std::fs::write(&local, vec![byte; 3 << 20]).unwrap();
        let local = local.path().to_str().unwrap();
        cluster.dbos(&["fs", "put", local, path]).unwrap();
    }
    let mut cat = cluster.command(&["fs", "cat", "/f"]);
    let cat = cat.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut cat = cat.spawn().unwrap();
    let mut printed = vec![0];
    let mut output = cat.stdout.take().unwrap();
    // It has begun, and waits for its reader.
    output.read_exact(&mut printed).unwrap();
    cluster.dbos(&["fs", "mv", "/f", "/old"]).unwrap();
    cluster.dbos(&["fs", "mv", "/new", "/f"]).unwrap();
    output.read_to_end(&mut printed).unwrap();
    assert!(printed.iter().all(|byte| *byte == 1));
    let ended = cat.wait_with_output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert!(
        !ended.status.success() && said.contains("changed"),
        "{said}"
    );
}

/// Only the last scenario leaves tasks behind.
#[test]
fn task_tables_are_described_cleaned_and_listed() {
    let cluster = cluster("task");
    psql_describes_tables_and_points_at_errors(&cluster);
    a_finished_benchmark_leaves_nothing_in_the_tables(&cluster);
    a_long_list_of_tasks_is_cut_and_says_so(&cluster);
}

fn a_long_list_of_tasks_is_cut_and_says_so(cluster: &LocalCluster) {
    let mut newest_first = Vec::new();
    for _ in 0..3 {
        let task = json(&cluster.dbos(&["task", "submit", "--json", "true"]).unwrap());
        newest_first.insert(0, task[0]["task_id"].clone());
    }
    let list = |limit: &str| {
        cluster
            .command(&["task", "list", "--json", "--limit", limit])
            .output()
            .unwrap()
    };
    for (limit, rows, more) in [("2", 2, "and 1 more"), ("3", 3, ""), ("0", 3, "")] {
        let Output { stdout, stderr, .. } = list(limit);
        let (stdout, stderr) = (
            String::from_utf8(stdout).unwrap(),
            String::from_utf8(stderr).unwrap(),
        );
        let listed: Vec<_> = json(&stdout).iter().map(|t| t["task_id"].clone()).collect();
        assert_eq!(listed, newest_first[..rows], "--limit {limit}");
        assert!(
            stderr.starts_with(more) && (more.is_empty() == stderr.is_empty()),
            "--limit {limit}: {stderr}"
        );
    }
}

fn tasks(cluster: &LocalCluster) -> Vec<Value> {
    json(&cluster.dbos(&["task", "list", "--json"]).unwrap())
}

#[test]
fn tasks_outlast_killed_and_interrupted_workers() {
    let cluster = cluster("task");
    tasks_of_a_killed_worker_are_run_by_another(&cluster);
    ctrl_c_lets_tasks_end_and_a_second_one_ends_them(&cluster);
}

fn tasks_of_a_killed_worker_are_run_by_another(cluster: &LocalCluster) {
    let worker = |id: &str| {
        let mut command = cluster.command(&["worker", "--key", "5", "--id", id, "--json"]);
        command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    let mut first = worker("1");
    let folder = tempfile::tempdir().unwrap();
    let end = folder.path().join("end");
    for code in [3, 4] {
        let command = format!(
            "until [ -e {} ]; do sleep 0.1; done; exit {code}",
            end.display()
        );
        cluster
            .dbos(&["task", "submit", "--key", "5", &command])
            .unwrap();
    }
    wait_until("both run on worker 1", || {
        let running = |task: &&Value| task["state"] == "running" && task["worker_id"] == 1;
        tasks(cluster).iter().filter(running).count() == 2
    });
    first.kill().unwrap();
    first.wait().unwrap();
    std::fs::write(&end, "").unwrap();
    let second = worker("2");
    wait_until("both are done", || {
        tasks(cluster).iter().all(|task| task["state"] == "done")
    });
    let mut codes = Vec::new();
    for task in tasks(cluster) {
        assert_eq!(
            (&task["worker_id"], &task["attempts"]),
            (&2.into(), &2.into())
        );
        codes.push(task["exit_code"].as_i64());
    }
    codes.sort();
    assert_eq!(codes, [Some(3), Some(4)]);
    // Asked to end, it gives its registration back and says what it did.
    let pid = rustix::process::Pid::from_raw(second.id() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    let output = second.wait_with_output().unwrap();
    assert!(output.status.success());
    let report = json(&String::from_utf8(output.stdout).unwrap());
    assert_eq!(report[0]["finished"], 2);
    assert_eq!(cluster.dbos(&["task", "workers", "--json"]).unwrap(), "");
}

fn ctrl_c_lets_tasks_end_and_a_second_one_ends_them(cluster: &LocalCluster) {
    let folder = tempfile::tempdir().unwrap();
    let end = folder.path().join("end");
    let command = format!("until [ -e {} ]; do sleep 0.1; done; exit 3", end.display());
    // As a terminal does: everything that it has started gets the signal.
    let interrupt = |worker: &Child| {
        kill_process_group(Pid::from_child(worker), Signal::INT).unwrap();
        wait_until("it takes no more", || {
            let workers = json(&cluster.dbos(&["task", "workers", "--json"]).unwrap());
            workers.iter().all(|worker| worker["slots"] == 0)
        });
    };
    let with_a_task = || {
        let submit = ["task", "submit", "--key", "5", &command];
        cluster.dbos(&submit).unwrap();
        let mut worker = cluster.command(&["worker", "--key", "5"]);
        let worker = worker.process_group(0).stdout(Stdio::null()).spawn();
        wait_until("it runs", || {
            tasks(cluster).iter().any(|task| task["state"] == "running")
        });
        worker.unwrap()
    };
    let mut worker = with_a_task();
    interrupt(&worker);
    std::fs::write(&end, "").unwrap();
    assert!(worker.wait().unwrap().success());
    assert_eq!(tasks(cluster)[0]["exit_code"], 3);

    std::fs::remove_file(&end).unwrap();
    let mut worker = with_a_task();
    interrupt(&worker);
    interrupt(&worker);
    assert_eq!(worker.wait().unwrap().code(), Some(130));
    let waits = |task: &Value| task["state"] == "pending" && task["worker_id"] == -1;
    assert_eq!(tasks(cluster).iter().filter(|task| waits(task)).count(), 1);
    wait_until("nothing of it runs on", || {
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let mut lines = processes.filter_map(|p| std::fs::read(p.path().join("cmdline")).ok());
        !lines.any(|line| String::from_utf8_lossy(&line).contains(&command))
    });
}

fn a_parallel_file_of_small_blocks_is_written_in_smaller_pieces(cluster: &LocalCluster) {
    let small = "UPDATE fs_user SET block_size = 1024";
    cluster.dbos(&["sql", "-c", small]).unwrap();
    let mut put = cluster.command(&["fs", "put", "--parallel", "-", "/small"]);
    let mut put = put.stdin(Stdio::piped()).spawn().unwrap();
    put.stdin.take().unwrap().write_all(&[7; 3 << 20]).unwrap();
    assert!(put.wait().unwrap().success());
    let stat = json(&cluster.dbos(&["fs", "stat", "/small", "--json"]).unwrap());
    let stat = (&stat[0]["size"], &stat[0]["block_size"]);
    assert_eq!(stat, (&(3 << 20).into(), &1024.into()));
}

#[test]
fn submissions_wait_for_a_worker_and_for_the_result() {
    let cluster = cluster("task");
    a_worker_and_a_task_meet_without_being_told_where(&cluster);
    a_submission_that_waits_tells_how_the_task_ended(&cluster);
}

fn a_submission_that_waits_tells_how_the_task_ended(cluster: &LocalCluster) {
    let submit = |wait, command| {
        let to = ["task", "submit", "--name", "default", "--key", "5"];
        let args = [&to[..], &["--wait", wait, "--json", command]].concat();
        let Output {
            status,
            stdout,
            stderr,
        } = cluster.command(&args).output().unwrap();
        let told = json(&String::from_utf8(stdout).unwrap());
        let code = told[0]["exit_code"].clone();
        (
            status.code().unwrap(),
            code,
            String::from_utf8(stderr).unwrap(),
        )
    };
    let (status, code, said) = submit("200ms", "true");
    assert_eq!((status, code), (1, Value::Null), "nobody runs it");
    assert!(said.contains("has not ended"), "{said}");
    let worker = "`dbos worker --key 5 --name default`";
    assert!(said.contains(worker), "{said}");
    // One that is killed while it waits takes nothing after that: it would be started once more by the other.
    let worker = |id: &str| {
        let mut command = cluster.command(&["worker", "--key", "5", "--id", id]);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().unwrap()
    };
    let mut idle = worker("1");
    wait_until("the first is done", || {
        tasks(cluster).iter().all(|task| task["state"] == "done")
    });
    std::thread::sleep(Duration::from_millis(300));
    idle.kill().unwrap();
    idle.wait().unwrap();
    // Its pull may be parked behind another node for a quarter of a second.
    std::thread::sleep(Duration::from_secs(2));
    cluster
        .dbos(&["task", "submit", "--key", "5", "true"])
        .unwrap();
    let mut second = worker("2");
    let (status, code, said) = submit("25s", "exit 7");
    assert_eq!((status, code), (1, 7.into()));
    assert!(said.contains("exit code 7"), "{said}");
    assert_eq!(submit("25s", "true").0, 0);
    for task in tasks(cluster) {
        assert_eq!(task["attempts"], 1, "{task}");
    }
    second.kill().unwrap();
    second.wait().unwrap();
}

fn a_worker_and_a_task_meet_without_being_told_where(cluster: &LocalCluster) {
    let place = "task submit --policy least-loaded --wait 25s --json";
    let place: Vec<&str> = place.split(' ').chain(["exit 3"]).collect();
    let place = || cluster.command(&place).output().unwrap();
    let refused = place();
    let said = String::from_utf8(refused.stderr).unwrap();
    assert_eq!(refused.status.code(), Some(6), "{said}");
    let shard = ["task", "submit", "--policy", "fifo", "--shard", "3", "true"];
    assert_eq!(fails(cluster, &shard).0, 2);
    assert!(
        said.contains("no worker of key 0 has a free slot"),
        "{said}"
    );
    let mut worker = cluster.command(&["worker"]);
    let worker = worker.stdout(Stdio::null()).stderr(Stdio::null());
    let mut worker = worker.spawn().unwrap();
    let submit = [
        "task", "submit", "--wait", "25s", "--", "test", "1", "=", "1",
    ];
    let ended = cluster.dbos(&submit);
    let placed = place();
    worker.kill().unwrap();
    worker.wait().unwrap();
    ended.unwrap();
    let placed = json(&String::from_utf8(placed.stdout).unwrap());
    assert_eq!(
        (&placed[0]["worker_id"], &placed[0]["exit_code"]),
        (&1.into(), &3.into())
    );
}

#[test]
fn messages_and_statements_report_what_happened() {
    let cluster = cluster("msg");
    messages_that_could_not_be_printed_are_still_there(&cluster);
    a_full_mailbox_is_told_at_once_with_a_code_of_its_own(&cluster);
    sql_tells_types_and_notices(&cluster);
}

fn messages_that_could_not_be_printed_are_still_there(cluster: &LocalCluster) {
    for text in ["one", "two"] {
        cluster.dbos(&["msg", "send", "--to", "7", text]).unwrap();
    }
    let full = std::fs::File::create("/dev/full").unwrap();
    let mut receive = cluster.command(&["msg", "receive", "7"]);
    let failed = receive.stdout(full).output().unwrap();
    assert_eq!(failed.status.code(), Some(1), "{failed:?}");
    let received = || {
        let lines = cluster.dbos(&["msg", "receive", "7", "--json"]).unwrap();
        let texts = json(&lines).into_iter().map(|line| line["text"].clone());
        texts.collect::<Vec<_>>()
    };
    assert_eq!(received(), ["one", "two"]);
    assert_eq!(received(), [""; 0]);
    let [shown, line] = [&[][..], &["--json"]].map(|format| {
        let send = r"SELECT msg_send(7, 0, '\xff00')";
        cluster.dbos(&["sql", "-c", send]).unwrap();
        let receive = [&["msg", "receive", "7"][..], format].concat();
        cluster.dbos(&receive).unwrap()
    });
    assert!(shown.ends_with(": \\xff00\n"), "{shown}");
    assert!(line.contains(r#""hex":"ff00""#), "{line}");
}

fn sql_tells_types_and_notices(cluster: &LocalCluster) {
    let run = |args: &[&str]| {
        let output = cluster.command(args).output().unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    };
    let typed =
        "SELECT 9007199254740993 AS a, 1.5::float8 AS b, 2 > 1 AS c, '4;' AS d, NULL::int4 AS e;";
    let [rows, _] = run(&["sql", "--json", "-c", typed]);
    assert_eq!(
        rows.trim(),
        r#"{"a":9007199254740993,"b":1.5,"c":true,"d":"4;","e":null}"#
    );
    let [_, said] = run(&["sql", "-c", "DROP TABLE IF EXISTS nothing"]);
    assert!(
        said.starts_with("NOTICE:  ") && said.contains("nothing"),
        "{said}"
    );
}

fn psql_describes_tables_and_points_at_errors(cluster: &LocalCluster) {
    let installed = dbos_client::local_postgres::find_bin().unwrap();
    // What is on PATH may be links to some of the programs.
    let psql = installed.join("initdb").canonicalize().unwrap();
    let psql = psql.with_file_name("psql");
    let run = |commands: &[&str]| {
        let mut psql = Command::new(&psql);
        psql.args(["-X", "-A", &cluster.url(1)]).env("LC_ALL", "C");
        let output = psql.args(commands).output().unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    };
    let [shown, said] = run(&["-c", r"\d task", "-c", r"\dt", "-c", r"\df"]);
    assert_eq!(said, "");
    for line in [
        "Table \"public.task\"",
        "task_id|bigint||not null|",
        "    \"task_pkey\" PRIMARY KEY, btree (p_key, task_id)",
        "    \"task_by_worker\" btree (p_key, worker_id, state, task_id)",
        "public|worker|table|dbos",
        "public|sched_fifo|integer|in_key integer, in_task_id bigint|func",
    ] {
        assert!(shown.lines().any(|l| l == line), "{line} in\n{shown}");
    }
    let [_, said] = run(&["-c", "SELECT p_key, nonsense FROM task"]);
    let lines: Vec<&str> = said.lines().collect();
    let [error, source, mark] = lines[..] else {
        panic!("{said}");
    };
    assert_eq!(error, "ERROR:  column \"nonsense\" does not exist");
    assert_eq!(mark.find('^'), source.find("nonsense"), "{said}");
}

fn a_finished_benchmark_leaves_nothing_in_the_tables(cluster: &LocalCluster) {
    cluster.dbos(&["fs", "install"]).unwrap();
    let time = ["--duration", "200ms", "--in-flight", "4"];
    for of in [
        &["bench", "sched"][..],
        &["bench", "fs", "--shape", "create"],
        &["bench", "fs", "--shape", "read"],
        &["bench", "fs", "--shape", "aggregate"],
    ] {
        cluster.dbos(&[of, &time].concat()).unwrap();
        for (table, rows) in [
            ("task", 0),
            ("worker", 0),
            ("directory", 0),
            ("localized_file", 0),
            ("fs_user", 1),
        ] {
            let count = format!("SELECT count(*) AS n FROM {table}");
            let found = cluster.dbos(&["sql", "--json", "-c", &count]).unwrap();
            assert_eq!(json(&found)[0]["n"], rows, "{table} after {of:?}");
        }
    }
}

fn a_full_mailbox_is_told_at_once_with_a_code_of_its_own(cluster: &LocalCluster) {
    let send = ["msg", "send", "--to", "7", "hello"];
    cluster.dbos(&send).unwrap();
    let full = "UPDATE mailbox SET message_limit = 1 WHERE receiver_id = 7";
    cluster.dbos(&["sql", "-c", full]).unwrap();
    let (code, stderr) = fails(cluster, &send);
    assert_eq!(code, 6, "{stderr}");
    let told = stderr.contains("mailbox of 7 is full") && stderr.contains("hint: ");
    assert!(told && stderr.contains("53400"), "{stderr}");
    let again = r"SELECT msg_send(7, 0, '\x00')";
    assert_eq!(fails(cluster, &["sql", "-c", again]).0, 6);
    // The table is there.
    let after = format!("CREATE TABLE made (k int4 PRIMARY KEY); {again}");
    assert_eq!(fails(cluster, &["sql", "-c", &after]).0, 1);
    cluster.dbos(&["msg", "receive", "7"]).unwrap();
    cluster.dbos(&send).unwrap();
}

fn what_is_interrupted_ends_at_the_server_too(cluster: &LocalCluster) {
    let end = |child: Child, signal| {
        kill_process(Pid::from_child(&child), signal).unwrap();
        child.wait_with_output().unwrap()
    };
    let sql = |sql: &str| cluster.dbos(&["sql", "--json", "-c", sql]).unwrap();
    sql("CREATE FUNCTION spin() RETURNS int4 LANGUAGE plpgsql AS $$ BEGIN LOOP END LOOP; END $$");
    let start = Instant::now();
    let mut spin = cluster.command(&["sql", "-c", "SELECT spin()"]);
    let spin = spin.stderr(Stdio::piped()).spawn().unwrap();
    wait_until("the statement runs", || {
        sql("SELECT query FROM dbos.statements").contains("SELECT spin()")
    });
    let ended = end(spin, Signal::INT);
    let told = String::from_utf8(ended.stderr).unwrap();
    assert!(told.contains("57014"), "{told}");
    assert!(start.elapsed() < Duration::from_secs(25), "by its timeout");

    // Files of a benchmark go with it.
    let files = || sql("SELECT count(*) AS n FROM directory");
    let left = || (files(), sql("SELECT count(*) AS n FROM fs_user"));
    let before = left();
    let mut bench = cluster.command(&["bench", "fs", "--in-flight", "64", "--duration", "10m"]);
    let bench = bench.stderr(Stdio::null()).spawn().unwrap();
    wait_until("there are files", || files() != before.0);
    assert_eq!(end(bench, Signal::TERM).status.code(), Some(130));
    assert_eq!(left(), before);
}
