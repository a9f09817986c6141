//! The SQL console's routes, on the kernel and on PostgreSQL.

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::server::Foreground;
use super::{Dashboard, HOSTILE};

#[test]
fn the_console_works_on_the_kernel() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1", "--durability", "memory"]);
    let server = Foreground::start(&home, &[]);
    check_console(&server.dashboard);
    let unknown = json!({"sql": "SELECT 1", "database": "mistyped"});
    server
        .dashboard
        .post("console", unknown)
        .fails(422, "does not exist");
    for sql in [
        "SELECT dbos_provenance_ack('c', 0, 0)",
        "SELECT pg_terminate_backend(pg_backend_pid())",
        "BACKUP SNAPSHOT",
    ] {
        let response = server.dashboard.post("console", json!({"sql": sql}));
        response.fails(422, "Allow writes");
    }
    let values = r#"SELECT 1 AS id, NULL::int AS n, '' AS e, true AS b, 'a,"b' AS t, ' =1' AS f"#;
    let file = server.dashboard.post("console.csv", json!({"sql": values}));
    let expected = "id,n,e,b,t,f\n1,,\"\",t,\"a,\"\"b\",' =1\n";
    assert_eq!(file.body, format!("\u{feff}{expected}"));
    assert_eq!(home.dbos(&["sql", "--csv", "-c", values]), expected);
    // A panel of a service that is not installed reports its error with its SQL.
    let response = server.dashboard.post("panels/jobs/pools", json!({}));
    assert!(response.body.contains("FROM sched.pool"), "{response:?}");
    response.fails(422, "sched");
}

#[test]
fn the_console_works_on_postgresql_which_has_no_past_and_no_nodes() {
    let (home, postgres) = (Home::new(), testkit::postgres(&[]));
    let url = format!(
        "postgresql://postgres@127.0.0.1:{}/postgres",
        postgres.port()
    );
    let server = Foreground::start(&home, &["--target", &url]);
    let dashboard = &server.dashboard;
    check_console(dashboard);
    dashboard
        .post("console", json!({"sql": "TABLE t", "at": "-1s"}))
        .fails(422, "only DBOS");
    let kill =
        json!({"action": "node", "command": "kill", "node": 1, "seen": {"state": "running"}});
    dashboard.post("actions", kill).fails(422, "local cluster");
}

fn check_console(dashboard: &Dashboard) {
    let read = |sql: &str| dashboard.post("console", json!({"sql": sql}));
    let write = |sql: &str| dashboard.post("console", json!({"sql": sql, "write": true}));
    let script = "CREATE TABLE t (k int PRIMARY KEY, v text);
        INSERT INTO t SELECT n, '=' || n FROM generate_series(1, 450) n; SELECT count(*) FROM t";
    read("CREATE TABLE t (k int PRIMARY KEY)").fails(422, "Allow writes");
    assert_eq!(write(script).ok()["rows"], json!([["450"]]));
    for sql in [
        "DELETE FROM t",
        "WITH gone AS (DELETE FROM t RETURNING k) SELECT * FROM gone",
        "EXPLAIN ANALYZE DELETE FROM t",
        "DO $$ BEGIN DELETE FROM t; END $$",
    ] {
        read(sql).fails(422, "25006");
    }
    read("BEGIN READ WRITE; DELETE FROM t; COMMIT").fails(422, "42601");
    read("SET default_transaction_read_only = off").ok();
    read("DELETE FROM t").fails(422, "25006");
    write("BEGIN; DELETE FROM t").fails(422, "rolled back");
    read("CREATE DATABASE other").fails(422, "Allow writes");
    read("-- a\n/* b */ COPY t TO STDOUT").fails(422, "COPY");
    read("SELECT nothing FROM t").fails(422, "42703");
    read("SELECT nothing FROM t").fails(422, "\"position\":8");

    let typed =
        read("SELECT 9007199254740993, 1.50, NULL::text, 1 AS a, 2 AS a, ARRAY[1]; -- end").ok();
    assert_eq!(
        typed["rows"],
        json!([["9007199254740993", "1.50", null, "1", "2", "{1}"]])
    );
    assert_eq!(typed["columns"][4], json!({"name": "a", "type": "int4"}));
    let bound = json!({"sql": "SELECT $1::text, $2::int + 1", "params": [HOSTILE, "1"]});
    assert_eq!(
        dashboard.post("console", bound).ok()["rows"],
        json!([[HOSTILE, "2"]])
    );
    let plan = json!({"sql": "EXPLAIN SELECT * FROM t WHERE k = $1", "params": ["1"]});
    assert_eq!(
        dashboard.post("console", plan).ok()["columns"][0]["name"],
        "QUERY PLAN"
    );
    let update = json!({"sql": "UPDATE t SET v = $1 WHERE k < 3", "params": ["-1"], "write": true});
    assert_eq!(dashboard.post("console", update).ok()["affected"], 2);
    let script = write("SELECT count(*) FROM t; UPDATE t SET v = v WHERE k < 4").ok();
    assert_eq!(
        (&script["rows"], &script["script"][1]["result"]["affected"]),
        (&json!([["450"]]), &json!(3))
    );
    check_scripts(dashboard);
    check_that_values_have_the_text_of_psql(dashboard);
    check_that_an_aborted_request_is_cancelled(dashboard);
    check_pages_and_downloads(dashboard);
}

