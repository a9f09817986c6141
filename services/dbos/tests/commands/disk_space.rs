//! A node on a small disk refuses growth, frees space, and starts on a full disk.

use testkit::small_disk::SmallDisk;
use testkit::sql::{connect, eventually, query, state};
use testkit::{Configs, Home, NodeProcesses, Program};
use tokio_postgres::Client;

const PROBLEM: &str = "SELECT subject FROM dbos.problems WHERE kind = 'low_disk_space'";
const LATE_ROW: &str = "INSERT INTO kept VALUES (9, '') RETURNING k";

/// The last node has a disk of 200 MiB. `None` without mount namespaces.
async fn start(count: u64) -> Option<(NodeProcesses, SmallDisk, Client)> {
    let settings =
        "history_window_s = 2\nflush_interval_s = 2\nelection_ticks = 60\nlog_prefill_bytes = 0";
    let configs = Configs::new(count, 1, count as u32).with(settings);
    configs.set(count, "log_prefill_bytes = 67108864");
    let disk = SmallDisk::mount(&configs.dir().join(count.to_string()), 200 << 20)?;
    let mut nodes = NodeProcesses::new(configs, Program::Dbos);
    (1..count).for_each(|id| nodes.spawn(id));
    nodes.run_by(disk.runner());
    nodes.spawn(count);
    let client = nodes.connect(1).await;
    nodes.ready(&client).await;
    query(&client, include_str!("disk_space.sql")).await;
    Some((nodes, disk, client))
}

/// Inserts on two connections until both are refused. Returns the acknowledged rows.
async fn fill(nodes: &NodeProcesses) -> String {
    let write = async |first: i32| {
        let client = nodes.connect(1).await;
        let sql = "INSERT INTO t SELECT $1, v FROM noise";
        for count in 0..4000 {
            if let Err(error) = client.execute(sql, &[&(first + count)]).await {
                assert_eq!(
                    error.code().map(|code| code.code()),
                    Some("53100"),
                    "{error:?}"
                );
                return count;
            }
        }
        panic!("no write was refused");
    };
    let (one, other) = tokio::join!(write(0), write(10_000));
    assert!(one + other > 200, "refused after {} rows", one + other);
    (one + other).to_string()
}

#[tokio::test]
async fn a_follower_that_is_short_of_space_stops_growth_until_it_has_room() {
    let Some((nodes, disk, client)) = start(3).await else {
        return;
    };
    let (rows, data) = (fill(&nodes).await, nodes.configs().dir().join("3"));
    // The shortage must outlast the space that the log gives back.
    disk.grow(&data, 170 << 20);
    eventually(&client, PROBLEM, |subject| subject == "node 3").await;
    for sql in [
        LATE_ROW,
        "UPDATE kept SET v = repeat('x', 999) WHERE k = 1",
        "CREATE INDEX ON kept (v)",
        "CREATE TABLE copied AS SELECT * FROM kept",
    ] {
        assert_eq!(state(&client, sql).await, "53100", "{sql}");
    }
    for sql in [
        "UPDATE kept SET v = 'leased' WHERE k = 1",
        "SELECT finish()",
        "DELETE FROM kept WHERE k = 1",
        "TRUNCATE kept",
        "REVOKE ALL ON kept FROM PUBLIC",
        "DROP TABLE noise",
    ] {
        query(&client, sql).await;
    }
    disk.grow(&data, 1 << 30);
    eventually(&client, LATE_ROW, |k| k == "9").await;
    eventually(&client, PROBLEM, str::is_empty).await;
    assert_eq!(
        query(&nodes.connect(3).await, "SELECT count(*) FROM t").await,
        rows
    );
}

#[tokio::test]
async fn a_node_starts_on_a_disk_without_a_free_byte() {
    let Some((mut nodes, disk, _)) = start(1).await else {
        return;
    };
    let rows = fill(&nodes).await;
    nodes.kill(1);
    disk.fill(&nodes.configs().dir().join("1/foreign"));
    nodes.spawn(1);
    let client = nodes.connect(1).await;
    nodes.ready(&client).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, rows);
    assert_eq!(state(&client, LATE_ROW).await, "53100");
    query(&client, "DROP TABLE t").await;
}

