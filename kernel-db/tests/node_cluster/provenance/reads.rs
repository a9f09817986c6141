use super::{listing, started};
use crate::cluster::{eventually, query, stamp, state};
use crate::users::connect_as;

#[tokio::test]
async fn the_rows_that_meet_a_statements_conditions_are_recorded_on_every_path() {
    let (_cluster, client) = started("reads", |_| {}).await;
    query(
        &client,
        "INSERT INTO t SELECT g, 'v' || g FROM generate_series(1, 20) g",
    )
    .await;
    let past = format!(
        "SELECT v FROM t AS OF SYSTEM TIME {} WHERE k = 8",
        stamp(&client).await
    );
    let cases = [
        ("SELECT v FROM t WHERE k = 1", "1"),
        ("SELECT count(*) FROM t WHERE v IN ('v2', 'v3')", "2 3"),
        ("BEGIN; SELECT v FROM t WHERE k = 4; ROLLBACK", "4"),
        ("SELECT v::int FROM t WHERE k = 5", "5"),
        (
            "SELECT t.v FROM generate_series(1, 9) g JOIN t ON t.v = 'v' || (6 + g / 100)",
            "6",
        ),
        ("UPDATE t SET v = v WHERE k = 7", "7"),
        (&past, "8"),
        ("CREATE TABLE copy AS SELECT v FROM t WHERE k = 9", "9"),
    ];
    for (number, (sql, keys)) in cases.into_iter().enumerate() {
        query(&client, &format!("SET dbos.job = '{number}'")).await;
        // One of the statements fails on purpose.
        let _ = client.batch_execute(sql).await;
        let read = format!(
            "SELECT string_agg(DISTINCT key->>'k', ' ' ORDER BY key->>'k') \
             FROM dbos.provenance_events WHERE kind = 'read' AND job = '{number}' AND old_row IS NULL"
        );
        eventually(&client, &read, |found| found == keys).await;
    }
    query(&client, "ALTER TABLE t SET (dbos.provenance = read_data)").await;
    query(&client, "SELECT 1 FROM t WHERE k = 10").await;
    let data = listing("old_row::text", "kind = 'read' AND old_row IS NOT NULL");
    eventually(&client, &data, |found| found == r#"{"k": 10, "v": "v10"}"#).await;
}

#[tokio::test]
async fn a_read_precedes_the_clients_next_write_in_another_partition() {
    let (_cluster, client) = started("reads", |_| {}).await;
    query(&client, "INSERT INTO t VALUES (1, 'a')").await;
    let mut expected = vec!["insert"];
    for key in (2..=20).step_by(2) {
        query(&client, "SELECT v FROM t WHERE k = 1").await;
        query(&client, &format!("INSERT INTO t VALUES ({key}, 'a')")).await;
        expected.extend(["read", "insert"]);
    }
    let count = "SELECT count(*) FROM dbos.provenance_events";
    eventually(&client, count, |found| found == "21").await;
    let order = query(&client, &listing("kind", "true")).await;
    assert_eq!(order, expected.join("; "));
}

#[tokio::test]
async fn a_role_sees_only_the_events_of_tables_that_it_may_read_whole() {
    let (cluster, admin) = started("write_data", |_| {}).await;
    query(&admin, "CREATE USER ann; INSERT INTO t VALUES (1, 'a')").await;
    let ann = connect_as(&cluster, 1, "ann").await;
    for (change, visible) in [
        ("GRANT INSERT ON t TO ann", "0"),
        ("GRANT SELECT ON t TO ann", "0"),
        ("UPDATE t SET v = 'b'", "1"),
        ("ALTER TABLE t ENABLE ROW LEVEL SECURITY", "0"),
    ] {
        query(&admin, change).await;
        for source in [
            "dbos.provenance_events",
            "dbos_provenance_feed(1, 0, 10)",
            "dbos_provenance_between('-infinity', 'infinity')",
        ] {
            let count = format!("SELECT count(*) FROM {source}");
            assert_eq!(query(&ann, &count).await, visible, "{change}: {source}");
        }
    }
    for sql in [
        "ALTER TABLE t RESET (dbos.provenance)",
        "SELECT dbos_provenance_ack('a', 0, 0)",
        "SELECT dbos_provenance_drop_consumer('a')",
    ] {
        assert_eq!(state(&ann, sql).await, "42501", "{sql}");
    }
    state(&admin, "DELETE FROM dbos.provenance_events").await;
    query(&admin, "ALTER TABLE t RESET (dbos.provenance)").await;
    let audited = "SELECT count(*) FROM dbos_audit WHERE detail LIKE '%RESET (dbos.provenance)' \
                   AND event = 'access_changed'";
    assert_eq!(query(&admin, audited).await, "1");
    assert_eq!(
        query(&admin, &listing("kind", "true")).await,
        "insert; update"
    );
}