fn check_scripts(dashboard: &Dashboard) {
    let write = |sql: &str| dashboard.post("console", json!({"sql": sql, "write": true}));
    let undone = |script: &Value| {
        let steps = script.as_array().unwrap().iter();
        Vec::from_iter(steps.map(|step| step["is_rolled_back"] == true))
    };
    let trial = write("begin; delete from t; rollback;").ok();
    assert_eq!(trial["affected"], 0);
    assert_eq!(trial["script"][1]["result"]["affected"], 450);
    assert_eq!(undone(&trial["script"]), [true, true, false]);

    let failed = write("CREATE TABLE u (k int); COMMIT; INSERT INTO u VALUES (1); SELECT 1 / 0");
    let failed: Value = failed.body.parse().unwrap();
    assert_eq!(undone(&failed["error"]["script"]), [false, false, true]);

    let queries =
        write("SELECT k FROM t; INSERT INTO u VALUES (2); SELECT k, k * 2 AS twice FROM u").ok();
    assert_eq!(queries["script"][0]["result"]["more"], true);
    assert_eq!(
        queries["columns"][1],
        json!({"name": "twice", "type": "int4"})
    );
    assert_eq!(queries["csv"], "\u{feff}k,twice\n2,4\n");
    let whole = dashboard.post("console", json!({"sql": "TABLE t", "whole": true}));
    assert_eq!(whole.ok()["rows"].as_array().unwrap().len(), 450);
}

fn check_that_values_have_the_text_of_psql(dashboard: &Dashboard) {
    let sql = "SELECT '10.0.0.1'::inet, 'ab'::char(5), true, $1::date, $2::numeric, $3::text";
    let params = json!(["2030-01-31", "1.50", "a\\'b"]);
    for write in [false, true] {
        let result = dashboard.post(
            "console",
            json!({"sql": sql, "params": params, "write": write}),
        );
        let expected = json!([["10.0.0.1", "ab   ", "t", "2030-01-31", "1.50", "a\\'b"]]);
        assert_eq!(result.ok()["rows"], expected);
    }
}

fn check_that_an_aborted_request_is_cancelled(dashboard: &Dashboard) {
    let first_value =
        |sql: &str| dashboard.post("console", json!({"sql": sql})).ok()["rows"][0][0].clone();
    let sleepers =
        "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'DELETE%'";
    let body =
        json!({"sql": "DELETE FROM t WHERE k = 450 AND pg_sleep(20) IS NOT NULL", "write": true});
    let stream = dashboard.begin(
        "POST /api/console",
        &[&dashboard.authorization()],
        &body.to_string(),
    );
    wait_until("the statement to run", || first_value(sleepers) == "1");
    drop(stream);
    wait_until("the statement to end", || first_value(sleepers) == "0");
    assert_eq!(first_value("SELECT count(*) FROM t"), "450");
}

fn check_pages_and_downloads(dashboard: &Dashboard) {
    for sql in [
        "SELECT k FROM t ORDER BY k DESC;",
        "SELECT k FROM t ORDER BY k DESC; -- end",
    ] {
        let page = |offset: u32| {
            let page = dashboard
                .post("console", json!({"sql": sql, "offset": offset}))
                .ok();
            let rows: &Vec<Value> = page["rows"].as_array().unwrap();
            json!([rows[0][0], rows.len(), page["more"]])
        };
        assert_eq!(page(0), json!(["450", 200, true]));
        assert_eq!(page(250), json!(["200", 200, false]));
    }
    let download = |body: Value| dashboard.post("console.csv", body);
    let file =
        download(json!({"sql": "SELECT k AS \"@k\", v FROM t WHERE k IN (2, 450) ORDER BY 1"}));
    assert_eq!(file.body, "\u{feff}'@k,v\n2,-1\n450,'=450\n");
    download(json!({"sql": "SELECT generate_series(0, 100000)"})).fails(422, "100000 rows");
    download(json!({"sql": "DELETE FROM t", "write": true})).fails(400, "cannot write");
}
