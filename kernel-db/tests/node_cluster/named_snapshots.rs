//! Named snapshots and holds, on clusters whose history window is one second.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::members::settled;
use crate::purge::{Purge, assert_gone};
use crate::rollback::roll_back_tables;

const TABLES: &str = "
    CREATE TABLE t (k int PRIMARY KEY, v text UNIQUE);
    CREATE TABLE emptied (k int PRIMARY KEY, v int);
    CREATE TABLE retyped (k int PRIMARY KEY, v int);
    CREATE TABLE dropped (k serial PRIMARY KEY, v text);
    CREATE INDEX by_v ON emptied (v);
    INSERT INTO t SELECT g, 'v' || g FROM generate_series(1, 500) g;
    INSERT INTO emptied SELECT g, g FROM generate_series(1, 500) g;
    INSERT INTO retyped SELECT g, g FROM generate_series(1, 10) g;
    INSERT INTO dropped (v) SELECT 'd' FROM generate_series(1, 500)";
const DAMAGE: &str = "
    UPDATE t SET v = 'ERASED-' || k;
    DELETE FROM t WHERE k > 5;
    UPDATE t SET v = 'w' || k;
    INSERT INTO dropped (v) VALUES ('ERASED-late');
    TRUNCATE emptied;
    DROP INDEX by_v;
    ALTER TABLE emptied ADD note text DEFAULT 'n';
    ALTER TABLE retyped ALTER v TYPE text USING 'x';
    DROP TABLE dropped";
const PICTURE: [&str; 5] = ["500 125250", "7", "v400", "500 n", "55"];

async fn started(nodes: usize) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(nodes, 2, nodes as u32, Durability::Fsync);
    let cluster = cluster.configured(|config| config.history_window_s = 1);
    let cluster = cluster.started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    run(&client, TABLES).await;
    (cluster, client)
}

async fn run(client: &Client, script: &str) {
    for statement in script.split(';') {
        query(client, statement).await;
    }
}

pub async fn create(client: &Client, name: &str, seconds: Option<i64>) -> Result<i64, String> {
    let row = (client.query_one("SNAPSHOT CREATE $1, $2", &[&name, &seconds])).await;
    let code = |error: tokio_postgres::Error| error.code().unwrap().code().to_owned();
    row.map(|row| row.get(0)).map_err(code)
}

async fn picture(client: &Client, clause: &str) -> Vec<String> {
    let mut seen = Vec::new();
    for sql in [
        "SELECT count(*) || ' ' || sum(k) FROM t @",
        "SELECT k FROM t @ WHERE v = 'v7'",
        "SELECT v FROM t @ WHERE k = 400",
        "SELECT count(*) || ' ' || min(note) FROM emptied @ WHERE v > 0",
        "SELECT sum(v::int) FROM retyped @",
    ] {
        seen.push(query(client, &sql.replace('@', clause)).await);
    }
    seen
}

