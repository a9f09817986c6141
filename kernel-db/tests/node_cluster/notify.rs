//! LISTEN and NOTIFY across nodes and through a failover.

use kernel_db::node::Durability;
use testkit::raw::{Client, Reply, kinds};

use crate::cluster::{Cluster, eventually, query, state};

fn listener(cluster: &Cluster, node: u64, sql: &str) -> Client {
    let mut client = Client::connect(cluster.address(node).port());
    client
        .socket
        .set_read_timeout(Some(testkit::PATIENCE))
        .unwrap();
    let replies = client.query(sql).ask();
    assert!(!kinds(&replies).contains('E'), "{replies:?}");
    client
}

/// `channel:payload`.
fn shown(reply: &Reply) -> String {
    assert_eq!(reply.kind, 'A', "{reply:?}");
    let text = String::from_utf8_lossy(&reply.body[4..]);
    text.trim_end_matches('\0').replace('\0', ":")
}

fn next(client: &mut Client, count: usize) -> Vec<String> {
    client.replies(count).iter().map(shown).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listeners_get_what_was_committed_in_order() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let sender = cluster.connect(1).await;
    cluster.ready(&sender).await;
    for node in [2, 3] {
        cluster.connect(node).await;
    }
    query(
        &sender,
        "CREATE TABLE t (k int PRIMARY KEY); NOTIFY a, 'too early'",
    )
    .await;
    query(&sender, "CREATE DATABASE other").await;
    let mut one = listener(&cluster, 2, "LISTEN a; LISTEN \"B\"; RESET ALL");
    let mut two = listener(&cluster, 3, "LISTEN a; LISTEN c; UNLISTEN c");
    two.query("BEGIN; LISTEN \"B\"; UNLISTEN a; ROLLBACK").ask();

    let url = cluster.configs().url(1);
    let (server, _) = url.rsplit_once('/').unwrap();
    query(
        &testkit::sql::connect(&format!("{server}/other")).await,
        "NOTIFY a, 'other database'",
    )
    .await;
    query(&sender, "BEGIN; NOTIFY a, 'rolled back'; ROLLBACK").await;
    assert_eq!(
        state(&sender, "NOTIFY a, 'failed'; INSERT INTO t VALUES (1), (1)").await,
        "23505"
    );
    for sql in [
        "NOTIFY c; NOTIFY a, '1'; NOTIFY \"B\", '2'; NOTIFY a, '1'",
        "BEGIN; SAVEPOINT s; NOTIFY a, 'undone'; ROLLBACK TO s; NOTIFY a, '3'; COMMIT",
        "DO $$ BEGIN NOTIFY a, 'caught'; RAISE 'x'; EXCEPTION WHEN OTHERS THEN NOTIFY a, '4'; END $$",
        "INSERT INTO t VALUES (5), (6) RETURNING pg_notify('a', k::text)",
    ] {
        query(&sender, sql).await;
    }
    assert_eq!(
        next(&mut one, 6),
        ["a:1", "B:2", "a:3", "a:4", "a:5", "a:6"]
    );
    assert_eq!(next(&mut two, 5), ["a:1", "a:3", "a:4", "a:5", "a:6"]);

    // A listener gets nothing during its own transaction.
    two.query("BEGIN").ask();
    query(&sender, "NOTIFY a, '7'").await;
    assert_eq!(next(&mut one, 1), ["a:7"]);
    assert_eq!(kinds(&two.query("COMMIT").ask()), "CZ");
    assert_eq!(next(&mut two, 1), ["a:7"]);
    one.query("DISCARD ALL").ask();
    one.query("LISTEN c").ask();
    query(&sender, "NOTIFY a; NOTIFY c, '8'").await;
    assert_eq!(next(&mut one, 1), ["c:8"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_loses_no_notification() {
    let mut cluster = Cluster::start(3, 2, 3, Durability::Fsync);
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    let leader = cluster.leader(&first, 0).await;
    let (sending, listening) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let sender = cluster.connect(sending).await;
    cluster.connect(listening).await;
    query(&sender, "CREATE TABLE t (k int PRIMARY KEY)").await;
    let mut client = listener(&cluster, listening, "LISTEN a");
    for k in 0..40 {
        if k == 20 {
            cluster.kill(leader);
        }
        let insert = format!(
            "INSERT INTO t VALUES ({k}) ON CONFLICT DO NOTHING RETURNING pg_notify('a', k::text)"
        );
        eventually(&sender, &insert, |_| true).await;
    }
    assert_eq!(
        next(&mut client, 40),
        Vec::from_iter((0..40).map(|k| format!("a:{k}")))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_that_never_reads_is_disconnected() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let sender = cluster.connect(1).await;
    cluster.ready(&sender).await;
    let client = listener(&cluster, 1, "LISTEN a");
    let send = |count: u32| {
        format!(
            "SELECT count(pg_notify('a', g || repeat('x', 7900))) FROM generate_series(1, {count}) g"
        )
    };
    assert_eq!(state(&sender, &send(600)).await, "54000");
    let connected = format!(
        "SELECT count(*) FROM pg_stat_activity WHERE pid = {}",
        client.pid
    );
    assert_eq!(query(&sender, &connected).await, "1");
    for _ in 0..10 {
        query(&sender, &send(500)).await;
    }
    eventually(&sender, &connected, |count| count == "0").await;
}

/// Without marks, every client and worker of such a cluster would poll all partitions each second.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_has_marks_for_the_partitions_that_only_its_peers_hold() {
    let mut cluster = Cluster::steady(2, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY)").await;
    let mark = "SELECT dbos_change_mark('log')";
    // These keys are in both partitions.
    for k in 1..=6 {
        let mut before = eventually(&client, mark, |mark| !mark.is_empty()).await;
        let deadline = std::time::Instant::now() + crate::cluster::PATIENCE;
        loop {
            tokio::time::sleep(std::time::Duration::from_millis(800)).await;
            let now = query(&client, mark).await;
            if std::mem::replace(&mut before, now) == before {
                break;
            }
            assert!(std::time::Instant::now() < deadline, "the mark never rests");
        }
        query(&client, &format!("INSERT INTO t VALUES ({k})")).await;
        eventually(&client, mark, |mark| !mark.is_empty() && mark != before).await;
    }
    cluster.kill(2);
    eventually(&client, mark, str::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_pushes_the_changes_of_its_marks() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let writer = cluster.connect(1).await;
    cluster.ready(&writer).await;
    let mut client = listener(&cluster, 1, "SELECT 1; LISTEN \"dbos.change_marks\"");
    let mark = "SELECT dbos_change_mark('log')";
    for table in ["a", "b"] {
        let before = query(&writer, mark).await;
        query(&writer, &format!("CREATE TABLE {table} (k int)")).await;
        while query(&writer, mark).await == before {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        assert_eq!(next(&mut client, 1), ["dbos.change_marks"]);
    }
}
