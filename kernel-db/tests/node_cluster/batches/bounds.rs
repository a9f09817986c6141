//! Scans that skip row groups by their bounds give PostgreSQL's answers.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use super::{analysed, result};
use crate::cluster::{Cluster, query, stamp};
use crate::pushdown::long_timeout;

/// Each moves values beyond the bounds of cached row groups, or removes the values at the bounds.
const CHANGES: &str = "
    UPDATE log SET at = '2030-01-01 00:00+00', late = -5, step = 3, same = 8 WHERE pool = 0 AND id = 2000;
    UPDATE log SET late = NULL, nothing = 1, word = 'zz', code = 'c1' WHERE pool = 1 AND id = 9500;
    DELETE FROM log WHERE pool = 1 AND id > 11995;
    INSERT INTO log (pool, id, at, rate) VALUES (0, -1, '2010-01-01 00:00+00', 2e9), (1, 99999, NULL, 0)";
const NEWEST: &str = "SELECT id, ended - at FROM log ORDER BY at DESC LIMIT 10";

fn script() -> (&'static str, impl Iterator<Item = &'static str>) {
    let (tables, queries) = include_str!("bounds.sql").split_once("\n\n").unwrap();
    (tables, queries.lines())
}

async fn load(client: &Client) {
    for statement in script().0.split_inclusive(";\n") {
        client.batch_execute(statement).await.unwrap();
    }
}

async fn log(nodes: usize) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(nodes, 4, 1, Durability::Memory);
    let cluster = cluster.configured(long_timeout).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    load(&client).await;
    // The second scan of a range caches it.
    for _ in 0..2 {
        query(&client, "SELECT max(pad), count(nothing) FROM log").await;
    }
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn skipping_row_groups_keeps_the_answers_of_postgresql_across_changes() {
    let server = testkit::postgres(&[]);
    let postgres = testkit::sql::connect(&server.url()).await;
    load(&postgres).await;
    let clusters = [log(1).await, log(2).await];
    let before = result(&postgres, NEWEST).await;
    let mut stamps = Vec::new();
    for (_, client) in &clusters {
        stamps.push(stamp(client).await);
    }
    for changes in ["SELECT 1", CHANGES] {
        postgres.batch_execute(changes).await.unwrap();
        for (_, client) in &clusters {
            client.batch_execute(changes).await.unwrap();
        }
        for sql in script().1 {
            let expected = result(&postgres, sql).await;
            let is_intended = |code: &String| code == "22012" || code == "22003";
            assert!(expected.as_ref().err().is_none_or(is_intended), "{sql}");
            for (_, client) in &clusters {
                for mode in ["auto", "on"] {
                    query(client, &format!("SET dbos.batches = {mode}")).await;
                    assert_eq!(result(client, sql).await, expected, "{mode}: {sql}");
                }
            }
        }
    }
    for ((_, client), at) in clusters.iter().zip(stamps) {
        let earlier = format!("{NEWEST} AS OF SYSTEM TIME {at}");
        assert_eq!(result(client, &earlier).await, before);
    }
}

/// The rows that the query's scans have skipped, once its columns are cached.
async fn skipped(client: &Client, sql: &str) -> u64 {
    query(client, sql).await;
    let plan = analysed(client, sql).await;
    let lines = plan.lines();
    let counts = lines.filter_map(|line| line.trim().strip_prefix("Rows Skipped by Bounds: "));
    counts.map(|count| count.parse::<u64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn conditions_joins_and_limits_read_only_the_row_groups_that_can_have_their_rows() {
    let (_cluster, client) = log(1).await;
    query(&client, "SET dbos.batches = on").await;
    let recent = "SELECT sum(mixed) FROM log WHERE at > '2020-01-09 07:00+00'";
    // A row group has about 1,300 of the 12,000 rows. A second thread may read one of its own.
    for (sql, groups_max) in [
        (recent, 1),
        ("SELECT count(path) FROM entries WHERE step = 1", 3),
        (
            "SELECT sum(mixed) FROM log JOIN wanted w ON w.id = late WHERE w.id < 99",
            1,
        ),
        ("SELECT path FROM entries ORDER BY at DESC LIMIT 5", 2),
    ] {
        let read = 12_000 - skipped(&client, sql).await;
        assert!(read <= groups_max * 1400, "{sql}: {read}");
    }
    // Batches of one partition key are added in their order, without a sort.
    let floats = "SELECT word, sum(1e9 / id::float8) FROM log GROUP BY 1";
    let in_batches = result(&client, floats).await.unwrap();
    query(&client, "SET dbos.batches = off").await;
    assert_eq!(result(&client, floats).await, Ok(in_batches));
    query(&client, "SET dbos.batches = on").await;
    let policy = "CREATE ROLE clerk; GRANT SELECT ON log TO clerk; \
        ALTER TABLE log ENABLE ROW LEVEL SECURITY; CREATE POLICY early ON log USING (mixed < 9)";
    client.batch_execute(policy).await.unwrap();
    query(&client, "SET ROLE clerk").await;
    assert_eq!(skipped(&client, recent).await, 0);
}
