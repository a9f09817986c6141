//! Real clusters of node processes: their life, and what is left after every node was killed under load.

mod live_upgrade;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dbos_client::{Client, Options};
use ipc::Messages;
use rustix::process::{Pid, Signal, kill_process};
use scheduler::{Policy, Registration, Scheduler};
use serde_json::Value;
use testkit::sql::{connect, eventually};
use testkit::{LocalCluster, wait_for};
use tokio::task::JoinHandle;

/// The clients' threads; the test's own thread waits for commands.
fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap()
}

fn status(cluster: &LocalCluster) -> Value {
    serde_json::from_str(&cluster.dbos(&["cluster", "status", "--json"]).unwrap()).unwrap()
}

/// A cluster is ready when a majority is: a node may not listen yet.
fn sql(cluster: &LocalCluster, node: u16, text: &str) -> Result<Vec<Value>, String> {
    let said = |answer: &Result<_, String>| !matches!(answer, Err(error) if error.contains("cannot connect"));
    wait_for(|| sql_once(cluster, node, text), said)
}

fn sql_once(cluster: &LocalCluster, node: u16, text: &str) -> Result<Vec<Value>, String> {
    let url = cluster.url(node);
    let output = cluster
        .dbos(&["sql", "--json", "--target", &url, "-c", text])
        .map_err(|e| e.to_string())?;
    Ok(output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect())
}

#[test]
fn a_cluster_lives_stops_and_starts_on_its_data() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "2"]).unwrap();
    let shown = || {
        let status = status(&cluster);
        ["nodes", "dbos.partitions", "dbos.replicas"]
            .map(|of| status[of].as_array().map_or(0, Vec::len))
    };
    wait_for(shown, |shown| *shown == [3, 2, 6]);
    let log = || cluster.dbos(&["cluster", "logs", "1"]).unwrap();
    wait_for(log, |log| log.contains("INFO"));
    let list = |name| cluster.dbos(&["cluster", "list", "--json", "--name", name]);
    assert!(list("default").unwrap().contains(&cluster.url(1)));
    assert!(list("other").is_err());

    sql(
        &cluster,
        1,
        "CREATE TABLE note (id int4 PRIMARY KEY, text text NOT NULL)",
    )
    .unwrap();
    for id in 0..10 {
        // Any node answers any client.
        let node = 1 + id % 3;
        sql(
            &cluster,
            node,
            &format!("INSERT INTO note VALUES ({id}, 'note {id}')"),
        )
        .unwrap();
    }
    for node in 1..=3 {
        let rows = sql(&cluster, node, "SELECT count(*) AS n FROM note").unwrap();
        assert_eq!(rows[0]["n"], 10, "node {node}");
    }
    let duplicate = sql(&cluster, 2, "INSERT INTO note VALUES (3, 'again')").unwrap_err();
    assert!(duplicate.contains("23505"), "{duplicate}");

    let differing = cluster
        .dbos(&["cluster", "up", "--partitions", "3"])
        .unwrap_err()
        .to_string();
    assert!(
        differing.contains("--partitions is 2, not 3"),
        "{differing}"
    );
    assert!(
        cluster
            .dbos(&["cluster", "up"])
            .unwrap()
            .contains("already running")
    );

    cluster.dbos(&["cluster", "down"]).unwrap();
    assert!(sql_once(&cluster, 1, "SELECT 1").is_err());
    assert!(
        cluster
            .dbos(&["cluster", "status"])
            .unwrap()
            .contains("no node answers SQL")
    );
    assert!(
        cluster
            .dbos(&["cluster", "up"])
            .unwrap()
            .contains("running again on its data")
    );
    let rows = sql(&cluster, 3, "SELECT id, text FROM note ORDER BY id").unwrap();
    assert_eq!(rows.len(), 10);
    assert_eq!(rows[7]["text"], "note 7");
}

