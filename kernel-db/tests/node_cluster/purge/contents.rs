//! Every kind of leftover, on an idle cluster whose nodes are killed.

use kernel_db::node::Durability;
use kernel_db::node::admin::RollbackStage;
use tokio_postgres::Client;

use super::{MARKER, Purge, assert_gone, await_stored};
use crate::cluster::{Cluster, eventually, query, stamp};
use crate::{retries, rollback};

const ALL: &[u64] = &[1, 2, 3];
const WRITES: &[&str] = &[
    "CREATE TABLE keyed (k text PRIMARY KEY);
     CREATE TABLE people (id int PRIMARY KEY, name text, mail text UNIQUE, photo text, calls int);
     CREATE TABLE truncated (k int PRIMARY KEY, v text);
     CREATE TABLE dropped (k int PRIMARY KEY, v text);
     CREATE TABLE rewritten (k int PRIMARY KEY, v text)",
    "INSERT INTO people VALUES (1, 'ERASED-short', 'ERASED-indexed', repeat('ERASED-blob', 999), 0),
        (2, 'kept', 'two', NULL, 0), (3, 'kept', 'three', repeat('KEPT-blob', 999), 0)",
    "INSERT INTO truncated VALUES (1, 'ERASED-truncated')",
    "INSERT INTO dropped VALUES (1, 'ERASED-dropped')",
    "INSERT INTO rewritten VALUES (1, 'ERASED-rewritten')",
    "NOTIFY channel, 'ERASED-notified'",
];
const CALL: &str = "UPDATE people SET calls = calls + 1 WHERE id = 1 RETURNING name || '-response'";
const ERASURES: &[&str] = &[
    "UPDATE people SET name = NULL, mail = NULL, photo = NULL WHERE id = 1",
    "DELETE FROM keyed",
    "TRUNCATE truncated",
    "DROP TABLE dropped",
    "ALTER TABLE rewritten ALTER v TYPE int USING length(v)",
];

async fn write_markers(cluster: &Cluster, client: &Client) {
    for sql in WRITES {
        query(client, sql).await;
    }
    query(&retries::connect(cluster, 1).await, CALL).await;
    for kind in [
        "indexed",
        "truncated",
        "dropped",
        "rewritten",
        "notified",
        "short-response",
    ] {
        for file in [".raftlog", ".sst"] {
            await_stored(cluster, ALL, &format!("{MARKER}{kind}"), file);
        }
    }
    await_stored(cluster, ALL, "ERASED-blob", ".seg");
    // This key is the first of the next sorted file.
    query(client, "INSERT INTO keyed VALUES ('ERASED-key')").await;
    await_stored(cluster, ALL, "ERASED-key", "MANIFEST");
}

async fn assert_purged(client: &Client, sql: &str, sqlstate: &str) {
    let error = client.simple_query(sql).await.unwrap_err();
    let error = error.as_db_error().unwrap();
    assert!(
        error.code().code() == sqlstate && error.message().contains("purged"),
        "{error}"
    );
}

async fn assert_past_is_refused(cluster: &Cluster, client: &Client, past: &str) {
    for table in ["people", "truncated"] {
        let read = format!("SELECT * FROM {table} AS OF SYSTEM TIME {past}");
        assert_purged(client, &read, "72000").await;
    }
    rollback::begin(cluster, 1, past).await.unwrap();
    let failed = rollback::until(cluster, 1, |p| p.stage == RollbackStage::Failed).await;
    assert!(failed.failure.unwrap().message.contains("purged"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_file_holds_purged_data_once_a_killed_node_is_back() {
    let mut cluster = Cluster::prepare_steady(3, 2, 3, Durability::Fsync)
        .configured(|config| config.flush_interval_s = 1)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    write_markers(&cluster, &client).await;
    let past = stamp(&client).await;
    for sql in ERASURES {
        query(&client, sql).await;
    }
    cluster.kill(3);
    let interrupted = cluster.dir().join("2/state/1/incoming/0000000000000001");
    std::fs::create_dir_all(&interrupted).unwrap();
    std::fs::write(interrupted.join("000001.sst"), MARKER).unwrap();

    let purge = Purge::begin(&client).await;
    let report = purge.waits_for("node 3, which is not reachable").await;
    let complete = [0, 1, 2].map(|row| report["nodes"][row]["complete"] == true);
    assert_eq!(complete, [true, true, false]);
    assert_gone(&cluster, &[1, 2]);
    await_stored(&cluster, &[3], MARKER, ".sst");
    assert_past_is_refused(&cluster, &client, &past).await;
    cluster.spawn(3);
    purge.complete().await;
    assert_gone(&cluster, ALL);

    ALL.iter().for_each(|node| cluster.kill(*node));
    cluster.spawn_all();
    let client = cluster.connect(1).await;
    let kept = "SELECT concat_ws(' ', count(name), sum(length(photo)), sum(calls)) FROM people";
    eventually(&client, kept, |kept| kept == "2 8991 1").await;
    assert_past_is_refused(&cluster, &client, &past).await;
    // I11: the retry does not run again.
    assert_purged(&retries::connect(&cluster, 1).await, CALL, "08007").await;
    assert_eq!(query(&client, kept).await, "2 8991 1");
    await_stored(&cluster, ALL, "KEPT-blob", ".seg");
    assert_gone(&cluster, ALL);
}
