//! Users' relations may have the names of the monitoring tables.

use super::single_node;
use crate::cluster::{query, state};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_users_relation_wins_over_a_monitoring_table() {
    let (_cluster, client) = single_node().await;
    let listed = "SELECT string_agg(table_type, ',') FROM information_schema.tables
        WHERE table_schema = 'dbos' AND table_name = 'events'";
    let starts = "SELECT count(*) FROM dbos.events WHERE kind = 'node_started'";
    let view = format!("CREATE VIEW starts AS {starts}");
    assert_eq!(state(&client, "DELETE FROM dbos.events").await, "42809");
    for (statement, expected) in [
        (listed, "VIEW"),
        ("SELECT 'dbos.events'::regclass", "dbos.events"),
        (view.as_str(), ""),
        ("SELECT * FROM starts", "1"),
        ("DROP VIEW starts", ""),
        // A program that looks before it creates finds the name free.
        ("CREATE SCHEMA IF NOT EXISTS dbos", ""),
        (listed, ""),
        ("SELECT to_regclass('dbos.events')", ""),
        ("DROP TABLE IF EXISTS dbos.events", ""),
        (starts, "1"),
        (
            "CREATE TABLE IF NOT EXISTS dbos.events (k int4 PRIMARY KEY)",
            "",
        ),
        ("INSERT INTO dbos.events VALUES (42)", ""),
        ("SELECT * FROM dbos.events", "42"),
        (listed, "BASE TABLE"),
        ("CREATE VIEW dbos.other AS SELECT 43", ""),
        ("ALTER VIEW dbos.other RENAME TO samples", ""),
        ("SELECT * FROM dbos.samples", "43"),
        ("CREATE TABLE public.procedures AS SELECT 44", ""),
        ("SET search_path = dbos, public", ""),
        ("SELECT * FROM procedures", "44"),
        ("DROP TABLE dbos.events", ""),
        (starts, "1"),
    ] {
        assert_eq!(query(&client, statement).await, expected, "{statement}");
    }
}
