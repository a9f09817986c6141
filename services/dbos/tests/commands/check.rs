//! `dbos cluster check` on a cluster in use. The upgrade test has stored orphans, and the tests of
//! `kernel-sql` have damaged rows and entries.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use testkit::Home;
use testkit::sql::connect;

fn url(home: &Home, user: &str, database: &str) -> String {
    format!("postgres://{user}@127.0.0.1:{}/{database}", home.port())
}

/// The exit code, the problems and the totals.
fn check(home: &Home) -> (Option<i32>, Vec<Value>, Value) {
    let ended = home.output(&["cluster", "check", "--json"]);
    let lines = ended.stdout.lines().map(|line| line.parse().unwrap());
    let mut lines: Vec<Value> = lines.collect();
    let totals = lines.pop().unwrap_or_else(|| panic!("{ended:?}"));
    (ended.code, lines, totals)
}

/// Removes, adds and changes rows in all partitions, and creates and drops an index.
async fn write_until(stop: &AtomicBool, url: &str) {
    let client = connect(url).await;
    for round in (1..400).cycle() {
        let script = format!(
            "DELETE FROM parent WHERE id BETWEEN {round} AND {round} + 7;
             SELECT add_family({round}, {round} + 7);
             UPDATE parent SET code = code || 'x' WHERE id = {round} + 100"
        );
        client.batch_execute(&script).await.unwrap();
        let ddl = match round % 20 {
            3 => "CREATE INDEX passing ON child (code, parent)",
            6 => "DROP INDEX passing",
            _ => "",
        };
        client.batch_execute(ddl).await.unwrap();
        if round >= 7 && stop.load(Ordering::Relaxed) {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_reports_damage_in_any_database_and_nothing_else() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "2", "--durability", "memory"]);
    home.dbos(&["sql", "-c", "CREATE DATABASE shop"]);
    home.dbos(&["sql", "-c", "CREATE USER ann"]);
    let shop = url(&home, "dbos", "shop");
    let client = connect(&shop).await;
    client
        .batch_execute(include_str!("check.sql"))
        .await
        .unwrap();
    let fill = "SELECT add_family(1, 600); INSERT INTO link VALUES (NULL, NULL)";
    client.batch_execute(fill).await.unwrap();
    let totals = json!({"tables": 3, "rows": 1801, "index_entries": 3601, "problems": 0});
    assert_eq!(check(&home), (Some(0), Vec::new(), totals));

    let stop = AtomicBool::new(false);
    let runtime = tokio::runtime::Handle::current();
    let results: Vec<_> = std::thread::scope(|scope| {
        scope.spawn(|| runtime.block_on(write_until(&stop, &shop)));
        let results = (0..3).map(|_| home.output(&["cluster", "check"])).collect();
        stop.store(true, Ordering::Relaxed);
        results
    });
    for ended in results {
        assert_eq!(ended.code, Some(0), "{ended:?}");
    }

    let refused = home.output(&["cluster", "check", "--target", &url(&home, "ann", "dbos")]);
    assert!(refused.stderr.contains("42501"), "{refused:?}");

    // The index now has the wrong entry for one row.
    let damage = "CREATE OR REPLACE FUNCTION bucket(n int4) RETURNS int4 LANGUAGE sql IMMUTABLE
                  AS 'SELECT CASE n WHEN 555 THEN 0 ELSE n % 10 END'";
    client.batch_execute(damage).await.unwrap();
    let (code, problems, totals) = check(&home);
    assert_eq!((code, &totals["problems"]), (Some(1), &json!(2)));
    let missing = json!({
        "database": "shop", "schema": "public", "table": "parent", "kind": "missing_entry",
        "constraint": "parent_by_bucket", "detail": "The index has no entry for the row.",
        "row": {"id": "555", "code": "p555", "n": "555"},
    });
    assert_eq!(problems[0], missing);
    assert_eq!(problems[1]["kind"], "stray_entry");
    let text = home.output(&["cluster", "check"]);
    let line = "shop.public.parent: index parent_by_bucket: The index has no entry for the row. \
                Row (id, code, n)=(555, p555, 555).\n";
    assert!(text.stdout.starts_with(line), "{text:?}");
    assert!(text.stderr.contains("found 2 problems"), "{text:?}");

    client
        .batch_execute("DROP INDEX parent_by_bucket")
        .await
        .unwrap();
    assert_eq!(check(&home).0, Some(0));
}
