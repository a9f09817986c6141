//! Near `provenance_bytes_max`: the warnings about a consumer, and what undo knows of missing events.

use testkit::wait_until;

use crate::site::Site;

const DEFAULT: &str = "default";
const CAPTURED: &str = "WITH (dbos.provenance = 'write_data')";

/// A cluster whose one journal holds 1 MB, and a table `pad` to fill it with.
fn small_journal() -> Site {
    small_journal_with("")
}

fn small_journal_with(setting: &str) -> Site {
    let site = Site::new("--nodes 1 --partitions 1 --durability memory");
    let path = site.path("dbos/default/node-1/config.toml");
    let config = std::fs::read_to_string(&path).unwrap();
    let others = config
        .lines()
        .filter(|line| !line.starts_with("provenance_"));
    let others = others.collect::<Vec<_>>().join("\n");
    std::fs::write(
        &path,
        format!("provenance_bytes_max = 1000000\n{setting}\n{others}"),
    )
    .unwrap();
    site.run("cluster restart 1");
    site.sql(DEFAULT, &format!("CREATE TABLE pad (v text) {CAPTURED}"));
    site
}

fn pad(site: &Site, kilobytes: usize) {
    let rows = format!("SELECT repeat('x', 1000) FROM generate_series(1, {kilobytes})");
    site.sql(DEFAULT, &format!("INSERT INTO pad {rows}"));
}

#[test]
fn status_events_and_an_alert_name_a_consumer_that_falls_behind() {
    let site = small_journal();
    site.run("install");
    site.sql(DEFAULT, "SELECT dbos_provenance_ack('peek', 0, 0)");
    let events = || {
        let sql = "SELECT coalesce(string_agg(detail, '; ' ORDER BY at), '') FROM dbos.events
                   WHERE kind LIKE 'consumer%' AND partition_id = 0";
        site.value(DEFAULT, sql).as_str().unwrap().to_owned()
    };
    pad(&site, 300);
    assert_eq!(
        site.json("cluster status")["warnings"],
        serde_json::json!([])
    );
    assert_eq!(site.json("provenance alert run")["fired"], 0);

    pad(&site, 300);
    let status = site.run("cluster status");
    assert!(
        status.contains("warning: the consumer peek holds back 6"),
        "{status}"
    );
    assert_eq!(site.json("provenance alert run")["fired"], 1);
    let alert = site.run("provenance alert follow consumer-behind --from-start --limit 1");
    assert!(alert.contains("peek"), "{alert}");
    wait_until("the warning event", || {
        events().contains("peek holds back 6")
    });

    site.run("provenance drop-consumer peek");
    assert!(!site.run("cluster status").contains("warning: the consumer"));
    wait_until("the all-clear event", || events().contains("no consumer"));
    assert_eq!(events().split("; ").count(), 2);
}

#[test]
fn undo_refuses_only_for_the_actors_own_missing_events() {
    let site = small_journal();
    let act = |user: &str, sql: &str| {
        let url = site.url(DEFAULT, 1, user, "dbos");
        site.0
            .dbos(&["sql", "--autocommit", "--target", &url, "-c", sql]);
    };
    let undo = |flags: &str| format!("provenance undo --since 1h --yes --user {flags}");
    for table in ["early", "late", "gone", "paused"] {
        site.sql(
            DEFAULT,
            &format!("CREATE TABLE {table} (id int PRIMARY KEY) {CAPTURED}"),
        );
    }
    act("ann", "INSERT INTO early VALUES (1)");
    (0..4).for_each(|_| pad(&site, 300));
    let removed = "SELECT first_position > 2 FROM dbos.provenance_partitions";
    wait_until("the oldest events to go", || {
        site.value(DEFAULT, removed) == true
    });
    act("ann", "INSERT INTO late VALUES (1)");
    act(
        "bob",
        "INSERT INTO early VALUES (2); INSERT INTO pad VALUES ('bob')",
    );

    let of_bob = undo("bob --table early --table pad");
    assert_eq!(site.json(&of_bob)["reverts"], 2);
    site.refused(&undo("ann"), 1, "events of public.early before");
    assert_eq!(site.json(&undo("ann --table late"))["reverts"], 1);

    act("cy", "DROP TABLE gone");
    site.refused(
        &undo("cy"),
        1,
        "public.gone cannot be restored: it has been dropped",
    );
    act(
        "dan",
        "ALTER TABLE paused RESET (dbos.provenance); INSERT INTO paused VALUES (1);
         ALTER TABLE paused SET (dbos.provenance = 'write_data')",
    );
    site.refused(
        &undo("dan"),
        1,
        "dan turned the capture of public.paused off",
    );
    site.refused(&undo("bob"), 1, "public.paused (until 2");
    site.run(&undo("bob --table early"));
}

#[test]
fn a_question_refuses_a_period_with_a_gap() {
    let site = small_journal_with("provenance_when_full = 'gap'");
    site.run("install");
    site.sql(DEFAULT, "SELECT dbos_provenance_ack('peek', 0, 0)");
    site.sql(DEFAULT, "ALTER TABLE pad SET (dbos.provenance = 'reads')");
    let question = "provenance who table:public.pad";
    pad(&site, 600);
    site.run(question);

    pad(&site, 600);
    let lost = || {
        site.value(
            DEFAULT,
            "SELECT sum(lost)::int8 FROM dbos.provenance_events",
        )
    };
    wait_until("a gap", || !lost().is_null());
    let expected = format!("incomplete, because {} events of the period", lost());
    site.refused(question, 1, &expected);
    site.run(&format!("{question} --partial"));
}