#[test]
fn tables_go_back_by_one_command_and_forth_by_another() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "2"]).unwrap();
    let run = |text: &str| sql(&cluster, 1, text).unwrap();
    let count = || run("SELECT count(*) AS n FROM note")[0]["n"].clone();
    run("CREATE TABLE note (id int4 PRIMARY KEY, text text NOT NULL)");
    run("INSERT INTO note SELECT g, 'note ' || g FROM generate_series(1, 10) g");
    let clock = wait_for(|| run("SELECT stamp FROM dbos.clock"), |c| !c.is_empty());
    let stamp = &clock[0]["stamp"].to_string();
    run("DELETE FROM note WHERE id < 10");
    run("INSERT INTO note VALUES (11, 'new')");

    let back = |to: &str, more: &[&str]| {
        let words = [&["cluster", "rollback", "--to", to], more].concat();
        cluster.dbos(&words).map_err(|e| e.to_string())
    };
    assert!(back(stamp, &[]).unwrap_err().contains("pass --yes"));
    assert_eq!(count(), 2);
    let told = back(stamp, &["--yes", "--json"]).unwrap();
    let told: Value = serde_json::from_str(&told).unwrap();
    assert_eq!(
        told["tables"],
        serde_json::json!([{"table": "note", "restored": 9, "removed": 1}])
    );
    assert_eq!(count(), 10);
    let before = told["before"].to_string();
    let undone = back(&before, &["--yes"]).unwrap();
    assert!(undone.contains("to undo this"), "{undone}");
    assert_eq!(count(), 2);
    let wrong = back("soon", &["--yes"]).unwrap_err();
    assert!(wrong.contains("such as -90s"), "{wrong}");
    let old = back("-400s", &["--yes"]).unwrap_err();
    assert!(old.contains("72000"), "{old}");

    run(r#"CREATE TABLE "Other" (k int4)"#);
    run("DROP TABLE note");
    let told = back(stamp, &["--yes", "--json", "--table", "note"]).unwrap();
    let told: Value = serde_json::from_str(&told).unwrap();
    assert_eq!(
        told["objects"],
        serde_json::json!([{"kind": "table", "name": "public.note", "change": "restored"}])
    );
    assert_eq!(count(), 10);
    let told = back(
        stamp,
        &["--yes", "--table", "note", "--table", r#""Other""#],
    )
    .unwrap();
    assert!(told.contains("dropped"), "{told}");
    assert!(told.contains(r#"--table note --table='"Other"'"#), "{told}");
    let unknown = back(stamp, &["--yes", "--table", "nothing"]).unwrap_err();
    assert!(unknown.contains("42P01"), "{unknown}");
}

#[test]
fn a_paused_node_is_shown_as_such_and_can_be_stopped() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let paused = |cluster: &LocalCluster| -> Vec<bool> {
        let nodes = status(cluster)["nodes"].as_array().unwrap().clone();
        nodes.iter().map(|node| node["paused"] == true).collect()
    };
    assert_eq!(paused(&cluster), [false; 3]);
    cluster.dbos(&["cluster", "pause", "2"]).unwrap();
    assert_eq!(paused(&cluster), [false, true, false]);
    cluster.dbos(&["cluster", "resume", "2"]).unwrap();
    assert_eq!(paused(&cluster), [false; 3]);
    sql(&cluster, 2, "SELECT 1").unwrap();
    assert!(cluster.dbos(&["cluster", "pause", "4"]).is_err());

    cluster.dbos(&["cluster", "pause", "2"]).unwrap();
    let down = cluster.command(&["cluster", "down"]).output().unwrap();
    let said = String::from_utf8(down.stderr).unwrap();
    assert!(down.status.success(), "{said}");
    assert!(
        !said.contains("node 2 did not stop"),
        "it was waited for: {said}"
    );
    assert!(
        cluster
            .dbos(&["cluster", "resume", "2"])
            .unwrap_err()
            .to_string()
            .contains("not running")
    );

    // One node of three has no leaders to wait for.
    let alone = cluster.command(&["cluster", "restart", "1"]).output();
    let alone = alone.unwrap();
    let said = String::from_utf8(alone.stderr).unwrap();
    let points_on = said.contains("`dbos cluster up --name default`");
    assert!(alone.status.success() && points_on, "{said}");
    let output = cluster.dbos(&["cluster", "restart", "--rolling"]).unwrap();
    assert_eq!(output.matches("restarted in").count(), 3, "{output}");
    sql(&cluster, 3, "SELECT 1").unwrap();
}

/// A process whose pid was never written down, as after the death of `cluster up`, is found all the same.
#[test]
fn destroy_leaves_no_process_and_nothing_of_others() {
    let data = tempfile::tempdir().unwrap();
    let folder = data.path().display().to_string();
    let cluster = LocalCluster::start(&["--nodes", "1", "--data", &folder]).unwrap();
    // The same folder.
    let same = format!("{folder}/");
    cluster.dbos(&["cluster", "up", "--data", &same]).unwrap();
    let node = status(&cluster)["nodes"][0].clone();
    let pid = node["pid"].as_u64().unwrap();
    std::fs::remove_file(data.path().join("node-1/pid")).unwrap();
    assert_eq!(status(&cluster)["nodes"][0]["pid"], pid);

    let mark = data.path().join(".dbos-cluster");
    let own = std::fs::read_to_string(&mark).unwrap();
    std::fs::write(&mark, "somebody else's").unwrap();
    let refused = cluster.dbos(&["cluster", "destroy", "--yes"]).unwrap_err();
    let refused = refused.to_string();
    assert!(refused.contains("is not removed"), "{refused}");
    assert!(data.path().join("node-1/data").exists());
    sql(&cluster, 1, "SELECT 1").unwrap();

    std::fs::write(&mark, own).unwrap();
    std::fs::write(data.path().join("letter"), "mine").unwrap();
    cluster.dbos(&["cluster", "destroy", "--yes"]).unwrap();
    // A zombie has given back its ports and files; its parent may not have looked yet.
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    assert!(
        stat.is_empty() || stat.contains(") Z "),
        "the process outlived destroy: {stat}"
    );
    let left: Vec<_> = std::fs::read_dir(data.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(left, ["letter"]);
}

#[test]
fn a_node_in_the_foreground_outlives_the_reader_of_its_log() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    cluster.dbos(&["cluster", "down"]).unwrap();
    let path = cluster.data().join("node-1").join("config.toml");
    let config = std::fs::read_to_string(&path).unwrap();
    let to_stderr = |line: &str| match line.starts_with("log_file = ") {
        true => "log_file = \"\"".to_owned(),
        false => line.to_owned(),
    };
    let lines: Vec<String> = config.lines().map(to_stderr).collect();
    std::fs::write(&path, lines.join("\n")).unwrap();
    let mut command = cluster.command(&["node", "--config", path.to_str().unwrap()]);
    let mut node = command.stderr(Stdio::piped()).spawn().unwrap();
    drop(node.stderr.take());
    sql(&cluster, 1, "SELECT 1").unwrap();
    kill_process(Pid::from_child(&node), Signal::TERM).unwrap();
    let ended = node.wait().unwrap();
    assert!(ended.success(), "{ended}");
}

#[test]
fn the_shell_does_not_go_on_with_a_transaction_that_was_lost() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    sql(&cluster, 1, "CREATE TABLE t (k int4)").unwrap();
    // It wants a terminal.
    let dbos = cluster.command(&[]);
    let command = format!("{} sql", dbos.get_program().display());
    let mut shell = Command::new("script");
    for (name, value) in dbos.get_envs() {
        shell.env(name, value.unwrap());
    }
    let mut shell = shell
        .args(["-qec", &command, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut input, mut output) = (shell.stdin.take().unwrap(), shell.stdout.take().unwrap());
    let shown = Arc::new(Mutex::new(Vec::new()));
    let show = Arc::clone(&shown);
    let reader = std::thread::spawn(move || {
        let mut part = [0; 4096];
        while let Ok(read @ 1..) = output.read(&mut part) {
            show.lock().unwrap().extend_from_slice(&part[..read]);
        }
    });
    let mut says = |line: &str, answer: &str| {
        if !line.is_empty() {
            writeln!(input, "{line}").unwrap();
        }
        let text = || String::from_utf8_lossy(&shown.lock().unwrap()).into_owned();
        // What is typed before there is a prompt again may be lost.
        let prompts = |text: &String| {
            let behind = text.split_once(answer);
            behind.is_some_and(|(_, behind)| behind.contains("dbos=> "))
        };
        wait_for(text, prompts);
        shown.lock().unwrap().clear();
    };
    says("", "dbos sql: ");
    says("BEGIN;", "ok, 0 rows");
    says("INSERT INTO t VALUES (1);", "ok, 1 rows");
    cluster.dbos(&["cluster", "restart", "1"]).unwrap();
    says("INSERT INTO t VALUES (2);", "57P01");
    says("COMMIT;", "this statement has not run");
    says("COMMIT;", "no transaction in progress");
    drop(input);
    shell.wait().unwrap();
    reader.join().unwrap();
    let left = sql(&cluster, 1, "SELECT count(*) AS n FROM t").unwrap();
    assert_eq!(left[0]["n"], 0);
}

/// What clients were told.
#[derive(Default)]
struct Told {
    acknowledged: Mutex<BTreeSet<i64>>,
    unknown: Mutex<BTreeSet<i64>>,
    refused: Mutex<Vec<String>>,
    next: AtomicI64,
    stop: AtomicBool,
    /// The clients pause between requests, which leaves the nodes time to move replicas.
    is_paced: AtomicBool,
}

impl Told {
    fn nothing_failed(&self) {
        let (refused, unknown) = (self.refused.lock().unwrap(), self.unknown.lock().unwrap());
        assert!(
            refused.is_empty() && unknown.is_empty(),
            "{refused:?} {unknown:?}"
        );
    }

    fn set_paced(&self, is_paced: bool) {
        self.is_paced.store(is_paced, Ordering::Relaxed);
    }

    /// Waits until the clients have gone through all keys several times.
    fn await_progress(&self) {
        let acknowledged = || self.acknowledged.lock().unwrap().len();
        let before = acknowledged();
        wait_for(acknowledged, |now| *now >= before + 16 * KEYS as usize);
    }

    fn note<T>(&self, number: i64, result: dbos_client::Result<T>) {
        match result {
            Ok(_) => drop(self.acknowledged.lock().unwrap().insert(number)),
            Err(error) if error.is_unknown() => drop(self.unknown.lock().unwrap().insert(number)),
            Err(error) => self.refused.lock().unwrap().push(error.to_string()),
        }
    }
}

async fn client(cluster: &LocalCluster) -> Client {
    let options = Options {
        deadline: Duration::from_secs(60),
        ..Options::default()
    };
    Client::connect_with(&cluster.target().unwrap(), options)
        .await
        .unwrap()
}

/// The load uses the keys from 1. Real workers take the tasks of key 0.
const KEYS: i64 = 16;

/// Even numbers are tasks, odd ones messages.
async fn work(client: Client, told: Arc<Told>) {
    let (scheduler, messages) = (Scheduler::new(client.clone()), Messages::new(client));
    while !told.stop.load(Ordering::Relaxed) {
        let number = told.next.fetch_add(1, Ordering::Relaxed);
        let key = 1 + number / 2 % KEYS;
        if number % 2 == 0 {
            told.note(
                number,
                scheduler.schedule(Policy::Fifo, key as i32, number).await,
            );
        } else {
            told.note(number, messages.send(key, 0, &number.to_be_bytes()).await);
        }
        if told.is_paced.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(40)).await;
        }
    }
}

