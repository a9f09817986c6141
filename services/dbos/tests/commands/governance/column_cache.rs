//! Purposes, captured reads and `dbos forget` hold for batch plans and the column cache.

use testkit::sql::{connect, eventually, query, state};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::DEFAULT;
use super::forget::files_with;
use crate::site::Site;

const COUNTS: &str = "SELECT count(*), count(place), count(paid) FROM visit";
/// They use personal columns in aggregates, groups, conditions, joins and a top-N.
const QUERIES: [&str; 6] = [
    COUNTS,
    "SELECT place, count(*), sum(paid) FROM visit GROUP BY 1 ORDER BY 1",
    "SELECT who, count(*) FROM visit WHERE place = 'FORGOTTEN' OR paid IS NULL GROUP BY 1 ORDER BY 1",
    "SELECT mail, max(place) FROM person p JOIN visit ON who = p.id GROUP BY 1 ORDER BY 1",
    "SELECT count(*) FROM person JOIN visit ON mail = 'mail-' || place",
    "SELECT id, place FROM visit ORDER BY paid DESC NULLS LAST, id LIMIT 100",
];
/// It reads no personal column, so it has a batch plan with any purpose.
const MINUTES: &str = "SELECT plan, sum(minutes) FROM person p JOIN visit ON who = p.id \
    GROUP BY 1 ORDER BY 1";
/// A transaction reads the tables that it has written row by row, past the cache.
const UNCACHED: &str = "BEGIN; SET LOCAL dbos.batches = off; SAVEPOINT s; \
    INSERT INTO person VALUES (-1); INSERT INTO visit VALUES (-1); ROLLBACK TO s";

fn started(nodes: u16) -> Site {
    let site = Site::new(&format!("--nodes {nodes} --partitions 2"));
    site.run("governance purpose ads");
    site.run("governance purpose billing");
    site.sql(DEFAULT, include_str!("visits.sql"));
    site
}

async fn session(site: &Site, node: u16) -> Client {
    let client = connect(&site.url(DEFAULT, node, "dbos", "dbos")).await;
    query(&client, "SET dbos.batches = on").await;
    client
}

/// The rows as `a,b;c,d`.
async fn result(client: &Client, sql: &str) -> String {
    let messages = client.simple_query(sql).await;
    let mut rows = Vec::new();
    for message in messages.unwrap_or_else(|error| panic!("{sql}: {error:?}")) {
        if let SimpleQueryMessage::Row(row) = message {
            let values = (0..row.len()).map(|at| row.get(at).unwrap_or("null"));
            rows.push(Vec::from_iter(values).join(","));
        }
    }
    rows.join(";")
}

/// The results of all queries. Each must be the same through the cache and past it.
async fn agreed_results(client: &Client) -> String {
    let mut all = String::new();
    for sql in QUERIES.into_iter().chain([MINUTES]) {
        let cached = result(client, sql).await;
        let plan = result(client, &format!("EXPLAIN ANALYZE {sql}")).await;
        // The scans that a row plan pushes down read the cache too.
        let is_pushed_down = sql != MINUTES && plan.contains("Pushed Down");
        assert!(
            is_pushed_down || plan.contains("Column Scan on visit"),
            "{sql}: {plan}"
        );
        query(client, UNCACHED).await;
        assert_eq!(cached, result(client, sql).await, "{sql}");
        query(client, "ROLLBACK").await;
        all += &cached;
    }
    all
}

#[tokio::test]
async fn a_warm_cache_obeys_each_change_of_the_purpose_and_of_the_opt_outs() {
    let site = started(1);
    site.run("governance opt-out 7 ads");
    let client = session(&site, 1).await;
    for (command, purpose, visible, shows_seven) in [
        (None, "''", 5000, true),
        (None, "billing", 5000, true),
        (None, "ads", 4950, false),
        (Some("opt-out 8 ads"), "ads", 4900, false),
        (None, "billing", 5000, true),
        (Some("opt-out 7 billing"), "billing", 4950, false),
        (Some("opt-in 7 ads"), "ads", 4950, true),
    ] {
        if let Some(command) = command {
            site.run(&format!("governance {command}"));
        }
        query(&client, &format!("SET dbos.purpose = {purpose}")).await;
        let (results, case) = (agreed_results(&client).await, (command, purpose));
        assert_eq!(results.contains("FORGOTTEN"), shows_seven, "{case:?}");
        let counts = format!("5000,{visible},{visible}");
        assert_eq!(result(&client, COUNTS).await, counts, "{case:?}");
    }
    query(&client, "SET dbos.purpose = unknown").await;
    for mode in ["on", "off"] {
        query(&client, &format!("SET dbos.batches = {mode}")).await;
        for sql in QUERIES {
            assert_eq!(state(&client, sql).await, "22023", "{mode}: {sql}");
        }
    }
}

#[tokio::test]
async fn reads_of_a_cached_table_are_captured_as_without_batch_plans() {
    let site = started(1);
    site.run("governance opt-out 7 ads");
    let (client, auditor) = (session(&site, 1).await, session(&site, 1).await);
    agreed_results(&client).await;
    query(&client, "ALTER TABLE visit SET (dbos.provenance = reads)").await;
    let sql = "SELECT count(place), max(mail) FROM visit JOIN person p ON who = p.id \
               WHERE minutes = 7";
    for purpose in ["", "billing", "ads"] {
        let mut outcomes = Vec::new();
        for mode in ["off", "on"] {
            let job = format!("{purpose}-{mode}");
            let settings = format!(
                "SET dbos.purpose = '{purpose}'; SET dbos.batches = {mode}; SET dbos.job = '{job}'"
            );
            query(&client, &settings).await;
            let rows = result(&client, sql).await;
            let reads = format!("dbos.provenance_events WHERE kind = 'read' AND job = '{job}'");
            // Events of reads arrive later. 84 rows meet the condition.
            let count = format!("SELECT count(*) FROM {reads}");
            eventually(&auditor, &count, |count| count == "84").await;
            let keys = format!("SELECT table_name, key FROM {reads} ORDER BY 2");
            outcomes.push((rows, result(&auditor, &keys).await));
        }
        assert_eq!(outcomes[0], outcomes[1], "{purpose}");
    }
}

#[tokio::test]
async fn forget_reaches_the_cache_of_every_node() {
    let site = started(3);
    site.run("up --no-dashboard");
    let copy = "CREATE MATERIALIZED VIEW places AS SELECT place FROM visit";
    site.sql_fails(DEFAULT, copy, "personal columns");
    let mut clients = Vec::new();
    for node in 1..=3 {
        let client = session(&site, node).await;
        query(&client, "ANALYZE person, visit").await;
        assert!(agreed_results(&client).await.contains("FORGOTTEN"));
        clients.push(client);
    }
    let now = "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::int8";
    let past = format!(
        "{COUNTS} AS OF SYSTEM TIME {}",
        query(&clients[0], now).await
    );

    assert_eq!(site.json("forget 7 --yes --timeout 5m")["rows"], 51);
    for (node, client) in (1..).zip(&clients) {
        assert_eq!(state(client, &past).await, "72000", "node {node}");
        let results = agreed_results(client).await;
        assert!(!results.contains("FORGOTTEN"), "node {node}");
        assert_eq!(result(client, COUNTS).await, "5000,4950,4950");
    }
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
}
