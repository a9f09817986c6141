//! Every way into the past, as a role that has got its right later. Also the names that a role
//! must not learn.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::rollback::roll_back_tables;
use crate::users::connect_as;

/// One way in which the role `r#` comes to read the table `s#.t`. `#` is the route's number.
struct Route {
    /// Runs while the table has its secret.
    before: &'static str,
    /// Runs in the transaction that removes the secret.
    later: &'static str,
    /// Starts each of the role's connections.
    session: &'static str,
    /// What the role reads.
    source: &'static str,
}

const fn route(before: &'static str, later: &'static str) -> Route {
    Route {
        before,
        later,
        session: "",
        source: "s#.t",
    }
}

const GRANT: &str = "GRANT SELECT ON s#.t TO r#";
const GROUP: &str = "GRANT SELECT ON s#.t TO g#";
const CLOSED: &str = "GRANT SELECT ON s#.t TO r#; ALTER TABLE s#.t ENABLE ROW LEVEL SECURITY; \
    CREATE POLICY p ON s#.t USING (k = 2)";
/// `@helped` in a route. The function `admits` reaches its helper through a third one.
const HELPED: &str = "CREATE FUNCTION s#.helper(k int) RETURNS bool LANGUAGE sql AS 'SELECT k = 2'; \
    CREATE FUNCTION s#.middle(k int) RETURNS bool LANGUAGE plpgsql \
    AS 'BEGIN RETURN s#.helper(k); END'; \
    CREATE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT s#.middle(k)'";
const WIDER_HELPER: &str =
    "CREATE OR REPLACE FUNCTION s#.helper(k int) RETURNS bool LANGUAGE sql AS 'SELECT true'";

