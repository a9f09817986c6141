//! Which statements load the large values of their rows from the segment files.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, stamp, state};
use crate::commit_path::ready;
use crate::numbers::scrape;

/// Each of four partitions gets 40 rows of 20,000 bytes.
const TABLE: &str = "
    CREATE TABLE @ (p int, k int, tag text, body text, PRIMARY KEY (p, k));
    INSERT INTO @ SELECT p, k, 't' || k, repeat(chr(65 + k), 20000)
        FROM generate_series(0, 3) p, generate_series(1, 40) k";

struct Node {
    cluster: Cluster,
    client: Client,
    port: u16,
}

impl Node {
    /// Creates `tables` and runs `script`. A restart then leaves no row in memory.
    async fn cold(tables: &[&str], script: &[&str]) -> Self {
        let port = crate::ports::free(1);
        let mut cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory)
            .configured(|config| config.metrics_port = port)
            .started();
        let client = ready(&cluster).await;
        for table in tables {
            for statement in TABLE.replace('@', table).split(';') {
                query(&client, statement).await;
            }
        }
        for statement in script {
            query(&client, statement).await;
        }
        assert_eq!(cluster.stop(1), Some(0));
        cluster.spawn(1);
        let client = ready(&cluster).await;
        Self {
            cluster,
            client,
            port,
        }
    }

    fn count(&self, metric: &str) -> f64 {
        scrape(self.port)[metric]
    }

    /// Checks the first value of each statement, and that it has loaded no row.
    async fn loads_nothing(&self, statements: &[(&str, &str)]) {
        for (sql, expected) in statements {
            let before = self.count("dbos_state_loaded_bytes_total");
            assert_eq!(query(&self.client, sql).await, *expected, "{sql}");
            let loaded = self.count("dbos_state_loaded_bytes_total") - before;
            assert!(loaded < 20_000.0, "{sql}: {loaded}");
        }
    }

    async fn gives(&self, statements: &[(&str, &str)]) {
        for (sql, expected) in statements {
            assert_eq!(query(&self.client, sql).await, *expected, "{sql}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn statements_that_need_no_large_column_load_none() {
    let script = [
        "CREATE INDEX ON t (p, tag)",
        "ALTER TABLE t SET (dbos.provenance = 'reads', dbos.provenance_omit = 'body')",
        "CREATE ROLE clerk",
        "GRANT ALL ON t TO clerk",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY own ON t USING (tag <> 't40')",
    ];
    let node = Node::cold(&["t"], &script).await;
    let upsert = "ON CONFLICT (p, k) DO UPDATE SET body = excluded.body RETURNING tag";
    node.loads_nothing(&[
        ("SELECT count(*) FROM t", "160"),
        ("SELECT count(*) FROM t WHERE p = 1", "40"),
        ("SELECT count(*) FROM t WHERE p IN (1, 2) AND k = 3", "2"),
        ("SELECT EXISTS (SELECT FROM t WHERE p = 1 AND k = 3)", "t"),
        ("SELECT k FROM t WHERE p = 1 AND tag = 't7'", "7"),
        ("DELETE FROM t WHERE p = 0 AND k <= 2 RETURNING tag", "t1"),
        ("DELETE FROM t WHERE k = 3 RETURNING tag", "t3"),
        ("BEGIN; DELETE FROM t WHERE p = 0 AND k = 4; COMMIT", ""),
        ("BEGIN; DELETE FROM t WHERE k = 5; COMMIT", ""),
        ("UPDATE t SET body = 'a' WHERE p = 0 AND k = 6", ""),
        ("UPDATE t SET body = repeat('b', 2000) WHERE k = 7", ""),
        (
            &format!("INSERT INTO t VALUES (0, 8, '', 'c') {upsert}"),
            "t8",
        ),
        (
            &format!("INSERT INTO t VALUES (0, 9, '', 'd'), (1, 9, '', 'd') {upsert}"),
            "t9",
        ),
        ("INSERT INTO t VALUES (0, 10) ON CONFLICT DO NOTHING", ""),
        ("SET ROLE clerk", ""),
        ("SELECT count(*) FROM t WHERE k > 30", "36"),
        ("DELETE FROM t WHERE k > 30", ""),
        ("RESET ROLE", ""),
    ])
    .await;
    let kept = "SELECT string_agg(k || left(body, 1), ' ' ORDER BY k) FROM t WHERE p = 0";
    let deleted = "SELECT count(*) FROM dbos.provenance_events \
                   WHERE kind = 'delete' AND old_row ->> 'tag' = 't' || (key ->> 'k')";
    node.gives(&[
        (
            &format!("{kept} AND k NOT BETWEEN 11 AND 30"),
            "6a 7b 8c 9d 10K 40i",
        ),
        ("SELECT count(*) FROM t WHERE p = 1 AND tag = 't3'", "0"),
        (deleted, "47"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn whatever_reads_a_large_column_gets_all_of_it() {
    let script = [
        "CREATE TABLE log (k int PRIMARY KEY, length int)",
        "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         INSERT INTO log VALUES (OLD.k, length(OLD.body)); RETURN OLD; END $$",
        "CREATE TRIGGER note BEFORE DELETE ON fired FOR EACH ROW EXECUTE FUNCTION note()",
        "CREATE UNIQUE INDEX ON indexed (p, md5(body))",
        "ALTER TABLE captured SET (dbos.provenance = 'write_data')",
        "CREATE ROLE clerk",
        "GRANT ALL ON guarded TO clerk",
        "ALTER TABLE guarded ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY own ON guarded USING (right(body, 1) = 'B')",
        "UPDATE plain SET tag = repeat('long', 30) WHERE k = 20",
    ];
    let node = Node::cold(
        &["fired", "indexed", "captured", "guarded", "plain"],
        &script,
    )
    .await;
    let event =
        "SELECT length(old_row ->> 'body') FROM dbos.provenance_events WHERE kind = 'delete'";
    node.gives(&[
        ("DELETE FROM fired WHERE p = 0 AND k = 1", ""),
        ("SELECT length FROM log", "20000"),
        ("DELETE FROM indexed WHERE p = 0 AND k = 1", ""),
        (
            "INSERT INTO indexed VALUES (0, 99, '', repeat('B', 20000))",
            "",
        ),
        ("DELETE FROM captured WHERE p = 0 AND k = 1", ""),
        (event, "20000"),
        (
            "DELETE FROM plain WHERE k = 1 RETURNING length(body)",
            "20000",
        ),
        (
            "UPDATE plain SET tag = 'x' WHERE k = 2 RETURNING length(body)",
            "20000",
        ),
        // These columns end after the row's head.
        (
            "SELECT length(tag) FROM plain WHERE p = 0 AND k = 20",
            "120",
        ),
        ("SELECT max(length(tag)) FROM plain", "120"),
        (
            "DELETE FROM plain WHERE length(tag) = 120 RETURNING k",
            "20",
        ),
        // A transaction has cached the head of a row that it has locked.
        ("BEGIN", ""),
        ("SELECT k FROM plain WHERE k = 3 FOR UPDATE", "3"),
        (
            "SELECT length(body) FROM plain WHERE p = 0 AND k = 3",
            "20000",
        ),
        (
            "INSERT INTO plain VALUES (1, 3) ON CONFLICT (p, k) DO UPDATE SET tag = 'y'",
            "",
        ),
        ("SELECT sum(length(body)) FROM plain WHERE k = 3", "80000"),
        ("COMMIT", ""),
        ("SET ROLE clerk", ""),
        ("SELECT count(*) FROM guarded", "4"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_upsert_of_whole_large_rows_looks_up_each_once() {
    let node = Node::cold(&["t"], &[]).await;
    let before = node.count("dbos_state_lookups_total");
    for k in 1..=30 {
        let sql = format!(
            "INSERT INTO t VALUES (0, {k}, 'new', repeat('z', 2000)) ON CONFLICT (p, k) \
             DO UPDATE SET tag = excluded.tag, body = excluded.body"
        );
        query(&node.client, &sql).await;
    }
    // A read of a snapshot waits for apply, which needs the old versions for the history.
    let total = "SELECT sum(length(body)) FROM t WHERE tag = 'new'";
    node.gives(&[(total, "60000")]).await;
    let lookups = node.count("dbos_state_lookups_total") - before;
    assert!(lookups < 55.0, "{lookups}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_point_read_of_the_past_sees_changes_of_its_row_and_table() {
    let node = Node::cold(&["t"], &[]).await;
    let other = node.cluster.connect(1).await;
    let read = format!(
        "SELECT tag FROM t AS OF SYSTEM TIME {} WHERE p = 0 AND k =",
        stamp(&other).await
    );
    let [first, second, late] = [1, 2, 99].map(|k| format!("{read} {k}"));
    let as_then = [(&first[..], "t1"), (&second, "t2"), (&late, "")];
    node.gives(&as_then).await;
    for change in [
        "UPDATE t SET tag = 'new' WHERE k = 1",
        "INSERT INTO t VALUES (0, 99, 'new')",
        "TRUNCATE t",
        "INSERT INTO t VALUES (0, 2, 'new')",
    ] {
        query(&other, change).await;
        node.gives(&as_then).await;
    }
    query(&other, "DROP TABLE t").await;
    assert_eq!(state(&node.client, &first).await, "42P01");
}
