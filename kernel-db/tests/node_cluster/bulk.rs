//! Loads, index builds and results that are larger than the node's limits of memory.

use std::cell::Cell;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, stamp, state};
use crate::pushdown::{long_timeout, rows};

const ROWS: u64 = 40_000;

fn line(k: u64) -> String {
    format!("{k}\t{}\t{}\t{k:0100}\n", k % 97, ROWS - k)
}

/// `t` has 5 MB, against limits of 1 MiB and 30,000 rows for a result.
async fn start(nodes: usize, replicas: u32) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(nodes, 3, replicas, Durability::Memory);
    let cluster = cluster.configured(long_timeout).configured(|config| {
        (config.write_set_bytes_max, config.locks_max) = (256 << 10, 4000);
        (config.result_bytes_max, config.read_rows_max) = (1 << 20, 30_000);
    });
    let cluster = cluster.started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let tables = "CREATE TABLE t (k int8 PRIMARY KEY, v int8, u int8, pad text);
                  CREATE TABLE small (k int4 PRIMARY KEY, n int4);
                  INSERT INTO small SELECT g, 0 FROM generate_series(1, 20) g";
    client.batch_execute(tables).await.unwrap();
    (cluster, client)
}

/// The number of rows, or the SQLSTATE.
async fn copy_in(client: &Client, keys: impl Iterator<Item = u64>) -> Result<u64, String> {
    let mut sink = std::pin::pin!(client.copy_in("COPY t FROM STDIN").await.unwrap());
    let data = Bytes::from(keys.map(line).collect::<String>());
    sink.send(data).await.unwrap();
    let finished = sink.finish().await;
    finished.map_err(|error| error.code().unwrap().code().to_string())
}