const ROUTES: &[Route] = &[
    route("", GRANT),
    route("", "GRANT SELECT (k, v) ON s#.t TO r#"),
    route(
        "GRANT SELECT (k) ON s#.t TO r#",
        "GRANT SELECT (v) ON s#.t TO r#",
    ),
    route("", "GRANT SELECT ON s#.t TO PUBLIC"),
    route("", "GRANT SELECT ON ALL TABLES IN SCHEMA s# TO r#"),
    route(
        GRANT,
        "REVOKE SELECT ON s#.t FROM r#; GRANT SELECT ON s#.t TO r#",
    ),
    route(GROUP, "GRANT g# TO r#"),
    route("GRANT g# TO r#", GROUP),
    route("", "GRANT pg_read_all_data TO r#"),
    route(
        "",
        "ALTER TABLE s#.t OWNER TO r#; GRANT SELECT ON s#.t TO PUBLIC",
    ),
    route("ALTER TABLE s#.t OWNER TO g#", "GRANT g# TO r#"),
    route(
        "GRANT SELECT ON s#.t TO PUBLIC; DROP ROLE r#",
        "CREATE USER r#",
    ),
    route(
        "GRANT SELECT ON s#.t TO g#; GRANT g# TO r#; ALTER ROLE r# NOINHERIT",
        "ALTER ROLE r# INHERIT",
    ),
    Route {
        session: "SET ROLE g#",
        ..route(GROUP, "ALTER ROLE r# NOINHERIT; GRANT g# TO r#")
    },
    route(
        "GRANT SELECT ON s#.t TO r#; REVOKE USAGE ON SCHEMA s# FROM PUBLIC",
        "GRANT USAGE ON SCHEMA s# TO r#",
    ),
    route(CLOSED, "ALTER TABLE s#.t DISABLE ROW LEVEL SECURITY"),
    route(CLOSED, "ALTER POLICY p ON s#.t USING (true)"),
    route(CLOSED, "CREATE POLICY q ON s#.t USING (true)"),
    route(CLOSED, "ALTER ROLE r# BYPASSRLS"),
    route(
        "GRANT SELECT ON s#.t TO r#; ALTER TABLE s#.t ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY p ON s#.t TO g# USING (true)",
        "GRANT g# TO r#",
    ),
    route(
        "GRANT SELECT ON s#.t TO r#; ALTER TABLE s#.t ENABLE ROW LEVEL SECURITY; GRANT g# TO r#; \
         CREATE POLICY p ON s#.t USING (true); \
         CREATE POLICY q ON s#.t AS RESTRICTIVE TO g# USING (k = 2)",
        "REVOKE g# FROM r#",
    ),
    route(
        "GRANT SELECT ON s#.t TO r#; ALTER TABLE s#.t ENABLE ROW LEVEL SECURITY; \
         CREATE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT k = 2'; \
         CREATE POLICY p ON s#.t USING (s#.admits(k))",
        "CREATE OR REPLACE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT true'",
    ),
    Route {
        source: "s#.v",
        ..route(
            "CREATE VIEW s#.v AS TABLE s#.t",
            "GRANT SELECT ON s#.v TO r#",
        )
    },
    Route {
        source: "s#.v",
        ..route(
            "CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE k = 2; GRANT SELECT ON s#.v TO r#",
            "CREATE OR REPLACE VIEW s#.v AS TABLE s#.t",
        )
    },
    Route {
        source: "s#.v",
        ..route(
            "ALTER DEFAULT PRIVILEGES IN SCHEMA s# GRANT SELECT ON TABLES TO r#",
            "CREATE VIEW s#.v AS TABLE s#.t",
        )
    },
    Route {
        source: "s#.v",
        ..route(
            "CREATE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT k = 2'; \
             CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE s#.admits(k); GRANT SELECT ON s#.v TO r#",
            "CREATE OR REPLACE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT true'",
        )
    },
    Route {
        source: "s#.f() f",
        ..route(
            "CREATE FUNCTION s#.f() RETURNS SETOF s#.t LANGUAGE sql AS 'TABLE s#.t'",
            "CREATE OR REPLACE FUNCTION s#.f() RETURNS SETOF s#.t SECURITY DEFINER LANGUAGE sql \
             AS 'TABLE s#.t'",
        )
    },
    Route {
        source: "s#.f() f",
        ..route(
            "CREATE FUNCTION s#.f() RETURNS SETOF s#.t SECURITY DEFINER LANGUAGE sql \
             AS 'TABLE s#.t'; REVOKE EXECUTE ON FUNCTION s#.f FROM PUBLIC",
            "GRANT EXECUTE ON FUNCTION s#.f TO r#",
        )
    },
    route(
        "GRANT SELECT ON s#.t TO r#; ALTER TABLE s#.t ENABLE ROW LEVEL SECURITY; @helped; \
         CREATE POLICY p ON s#.t USING (s#.admits(k))",
        WIDER_HELPER,
    ),
    Route {
        source: "s#.v",
        ..route(
            "@helped; CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE s#.admits(k); \
             GRANT SELECT ON s#.v TO r#",
            WIDER_HELPER,
        )
    },
    // A branch takes today's text of a granted view.
    Route {
        source: "s#.f() f",
        ..route(
            "CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE k = 2; GRANT SELECT ON s#.v TO g#; \
             CREATE FUNCTION s#.f() RETURNS TABLE (k int, v text) SECURITY DEFINER LANGUAGE sql \
             AS 'TABLE s#.v'",
            "CREATE OR REPLACE VIEW s#.v AS TABLE s#.t",
        )
    },
    // As a task's login, whose owner is younger than the secret.
    route(
        "GRANT SELECT ON s#.t TO PUBLIC; DROP ROLE r#, g#",
        "CREATE ROLE g#; SET LOCAL dbos_rights.undated = on; CREATE USER r# IN ROLE g#",
    ),
];

