//! What lasts across the switch: schema changes, locks, request ids, snapshots and caches.

use dbos_client::{Client, Options, PartitionKey, Target};
use testkit::sql::{connect, query, state};

use super::{Site, until_blocked};

const BEFORE: &str = "
    CREATE TABLE t (k int PRIMARY KEY, name text, n int);
    CREATE UNIQUE INDEX ON t (name DESC);
    CREATE UNIQUE INDEX ON t (lower(name));
    CREATE INDEX dropped ON t (n);
    CREATE INDEX ON t USING gin ((ARRAY[name, n::text]));
    CREATE TABLE child (id serial PRIMARY KEY, k int REFERENCES t ON DELETE CASCADE);
    CREATE TABLE keyless (v int);
    CREATE TABLE emptied (k int PRIMARY KEY);
    CREATE TABLE blocker (k int PRIMARY KEY);
    INSERT INTO t SELECT k, 'Name' || k, k FROM generate_series(1, 100) k;
    INSERT INTO child (k) SELECT k FROM t;
    INSERT INTO keyless SELECT k FROM t;
    INSERT INTO emptied SELECT k FROM t";

/// After all rows were copied.
const DURING: [&str; 6] = [
    "DELETE FROM t WHERE k > 50",
    "UPDATE t SET name = 'Other' || k WHERE k <= 10",
    "DROP INDEX dropped",
    "CREATE INDEX added ON t (n DESC)",
    "TRUNCATE emptied; INSERT INTO emptied VALUES (7)",
    "CREATE TABLE late AS SELECT k FROM t",
];