pub async fn copy_out(
    client: &Client,
    source: &str,
    pause: Duration,
) -> Result<Vec<String>, String> {
    let code = |error: tokio_postgres::Error| error.code().unwrap().code().to_string();
    let stream = client.copy_out(&format!("COPY {source} TO STDOUT")).await;
    tokio::time::sleep(pause).await;
    let lines = stream
        .map_err(code)?
        .map_ok(|line| String::from_utf8(line.into()).unwrap());
    lines.try_collect().await.map_err(code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn copy_to_and_cursors_exceed_the_limits_of_a_result() {
    let (_cluster, client) = start(2, 1).await;
    assert_eq!(copy_in(&client, 0..ROWS).await, Ok(ROWS));
    assert_eq!(state(&client, "SELECT * FROM t").await, "54000");
    let (all, then) = (Ok((0..ROWS).map(line).collect()), stamp(&client).await);
    assert!(copy_out(&client, "t", Duration::ZERO).await == all);
    assert!(copy_out(&client, "t", Duration::from_millis(1500)).await == all);
    let failing = "(SELECT pad, 1 / (k - 39000) FROM t)";
    assert_eq!(
        copy_out(&client, failing, Duration::ZERO)
            .await
            .unwrap_err(),
        "22012"
    );

    let made = "CREATE TABLE sums AS SELECT v, count(*) AS n FROM t GROUP BY v;
                SELECT sum(n) FROM sums";
    assert_eq!(query(&client, made).await, ROWS.to_string());

    query(&client, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    query(&client, "DELETE FROM t WHERE k = 0").await;
    assert!(copy_out(&client, "t", Duration::ZERO).await == Ok((1..ROWS).map(line).collect()));
    query(
        &client,
        "DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT k, pad FROM t ORDER BY k",
    )
    .await;
    query(&client, "COMMIT").await;
    for (fetch, keys) in [
        ("2", vec![1, 2]),
        ("ABSOLUTE 20000", vec![20_000]),
        ("BACKWARD 1000", (19_000..20_000).rev().collect()),
        ("ALL", (19_001..ROWS).collect()),
        ("PRIOR", vec![ROWS - 1]),
    ] {
        let fetched = client.query(&format!("FETCH {fetch} FROM c"), &[]).await;
        let fetched = fetched
            .unwrap()
            .into_iter()
            .map(|row| row.get::<_, i64>(0) as u64);
        assert!(fetched.eq(keys), "{fetch}");
    }
    query(&client, &format!("SET dbos.as_of = '{then}'")).await;
    assert!(copy_out(&client, "t", Duration::ZERO).await == all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_load_finds_duplicates_below_and_above_the_last_stored_key() {
    let (_cluster, client) = start(1, 1).await;
    query(&client, "CREATE UNIQUE INDEX ON t (u)").await;
    let duplicate = Err("23505".to_string());
    assert_eq!(copy_in(&client, (0..9000).chain([8000])).await, duplicate);
    assert_eq!(copy_in(&client, 10_000..10_020).await, Ok(20));
    for taken in [10_000, 10_019] {
        assert_eq!(
            copy_in(&client, (20_000..29_000).chain([taken])).await,
            duplicate
        );
    }
    query(&client, "INSERT INTO t VALUES (-1, 0, 11001)").await;
    assert_eq!(copy_in(&client, 20_000..29_000).await, duplicate);
    assert_eq!(
        copy_in(&client, (30_000..39_000).chain(0..5)).await,
        Ok(9005)
    );
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "9026");
}

/// Runs `step` until `work` ends, and returns how often.
pub async fn beside(work: impl Future<Output = ()>, step: impl AsyncFn()) -> u32 {
    let (is_done, mut steps) = (Cell::new(false), 0);
    let work = async {
        work.await;
        is_done.set(true);
    };
    tokio::join!(work, async {
        while !is_done.get() {
            step().await;
            steps += 1;
        }
    });
    steps
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_tables_are_read_and_written_while_a_large_transaction_commits() {
    // A statement queues behind the chunks in flight, but not for the whole commit. That lasts for
    // about a second, so one stall of a busy machine can spoil a measurement.
    let mut shares = Vec::new();
    while shares.last().is_none_or(|share| *share > 0.5) {
        assert!(shares.len() < 5, "a statement waits for the commit");
        shares.push(longest_wait_beside_a_large_commit().await);
        println!("the longest waits: {shares:.2?}");
    }
}

/// Checks what readers see during a large commit. Returns the time of the slowest statement on
/// another table, as a share of the commit's time.
async fn longest_wait_beside_a_large_commit() -> f64 {
    let (cluster, client) = start(3, 3).await;
    let (other, reader) = (cluster.connect(2).await, cluster.connect(3).await);
    let large = "BEGIN; CREATE TABLE made (k int4 PRIMARY KEY);
                 INSERT INTO t SELECT g, 1, g, repeat('x', 600) FROM generate_series(1, 125000) g";
    client.batch_execute(large).await.unwrap();
    let (last, longest) = (Cell::new(Instant::now()), Cell::new(Duration::ZERO));
    let lap = || longest.set(longest.get().max(last.replace(Instant::now()).elapsed()));
    let step = async || {
        query(&other, "UPDATE small SET n = n + 1 WHERE k = 1").await;
        lap();
        assert_eq!(query(&other, "SELECT count(*) FROM small").await, "20");
        lap();
        let lines = copy_out(&other, "small", Duration::ZERO).await;
        assert_eq!(lines.map(|lines| lines.len()), Ok(20));
        lap();
        let moved =
            "BEGIN; SELECT sum(n) FROM small; UPDATE small SET n = n + 1 WHERE k > 15; COMMIT";
        other.batch_execute(moved).await.unwrap();
        lap();
    };
    // The snapshot of the last reader passes the commit, and its second statement waits for it.
    let whole = async || {
        for begin in [
            "SET dbos.batches = on",
            "BEGIN ISOLATION LEVEL REPEATABLE READ",
        ] {
            query(&reader, begin).await;
            query(&reader, "SELECT count(*) FROM small").await;
            let seen = query(&reader, "SELECT count(*) FROM t WHERE k > 124000").await;
            assert!(seen == "0" || seen == "1000", "{seen}");
        }
        query(&reader, "COMMIT").await;
    };
    // This stream reaches `t` only after its first rows have left.
    let streamer = cluster.connect(3).await;
    let late =
        "(SELECT repeat('x', 100000) FROM small UNION ALL SELECT pad FROM t WHERE k > 124000)";
    let whole = async || {
        let ((), lines) = tokio::join!(whole(), copy_out(&streamer, late, Duration::ZERO));
        let count = lines.map(|lines| lines.len());
        assert!(matches!(count, Ok(20 | 1020)), "{count:?}");
    };
    let (begun, took) = (Instant::now(), Cell::new(Duration::ZERO));
    last.set(begun);
    let commit = async {
        query(&client, "COMMIT").await;
        took.set(begun.elapsed());
    };
    beside(async { _ = beside(commit, step).await }, whole).await;
    assert_eq!(
        query(&reader, "SELECT sum(v) FROM t WHERE k > 100000").await,
        "25000"
    );
    assert_eq!(query(&other, "SELECT count(*) FROM made").await, "0");
    longest.get().div_duration_f64(took.get())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_index_is_complete_whether_or_not_its_table_changes_during_the_build() {
    let (cluster, client) = start(2, 1).await;
    assert_eq!(copy_in(&client, 0..ROWS).await, Ok(ROWS));
    assert_eq!(
        state(&client, "CREATE UNIQUE INDEX ON t (v)").await,
        "23505"
    );
    query(&client, "CREATE UNIQUE INDEX ON t (u)").await;
    query(&client, "CREATE INDEX ON t ((v + 1)) WHERE k % 2 = 0").await;
    assert_eq!(
        state(&client, "INSERT INTO t VALUES (-1, 0, 5)").await,
        "23505"
    );
    assert_eq!(query(&client, "SELECT k FROM t WHERE u = 5").await, "39995");
    let partial = "SELECT count(*) FROM t WHERE v + 1 = 1 AND k % 2 = 0";
    assert_eq!(query(&client, partial).await, "207");

    let (other, next) = (cluster.connect(2).await, Cell::new(0));
    let write = async || {
        tokio::time::sleep(Duration::from_millis(30)).await;
        let k = next.replace(next.get() + 97);
        query(&other, &format!("UPDATE t SET v = -1 WHERE k = {k}")).await;
    };
    let build = async { drop(query(&client, "CREATE INDEX by_v ON t (v)").await) };
    let moved = beside(build, write).await;
    let counts = "SELECT count(*) FROM t WHERE v = -1 UNION ALL SELECT count(*) FROM t WHERE v = 0";
    let expected = [moved, 413 - moved].map(|count| count.to_string());
    assert_eq!(rows(&client, counts).await.unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_refresh_reads_the_snapshot_of_its_transaction() {
    let (cluster, client) = start(1, 1).await;
    query(
        &client,
        "CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM small",
    )
    .await;
    query(
        &client,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM small",
    )
    .await;
    query(&cluster.connect(1).await, "UPDATE small SET n = 1").await;
    let refreshed = "REFRESH MATERIALIZED VIEW total; SELECT * FROM total";
    assert_eq!(query(&client, refreshed).await, "0");
    query(&client, "COMMIT").await;
    assert_eq!(query(&client, refreshed).await, "20");

    let other = cluster.connect(1).await;
    query(&other, "CREATE UNIQUE INDEX ON total (sum)").await;
    query(
        &client,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM small",
    )
    .await;
    query(
        &other,
        "UPDATE small SET n = 2; REFRESH MATERIALIZED VIEW CONCURRENTLY total",
    )
    .await;
    assert_eq!(query(&client, "SELECT * FROM total").await, "20");
    assert_eq!(
        query(&other, "SELECT count(*) FROM total WHERE sum = 20").await,
        "0"
    );
    assert_eq!(rows(&other, "SELECT * FROM total").await.unwrap(), ["40"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn copy_to_sends_no_row_from_after_a_revoke_and_outlasts_a_comment() {
    let (cluster, client) = start(1, 1).await;
    query(&client, "CREATE ROLE reader; GRANT SELECT ON t TO reader").await;
    let reader = cluster.connect(1).await;
    query(&reader, "SET ROLE reader").await;
    let load = "BEGIN; REVOKE SELECT ON t FROM reader;
                INSERT INTO t SELECT g, 1, g, repeat('x', 900) FROM generate_series(1, 25000) g";
    client.batch_execute(load).await.unwrap();
    let copy = async || {
        if let Ok(lines) = reader.copy_out("COPY t TO STDOUT").await {
            let first = std::pin::pin!(lines).try_next().await;
            assert!(!matches!(first, Ok(Some(_))));
        }
    };
    beside(async { drop(query(&client, "COMMIT").await) }, copy).await;

    query(&reader, "RESET ROLE").await;
    let (lines, _) = tokio::join!(copy_out(&reader, "t", Duration::from_millis(500)), async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        query(&client, "COMMENT ON TABLE t IS 'changed'").await
    });
    assert_eq!(lines.map(|lines| lines.len()), Ok(25_000));
}
