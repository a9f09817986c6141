//! A revoked share does not open the past, and a rollback does not bring it back.

use serde_json::{Value, json};
use testkit::Home;
use testkit::sql::{connect, query};
use tokio_postgres::Client;

/// Each counts rows that `ann` has shared. `@` stands for the time.
const READS: [&str; 5] = [
    "SELECT count(*) FROM sched.step @",
    "SELECT count(*) FROM mq.messages @",
    "SELECT count(*) FROM mq.publications @",
    "SELECT count(*) FROM directory @ WHERE user_name = 'ann' AND name = 'secret'",
    "SELECT count(*) FROM note @",
];

/// A user's own policy, whose subquery is evaluated once for all rows.
const NOTES: &str = "CREATE USER ann; CREATE USER bob;
    CREATE TABLE reader (name text PRIMARY KEY); INSERT INTO reader VALUES ('ann'), ('bob');
    CREATE TABLE note (k int4 PRIMARY KEY); INSERT INTO note VALUES (1);
    ALTER TABLE note ENABLE ROW LEVEL SECURITY; GRANT SELECT ON note, reader TO PUBLIC;
    CREATE POLICY readers ON note USING (current_user::text IN (SELECT name FROM reader))";

/// The counts at a commit timestamp, which the clause and the setting must agree on.
async fn counts_at(client: &Client, stamp: &str) -> String {
    let mut counts = String::new();
    for read in READS {
        let clause = format!("AS OF SYSTEM TIME {stamp}");
        let count = query(client, &read.replace('@', &clause)).await;
        query(client, &format!("SET dbos.as_of = '{stamp}'")).await;
        assert_eq!(query(client, &read.replace('@', "")).await, count, "{read}");
        query(client, "RESET dbos.as_of").await;
        counts += &count;
    }
    counts
}

#[tokio::test]
async fn a_revoked_share_closes_the_past_and_stays_revoked_in_a_rollback() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1", "--partitions", "2"]);
    home.dbos(&["install", "--access-rules"]);
    let url = |role: &str| format!("postgres://{role}@127.0.0.1:{}/dbos", home.port());
    let admin = connect(&url("dbos")).await;
    admin.batch_execute(NOTES).await.unwrap();
    let as_ann = |line: &str| {
        let target = url("ann");
        let mut args: Vec<&str> = line.split(' ').collect();
        args.splice(2..2, ["--target", &target]);
        home.dbos(&args)
    };
    let job = as_ann("job submit --no-env -- true");
    let job = job.trim();
    for line in [
        &format!("job share {job} bob"),
        "queue create q",
        "queue send q secret",
        "queue share q bob --peek",
        "topic publish t secret",
        "topic share t bob --peek",
        "fs install",
        "fs mkdir /secret",
        "fs share bob",
    ] {
        as_ann(line);
    }
    let (ann, bob) = (connect(&url("ann")).await, connect(&url("bob")).await);
    let shared = query(&admin, "SELECT stamp FROM dbos.clock").await;
    assert_eq!(counts_at(&bob, &shared).await, "11111");

    for line in [
        &format!("job share {job} bob --revoke"),
        &format!("job share {job} bob"),
        &format!("job unshare {job} bob"),
        "queue unshare q bob",
        "topic unshare t bob",
        "fs unshare bob",
        // The owner still reads what she has deleted.
        "fs rm -r /secret",
        "queue purge q",
    ] {
        as_ann(line);
    }
    query(&admin, "DELETE FROM reader WHERE name = 'bob'").await;
    assert_eq!(counts_at(&bob, &shared).await, "00000");
    assert_eq!(counts_at(&ann, &shared).await, "11111");

    let roll_back = |options: &[&str]| -> Value {
        let command = ["cluster", "rollback", "--yes", "--json", "--to", &shared];
        home.dbos(&[&command, options].concat()).parse().unwrap()
    };
    let counts = async |client: &Client| {
        let mut counts = String::new();
        for read in READS {
            counts += &query(client, &read.replace('@', "")).await;
        }
        counts
    };
    let kept = roll_back(&[])["kept"].take();
    let kept = kept.as_array().unwrap();
    for (kind, name, right) in [
        ("files", "ann", "read"),
        ("job", job, "read"),
        ("queue", "q", "peek"),
        ("topic", "t", "peek"),
    ] {
        let change = format!("bob does not get {right} back");
        let entry = json!({"kind": kind, "name": name, "change": change});
        assert!(kept.contains(&entry), "{entry} in {kept:?}");
    }
    assert_eq!(kept.len(), 4, "{kept:?}");
    // The table `reader` has no rule, so its row returns.
    assert_eq!(counts(&bob).await, "00001");
    assert_eq!(counts(&ann).await, "11111");
    assert_eq!(
        query(&admin, "SELECT count(*) FROM sched.output_reader").await,
        "0"
    );
    home.dbos(&["cluster", "check"]);

    assert_eq!(roll_back(&["--restore-access"])["kept"], json!([]));
    assert_eq!(counts(&bob).await, "11111");

    // A private mode stays too.
    let close = "UPDATE directory SET mode = 16832, revision = 1 WHERE name = 'secret'";
    query(&admin, close).await;
    let entry = json!({"kind": "files", "name": "ann", "change": "/secret stays private"});
    assert_eq!(roll_back(&[])["kept"], json!([entry]));
    assert_eq!(counts(&bob).await, "11101");
    let open = "UPDATE directory SET mode = 16877 WHERE name = 'secret'";
    query(&admin, open).await;
    let opened = query(&admin, "SELECT stamp FROM dbos.clock").await;
    query(&admin, close).await;
    let restored = as_ann(&format!("fs restore /secret --json --to {opened}"));
    let restored: Value = restored.parse().unwrap();
    assert_eq!(restored["kept_private"], json!(["/secret"]));
    assert_eq!(counts(&bob).await, "11101");

    a_move_into_a_private_directory_stays(&home, &as_ann, &admin, &bob).await;
}

/// An entry that has left the private directory again is shared as before.
async fn a_move_into_a_private_directory_stays(
    home: &Home,
    as_ann: &dyn Fn(&str) -> String,
    admin: &Client,
    bob: &Client,
) {
    for line in ["fs mkdir /hidden", "fs mkdir /shown"] {
        as_ann(line);
    }
    let before = query(admin, "SELECT stamp FROM dbos.clock").await;
    for line in [
        "fs mv /hidden /secret",
        "fs mv /shown /secret",
        "fs mv /secret/shown /",
        "fs rm /secret/hidden",
    ] {
        as_ann(line);
    }
    let seen = "SELECT string_agg(name, ' ') FROM directory WHERE user_name = 'ann'";
    for path in ["/hidden", "/shown"] {
        as_ann(&format!("fs restore {path} --to {before}"));
    }
    assert_eq!(query(bob, seen).await, "shown");
    as_ann("fs rm /hidden");
    home.dbos(&["cluster", "rollback", "--yes", "--to", &before]);
    assert_eq!(query(bob, seen).await, "shown");
}