/// Installs the services and lets eight clients work.
async fn begin(cluster: &LocalCluster) -> (Client, Arc<Told>, Vec<JoinHandle<()>>) {
    let first = client(cluster).await;
    scheduler::install(&first).await.unwrap();
    ipc::install(&first).await.unwrap();
    let scheduler = Scheduler::new(first.clone());
    for key in 1..=KEYS as i32 {
        let worker = Registration {
            key,
            worker_id: 1,
            slots: 1 << 27,
            shard: 0,
            url: None,
        };
        scheduler.register(&worker).await.unwrap();
    }
    let told = Arc::new(Told::default());
    let mut workers = Vec::new();
    for _ in 0..8 {
        workers.push(tokio::spawn(work(client(cluster).await, told.clone())));
    }
    (first, told, workers)
}

#[test]
fn what_was_acknowledged_is_there_once_after_every_node_was_killed() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "4"]).unwrap();
    runtime().block_on(async {
        let (first, told, workers) = begin(&cluster).await;
        for node in ["1", "2", "3"] {
            told.await_progress();
            cluster.dbos(&["cluster", "kill", node]).unwrap();
            // Work goes on with a node down.
            told.await_progress();
            told.set_paced(true);
            let output = cluster.dbos(&["cluster", "restart", node]).unwrap();
            told.set_paced(false);
            assert!(output.contains("is running"), "{output}");
        }
        told.await_progress();
        end(&told, workers).await;
        check(&first, &told).await;
    });
}

