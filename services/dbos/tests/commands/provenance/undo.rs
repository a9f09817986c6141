//! `dbos provenance undo`.

use std::process::Command;

use serde_json::Value;
use testkit::{Ended, Home};

/// A cluster without authentication, where every user is a superuser.
struct Database(Home, Since);

/// The time after the set-up, as `--since` takes it.
type Since = String;

impl Database {
    fn new(schema: &str, captured: &str) -> Self {
        let mut database = Self(Home::new(), Since::new());
        let up = "cluster up --nodes 1 --partitions 2 --durability memory";
        database.0.dbos(&up.split(' ').collect::<Vec<_>>());
        database.sql("dbos", schema);
        for table in captured.split(' ') {
            let enable = format!("ALTER TABLE {table} SET (dbos.provenance = 'reads')");
            database.sql("dbos", &enable);
        }
        let now = database.sql("dbos", "SELECT replace(clock_timestamp()::text, ' ', 'T')");
        database.1 = now.lines().last().unwrap().into();
        database
    }

    /// `user` may be followed by a slash and a job's id.
    #[track_caller]
    fn sql(&self, user: &str, sql: &str) -> String {
        let (user, job) = user.split_once('/').unwrap_or((user, ""));
        let mut url = format!("postgres://{user}@127.0.0.1:{}/dbos", self.0.port());
        if !job.is_empty() {
            url += &format!("?options=-c%20dbos.job%3D0/{job}");
        }
        self.0.dbos(&["sql", "--csv", "--target", &url, "-c", sql])
    }

    fn dump(&self, tables: &str) -> String {
        let rows = |table| format!("SELECT t::text FROM {table} t ORDER BY 1;");
        self.sql("mallory", &tables.split(' ').map(rows).collect::<String>())
    }

