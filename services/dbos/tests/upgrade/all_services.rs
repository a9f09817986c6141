//! A cluster and a backup of release ee1f47e2, in which every service is in use.

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{
    assert_services_work, assert_tables_are_whole, assert_user_schema_works, restored, sorted_rows,
    unpack, value,
};

const ARCHIVE: &str = "ee1f47e2.tar.gz";
const TABLES: usize = 71;

/// The output of a command that a role runs.
#[track_caller]
fn run_as(home: &Home, role: &str, args: &[&str]) -> String {
    let url = format!("postgres://{role}@127.0.0.1:{}/dbos", home.port());
    home.dbos(&[&args[..1], &["--target", &url], &args[1..]].concat())
}

/// The release stored two rows that break a foreign key, and nothing else is wrong.
fn assert_check_finds_the_orphans(home: &Home) {
    let ended = home.output(&["cluster", "check", "--json"]);
    assert_eq!(ended.code, Some(1), "{ended:?}");
    let (problems, _totals) = ended.stdout.trim_end().rsplit_once('\n').unwrap();
    let orphan = |detail: &str, b: Value| {
        json!({
            "database": "dbos", "schema": "shop", "table": "link", "kind": "foreign_key",
            "constraint": "link_a_b_fkey", "detail": detail, "row": {"a": "1", "b": b},
        })
    };
    let mixed = "MATCH FULL does not allow mixing of null and nonnull key values.";
    let absent = "Key (a, b)=(1, 2) is not present in table \"pair\".";
    let expected = [orphan(absent, "2".into()), orphan(mixed, Value::Null)];
    assert_eq!(sorted_rows(problems), expected);
}

fn assert_roles_views_and_triggers_work(home: &Home) {
    let update = "UPDATE shop.customer SET spent = spent + 1 RETURNING id";
    assert_eq!(
        run_as(home, "ann", &["sql", "--csv", "-c", update]),
        "id\n7\n"
    );
    assert_eq!(value(home, "SELECT count(*) FROM shop.change"), 2);
    let paid = "SELECT total::text FROM shop.revenue WHERE plan = 'paid'";
    assert_eq!(value(home, paid), "14.75");
    let taken = "UPDATE shop.customer SET mail = 'SEVEN@example.com' WHERE id = 8";
    assert!(home.output(&["sql", "-c", taken]).stderr.contains("23505"));
}

fn assert_jobs_run(home: &Home) {
    assert_eq!(home.dbos(&["job", "logs", "1"]), "old output\n");
    home.dbos(&["job", "wait", "3", "4"]);
    assert_eq!(home.dbos(&["job", "logs", "4"]), "dependent\n");
    let replica = "SELECT count(*) FROM sched.endpoint WHERE service = 'web' AND healthy";
    wait_until("the service runs", || value(home, replica) == 1);
    let ticks = "SELECT count(*) > 0 FROM sched.job WHERE name = 'tick' AND state = 'succeeded'";
    wait_until("the schedule fires", || value(home, ticks) == true);
    assert_eq!(home.dbos(&["run", "--", "echo", "new"]), "new\n");
}

fn assert_shares_queues_and_topics_work(home: &Home) {
    let cat = ["fs", "--user", "ann", "cat", "/shared"];
    assert_eq!(run_as(home, "bob", &cat), "shared\n");
    let receive = ["queue", "receive", "work", "--ack", "--raw"];
    assert_eq!(run_as(home, "bob", &receive), "waiting");
    run_as(home, "ann", &["queue", "redrive", "work"]);
    assert_eq!(run_as(home, "bob", &receive), "poison");

    // The topic keeps three messages. The group has read `one`, and holds the others back.
    home.dbos(&["topic", "publish", "news", "four"]);
    let group = [
        "topic",
        "subscribe",
        "news",
        "--group",
        "readers",
        "--drain",
        "--raw",
    ];
    assert_eq!(home.dbos(&group), "two\nthree\nfour\n");
    assert_eq!(
        value(home, "SELECT sum(missed)::int4 FROM mq.topic_cursor"),
        0
    );
    home.dbos(&["fs", "check"]);
}

fn assert_provenance_and_governance_work(home: &Home) {
    let fired = "SELECT count(*) > 0 FROM mq.publications
                 WHERE topic = 'alerts.spent' AND convert_from(payload, 'UTF8') LIKE '%\"ann\"%'";
    wait_until("the alert fires", || {
        let update = "UPDATE shop.customer SET extra = to_jsonb(random())";
        run_as(home, "ann", &["sql", "-c", update]);
        value(home, fired) == true
    });
    let mails =
        "SET dbos.purpose = 'marketing'; SELECT id FROM shop.customer WHERE mail IS NOT NULL";
    let shown = home.dbos(&["sql", "--csv", "-c", mails]);
    assert!(shown.ends_with("id\n8\n"), "{shown}");
    assert_eq!(value(home, "SELECT subject FROM governance.forgotten"), "9");
}

/// `home` runs the fixture's data, and has not migrated its services.
pub(super) fn assert_everything_works(home: &Home) {
    assert_user_schema_works(home);
    // A schedule catches up on the last hour. One run is enough here.
    let one_run = "UPDATE sched.cron SET next_at = now()";
    home.dbos(&["sql", "-c", one_run]);
    home.dbos(&["up", "--no-dashboard"]);
    assert_services_work(home);
    assert_jobs_run(home);
    assert_roles_views_and_triggers_work(home);
    assert_shares_queues_and_topics_work(home);
    assert_provenance_and_governance_work(home);
    home.dbos(&[
        "sql",
        "-c",
        "DELETE FROM shop.link WHERE a = 1 AND b IS DISTINCT FROM 1",
    ]);
    home.dbos(&["cluster", "check"]);
}

#[test]
fn a_cluster_of_release_ee1f47e2_opens_and_migrates_with_all_services_in_use() {
    let home = unpack(ARCHIVE);
    home.dbos(&["cluster", "up"]);
    let events = "SELECT string_agg(new_row ->> 'spent', ' ' ORDER BY new_row ->> 'spent')
                  FROM dbos.provenance_events
                  WHERE table_name = 'shop.customer' AND new_row ->> 'id' = '7'";
    assert_eq!(value(&home, events), "10.50 11.50");
    assert_tables_are_whole(&home, TABLES);
    assert_check_finds_the_orphans(&home);
    assert_everything_works(&home);
}

#[test]
fn a_backup_of_release_ee1f47e2_is_restored_and_migrates_with_all_services_in_use() {
    let home = restored(ARCHIVE);
    assert_tables_are_whole(&home, TABLES);
    assert_check_finds_the_orphans(&home);
    assert_everything_works(&home);
}