async fn end(told: &Told, workers: Vec<JoinHandle<()>>) {
    told.stop.store(true, Ordering::Relaxed);
    for worker in workers {
        worker.await.unwrap();
    }
}

/// Waits until there are so many replicas on a node, as another one tells.
fn has_replicas(cluster: &LocalCluster, asked: u16, node: u16, replicas: u64) {
    let text = format!("SELECT count(*) AS n FROM dbos.replicas WHERE node_id = {node}");
    let count = || sql(cluster, asked, &text).unwrap()[0]["n"].clone();
    wait_for(count, |count| *count == replicas);
}

#[test]
fn nodes_come_and_go_while_clients_work() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "4"]).unwrap();
    runtime().block_on(async {
        let (first, told, workers) = begin(&cluster).await;
        told.set_paced(true);
        told.await_progress();
        let refused = |args: &[&str]| cluster.dbos(args).unwrap_err().to_string();
        let error = refused(&["cluster", "add", "2"]);
        assert!(error.contains("node 2 already exists"), "{error}");
        let error = refused(&["cluster", "remove", "3"]);
        assert!(error.contains("2 nodes would be left"), "{error}");
        let before = told.acknowledged.lock().unwrap().len();
        let output = cluster.dbos(&["cluster", "add"]).unwrap();
        assert!(output.contains("node 4 is added"), "{output}");
        // Twelve replicas over four nodes.
        has_replicas(&cluster, 2, 4, 3);
        let output = cluster.dbos(&["cluster", "remove", "1"]).unwrap();
        assert!(output.contains("node 1 is removed"), "{output}");
        has_replicas(&cluster, 2, 1, 0);
        has_replicas(&cluster, 3, 4, 4);
        told.nothing_failed();
        assert!(refused(&["cluster", "kill", "1"]).contains("has nodes 2, 3, 4"));
        // A disk is lost: the node goes, and another comes in its place.
        cluster.dbos(&["cluster", "kill", "2"]).unwrap();
        cluster.dbos(&["cluster", "add"]).unwrap();
        cluster.dbos(&["cluster", "remove", "2"]).unwrap();
        has_replicas(&cluster, 3, 5, 4);
        told.await_progress();
        end(&told, workers).await;
        let after = told.acknowledged.lock().unwrap().len();
        assert!(after > before, "work went on");
        check(&first, &told).await;
        // All of it, the new nodes included, comes back.
        cluster.dbos(&["cluster", "down"]).unwrap();
        cluster.dbos(&["cluster", "up"]).unwrap();
        has_replicas(&cluster, 3, 5, 4);
        check(&first, &told).await;
    });
}