/// Waits until the stores have expired the history of everything that is committed so far.
async fn outlive_the_window(client: &Client) {
    Purge::begin(client).await.complete().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_snapshot_survives_ddl_purges_and_restarts_and_retains_only_what_it_sees() {
    let (mut cluster, client) = started(1).await;
    let at = create(&client, "before", None).await.unwrap();
    run(&client, DAMAGE).await;
    outlive_the_window(&client).await;
    assert_gone(&cluster, &[1]);
    cluster.kill(1);
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;

    assert_eq!(
        picture(&client, "AS OF SYSTEM TIME 'before'").await,
        PICTURE
    );
    assert_eq!(
        picture(&client, &format!("AS OF SYSTEM TIME {at}")).await,
        PICTURE
    );
    let beside = format!("SELECT 1 FROM t AS OF SYSTEM TIME {}", at + 1);
    assert_eq!(state(&client, &beside).await, "72000");
    let retyped = "SELECT v FROM retyped AS OF SYSTEM TIME 'before'";
    assert_eq!(state(&client, retyped).await, "0A000");
    run(&client, "SET dbos.as_of = 'before'; BEGIN").await;
    assert_eq!(picture(&client, "").await, PICTURE);
    run(&client, "COMMIT; RESET dbos.as_of").await;
    let size = "SELECT bytes BETWEEN 30000 AND 100000 FROM dbos.snapshots";
    assert_eq!(query(&client, size).await, "t");

    let ended = roll_back_tables(&cluster, 1, "before", &["dropped"]).await;
    assert_eq!((ended.failure, ended.to), (None, at as u64));
    let next = "INSERT INTO dropped (v) VALUES ('new') RETURNING k > 501";
    assert_eq!(query(&client, next).await, "t");
    assert_eq!(query(&client, "SELECT count(*) FROM dropped").await, "501");
    assert_eq!(
        roll_back_tables(&cluster, 1, "before", &[]).await.failure,
        None
    );
    let all =
        "SELECT count(*) FROM t JOIN emptied e USING (k) JOIN dropped USING (k) WHERE e.v > 0";
    assert_eq!(query(&client, all).await, "500");

    query(&client, "UPDATE t SET v = 'ERASED-kept' WHERE k = 1").await;
    create(&client, "second", None).await.unwrap();
    query(&client, "TRUNCATE t").await;
    outlive_the_window(&client).await;
    let kept = "SELECT v FROM t AS OF SYSTEM TIME 'second' WHERE k = 1";
    assert_eq!(query(&client, kept).await, "ERASED-kept");
    (client.execute("SNAPSHOT REMOVE $1", &[&"second"]).await).unwrap();
    assert_eq!(state(&client, kept).await, "22007");
    let events =
        "SELECT string_agg(event, ' ' ORDER BY at) FROM dbos_audit WHERE detail = 'second'";
    eventually(&client, events, |all| {
        all == "snapshot_created snapshot_removed"
    })
    .await;
    outlive_the_window(&client).await;
    assert_gone(&cluster, &[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_snapshot_survives_a_repartitioning_and_obeys_todays_rights() {
    let (_cluster, client) = started(1).await;
    let policy = "
        CREATE ROLE reader;
        CREATE TABLE rights (k int PRIMARY KEY);
        INSERT INTO rights SELECT generate_series(1, 10);
        GRANT SELECT ON t, rights TO reader;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON t USING (EXISTS (SELECT FROM rights r WHERE r.k = t.k))";
    run(&client, policy).await;
    create(&client, "before", None).await.unwrap();
    let grow = client.query_one("REPARTITION TO $1 PACE $2", &[&5_i64, &100_i64]);
    grow.await.unwrap();
    eventually(&client, "REPARTITION STATUS", |now| now.starts_with('5')).await;
    run(&client, DAMAGE).await;
    query(&client, "DELETE FROM rights WHERE k > 3").await;
    outlive_the_window(&client).await;
    assert_eq!(
        picture(&client, "AS OF SYSTEM TIME 'before'").await,
        PICTURE
    );
    query(&client, "SET ROLE reader").await;
    let own = "SELECT string_agg(v, ' ' ORDER BY k) FROM t AS OF SYSTEM TIME 'before'";
    assert_eq!(query(&client, own).await, "v1 v2 v3");
    assert_eq!(create(&client, "mine", None).await.unwrap_err(), "42501");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_table_that_is_created_again_has_the_dropped_rows_at_a_snapshot() {
    let (_cluster, client) = started(1).await;
    let table = "CREATE TABLE gone (k int PRIMARY KEY, v text)";
    let setup = "
        CREATE ROLE other;
        CREATE TABLE gone (k int PRIMARY KEY, x int, v text UNIQUE);
        ALTER TABLE gone DROP x;
        INSERT INTO gone SELECT k, 'v' || k FROM generate_series(1, 100) k";
    run(&client, setup).await;
    create(&client, "before", None).await.unwrap();
    query(&client, "DROP TABLE gone").await;
    let grow = client.query_one("REPARTITION TO $1 PACE $2", &[&5_i64, &100_i64]);
    grow.await.unwrap();
    eventually(&client, "REPARTITION STATUS", |now| now.starts_with('5')).await;
    outlive_the_window(&client).await;

    let all = "SELECT count(v) FROM gone AS OF SYSTEM TIME 'before'";
    query(&client, table).await;
    assert_eq!(query(&client, all).await, "100");
    let one = "SELECT v FROM gone AS OF SYSTEM TIME 'before' WHERE k = 42";
    assert_eq!(query(&client, one).await, "v42");
    assert_eq!(query(&client, "SELECT count(*) FROM gone").await, "0");
    for change in ["OWNER TO other", "ADD w int"] {
        query(&client, &format!("ALTER TABLE gone {change}")).await;
        assert_eq!(state(&client, all).await, "0A000", "{change}");
        query(&client, "DROP TABLE gone").await;
        query(&client, table).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_change_of_leader_does_not_fail_a_snapshot() {
    let (cluster, client) = started(3).await;
    let leader = cluster.leader(&client, 0).await;
    let client = cluster.connect(leader % 3 + 1).await;
    let snapshots = async {
        for number in 0..100 {
            let created = create(&client, &format!("s{number}"), None).await;
            assert_ne!(created, Err("40001".to_owned()), "snapshot {number}");
        }
    };
    let outage = async {
        let watcher = cluster.connect(leader % 3 + 1).await;
        eventually(&watcher, "SELECT count(*) FROM dbos.snapshots", |n| {
            n != "0"
        })
        .await;
        cluster.signal(leader, "STOP");
        let successor = "SELECT leader FROM dbos.partitions WHERE partition_id = 0";
        let is_other = |node: &str| node.parse().is_ok_and(|node: u64| node != leader);
        eventually(&watcher, successor, is_other).await;
        cluster.signal(leader, "CONT");
    };
    tokio::join!(snapshots, outage);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_rebuilt_replica_has_the_snapshots() {
    let (mut cluster, client) = started(3).await;
    create(&client, "before", None).await.unwrap();
    run(&client, DAMAGE).await;
    outlive_the_window(&client).await;
    cluster.kill(1);
    for group in 0..=2 {
        let current = cluster.dir().join(format!("1/state/{group}/CURRENT"));
        std::fs::write(current, "rubbish").unwrap();
    }
    cluster.spawn(1);
    let client = cluster.connect(2).await;
    let rebuilt = "SELECT count(*) FROM dbos.events WHERE detail LIKE '%a new one takes%'";
    eventually(&client, rebuilt, |count| count == "3").await;
    let config = kernel_db::node::NodeConfig::load(&cluster.dir().join("2.toml")).unwrap();
    let node = |node: u64| kernel_db::node::admin::Administration {
        config: &config,
        node,
        address: cluster.nodes[node as usize - 1].peer,
    };
    settled(&cluster, node(2), &[1, 2, 3]).await;
    // Without node 3, node 2 can hand its groups only to the rebuilt node.
    let second = node(2);
    cluster.kill(3);
    let deadline = std::time::Instant::now() + crate::cluster::PATIENCE;
    let leads = "SELECT count(*) FROM dbos.partitions WHERE leader = 1";
    while eventually(&client, leads, |_| true).await == "0" {
        assert!(std::time::Instant::now() < deadline);
        second.hand_over().await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
    assert_eq!(
        picture(&client, "AS OF SYSTEM TIME 'before'").await,
        PICTURE
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn snapshots_are_checked_limited_scheduled_and_expired() {
    let (_cluster, client) = started(1).await;
    for name in ["", "today", "1st", "a b", &"x".repeat(64)] {
        assert_eq!(create(&client, name, None).await.unwrap_err(), "22023");
    }
    create(&client, "brief", Some(1)).await.unwrap();
    create(&client, "lasting", None).await.unwrap();
    assert_eq!(create(&client, "lasting", None).await.unwrap_err(), "42710");
    assert_eq!(
        state(&client, "SELECT 1 AS OF SYSTEM TIME 'other'").await,
        "22007"
    );
    assert_eq!(state(&client, "SET dbos.as_of = 'other'").await, "22023");
    let names = "SELECT string_agg(name, ' ') FROM dbos.snapshots";
    eventually(&client, names, |names| names == "lasting").await;

    let schedule = async |every: i64| {
        let sql = "SNAPSHOT SCHEDULE $1, $2, $3";
        (client.execute(sql, &[&every, &1_i64, &100_i64]).await).unwrap();
    };
    schedule(1).await;
    let oldest = "SELECT min(name) FROM dbos.snapshots WHERE is_scheduled";
    let first = eventually(&client, oldest, |name| name.starts_with("auto-20")).await;
    eventually(&client, oldest, |name| name > first.as_str()).await;
    schedule(0).await;

    let mut count = 0;
    let refusal = loop {
        match create(&client, &format!("s{count}"), None).await {
            Ok(_) => count += 1,
            Err(code) => break code,
        }
    };
    assert_eq!(refusal, "54000");
    let all = "SELECT count(*) FROM dbos.snapshots";
    eventually(&client, all, |count| count == "256").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_hold_keeps_a_moment_until_a_purge() {
    let (cluster, client) = started(1).await;
    query(&client, "UPDATE t SET v = 'ERASED-held' WHERE k = 1").await;
    let at = stamp(&client).await;
    let held = client
        .query_one("SNAPSHOT HOLD $1, $2", &[&at, &1_i64])
        .await;
    assert!(held.unwrap().get::<_, bool>(1));
    query(&client, "DELETE FROM t").await;
    let later = format!("SELECT 1 FROM t AS OF SYSTEM TIME {}", stamp(&client).await);
    query(&client, "SELECT pg_sleep(3)").await;
    assert_eq!(state(&client, &later).await, "72000");
    let count = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {at}");
    assert_eq!(query(&client, &count).await, "500");
    outlive_the_window(&client).await;
    assert_eq!(state(&client, &count).await, "72000");
    assert_gone(&cluster, &[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_node_follows_a_name_that_is_removed_and_used_again() {
    let (cluster, client) = started(3).await;
    let readers = [
        cluster.connect(1).await,
        cluster.connect(2).await,
        cluster.connect(3).await,
    ];
    let read = |k: i32| format!("SELECT v FROM retyped AS OF SYSTEM TIME 'name' WHERE k = {k}");
    for round in 0..4 {
        query(&client, &format!("UPDATE retyped SET v = {round}")).await;
        let at = create(&client, "name", None).await.unwrap();
        query(&client, "UPDATE retyped SET v = -1").await;
        if round % 2 == 1 {
            // The hold keeps the stamp pinned after the name is gone.
            (client
                .execute("SNAPSHOT HOLD $1, $2", &[&at.to_string(), &60_i64])
                .await)
                .unwrap();
        }
        for (reader, k) in readers
            .iter()
            .flat_map(|own| [(own, 1), (own, 2), (own, 1)])
        {
            assert_eq!(query(reader, &read(k)).await, round.to_string());
        }
        (client.execute("SNAPSHOT REMOVE $1", &[&"name"]).await).unwrap();
        for (reader, k) in readers.iter().zip([1, 2, 1]) {
            assert_eq!(state(reader, &read(k)).await, "22007");
            assert_eq!(state(reader, &read(3 - k)).await, "22007");
        }
    }
}
