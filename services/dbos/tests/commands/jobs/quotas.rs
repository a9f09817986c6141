//! `dbos quota` on a cluster with the access rules.

use super::{Site, wait_slowly};

fn bad_quotas_are_refused(site: &Site, ann: &str) {
    site.assert_fails(
        &format!("quota set ann --storage 1T {ann}"),
        1,
        "permission denied",
    );
    site.assert_fails(
        &format!("quota set ann --cpus 9 {ann}"),
        1,
        "permission denied",
    );
    site.assert_fails("quota set anne --cpus 1", 1, "no role anne");
    site.assert_fails("quota set ann --connections 1 --cpus=-1", 1, "negative");
}

fn job_output_counts(site: &Site, bob: &str) {
    site.ok("quota set bob --storage 2M");
    let job = r#"SELECT sched.submit(0, '{"command": ["true"], "hold": true}')"#;
    site.write("job.sql", job);
    site.ok(&format!("sql {bob} -f job.sql"));
    let output = "SELECT sched.append_output(1, 0, 0, 1, 0, '{stdout}', \
                  ARRAY[repeat('x', 500000)::bytea], 1000000)";
    site.write("output.sql", output);
    site.ok("sql -f output.sql");
    wait_slowly("the output counts beside bob's file", || {
        let is_counted = |row: &serde_json::Value| row["used"].as_i64() > Some(900_000);
        site.rows(&format!("quota {bob}")).iter().any(is_counted)
    });

    site.ok("quota set bob --storage none");
}

#[test]
fn storage_counts_tables_files_and_queues_together() {
    let site = Site::installed(1, "install --access-rules");
    site.ok("up --no-dashboard");
    site.ok("sql -c 'CREATE USER ann; CREATE USER bob; CREATE SCHEMA AUTHORIZATION ann'");
    let [ann, bob] = ["ann", "bob"].map(|role| {
        format!(
            "--target postgres://{role}@127.0.0.1:{}/dbos",
            site.home.port()
        )
    });
    bad_quotas_are_refused(&site, &ann);
    site.ok("quota set ann --storage 1M --cpus 2");
    let listed = site.rows(&format!("quota {ann}"));
    assert_eq!(
        Vec::from_iter(listed.iter().map(|row| row["limit"].as_i64().unwrap())),
        [1 << 20, 2]
    );

    site.write("data", &"x".repeat(400_000));
    let table = "CREATE TABLE t AS SELECT md5(g::text) FROM generate_series(1, 7000) g";
    site.sh(&format!(
        "dbos sql {ann} -c '{table}'; dbos fs {ann} put data /data; dbos queue {ann} create q"
    ));
    site.sh(&format!(
        "dbos sql {ann} -c \"SELECT mq.send('q', repeat('x', 400000)::bytea)\""
    ));
    let insert = format!("sql {ann} -c 'INSERT INTO t VALUES (1)'");
    wait_slowly("ann is over her quota", || {
        site.run(&insert).code != Some(0)
    });
    for write in [
        &insert,
        &format!("fs {ann} put data /more"),
        &format!("queue {ann} send q hi"),
        &format!("topic {ann} publish news hi"),
    ] {
        let refused = site.run(write).stderr;
        let facts = [
            "quota storage of 1048576 bytes",
            "dbos quota set ann --storage",
        ];
        assert!(
            facts.iter().all(|fact| refused.contains(fact)),
            "{write}: {refused}"
        );
    }
    site.ok(&format!("fs {bob} put data /data"));

    assert_eq!(site.ok(&format!("fs {ann} cat /data")).len(), 400_000);
    site.ok(&format!("fs {ann} mv /data /old"));
    site.ok(&format!("fs {ann} rm /old"));
    site.ok(&format!("queue {ann} receive --ack q"));
    wait_slowly("ann has room again", || site.run(&insert).code == Some(0));
    site.ok(&format!("queue {ann} send q hi"));

    job_output_counts(&site, &bob);
    site.ok("quota set ann --storage none --cpus none");
    assert!(site.rows("quota").is_empty());
    let triggers = "sql -c \"SELECT tgname FROM pg_trigger WHERE tgname LIKE 'require_storage%'\"";
    wait_slowly("the triggers are gone", || {
        !site.ok(triggers).contains("require")
    });
}