#[test]
fn a_rolling_restart_fails_nothing() {
    restart_under_load(true);
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_rolling_restart_fails_nothing_under_full_load() {
    restart_under_load(false);
}

fn restart_under_load(is_paced: bool) {
    let flags = if is_paced {
        " --accounts 1000 --rate 50"
    } else {
        ""
    };
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "4"]).unwrap();
    runtime().block_on(async {
        let (first, told, workers) = begin(&cluster).await;
        told.set_paced(is_paced);
        // Beside them transfers, half of them between partitions; the total is checked at the end.
        let transfers =
            format!("bench txn --multi-partition 0.5 --in-flight 4 --duration 20s --json{flags}");
        let transfers = cluster
            .command(&transfers.split(' ').collect::<Vec<_>>())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let moved = "SELECT min(balance) < max(balance) FROM bench_account";
        eventually(&connect(&cluster.url(1)).await, moved, |is_so| is_so == "t").await;
        let output = cluster.dbos(&["cluster", "restart", "--rolling"]).unwrap();
        assert_eq!(output.matches("restarted in").count(), 3, "{output}");
        told.await_progress();
        end(&told, workers).await;
        let transfers = transfers.wait_with_output().unwrap();
        assert!(transfers.status.success(), "{transfers:?}");
        told.nothing_failed();
        check(&first, &told).await;
    });
}

async fn check(client: &Client, told: &Told) {
    let mut found = BTreeSet::new();
    let rows = client
        .read_all("SELECT task_id FROM task", &[])
        .await
        .unwrap();
    for row in &rows {
        assert!(found.insert(row.get::<_, i64>(0)), "a task twice");
    }
    let rows = client
        .read_all("SELECT data FROM message", &[])
        .await
        .unwrap();
    for row in &rows {
        let number = i64::from_be_bytes(row.get::<_, &[u8]>(0).try_into().unwrap());
        assert!(found.insert(number), "message {number} twice");
    }
    let acknowledged = told.acknowledged.lock().unwrap().clone();
    let unknown = told.unknown.lock().unwrap().clone();
    let lost: Vec<&i64> = acknowledged.difference(&found).collect();
    assert!(
        lost.is_empty(),
        "{} acknowledged, lost: {lost:?}",
        acknowledged.len()
    );
    let claimed: BTreeSet<i64> = acknowledged.union(&unknown).copied().collect();
    let foreign: Vec<&i64> = found.difference(&claimed).collect();
    assert!(
        foreign.is_empty(),
        "there, although refused or never sent: {foreign:?}"
    );
    // A scheduling call that ran twice would have taken two slots for one task.
    let sql =
        "SELECT (SELECT sum(slots - capacity) FROM worker)::int8, (SELECT count(*) FROM task)";
    let rows = client.read_all(sql, &[]).await.unwrap();
    assert_eq!(
        rows[0].get::<_, i64>(0),
        rows[0].get::<_, i64>(1),
        "slots taken, tasks"
    );
}