    fn run(&self, flags: &str) -> Ended {
        let line = format!("provenance undo --since {} {flags}", self.1);
        self.0.output(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn undo(&self, flags: &str) -> Value {
        let ended = self.run(&format!("{flags} --json"));
        assert_eq!(ended.code, Some(0), "{flags}: {ended:#?}");
        ended.stdout.parse().unwrap()
    }

    #[track_caller]
    fn refuses(&self, flags: &str, cause: &str) {
        let ended = self.run(flags);
        assert_ne!(ended.code, Some(0), "{flags}: {ended:#?}");
        assert!(ended.stderr.contains(cause), "{flags}: {ended:#?}");
    }
}

#[test]
fn undo_restores_all_types_constraints_and_many_rows_once() {
    let tables = r#""Odd_""t" parent child node seat log line total big"#;
    let db = Database::new(include_str!("undo_schema.sql"), tables);
    let before = db.dump(tables);
    db.sql("mallory", include_str!("undo_damage.sql"));
    db.sql("mallory", "UPDATE parent SET name = 'twice' WHERE id = 2");
    let damaged = db.dump(tables);
    db.refuses("--user mallory", "pass --yes");
    let planned = db.undo("--user mallory --dry-run");
    assert_eq!(planned["conflicts"], 0, "{planned}");
    assert!(db.dump(tables) == damaged);
    let done = db.undo("--user mallory --yes");
    assert_eq!(done["reverts"], planned["reverts"]);
    let after = db.dump(tables);
    let differing = after.lines().zip(before.lines()).find(|(a, b)| a != b);
    assert_eq!((differing, after.len()), (None, before.len()));
    let again = db.undo("--user mallory --yes");
    assert_eq!(
        (&again["reverts"], &again["conflicts"]),
        (&0.into(), &0.into())
    );
}

#[test]
fn undo_shows_dependents_and_stops_at_conflicts_and_cascades() {
    let db = Database::new(
        "CREATE TABLE a (id int PRIMARY KEY, v int, note text);
         CREATE TABLE b (id int PRIMARY KEY, a int REFERENCES a ON DELETE CASCADE);
         INSERT INTO a SELECT n, 0, '' FROM generate_series(1, 3) n",
        "a b",
    );
    let rows = || {
        db.sql(
            "app/7",
            "SELECT string_agg(id || ':' || v || note, ' ' ORDER BY id) AS a FROM a",
        )
    };
    db.sql(
        "app/7",
        "UPDATE a SET v = 9; INSERT INTO a VALUES (4, 9, '')",
    );
    db.sql("app/8", "SELECT v FROM a WHERE id = 4");
    db.sql("app/8", "INSERT INTO b VALUES (1, 4)");
    db.sql("bob", "UPDATE a SET note = 'bob' WHERE id = 1");
    db.sql("dbos", "ALTER TABLE a RESET (dbos.provenance)");
    db.sql("bob", "UPDATE a SET v = 5 WHERE id = 2");
    testkit::wait_until("the reader is shown with what it wrote", || {
        let report = db.undo("--job 7 --dry-run --on-conflict skip");
        let has = |actor: &str, did: &str, table: &str| {
            let mut all = report["dependents"].as_array().unwrap().iter();
            all.any(|one| one["actor"] == actor && one["did"] == did && one["table"] == table)
        };
        assert!(has("user bob", "overwrote", "public.a"), "{report}");
        has("user app, job 0/8", "then wrote", "public.b")
    });
    db.refuses("--job 7 --yes", "2 of the rows have changed again");
    db.refuses(
        "--job 7 --yes --on-conflict overwrite",
        "other rows of public.b",
    );
    assert_eq!(rows(), "a\n1:9bob 2:5 3:9 4:9\n");
    assert_eq!(db.undo("--job 7 --yes --on-conflict skip")["conflicts"], 3);
    assert_eq!(rows(), "a\n1:9bob 2:5 3:0 4:9\n");
    db.sql("bob", "DELETE FROM b");
    db.undo("--job 0/7 --yes --on-conflict overwrite");
    assert_eq!(rows(), "a\n1:0bob 2:0 3:0\n");
}

#[test]
fn undo_follows_schema_changes_and_refuses_what_it_cannot_restore() {
    let tables = "changed keys omitted truncated gone";
    let create = |table| {
        format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, v text, w int); INSERT INTO {table} VALUES (1, 'v', 2);"
        )
    };
    let db = Database::new(&tables.split(' ').map(create).collect::<String>(), tables);
    db.0.dbos(&["msg", "install"]);
    db.sql(
        "dbos",
        "ALTER TABLE keys SET (dbos.provenance = 'writes'); ALTER TABLE omitted SET (dbos.provenance_omit = 'w');
         ALTER TABLE message SET (dbos.provenance = 'write_data')",
    );
    db.sql(
        "mallory",
        "DELETE FROM changed; DELETE FROM keys; UPDATE omitted SET w = 3; DELETE FROM gone",
    );
    db.sql("mallory", "TRUNCATE truncated");
    db.sql("mallory", "SELECT msg_send(1, 2, 'hello')");
    db.sql(
        "dbos",
        "DROP TABLE gone; ALTER TABLE changed RENAME v TO name; ALTER TABLE changed DROP w;
         ALTER TABLE changed ADD added int DEFAULT 7; ALTER TABLE changed RENAME TO moved",
    );
    for cause in [
        "level writes",
        "column w is omitted",
        "TRUNCATE",
        "dropped",
        "--column v=name",
        "changes of messages cannot be reverted",
    ] {
        db.refuses("--user mallory --yes", cause);
    }
    db.refuses("--user mallory --yes --table nothing", "does not exist");
    let flags = "--user mallory --column v=name --column w=";
    assert_eq!(
        db.undo(&format!("{flags} --table moved --dry-run"))["reverts"],
        1
    );
    let done = db.undo(&format!("{flags} --partial --yes"));
    assert_eq!(done["not_reverted"][0]["table"], "public.message");
    assert_eq!(
        db.sql("dbos", "SELECT * FROM moved"),
        "id,name,added\n1,v,7\n"
    );
    assert_eq!(db.sql("dbos", "SELECT count(*) FROM message"), "count\n1\n");
}

#[test]
fn undo_reverts_the_writes_of_a_recorded_call() {
    let schema = "CREATE TABLE t (k int PRIMARY KEY);
        CREATE FUNCTION put(k int) RETURNS void LANGUAGE sql AS 'INSERT INTO t VALUES ($1)';
        ALTER FUNCTION put SET dbos.record = on";
    let db = Database::new(schema, "t");
    let before = db.dump("t");
    db.sql("mallory", "SELECT put(1)");
    db.undo("--user mallory --yes");
    assert_eq!(db.dump("t"), before);
}

