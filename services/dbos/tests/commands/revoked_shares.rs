//! A revoked share does not open the past, and a rollback says that it has brought one back.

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
async fn a_revoked_share_closes_the_past_and_a_rollback_names_it() {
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

    let ended = home.output(&["cluster", "rollback", "--yes", "--json", "--to", &shared]);
    let warning = "role bob has the right `read` to the files of ann again";
    assert!(ended.stderr.contains(warning), "{ended:?}");
    let share = |kind: &str, name: &str, privilege: &str| {
        let role = "bob";
        json!({"kind": kind, "name": name, "role": role, "privilege": privilege})
    };
    let restored = json!([
        share("files", "ann", "read"),
        share("job", job, "read"),
        share("queue", "q", "peek"),
        share("topic", "t", "peek"),
    ]);
    let report: Value = ended.stdout.parse().unwrap();
    assert_eq!(report["restored_shares"], restored);
}