const AFTER: [(&str, &str); 12] = [
    ("SELECT count(*) FROM t", "50"),
    ("SELECT count(*) FROM child", "50"),
    ("SELECT k FROM t WHERE name = 'Other5'", "5"),
    ("SELECT k FROM t WHERE lower(name) = 'name33'", "33"),
    ("SELECT k FROM t WHERE n = 44", "44"),
    ("SELECT sum(k) FROM emptied WHERE k = 7 OR k < 7", "7"),
    ("SELECT sum(k) FROM late", "1275"),
    ("SELECT dbos.partition_of('t', 4)", "4"),
    // The entries of the deleted and the changed names are gone.
    (
        "INSERT INTO t SELECT k, 'Name' || k FROM generate_series(51, 100) k",
        "",
    ),
    (
        "INSERT INTO t SELECT -k, 'Name' || k FROM generate_series(1, 10) k",
        "",
    ),
    ("INSERT INTO child (k) VALUES (4) RETURNING id", "101"),
    (
        "INSERT INTO keyless SELECT generate_series(1, 100); SELECT count(*) FROM keyless",
        "200",
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn changes_during_the_copy_and_a_killed_command_lose_nothing() {
    let site = Site::new("cluster up --nodes 1 --partitions 2 --cores 2");
    let (client, blocker) = (site.connect(1).await, site.connect(1).await);
    query(&client, BEFORE).await;
    query(&blocker, "BEGIN; INSERT INTO blocker VALUES (1)").await;
    let command = site.start("cluster repartition 5 --pace 100");
    until_blocked(&client).await;
    drop(command);
    for sql in DURING {
        query(&client, sql).await;
    }
    site.run("cluster kill 1");
    site.run("cluster up");
    assert_eq!(site.json("cluster repartition 5")["partitions"], 5);

    let client = site.connect(1).await;
    for (sql, expected) in AFTER {
        assert_eq!(query(&client, sql).await, expected, "{sql}");
    }
    for name in ["Name20", "NAME21", "Other3"] {
        let sql = format!("INSERT INTO t VALUES (1000, '{name}')");
        assert_eq!(state(&client, &sql).await, "23505");
    }
    assert_eq!(
        state(&client, "INSERT INTO child (k) VALUES (999)").await,
        "23503"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn locks_request_ids_and_snapshots_are_safe_across_the_switch() {
    let site = Site::new("cluster up --nodes 1 --partitions 2 --cores 2 --durability memory");
    let (client, reader) = (site.connect(1).await, site.connect(1).await);
    let (holder, creator) = (site.connect(1).await, site.connect(1).await);
    query(
        &client,
        "CREATE TABLE t (k int PRIMARY KEY, v int); CREATE ROLE ann",
    )
    .await;
    query(&client, "INSERT INTO t SELECT generate_series(0, 9), 0").await;
    let session = "-c%20dbos.session%3D00000000000000000000000000000007%20-c%20dbos.request%3D1";
    let session = format!("{}?options={session}", site.url(1));
    let add = "UPDATE t SET v = v + 1 WHERE k = 4 RETURNING v";
    let (first, late) = (connect(&session).await, connect(&session).await);
    assert_eq!(query(&first, add).await, "1");
    query(&holder, "SELECT pg_advisory_lock(4)").await;
    query(
        &reader,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t",
    )
    .await;
    let audited = query(&client, "SELECT min(at) FROM dbos_audit").await;
    let before = query(&client, "SELECT now()").await;
    query(
        &creator,
        "BEGIN; CREATE TABLE u (k int PRIMARY KEY); INSERT INTO u VALUES (4)",
    )
    .await;

    site.run("cluster repartition 5 --pace 100");

    // I11: a request that was delayed on an old connection, and a retry on a new one.
    assert_eq!(query(&late, add).await, "1");
    let retry = connect(&session).await;
    query(&retry, "SET dbos.request TO 1").await;
    assert_eq!(query(&retry, add).await, "1");
    assert_eq!(query(&retry, add).await, "2");

    for lock in ["pg_try_advisory_lock", "pg_try_advisory_xact_lock"] {
        assert_eq!(query(&client, &format!("SELECT {lock}(4)")).await, "f");
    }
    assert_eq!(state(&reader, "SELECT * FROM t").await, "40001");
    assert_eq!(state(&creator, "COMMIT").await, "40001");
    let past = format!("SELECT * FROM t AS OF SYSTEM TIME '{before}'");
    assert_eq!(state(&client, &past).await, "0A000");
    let refused = site
        .0
        .output(&["cluster", "rollback", "--yes", "--to", &before]);
    assert!(refused.stderr.contains("repartitioning"), "{refused:?}");
    let found = format!("SELECT count(*) > 0 FROM dbos_audit WHERE at = '{audited}'");
    assert_eq!(query(&client, &found).await, "t");
    for n in 0..8 {
        query(&client, &format!("CREATE ROLE r{n}")).await;
    }
    let missed = "SELECT count(*) FROM dbos_audit a WHERE
        (SELECT event FROM dbos_audit b WHERE b.at = a.at AND b.id = a.id) IS NULL";
    assert_eq!(query(&client, missed).await, "0");
    // This holder does not state the number of partitions.
    let lease = "SELECT lease_reads(1, 1000) FROM t WHERE k = 4";
    assert_eq!(query(&client, lease).await, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_client_keeps_its_cache_coherent_and_its_wait_going() {
    let site = Site::new("cluster up --nodes 1 --partitions 2 --durability memory");
    let writer = site.connect(1).await;
    query(&writer, "CREATE TABLE t (k int8 PRIMARY KEY, v int)").await;
    query(&writer, "INSERT INTO t SELECT generate_series(0, 9), 0").await;
    let wait = "CREATE FUNCTION await_row(wanted int8) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
        IF NOT EXISTS (SELECT FROM t WHERE k = wanted) THEN RETURN wait_for_change(25); END IF;
        RETURN true; END $$";
    query(&writer, wait).await;
    let waiter = site.connect(1).await;
    let waiting = tokio::spawn(async move { query(&waiter, "SELECT await_row(14)").await });
    let options = Options {
        cache_bytes: 1 << 20,
        ..Options::default()
    };
    let target = Target::parse(&site.url(1)).unwrap();
    let client = Client::connect_with(&target, options).await.unwrap();
    let read_all = async |expected: i32| {
        for k in 0..10 {
            let key = [PartitionKey::Int(k)];
            let rows = client
                .read_cached("SELECT v FROM t WHERE k = $1", &key)
                .await;
            assert_eq!(rows.unwrap().field::<i32>(0, 0).unwrap(), expected);
        }
    };
    read_all(0).await;

    site.run("cluster repartition 5 --pace 100");
    query(&writer, "INSERT INTO t VALUES (14, 0)").await;
    assert_eq!(waiting.await.unwrap(), "t");
    let hits = || client.cache_stats().unwrap().hits;
    let (mut round, before, began) = (0, hits(), std::time::Instant::now());
    while round < 5 || hits() == before {
        assert!(began.elapsed() < testkit::PATIENCE, "nothing is cached");
        round += 1;
        query(&writer, "UPDATE t SET v = v + 1").await;
        read_all(round).await;
        read_all(round).await;
    }
}