#[tokio::test]
async fn deleting_rows_ends_a_shortage() {
    let Some((nodes, _disk, client)) = start(1).await else {
        return;
    };
    fill(&nodes).await;
    eventually(&client, PROBLEM, |subject| subject == "node 1").await;
    query(&client, "DELETE FROM t").await;
    eventually(&client, PROBLEM, str::is_empty).await;
    eventually(&client, LATE_ROW, |k| k == "9").await;
}

#[tokio::test]
async fn healing_waits_for_room_on_the_free_node() {
    let configs = Configs::new(4, 1, 3).with("heal_after_s = 3");
    let data = configs.dir().join("4");
    let Some(disk) = SmallDisk::mount(&data, 200 << 20) else {
        return;
    };
    disk.leave_free(&data, 30 << 20);
    let mut nodes = NodeProcesses::new(configs, Program::Dbos);
    nodes.run_by(disk.runner());
    nodes.spawn_all();
    let client = nodes.connect(1).await;
    nodes.ready(&client).await;
    eventually(&client, &format!("{PROBLEM} AND node_id = 4"), |subject| {
        subject == "node 4"
    })
    .await;
    nodes.kill(3);
    let missing = "SELECT cause FROM dbos.problems WHERE kind = 'replicas_missing'";
    eventually(&client, missing, |cause| {
        cause.ends_with("the disk of node 4 is nearly full")
    })
    .await;
    let rebuilt = "SELECT count(*) FROM dbos.replicas WHERE node_id = 4 AND partition_id = 0";
    assert_eq!(eventually(&client, rebuilt, |_| true).await, "0");
    disk.grow(&data, 1 << 30);
    eventually(&client, rebuilt, |count| count == "1").await;
    eventually(&client, missing, str::is_empty).await;
}

/// A home on a small disk. Dropping it destroys its cluster.
struct SmallHome {
    disk: SmallDisk,
    home: Home,
}

impl SmallHome {
    fn run(&self, args: &[&str]) -> std::io::Result<std::process::Output> {
        self.disk
            .command(testkit::binary().unwrap())
            .args(args)
            .envs(self.home.environment())
            .output()
    }

    #[track_caller]
    fn dbos(&self, args: &[&str]) -> String {
        let output = self.run(args).unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

impl Drop for SmallHome {
    fn drop(&mut self) {
        let _ = self.run(&["cluster", "destroy", "--yes"]);
    }
}

#[tokio::test]
async fn a_job_ends_and_workers_start_below_half_of_the_reserve() {
    let home = Home::new();
    let (data, go) = (home.path().join("dbos"), home.path().join("go"));
    let url = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    let Some(disk) = SmallDisk::mount(&data, 500 << 20) else {
        return;
    };
    let (small, up) = (
        SmallHome { disk, home },
        ["up", "--nodes", "1", "--no-dashboard"],
    );
    small.dbos(&up);
    let client = connect(&url).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    let script = r#"touch "$0.awaited"; until [ -e "$0" ]; do sleep 0.1; done; seq 1000"#;
    let job = small.dbos(&[
        "job",
        "submit",
        "--",
        "sh",
        "-c",
        script,
        go.to_str().unwrap(),
    ]);
    testkit::wait_until("the job's start", || go.with_extension("awaited").exists());

    small.disk.leave_free(&data, 20 << 20);
    let refusing = "SELECT count(*) FROM dbos.problems WHERE cause LIKE '%are refused%'";
    eventually(&client, refusing, |count| count == "1").await;
    std::fs::write(go, "").unwrap();
    small.dbos(&["job", "wait", &job]);
    assert!(small.dbos(&["job", "logs", &job]).contains("999\n1000"));

    assert_eq!(
        state(&client, "INSERT INTO t VALUES (2, '')").await,
        "53100"
    );

    small.dbos(&[
        "backup",
        "create",
        "--pace=100",
        small.home.path().join("b").to_str().unwrap(),
    ]);

    small.dbos(&["down"]);
    small.disk.fill(&data.join("foreign"));
    small.dbos(&up);
    // That start has freed the ballast and the spare log files. The next one finds none.
    small.dbos(&["down"]);
    small.disk.leave_free(&data, 16 << 20);
    small.dbos(&up);
    let checked_in = "SELECT count(*) FROM sched.task_worker";
    eventually(&connect(&url).await, checked_in, |count| count == "1").await;
}