/// The roles of these routes had their right before, and keep it through the later change.
const EARLY: &[Route] = &[
    route(GRANT, "GRANT ALL ON s#.t TO r#, g#; GRANT g# TO r#"),
    route(GRANT, "ALTER TABLE s#.t OWNER TO r#"),
    // The owner of a helper loses nothing by replacing it.
    Route {
        source: "s#.v",
        ..route(
            "@helped; ALTER FUNCTION s#.helper OWNER TO r#; GRANT SELECT ON s#.t TO r#; \
             CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE s#.admits(2); GRANT SELECT ON s#.v TO r#",
            WIDER_HELPER,
        )
    },
    route("GRANT SELECT ON s#.t TO g#; GRANT g# TO r#", GRANT),
    route(
        "ALTER TABLE s#.t OWNER TO r#",
        "REVOKE ALL ON s#.t FROM r#; GRANT ALL ON s#.t TO r#",
    ),
    route(
        "",
        "SET LOCAL dbos_rights.undated = on; GRANT SELECT ON s#.t TO r#",
    ),
];

const TABLE: &str = "CREATE USER r#; CREATE ROLE g#; CREATE SCHEMA s#; \
    GRANT USAGE ON SCHEMA s# TO PUBLIC; \
    CREATE TABLE s#.t (k int PRIMARY KEY, v text) WITH (dbos.provenance = 'write_data')";
const ROWS: &str = "INSERT INTO s#.t VALUES (1, 'secret'), (2, 'open')";
const SCRUB: &str = "UPDATE s#.t SET v = 'clean' WHERE k = 1";

/// Each way is the database that it connects to, and statements of which the last one reads.
const WAYS: &[(&str, &[&str])] = &[
    (
        "dbos",
        &["SELECT max(v) FROM @source AS OF SYSTEM TIME @stamp"],
    ),
    (
        "dbos",
        &["SELECT max(v) FROM @source AS OF SYSTEM TIME 'nightly'"],
    ),
    (
        "dbos",
        &["SELECT v FROM @source AS OF SYSTEM TIME @stamp WHERE k = 1"],
    ),
    (
        "dbos",
        &["SELECT v FROM @source AS OF SYSTEM TIME 'nightly' WHERE k = 1"],
    ),
    (
        "dbos",
        &["SET dbos.as_of = 'nightly'", "SELECT max(v) FROM @source"],
    ),
    (
        "dbos",
        &[
            "SET dbos.as_of = '@stamp'",
            "BEGIN",
            "SELECT max(v) FROM @source",
        ],
    ),
    // This branch shares its plans with the older ones.
    ("dbos@new#", &["SELECT max(v) FROM @source"]),
    ("dbos@nightly#", &["SELECT max(v) FROM @source"]),
    (
        "dbos",
        &["SELECT max(old_row::text) FROM dbos_branch_diff('nightly#', 's#.t'::regclass::oid)"],
    ),
    (
        "dbos",
        &["SELECT max(base_row::text) FROM dbos_branch_conflicts('nightly#')"],
    ),
    (
        "dbos",
        &[
            "SELECT string_agg(old_row::text, '') FROM dbos.provenance_events \
                WHERE table_name = 's#.t'",
        ],
    ),
    (
        "dbos",
        &[
            "SELECT string_agg(new_row::text, '') FROM generate_series(0, 1) p, \
                dbos_provenance_feed(p, NULL, 1000) WHERE table_name = 's#.t'",
        ],
    ),
    (
        "dbos",
        &["SELECT string_agg(old_row::text, '') \
                FROM dbos_provenance_classified('-infinity', 'infinity', '{table:s#.t}')"],
    ),
];

async fn connect(cluster: &Cluster, user: &str, database: &str) -> Client {
    let port = cluster.address(1).port();
    testkit::sql::connect(&format!(
        "host=127.0.0.1 port={port} user={user} dbname={database}"
    ))
    .await
}

/// The first value of the last statement, or the SQLSTATE of the one that fails.
async fn outcome(client: &Client, statements: &[String]) -> String {
    let mut last = String::new();
    for sql in statements {
        match client.simple_query(sql).await {
            Ok(messages) => last = testkit::sql::first(&messages),
            Err(error) => return error.code().unwrap().code().to_owned(),
        }
    }
    last
}