#[test]
fn an_aborted_undo_is_tried_again_a_few_times() {
    let db = Database::new("CREATE TABLE t (id int PRIMARY KEY)", "t");
    db.sql("mallory", "INSERT INTO t VALUES (1)");
    db.sql(
        "dbos",
        "CREATE SEQUENCE attempt;
         CREATE FUNCTION abort() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             IF nextval('attempt') <= 7 THEN RAISE 'aborted' USING ERRCODE = '40001'; END IF;
             RETURN OLD;
         END $$;
         CREATE TRIGGER abort BEFORE DELETE ON t FOR EACH ROW EXECUTE FUNCTION abort()",
    );
    db.refuses("--user mallory --yes --table t", "40001");
    assert_eq!(db.undo("--user mallory --yes --table t")["reverts"], 1);
    assert_eq!(db.sql("dbos", "SELECT count(*) FROM t"), "count\n0\n");
}

#[test]
fn a_workflow_is_reverted_without_the_others_of_its_job() {
    let db = Database::new(
        "CREATE TABLE t (k int PRIMARY KEY); CREATE TABLE u (k int)",
        "t u",
    );
    db.sql("app/1", "SET dbos.workflow = 'a'; INSERT INTO t VALUES (1)");
    db.sql(
        "app/1",
        "SET dbos.workflow = 'b'; INSERT INTO t VALUES (2); DROP TABLE u",
    );
    assert_eq!(db.undo("--workflow a --yes")["reverts"], 1);
    db.refuses(
        "--workflow b --yes",
        "schema changes cannot be reverted: public.u",
    );
    assert_eq!(db.sql("dbos", "TABLE t"), "k\n2\n");
}

#[test]
fn undo_names_each_change_without_events_and_reverts_nothing() {
    let db = Database::new(
        "CREATE TABLE kept (id int PRIMARY KEY, n int); CREATE TABLE plain (id int PRIMARY KEY, n int);
         INSERT INTO kept VALUES (1, 100); INSERT INTO plain SELECT n, 0 FROM generate_series(1, 9) n;
         CREATE FUNCTION bump(k int) RETURNS void LANGUAGE sql AS 'UPDATE plain SET n = n + 1 WHERE id = k';
         CREATE ROLE clerk LOGIN; GRANT ALL ON kept TO clerk; CREATE ROLE app LOGIN SUPERUSER",
        "kept",
    );
    db.sql("dbos", "CREATE DATABASE other");
    let uncaptured = "writes without capture cannot be reverted: public.plain";
    let changed = "schema changes cannot be reverted: public.";
    let stays = [
        ("UPDATE plain SET n = n + 30 WHERE id = 1", uncaptured),
        ("SELECT bump(2)", uncaptured),
        ("UPDATE plain SET n = n + 1", uncaptured),
        ("INSERT INTO plain VALUES (10, 0)", uncaptured),
        ("BEGIN; DELETE FROM plain WHERE id = 3; COMMIT", uncaptured),
        (
            "DO $$ BEGIN BEGIN PERFORM bump(4); RAISE 'no'; EXCEPTION WHEN others THEN END;
                 PERFORM bump(4); END $$",
            uncaptured,
        ),
        ("TRUNCATE plain", changed),
        ("CREATE TABLE result AS SELECT 1 AS n", changed),
        ("ALTER TABLE result ADD m int", changed),
        ("DROP TABLE result", changed),
        (
            "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'",
            changed,
        ),
    ];
    for (job, (sql, cause)) in (1..).zip(stays) {
        db.sql(&format!("app/{job}"), sql);
        db.sql(&format!("app/{job}"), "UPDATE kept SET n = n - 30");
        db.refuses(&format!("--job {job} --dry-run"), cause);
        db.refuses(&format!("--job {job} --yes"), cause);
        assert_eq!(db.sql("dbos", "SELECT n FROM kept"), "n\n70\n", "{sql}");
        assert_eq!(
            db.undo(&format!("--job {job} --yes --partial"))["reverts"],
            1
        );
    }
    let app = format!("postgres://app@127.0.0.1:{}/dbos", db.0.port());
    let copy = r"\copy plain FROM PROGRAM 'echo 30,0' CSV";
    let copied = Command::new("psql")
        .args(["-X", "-c", "SET dbos.job = '0/19'", "-c", copy, &app])
        .output()
        .unwrap();
    assert!(copied.status.success(), "{copied:?}");
    db.refuses("--job 19 --yes", uncaptured);
    // Only the last of these leaves a change behind.
    for sql in [
        "BEGIN; INSERT INTO plain VALUES (1, 0); ROLLBACK",
        "UPDATE plain SET n = 1 WHERE id = 99",
        "CREATE TEMP TABLE t AS SELECT 1 AS n; UPDATE t SET n = 2",
        "CREATE TABLE scratch (n int); INSERT INTO scratch VALUES (1); DROP TABLE scratch",
        "UPDATE kept SET n = 0",
    ] {
        db.sql("app/20", sql);
    }
    let clerk = format!("--target postgres://clerk@127.0.0.1:{}/dbos", db.0.port());
    db.refuses(
        &format!("--job 20 --yes {clerk}"),
        "were written: public.plain",
    );
    db.refuses(
        &format!("--job 20 --yes {clerk}"),
        "databases were written: other",
    );
    assert_eq!(db.undo("--job 20 --yes")["reverts"], 1);

    let other = format!("postgres://app@127.0.0.1:{}/other", db.0.port());
    let sql = "SET dbos.job = '0/21'; CREATE TABLE far (n int)";
    db.0.dbos(&["sql", "--target", &other, "-c", sql]);
    db.refuses(
        "--job 21 --yes",
        "the database other need an undo there: public.far",
    );

    // A user's statements leave no notes.
    db.refuses("--user nobody --yes", "without capture: public.plain");
    db.undo("--user nobody --yes --table kept");
    db.sql(
        "dbos",
        "ALTER TABLE plain SET (dbos.provenance = 'write_data')",
    );
    db.refuses("--user nobody --yes", "public.plain (until 2");
}

