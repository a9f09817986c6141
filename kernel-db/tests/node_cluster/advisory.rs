//! Advisory locks across nodes, and after the death of their holder or their leader.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};

async fn is_free(client: &Client, key: &str) -> bool {
    query(client, &format!("SELECT pg_try_advisory_xact_lock({key})")).await == "t"
}

async fn becomes_free(client: &Client, key: &str) {
    let sql = format!("SELECT pg_try_advisory_xact_lock({key})");
    eventually(client, &sql, |granted| granted == "t").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_exclude_across_nodes() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let (a, b) = (cluster.connect(1).await, cluster.connect(2).await);
    cluster.ready(&a).await;
    query(
        &a,
        "BEGIN READ ONLY; SELECT pg_advisory_xact_lock(1), pg_advisory_xact_lock_shared(2)",
    )
    .await;
    assert!(!is_free(&b, "1").await && !is_free(&b, "2").await && is_free(&b, "0, 1").await);
    assert_eq!(
        query(
            &b,
            "SELECT pg_try_advisory_lock_shared(2) AND NOT pg_try_advisory_lock(1)"
        )
        .await,
        "t"
    );
    query(&b, "SET lock_timeout = 50").await;
    for waits in [
        "SELECT pg_advisory_lock(1)",
        "SELECT pg_advisory_xact_lock(1)",
    ] {
        assert_eq!(state(&b, waits).await, "55P03");
    }
    query(&b, "RESET lock_timeout").await;
    tokio::join!(query(&b, "SELECT pg_advisory_lock(1)"), query(&a, "COMMIT"));

    // A session's lock counts its calls, and outlives a rollback.
    query(&b, "BEGIN; SELECT pg_advisory_lock(1); ROLLBACK").await;
    assert_eq!(query(&a, "SELECT pg_advisory_unlock(1)").await, "f");
    assert_eq!(query(&b, "SELECT pg_advisory_unlock(1)").await, "t");
    assert!(!is_free(&a, "1").await);
    assert_eq!(
        query(
            &b,
            "SELECT pg_advisory_unlock(1) AND NOT pg_advisory_unlock(1)"
        )
        .await,
        "t"
    );
    becomes_free(&a, "1").await;
    for release in ["SELECT pg_advisory_unlock_all()", "DISCARD ALL"] {
        query(
            &b,
            "SELECT pg_advisory_lock(g) FROM generate_series(3, 5) g",
        )
        .await;
        assert!(!is_free(&a, "4").await);
        query(&b, release).await;
        becomes_free(&a, "4").await;
    }
    query(&b, "SELECT pg_advisory_lock(7, 7)").await;
    let listed = "SELECT string_agg(concat_ws(' ', classid, objid, objsubid, mode), ',') \
                  FROM pg_locks WHERE locktype = 'advisory'";
    eventually(&a, listed, |locks| locks == "7 7 2 ExclusiveLock").await;
    drop(b);
    becomes_free(&a, "7, 7").await;
    let many = "SELECT count(pg_advisory_xact_lock(g)) FROM generate_series(1000, 2024) g";
    assert_eq!(state(&a, many).await, "53200");
    query(&a, "CREATE SEQUENCE s").await;
    query(&a, "SELECT pg_advisory_lock(nextval('s'))").await;
    eventually(&a, listed, |locks| locks == "0 1 1 ExclusiveLock").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_guards_a_read_followed_by_a_write() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let clients = futures::future::join_all([1, 2, 3].map(|node| cluster.connect(node))).await;
    cluster.ready(&clients[0]).await;
    query(&clients[0], "CREATE TABLE t (k int PRIMARY KEY)").await;
    let add = async |client: &Client| {
        for _ in 0..15 {
            query(client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
            query(client, "SELECT pg_advisory_xact_lock(9)").await;
            let count = query(client, "SELECT count(*) FROM t").await;
            query(client, &format!("INSERT INTO t VALUES ({count}); COMMIT")).await;
        }
    };
    futures::future::join_all(clients.iter().map(add)).await;
    assert_eq!(query(&clients[0], "SELECT count(*) FROM t").await, "45");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_frees_its_locks_and_gives_no_other_session_s_away() {
    let mut cluster = Cluster::start(3, 3, 3, Durability::Fsync);
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    let victim = cluster.leader(&first, 0).await;
    let survivor = victim % 3 + 1;
    let (dying, holder) = (
        cluster.connect(victim).await,
        cluster.connect(survivor).await,
    );
    let (in_block, other) = (
        cluster.connect(survivor).await,
        cluster.connect(survivor).await,
    );
    query(&other, "CREATE TABLE t (k int PRIMARY KEY)").await;
    query(&dying, "SELECT pg_advisory_lock(1), pg_advisory_lock(2)").await;
    query(&holder, "SELECT pg_advisory_lock(0)").await;
    query(
        &in_block,
        "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(3)",
    )
    .await;
    cluster.kill(victim);
    for key in ["1", "2", "3"] {
        becomes_free(&other, key).await;
    }
    // After a slow election the holder has been stopped.
    assert!(!is_free(&other, "0").await || holder.simple_query("SELECT 1").await.is_err());
    // A transaction that has lost its lock must not commit.
    assert_eq!(
        state(&in_block, "INSERT INTO t VALUES (1); COMMIT").await,
        "40001"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_keeps_its_locks_through_a_handover_and_stops_before_they_expire() {
    let mut cluster = Cluster::steady(3, 1, 3, Durability::Memory);
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    let leader = cluster.leader(&first, 0).await;
    let holder_node = leader % 3 + 1;
    let holder = cluster.connect(holder_node).await;
    let other = cluster.connect(holder_node % 3 + 1).await;
    query(&holder, "CREATE TABLE t (k int PRIMARY KEY)").await;
    query(
        &holder,
        "SELECT pg_advisory_lock(1), pg_advisory_lock_shared(2)",
    )
    .await;

    // A node that is told to stop hands its leaderships over.
    cluster.signal(leader, "TERM");
    let leads = "SELECT count(*) FROM dbos.partitions WHERE partition_id = 0 AND leader <> ";
    eventually(&other, &format!("{leads}{leader}"), |count| count == "1").await;
    // This waits for the end of the grace period.
    let free = "SELECT pg_try_advisory_lock(3) AND pg_advisory_unlock(3)";
    assert_eq!(query(&other, free).await, "t");
    let tries = "SELECT concat(pg_try_advisory_lock(1), pg_try_advisory_lock(2), \
                 pg_try_advisory_xact_lock_shared(2))";
    assert_eq!(query(&other, tries).await, "fft");
    query(&holder, "INSERT INTO t VALUES (1)").await;
    cluster.kill(leader);
    cluster.spawn(leader);
    cluster.ready(&cluster.connect(leader).await).await;

    // The holder's next statement waits in the socket while its lock passes to another session.
    cluster.signal(holder_node, "STOP");
    let late = holder.simple_query("INSERT INTO t VALUES (2)");
    let take_over = async {
        query(&other, "SET lock_timeout = '1s'").await;
        eventually(&other, "SELECT pg_advisory_lock(1)", str::is_empty).await;
        cluster.signal(holder_node, "CONT");
    };
    let (late, ()) = tokio::join!(late, take_over);
    assert!(late.is_err());
    eventually(&other, "SELECT sum(k) FROM t", |sum| sum == "1").await;
}
