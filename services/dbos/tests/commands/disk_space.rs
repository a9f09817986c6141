//! A node on a small disk refuses growth, frees space, and starts on a full disk.

use testkit::small_disk::SmallDisk;
use testkit::sql::{eventually, query, state};
use testkit::{Configs, NodeProcesses, Program};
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
    query(&client, LATE_ROW).await;
}