#[test]
fn equal_rows_without_a_key_come_back_in_their_number() {
    let db = Database::new(
        "CREATE TABLE t (n int); INSERT INTO t VALUES (1), (2), (2), (3)",
        "t",
    );
    // The job loads 1 and one 2 again. The insert of 4 is older than its deletion.
    db.sql(
        "app/1",
        "DELETE FROM t WHERE n < 3; INSERT INTO t VALUES (1), (2)",
    );
    db.sql("bob", "INSERT INTO t VALUES (4)");
    db.sql("app/1", "DELETE FROM t WHERE n = 4");
    for reverts in [2, 0] {
        assert_eq!(db.undo("--job 1 --yes")["reverts"], reverts);
        let rows = db.sql("dbos", "SELECT n FROM t ORDER BY n");
        assert_eq!(rows, "n\n1\n2\n2\n3\n4\n");
    }
}

#[test]
fn undo_refuses_where_it_would_leave_other_values_or_a_changed_schema() {
    let db = Database::new(
        "CREATE TABLE stamped (id int PRIMARY KEY, v int, edits int); INSERT INTO stamped VALUES (1, 1, 0);
         CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN NEW.edits := OLD.edits + 1; RETURN NEW; END $$;
         CREATE TRIGGER stamp BEFORE UPDATE ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
         CREATE TABLE card (id int PRIMARY KEY, pin int); INSERT INTO card VALUES (1, 1234);
         CREATE TABLE plain (n int)",
        "stamped card",
    );
    db.sql("app/1", "UPDATE stamped SET v = 2");
    db.refuses("--job 1 --yes", "triggers would leave 1");
    db.sql("dbos", "ALTER TABLE stamped DISABLE TRIGGER stamp");
    db.undo("--job 1 --yes");
    assert_eq!(db.sql("dbos", "TABLE stamped"), "id,v,edits\n1,1,0\n");

    db.sql(
        "dbos",
        "ALTER TABLE card SET (dbos.provenance_omit = 'pin')",
    );
    db.sql("app/2", "UPDATE card SET pin = 0");
    db.sql("dbos", "ALTER TABLE card RESET (dbos.provenance_omit)");
    db.refuses("--job 2 --yes", "column pin was omitted");

    db.sql("mallory", "DROP TABLE plain");
    db.refuses("--user mallory --yes", "the schema was changed");
}