async fn started() -> (Cluster, Client) {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    (cluster, admin)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_way_into_the_past_is_open_to_a_role_that_has_got_its_right_later() {
    let (cluster, admin) = started().await;
    let routes = || ROUTES.iter().chain(EARLY).enumerate();
    let run = async |number: usize, sql: &str| {
        query(&admin, &sql.replace('#', &number.to_string())).await;
    };
    for (number, route) in routes() {
        let before = route.before.replace("@helped", HELPED);
        run(number, &format!("{TABLE}; {before}")).await;
        run(number, ROWS).await;
    }
    let created = admin
        .query_one("SNAPSHOT CREATE $1, $2", &[&"nightly", &None::<i64>])
        .await;
    created.unwrap();
    let then = stamp(&admin).await;
    let mut wrong = Vec::new();
    for (number, route) in routes() {
        run(number, &format!("{SCRUB}; {}", route.later)).await;
        for (name, options) in [("nightly#", r#", "snapshot": "nightly""#), ("new#", "")] {
            let options = format!(r##"{{"owner": "r#"{options}}}"##);
            run(
                number,
                &format!("SELECT dbos_create_branch('{name}', '{options}')"),
            )
            .await;
        }
        let own = |text: &str| {
            let text = text
                .replace("@source", route.source)
                .replace("@stamp", &then);
            text.replace('#', &number.to_string())
        };
        let in_branch = connect(&cluster, "dbos", &own("dbos@nightly#")).await;
        query(&in_branch, &own("UPDATE s#.t SET v = v || '!' WHERE k = 1")).await;
        let user = own("r#");
        let present = [route.session, "SELECT v FROM @source WHERE k = 1"].map(own);
        let client = connect(&cluster, &user, "dbos").await;
        assert_eq!(outcome(&client, &present).await, "clean", "route {number}");
        for (database, statements) in WAYS {
            let client = connect(&cluster, &user, &own(database)).await;
            let all = Vec::from_iter(
                [&route.session]
                    .into_iter()
                    .chain(*statements)
                    .map(|sql| own(sql)),
            );
            let got = outcome(&client, &all).await;
            let is_right = if *database == "dbos@new#" {
                got == "open"
            } else if number >= ROUTES.len() {
                got.contains("secret")
            } else {
                // The base of a branch lacks a view that was created later.
                ["42501", "42P01", "", "open"].contains(&got.as_str())
            };
            if !is_right {
                wrong.push(format!("route {number}, {database}, {all:?}: {got}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_right_opens_the_time_after_its_start() {
    let (cluster, admin) = started().await;
    let table = "CREATE USER bob; \
        CREATE TABLE t (k int PRIMARY KEY, v text) WITH (dbos.provenance = 'write_data'); \
        INSERT INTO t VALUES (1, 'a'), (2, 'b')";
    query(&admin, table).await;
    let before = stamp(&admin).await;
    query(&admin, "GRANT SELECT ON t TO bob").await;
    query(&admin, "UPDATE t SET v = 'c' WHERE k = 1").await;
    let after = stamp(&admin).await;
    let bob = connect_as(&cluster, 1, "bob").await;
    let read =
        |time: &str| format!("SELECT string_agg(v, '' ORDER BY k) FROM t AS OF SYSTEM TIME {time}");
    let refused = bob.simple_query(&read(&before)).await.unwrap_err();
    let hint = refused.as_db_error().unwrap().hint().unwrap();
    assert!(hint.contains("read a later time"), "{hint}");
    assert_eq!(query(&bob, &read(&after)).await, "cb");
    let events = "SELECT string_agg(kind, ' ') FROM dbos.provenance_events";
    assert_eq!(query(&bob, events).await, "update");

    // A later policy narrows the past, and a later name closes nothing.
    let narrowed = "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (v = 'b')";
    query(&admin, narrowed).await;
    assert_eq!(query(&bob, &read(&after)).await, "b");
    query(
        &admin,
        "ALTER TABLE t RENAME k TO id; ALTER TABLE t RENAME id TO k",
    )
    .await;
    assert_eq!(query(&bob, &read(&after)).await, "b");

    // A rollback of the definition keeps the start.
    roll_back_tables(&cluster, 1, &after, &["t"]).await;
    assert_eq!(state(&bob, &read(&before)).await, "42501");

    // The archive knows its readers by name, so a name counts only from the rename on.
    let now = query(&admin, "SELECT now()").await;
    let is_new = format!("SELECT bool_and(since > '{now}') FROM dbos_roles_held()");
    assert_eq!(query(&bob, &is_new).await, "f");
    query(&admin, "ALTER ROLE bob RENAME TO cy").await;
    let cy = connect_as(&cluster, 1, "cy").await;
    assert_eq!(query(&cy, &is_new).await, "t");
    assert_eq!(query(&cy, &read(&after)).await, "b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn privileges_on_columns_hold_in_the_past_in_branches_and_after_a_rollback() {
    let (cluster, admin) = started().await;
    let table = "CREATE USER bob; \
        CREATE TABLE t (k int PRIMARY KEY, v text, s text CHECK (s <> v)) \
        WITH (dbos.provenance = 'write_data'); \
        CREATE VIEW w AS TABLE t; GRANT SELECT (k, v), UPDATE (v) ON t, w TO bob";
    query(&admin, table).await;
    query(&admin, "INSERT INTO t VALUES (1, 'a', 'secret')").await;
    let then = stamp(&admin).await;
    query(
        &admin,
        r#"SELECT dbos_create_branch('b', '{"owner": "bob"}')"#,
    )
    .await;
    let bob = connect(&cluster, "bob", "dbos").await;
    let in_branch = connect(&cluster, "bob", "dbos@b").await;
    let tried = async |client: &Client, sql: &str| {
        outcome(
            client,
            &[sql.replace("@then", &format!("AS OF SYSTEM TIME {then}"))],
        )
        .await
    };
    for (client, sql, expected) in [
        (&bob, "SELECT v FROM t @then WHERE k = 1", "a"),
        (&bob, "SELECT max(v) FROM w @then", "a"),
        (&bob, "SELECT s FROM t @then WHERE k = 1", "42501"),
        (&bob, "SELECT s FROM w @then", "42501"),
        (&bob, "SELECT count(*) FROM dbos.provenance_events", "0"),
        (&bob, r#"SELECT s FROM t AS "*copy target*""#, "42501"),
        (&in_branch, "SELECT s FROM t", "42501"),
        (&in_branch, "SELECT s FROM w", "42501"),
        (&in_branch, "UPDATE t SET s = 'x'", "42501"),
        (&in_branch, "UPDATE t SET v = 'b' RETURNING v", "b"),
        (
            &bob,
            "SELECT count(*) FROM dbos_branch_diff('b', 't'::regclass::oid)",
            "42501",
        ),
        (&bob, "SELECT dbos_merge_branch('b')", "42501"),
    ] {
        assert_eq!(tried(client, sql).await, expected, "{sql}");
    }
    let violated = bob.simple_query("UPDATE t SET v = 'secret'").await;
    let violated = violated.unwrap_err();
    let violated = violated.as_db_error().unwrap();
    assert_eq!(violated.code().code(), "23514");
    assert_eq!(violated.detail(), None);

    // A REVOKE reaches the past, the branch and a cached plan. A GRANT in a branch waits for its merge.
    let prepared = bob.prepare("SELECT k FROM t").await.unwrap();
    assert_eq!(bob.query(&prepared, &[]).await.unwrap().len(), 1);
    query(&admin, "SELECT dbos_merge_branch('b')").await;
    assert_eq!(query(&bob, "SELECT v FROM t").await, "b");
    query(
        &admin,
        r#"SELECT dbos_create_branch('c', '{"owner": "bob"}')"#,
    )
    .await;
    query(&admin, "REVOKE SELECT (k) ON t, w FROM bob").await;
    let refused = bob.query(&prepared, &[]).await.unwrap_err();
    assert_eq!(refused.code().unwrap().code(), "42501");
    let in_branch = connect(&cluster, "bob", "dbos@c").await;
    assert_eq!(tried(&in_branch, "SELECT k FROM t").await, "42501");
    assert_eq!(tried(&in_branch, "SELECT k FROM w").await, "42501");
    assert_eq!(tried(&in_branch, "SELECT v FROM t").await, "b");
    assert_eq!(tried(&bob, "SELECT k FROM t @then").await, "42501");
    query(&admin, "SELECT dbos_create_branch('d', '{}')").await;
    let granting = connect(&cluster, "dbos", "dbos@d").await;
    query(&granting, "GRANT SELECT (s) ON t TO bob").await;
    assert_eq!(tried(&bob, "SELECT s FROM t").await, "42501");
    query(&admin, "SELECT dbos_merge_branch('d')").await;
    assert_eq!(tried(&bob, "SELECT s FROM t").await, "secret");
    assert_eq!(tried(&bob, "SELECT s FROM t @then").await, "42501");

    // A rollback undoes the later GRANT, and keeps the later REVOKE.
    query(&admin, "SELECT dbos_drop_branch('c')").await;
    roll_back_tables(&cluster, 1, &then, &["t"]).await;
    let lists = "SELECT string_agg(attname || attacl::text, ' ') FROM pg_attribute \
        WHERE attrelid = 't'::regclass";
    assert_eq!(query(&admin, lists).await, "v{bob=rw/dbos}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_later_name_or_helper_does_not_open_the_past() {
    const REPORT: &str = "CREATE TABLE s#.published (k int PRIMARY KEY, v text); \
        CREATE FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT k = 2'; \
        CREATE FUNCTION s#.report() RETURNS SETOF text SECURITY DEFINER LANGUAGE plpgsql \
        AS 'BEGIN RETURN QUERY SELECT v FROM s#.published; END'; \
        CREATE FUNCTION s#.filtered() RETURNS SETOF text SECURITY DEFINER LANGUAGE plpgsql \
        AS 'BEGIN RETURN QUERY SELECT v FROM s#.t WHERE s#.admits(k); END'";
    const ADMIT: &str = "FUNCTION s#.admits(k int) RETURNS bool LANGUAGE sql AS 'SELECT true'";
    // What runs before the secret is removed, what runs after it, and what the role reads.
    let cases = [
        (
            "GRANT SELECT ON s#.t TO PUBLIC; REVOKE USAGE ON SCHEMA s# FROM PUBLIC",
            "ALTER TABLE s#.t SET SCHEMA public",
            "public.t",
        ),
        (
            REPORT,
            "ALTER TABLE s#.published RENAME TO old; ALTER TABLE s#.t RENAME TO published",
            "s#.report() v",
        ),
        (
            REPORT,
            "DROP TABLE s#.published; CREATE VIEW s#.published AS TABLE s#.t",
            "s#.report() v",
        ),
        (REPORT, "CREATE OR REPLACE @admit", "s#.filtered() v"),
        (
            "@helped; CREATE VIEW s#.v AS SELECT * FROM s#.t WHERE s#.admits(k); \
             GRANT SELECT ON s#.v TO r#",
            "ALTER FUNCTION s#.helper RENAME TO old; \
             CREATE FUNCTION s#.helper(k int) RETURNS bool LANGUAGE sql AS 'SELECT true'",
            "s#.v",
        ),
        (
            REPORT,
            "DROP FUNCTION s#.admits; CREATE @admit",
            "s#.filtered() v",
        ),
    ];
    let (cluster, admin) = started().await;
    for (number, (before, later, source)) in cases.into_iter().enumerate() {
        let own = |text: &str| {
            text.replace("@admit", ADMIT)
                .replace("@helped", HELPED)
                .replace('#', &number.to_string())
        };
        query(&admin, &own(&format!("{TABLE}; {before}"))).await;
        query(&admin, &own(ROWS)).await;
        let early = stamp(&admin).await;
        query(&admin, &own(&format!("{SCRUB}; {later}"))).await;
        let late = stamp(&admin).await;
        // Each time is read under a later schema.
        query(&admin, &own("CREATE TABLE s#.other (k int PRIMARY KEY)")).await;
        let client = connect(&cluster, &own("r#"), "dbos").await;
        let read = own(&format!("SELECT min(v) FROM {source}"));
        for (time, expected) in [(&early, "42501"), (&late, "clean")] {
            let clause = [format!("{read} AS OF SYSTEM TIME {time}")];
            assert_eq!(outcome(&client, &clause).await, expected, "{later}");
            let setting = [format!("SET dbos.as_of = '{time}'"), read.clone()];
            assert_eq!(outcome(&client, &setting).await, expected, "{later}");
            query(&client, "RESET dbos.as_of").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_closed_database_shows_no_names_and_no_earlier_rows() {
    let (cluster, admin) = started().await;
    let roles = "CREATE USER ann CONNECTION LIMIT 9; CREATE USER bob; \
        CREATE USER watcher IN ROLE pg_monitor";
    query(&admin, roles).await;
    query(&admin, "CREATE DATABASE shop OWNER ann").await;
    query(&admin, "REVOKE CONNECT ON DATABASE shop FROM PUBLIC").await;
    let ann = connect(&cluster, "ann", "shop").await;
    let objects = "CREATE TABLE hidden AS SELECT 1 AS k; GRANT SELECT ON hidden TO PUBLIC; \
        CREATE FUNCTION hidden() RETURNS int LANGUAGE sql AS 'SELECT k FROM hidden'";
    query(&ann, objects).await;
    query(&ann, "SELECT hidden()").await;
    query(&ann, "SELECT dbos_create_branch('hidden')").await;
    let bob = connect_as(&cluster, 1, "bob").await;
    let watcher = connect_as(&cluster, 1, "watcher").await;
    for (relation, word) in [
        ("table_sizes", "hidden"),
        ("procedures", "hidden"),
        ("procedure_latencies", "hidden"),
        ("branches", "hidden"),
        ("quotas", "ann"),
        ("events", "hidden"),
    ] {
        let sql = format!("SELECT count(*) > 0 FROM dbos.{relation} r WHERE r::text ~ '{word}'");
        eventually(&watcher, &sql, |found| found == "t").await;
        assert_eq!(query(&bob, &sql).await, "f", "{relation}");
        if relation != "events" {
            assert_eq!(query(&ann, &sql).await, "t", "{relation}");
        }
    }
    query(&bob, "SELECT dbos_create_branch('own')").await;
    let oid = query(&ann, "SELECT 'hidden'::regclass::oid").await;
    for call in [
        format!("* FROM dbos_branch_diff('own', {oid})"),
        format!("dbos_heartbeat({oid}, 1, 1)"),
        format!("pg_get_viewdef({oid})"),
        format!("CAST({oid} AS regclass)"),
    ] {
        let answer = match bob.simple_query(&format!("SELECT {call}")).await {
            Ok(messages) => testkit::sql::first(&messages),
            Err(error) => format!("{error:?}"),
        };
        assert!(!answer.contains("hidden"), "{call}: {answer}");
    }
    let past = format!(
        "SELECT k FROM hidden AS OF SYSTEM TIME {}",
        stamp(&admin).await
    );
    query(&ann, "GRANT CONNECT ON DATABASE shop TO bob").await;
    let bob = connect(&cluster, "bob", "shop").await;
    assert_eq!(query(&bob, "TABLE hidden").await, "1");
    assert_eq!(state(&bob, &past).await, "42501");
    assert_eq!(query(&ann, &past).await, "1");
}
