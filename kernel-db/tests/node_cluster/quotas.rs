//! The quotas of roles, and their shares of a busy node.

use std::cell::Cell;

use futures::TryStreamExt;
use futures::future::join_all;
use kernel_db::node::Durability;
use testkit::sql::{connect, eventually, try_connect};
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, state};
use crate::pushdown::long_timeout;

/// The cluster, its superuser, and the URL of ann, who has these options.
async fn start(options: &str) -> (Cluster, Client, String) {
    let cluster = Cluster::prepare_steady(1, 2, 1, Durability::Memory)
        .configured(long_timeout)
        .started();
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(
        &admin,
        &format!("CREATE USER ann {options}; CREATE SCHEMA AUTHORIZATION ann"),
    )
    .await;
    let url = format!("postgres://ann@{}/dbos", cluster.address(1));
    (cluster, admin, url)
}

fn used(quota: &str) -> String {
    format!("SELECT used FROM dbos.quotas WHERE role_name = 'ann' AND quota = '{quota}'")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_role_and_those_that_share_its_quotas_have_a_limit_of_connections() {
    let (_cluster, admin, url) = start("CONNECTION LIMIT 2").await;
    query(&admin, "CREATE USER helper QUOTA OF ann").await;
    let (ann, helper) = (
        connect(&url).await,
        connect(&url.replace("ann", "helper")).await,
    );
    let refused = try_connect(&url).await.unwrap_err();
    let refused = refused.as_db_error().unwrap();
    assert_eq!(
        (refused.code().code(), refused.message()),
        (
            "53300",
            "role \"ann\" has reached its quota connections of 2"
        )
    );
    assert_eq!(query(&ann, &used("connections")).await, "2");
    for option in ["CONNECTION LIMIT -1", "QUOTA storage NONE", "QUOTA OF dbos"] {
        assert_eq!(
            state(&ann, &format!("ALTER ROLE ann {option}")).await,
            "42501"
        );
    }
    for option in ["QUOTA colour 1", "QUOTA storage -1", "QUOTA storage 'much'"] {
        assert_eq!(
            state(&admin, &format!("ALTER ROLE ann {option}")).await,
            "22023"
        );
    }
    assert_eq!(
        state(&admin, "ALTER ROLE helper QUOTA storage 1").await,
        "55000"
    );
    let claim = format!("{url}?options=-c%20dbos.relay%3Dmount");
    assert!(try_connect(&claim).await.is_err());
    let claim = claim.replace("ann", "helper");
    assert!(try_connect(&claim).await.is_err());
    assert!(try_connect(&claim.replace("mount", "task")).await.is_err());
    let soon = query(&admin, "SELECT (now() + interval '15 minutes')::text").await;
    query(&admin, &format!("ALTER ROLE helper VALID UNTIL '{soon}'")).await;
    connect(&claim).await;
    drop(helper);
    connect(&url).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_statement_beyond_its_memory_spills_or_is_refused() {
    let (_cluster, admin, url) = start("QUOTA statement_memory '32MB'").await;
    let ann = connect(&url).await;
    query(&ann, "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    // Each of these handles more than the quota, a piece at a time.
    query(
        &ann,
        "INSERT INTO t SELECT g, repeat(md5(g::text), 12) FROM generate_series(1, 150000) g",
    )
    .await;
    for spills in [
        "SELECT v FROM t GROUP BY v",
        "SELECT v FROM t ORDER BY v OFFSET 0",
        "SELECT a.k FROM t a JOIN t b USING (v)",
        "SELECT a.k FROM t a JOIN t b ON -a.k = -b.k",
        "SELECT b.v FROM t a JOIN t b USING (k) WHERE a.v <= b.v",
        "SELECT generate_series(1, count(DISTINCT v)) FROM t",
        "SELECT unnest(a) FROM (SELECT array_agg(v) a FROM t GROUP BY k % 1000) g",
        "SELECT max(v), min(v), count(*), sum(k), avg(k) FROM t GROUP BY -k HAVING max(v) = min(v)",
        "SELECT DISTINCT v FROM t",
        "SELECT v FROM t INTERSECT SELECT v FROM t",
        "WITH RECURSIVE r AS (SELECT v FROM t UNION SELECT v FROM r) SELECT v FROM r",
        "SELECT lag(v) OVER (ORDER BY k), max(v) OVER () FROM t",
    ] {
        assert_eq!(
            query(&ann, &format!("SELECT count(*) FROM ({spills}) s")).await,
            "150000"
        );
    }
    // A batch plan must give up before the groups' least and greatest values exceed the quota.
    query(&ann, "SET dbos.batches = on").await;
    let extremes = "SELECT count(*) FROM (SELECT FROM t GROUP BY -k HAVING max(v) = min(v)) s";
    for _ in 0..3 {
        assert_eq!(query(&ann, extremes).await, "150000");
    }
    query(&ann, "RESET dbos.batches").await;
    let lines = ann.copy_out("COPY t TO STDOUT").await.unwrap();
    assert_eq!(
        lines
            .try_fold(0, async |count, _| Ok(count + 1))
            .await
            .unwrap(),
        150_000
    );
    for sql in [
        "SELECT length(string_agg(v, '')) FROM t".to_owned(),
        "DO $$ BEGIN PERFORM repeat('x', 40000000); EXCEPTION WHEN OTHERS THEN NULL; END $$".into(),
        "SELECT jsonb_typeof(('{\"a\": [' || repeat('[1],', 500000) || '1]}')::jsonb)".into(),
        format!("SELECT 0 IN ({}1)", "1,".repeat(500_000)),
        format!(
            "CREATE FUNCTION f() RETURNS bool LANGUAGE sql AS 'SELECT 0 IN ({}1)'",
            "1,".repeat(25_000)
        ),
        format!("SELECT 0 IN ({}1)", "abs(1),".repeat(30_000)),
    ] {
        for begin in ["", "BEGIN;"] {
            let error = ann
                .batch_execute(&format!("{begin}{sql}"))
                .await
                .expect_err(&sql[..39]);
            let hint = error
                .as_db_error()
                .and_then(|error| error.hint())
                .unwrap_or_default();
            assert!(
                hint.contains("dbos quota set ann --statement-memory"),
                "{error:?}"
            );
            query(&ann, "ROLLBACK").await;
        }
    }
    assert_eq!(
        query(&admin, "SELECT length(repeat('x', 40000000))").await,
        "40000000"
    );
    query(&ann, "DELETE FROM t").await;
    eventually(&admin, &used("statement_memory"), |bytes| bytes == "0").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_role_over_its_storage_quota_only_reads_and_deletes() {
    let (mut cluster, admin, url) = start("QUOTA storage '1MB'").await;
    let ann = connect(&url).await;
    query(&ann, "CREATE TABLE t (k serial PRIMARY KEY, v text)").await;
    let fill = "INSERT INTO t (v) SELECT md5(g::text) FROM generate_series(1, 20000) g;";
    assert_eq!(state(&ann, &fill.repeat(3)).await, "53400");
    query(&ann, fill).await;
    query(&admin, "ALTER ROLE ann QUOTA storage '256kB'").await;
    let is_full = "SELECT dbos_quota('ann', 'measured_storage') > 262144";
    eventually(&admin, is_full, |is_full| is_full == "t").await;
    cluster.stop(1);
    cluster.spawn(1);
    let ann = connect(&url).await;
    cluster.ready(&ann).await;
    for grows in [
        "INSERT INTO t VALUES (0)",
        "UPDATE t SET v = v || v",
        "CREATE TABLE u AS TABLE t",
        "CREATE INDEX ON t (v)",
        "BEGIN; INSERT INTO t VALUES (0)",
    ] {
        assert_eq!(state(&ann, grows).await, "53400", "{grows}");
    }
    assert_eq!(
        query(&ann, "ROLLBACK; SELECT count(*) FROM t").await,
        "20000"
    );
    query(
        &ann,
        "UPDATE t SET v = '' WHERE k % 100 = 0; DELETE FROM t WHERE v <> ''",
    )
    .await;
    eventually(&ann, "INSERT INTO t VALUES (0) RETURNING k", |k| k == "0").await;
}

/// In a queue without roles, each short call would wait for about 128 heavy ones. On a busy machine
/// it still waits for a few, whatever their number. The count begins after the first short call,
/// because the heavy role is alone until then, and nothing holds it back.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn short_calls_pass_the_heavy_requests_of_another_role() {
    let slow = "(SELECT max(md5(g::text)) FROM generate_series(1, 8000) g)";
    for sql in [
        format!("SELECT {slow}"),
        format!("SELECT {slow} FROM t WHERE k = 1"),
    ] {
        // A new node costs less than the heavy requests that the last one has still queued.
        let (_cluster, admin, url) = start("").await;
        let heavy = join_all((0..128).map(|_| connect(&url))).await;
        query(
            &heavy[0],
            "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)",
        )
        .await;
        let done = Cell::new(0);
        let mut calls = 0;
        let load = heavy.iter().map(async |client| {
            loop {
                query(client, &sql).await;
                done.set(done.get() + 1);
            }
        });
        let short_calls = async {
            let short = "SELECT * FROM ann.t WHERE k = 1";
            query(&admin, short).await;
            done.set(0);
            while done.get() < 300 {
                query(&admin, short).await;
                calls += 1;
            }
        };
        tokio::select! {
            biased;
            _ = join_all(load) => unreachable!("the load has no end"),
            () = short_calls => {}
        }
        println!("{calls} calls beside 300 times {sql}");
        assert!(calls > 15);
    }
}
