//! Accesses and lineage through the index of the journals.

use super::started;
use crate::cluster::{eventually, query};

/// The accesses of the subjects, which are the items of an SQL array.
fn accesses(subjects: &str) -> String {
    format!(
        "SELECT coalesce(string_agg(action || ' ' || object, '; ' ORDER BY at, object), '') \
         FROM dbos_provenance_accesses('-infinity', 'infinity', ARRAY[{subjects}])"
    )
}

#[tokio::test]
async fn the_index_finds_what_the_events_hold_as_the_journal_grows() {
    let (_cluster, client) = started("write_data", |_| {}).await;
    let row = r#"'row:public.t:{"k": 7}'"#;
    assert_eq!(query(&client, &accesses(row)).await, "");
    for round in 0..40 {
        let rows = format!("generate_series({}, {})", round * 500, round * 500 + 499);
        query(
            &client,
            &format!("INSERT INTO t SELECT g, repeat('x', 500) FROM {rows} g"),
        )
        .await;
    }
    query(&client, "DELETE FROM t WHERE k = 7").await;
    let expected = r#"write row:public.t:{"k": 7}; delete row:public.t:{"k": 7}"#;
    assert_eq!(query(&client, &accesses(row)).await, expected);
    query(&client, "BEGIN").await;
    assert_eq!(query(&client, &accesses(row)).await, expected);
    query(&client, "COMMIT").await;
    for subjects in [
        "NULL",
        "ARRAY['table:public.t']",
        "ARRAY['user:' || current_user]",
    ] {
        let count = format!(
            "SELECT count(*) FROM dbos_provenance_accesses('-infinity', 'infinity', {subjects})"
        );
        assert_eq!(query(&client, &count).await, "20001", "{subjects}");
    }
    // Another role uses the same index, and sees only the events of its tables.
    query(&client, "CREATE ROLE guest; SET ROLE guest").await;
    assert_eq!(query(&client, &accesses(row)).await, "");
    query(&client, "RESET ROLE; GRANT SELECT ON t TO guest").await;
    query(&client, "INSERT INTO t VALUES (7, 'again')").await;
    query(&client, "SET ROLE guest").await;
    let later = r#"write row:public.t:{"k": 7}"#;
    assert_eq!(query(&client, &accesses(row)).await, later);
}

#[tokio::test]
async fn a_lineage_follows_an_actors_reads_and_writes_among_its_other_events() {
    let (_cluster, client) = started("reads", |_| {}).await;
    let row = |k: u32| format!(r#"row:public.t:{{"k": {k}}}"#);
    for sql in [
        "SET dbos.job = 'source'",
        "INSERT INTO t VALUES (1, 'a')",
        "SET dbos.job = 'copy'",
        "INSERT INTO t SELECT g, repeat('x', 500) FROM generate_series(100, 599) g",
        "SELECT v FROM t WHERE k = 1",
        "INSERT INTO t VALUES (2, 'a')",
        "SELECT count(v) FROM t WHERE k >= 100",
    ] {
        query(&client, sql).await;
    }
    let upstream = [("copy write", 2), ("copy read", 1), ("source write", 1)];
    let downstream = [("copy read", 1), ("copy write", 2)];
    for (start, forwards, edges) in [(2, false, &upstream[..]), (1, true, &downstream)] {
        let trace = format!(
            "SELECT string_agg(concat_ws(' ', actor, action, object), '; ' ORDER BY depth) \
             FROM dbos_provenance_trace(ARRAY['{}'], '{{}}', {forwards}, '-infinity', \
                                        60000000, 60000000, 9)",
            row(start)
        );
        let edges = edges
            .iter()
            .map(|(edge, k)| format!("job:{edge} {}", row(*k)));
        let expected = Vec::from_iter(edges).join("; ");
        eventually(&client, &trace, |found| found == expected).await;
    }
}
