//! `dbos provenance alert`, and its evaluation by the workers.

use serde_json::{Value, json};
use testkit::{Home, wait_until};

fn run(home: &Home, line: &str) -> String {
    home.dbos(&line.split(' ').collect::<Vec<_>>())
}

fn sql(home: &Home, sql: &str) -> String {
    home.dbos(&["sql", "--csv", "-c", sql])
}

fn alert(home: &Home, name: &str) -> Value {
    let listed = run(home, "provenance alert list --json");
    let mut alerts = listed.lines().map(|line| line.parse::<Value>().unwrap());
    alerts.find(|alert| alert["name"] == name).unwrap()
}

#[test]
fn a_burst_fires_once_and_a_broken_rule_stops_no_other() {
    let home = Home::new();
    run(
        &home,
        "cluster up --nodes 1 --partitions 2 --durability memory",
    );
    run(&home, "install");
    sql(
        &home,
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100);
         ALTER TABLE mq.publication SET (dbos.provenance = 'reads');
         ALTER TABLE mq.message SET (dbos.provenance = 'reads')",
    );
    sql(&home, "ALTER TABLE t SET (dbos.provenance = 'write_data')");
    let add = |name, query| home.output(&["provenance", "alert", "add", name, "--query", query]);
    let all = "SELECT at, table_name AS subject, 1 AS amount FROM events";
    let broken = "SELECT at, 'x' AS subject, 1 / ((old_row->>'id')::int - 1) AS amount FROM events";
    assert_eq!(
        (add("all", all).code, add("broken", broken).code),
        (Some(0), Some(0))
    );
    assert!(
        add("bad", "SELECT at FROM events")
            .stderr
            .contains("subject")
    );
    assert!(add("bad name", all).stderr.contains("ASCII letters"));
    run(
        &home,
        "provenance alert add mass-delete --threshold 10 --window 1h",
    );
    let step = |statement| {
        sql(&home, statement);
        run(&home, "provenance alert run --json")
            .parse::<Value>()
            .unwrap()
    };
    assert_eq!(
        step("DELETE FROM t WHERE id <= 6"),
        json!({"events": 6, "fired": 1})
    );
    assert_eq!(alert(&home, "broken")["error"], "division by zero");
    run(&home, "provenance alert remove broken");
    assert_eq!(step("DELETE FROM t WHERE id <= 12")["fired"], 1);
    let printed = run(
        &home,
        "provenance alert follow mass-delete --from-start --limit 1",
    );
    let fired: Value = printed[printed.find('{').unwrap()..].parse().unwrap();
    assert_eq!(
        (&fired["subject"], &fired["amount"]),
        (&json!("dbos"), &json!(12))
    );
    assert_eq!(step("DELETE FROM t")["fired"], 0);
    assert_eq!(step("SELECT 1")["fired"], 0);
    assert_eq!(alert(&home, "all")["fired"], 1);

    let each =
        "SELECT at, key::text AS subject, 1 AS amount FROM events WHERE table_name = 'public.t'";
    assert_eq!(add("each", each).code, Some(0));
    step("INSERT INTO t SELECT generate_series(1, 1200)");
    assert_eq!(alert(&home, "each")["fired"], 1200);
    let published = "SELECT count(*) FROM mq.publication WHERE topic = 'alerts.each'";
    assert_eq!(sql(&home, published), "count\n1200\n");

    // The first row of the audit table commits after the rules have seen the second.
    let audited = "SELECT at, id AS subject, 1 AS amount FROM audit";
    assert_eq!(add("audited", audited).code, Some(0));
    let url = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let slow = runtime.block_on(testkit::sql::connect(&url));
    let in_slow = |sql| runtime.block_on(slow.batch_execute(sql)).unwrap();
    in_slow("BEGIN; DROP TABLE t");
    run(&home, "snapshot create s");
    step("SELECT 1");
    assert_eq!(alert(&home, "audited")["fired"], 1);
    in_slow("COMMIT");
    step("SELECT 1");
    assert_eq!(alert(&home, "audited")["fired"], 2);
}

#[test]
fn the_workers_of_a_secure_cluster_publish_the_default_alerts() {
    let home = Home::new();
    run(
        &home,
        "up --secure --nodes 1 --partitions 2 --durability memory --no-dashboard",
    );
    run(&home, "provenance alert add mass-read --threshold 500");
    run(&home, "provenance alert add refused-logins --threshold 3");
    run(&home, "run -- true");
    assert_eq!(run(&home, "topic list --json"), "");
    sql(
        &home,
        "CREATE TABLE t (id int PRIMARY KEY) WITH (dbos.provenance = 'reads')",
    );
    sql(&home, "INSERT INTO t SELECT generate_series(1, 1000)");
    sql(&home, "SELECT id FROM t");
    sql(&home, "DELETE FROM t");
    let url = format!(
        "postgres://nobody:wrong@127.0.0.1:{}/dbos?sslmode=require",
        home.port()
    );
    for _ in 0..3 {
        assert_eq!(
            home.output(&["sql", "--target", &url, "-c", "SELECT 1"])
                .code,
            Some(1)
        );
    }
    for name in ["mass-delete", "mass-read", "refused-logins"] {
        wait_until(name, || {
            let alert = alert(&home, name);
            assert_eq!(alert["error"], Value::Null);
            alert["fired"] == 1
        });
    }
    assert_eq!(run(&home, "topic list --json").lines().count(), 3);
}
