//! What a restored cluster holds.

use std::cell::Cell;
use std::os::unix::fs::PermissionsExt;

use testkit::sql::{connect, query};

use testkit::wait_until;

use super::{DIGEST, Site, fill, tree};

#[tokio::test]
async fn every_kind_of_object_is_restored_into_another_shape() {
    let site = Site::new("--nodes 1 --partitions 3");
    site.sql("default", include_str!("objects.sql"));
    site.sql("default", "CREATE DATABASE takes_partition_0");
    site.sql("default", "CREATE DATABASE other");
    let other = connect(&site.url("default", 1, "dbos", "other")).await;
    query(&other, "CREATE TABLE t AS SELECT 42 AS n").await;
    let at_home = "CREATE TABLE item (id serial PRIMARY KEY, name text UNIQUE);
                   INSERT INTO item (name) VALUES ('a'), ('b'), ('c')";
    query(&other, at_home).await;
    query(&other, "CREATE TEMP TABLE passing AS SELECT 1 AS n").await;
    site.run("backup create b --pace 100");
    for path in tree(&site.path("b")).into_iter().chain([site.path("b")]) {
        let mode = path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{path:?}");
    }

    site.run("cluster up --name copy --nodes 3 --partitions 5");
    // This makes node 2 reserve ids that the backup uses too.
    let second = connect(&site.url("copy", 2, "dbos", "dbos")).await;
    query(&second, "ALTER DATABASE dbos SET lock_timeout = '50s'").await;
    // Restored objects reuse these ids. Neither a purge nor a restarted node may remove them.
    query(&second, "CREATE TABLE passing AS SELECT 1 AS n").await;
    query(&second, "DROP TABLE passing").await;
    query(&second, "CREATE ROLE passing").await;
    query(&second, "DROP ROLE passing").await;
    site.run("backup restore b --name copy");
    query(&second, "CREATE TABLE fresh AS SELECT 1 AS n").await;
    site.run("cluster restart 1 --name copy");
    let queries = include_str!("queries.sql");
    assert_eq!(site.sql("copy", queries), site.sql("default", queries));

    let other = connect(&site.url("copy", 3, "dbos", "other")).await;
    assert_eq!(query(&other, "SELECT n FROM t").await, "42");
    let next =
        "INSERT INTO item (name) VALUES ('d') RETURNING id || ' ' || dbos.partition_of('item', 0)";
    assert_eq!(query(&other, next).await, "4 1");
    let by_name = "SELECT id FROM item WHERE name = 'c'";
    assert_eq!(query(&other, by_name).await, "3");
    site.run("cluster check --name copy");
    let temporary = "SELECT count(*) FROM pg_class WHERE relname = 'passing'";
    assert_eq!(query(&other, temporary).await, "0");
    let ann = connect(&site.url("copy", 1, "ann", "dbos")).await;
    assert_eq!(query(&ann, "SELECT count(*) FROM shop.note").await, "1");
    let audit = "SELECT count(*) FROM dbos_audit WHERE detail LIKE 'CREATE USER ann%'";
    assert_eq!(site.value("copy", audit), 1);
    assert_rules_hold(&site);
}

pub fn assert_rules_hold(site: &Site) {
    for (values, sqlstate) in [
        ("('c7', 'new', 1)", "23505"),
        ("('new', '7@example.org', 1)", "23505"),
        ("('new', '7@EXAMPLE.ORG', 9)", "23505"),
        ("('new', 'new', -1)", "23514"),
    ] {
        let insert = format!("INSERT INTO shop.customer (name, email, score) VALUES {values}");
        site.sql_fails("copy", &insert, sqlstate);
    }
    let orphan = "INSERT INTO shop.purchase (customer) VALUES ('nobody')";
    site.sql_fails("copy", orphan, "23503");
    // New row ids must not replace restored rows, in whichever partition they are drawn.
    for customer in 1..=10 {
        let insert = format!("INSERT INTO shop.purchase (customer) VALUES ('c{customer}')");
        site.sql("copy", &insert);
    }
    assert_eq!(site.value("copy", "SELECT count(*) FROM shop.journal"), 90);
    site.sql("copy", "DELETE FROM shop.customer");
    assert_eq!(site.value("copy", "SELECT count(*) FROM shop.purchase"), 0);
    // An index entry in the wrong partition would have survived the deletion.
    let indexed = "SELECT count(*) FROM shop.customer WHERE mood = 'sad'";
    assert_eq!(site.value("copy", indexed), 0);
}

#[test]
fn the_services_continue_in_a_restored_cluster() {
    let site = Site::new("--nodes 1 --partitions 4");
    site.run("up --no-dashboard");
    site.sql("default", "UPDATE sched.pool SET lease_s = 4");
    let text = "0123456789\n".repeat(20_000);
    std::fs::write(site.path("file"), &text).unwrap();
    site.run("fs put file /file");
    site.run("queue create orders");
    site.run("queue send orders first");
    site.run("run -- echo before");
    // Each appends a line to a file with the name of its cluster. A deployed application is a service.
    let note = site.path("note");
    let script = "#!/bin/sh\necho >> \"$1-${DBOS_TASK_CLUSTER:-default}\"; sleep ${2:-0}\n";
    std::fs::write(&note, script).unwrap();
    let note = note.to_str().unwrap();
    site.run(&format!("service create web -- sh {note} service 600"));
    site.run(&format!("job submit -- sh {note} running 600"));
    site.0.dbos(&[
        "cron",
        "add",
        "often",
        "* * * * * *",
        "--",
        "sh",
        note,
        &format!("{}/cron", site.0.path().display()),
    ]);
    site.sql(
        "default",
        "CREATE TABLE watched (id int PRIMARY KEY) WITH (dbos.provenance = 'write_data')",
    );
    // Alone, it waits for the worker that evaluates the alerts, and cannot conflict with it.
    site.sql(
        "default",
        "SELECT provenance.add_alert('written', $$SELECT at, table_name AS subject, 1 AS amount
                                                  FROM events WHERE table_name = 'public.watched'$$)",
    );
    site.run("backup create b --pace 100");
    site.run("down");
    site.run("cluster up --name copy --nodes 1 --partitions 3");
    site.run("backup restore b --name copy");
    site.run("up --name copy --no-dashboard");
    site.sql("copy", "INSERT INTO watched VALUES (1)");
    assert_eq!(site.run("fs cat --name copy /file"), text);
    let received = site.run("queue receive --name copy --ack orders");
    assert!(received.contains("first"), "{received}");
    assert_eq!(site.run("run --name copy -- echo after"), "after\n");

    // The requeued job, and the replica, wait until the original's workers count as lost.
    let held = "SELECT count(*) FROM sched.queue WHERE hold = 'restore'";
    wait_until("the hold", || site.value("copy", held).as_i64() >= Some(2));
    let has_run = |name: &str| site.path(&format!("{name}-copy")).exists();
    let kinds = ["service", "running", "cron"];
    assert_eq!(kinds.map(has_run), [false; 3]);
    assert_eq!(site.value("copy", "SELECT provenance.alerts_due()"), false);
    let has_fired = || {
        site.value(
            "copy",
            "SELECT fired > 0 FROM provenance.alert WHERE name = 'written'",
        ) == true
    };
    assert!(!has_fired());
    let status = site.run("status --name copy");
    let fix = "backup release --name copy";
    assert!(status.contains(&format!("`dbos {fix}`")), "{status}");
    assert_eq!(site.json(fix)["released"], true);
    wait_until("the released work", || kinds.map(has_run) == [true; 3]);
    wait_until("the released alert", has_fired);
    assert!(!site.run("status --name copy").contains("restored"));
    assert_eq!(site.json(fix)["released"], false);
}

#[test]
fn an_incremental_backup_stores_only_changes_and_restores_alone() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 30_000);
    site.sql(
        "default",
        "CREATE TABLE emptied AS SELECT 1 AS n; CREATE TABLE gone (n int)",
    );
    let full = site.json("backup create b --pace 100");
    let before = site.sql("default", DIGEST);
    for change in [
        "UPDATE big SET v = 'changed' WHERE k BETWEEN 100 AND 120",
        "DELETE FROM big WHERE k BETWEEN 121 AND 200",
        "TRUNCATE emptied",
        "DROP TABLE gone",
        "CREATE TABLE added AS SELECT 5 AS n",
    ] {
        site.sql("default", change);
    }
    site.refused("backup create b", 1, "--incremental");
    let next = site.json("backup create b --incremental --pace 100");
    let written = |backup: &serde_json::Value| backup["written_bytes"].as_u64().unwrap();
    assert!(written(&next) * 3 < written(&full), "{full} {next}");
    assert_eq!(site.run("backup verify b --json").lines().count(), 2);

    site.run("cluster up --name old --nodes 1 --partitions 1");
    site.run("backup restore b --name old --number 1");
    assert_eq!(site.sql("old", DIGEST), before);
    assert_eq!(site.value("old", "SELECT count(*) FROM emptied"), 1);

    std::fs::remove_file(site.path("b/000001.manifest")).unwrap();
    site.run("cluster up --name new --nodes 1 --partitions 3");
    assert_eq!(site.json("backup restore b --name new")["id"], next["id"]);
    assert_eq!(site.sql("new", DIGEST), site.sql("default", DIGEST));
    assert_eq!(site.value("new", "SELECT count(*) FROM emptied"), 0);
    assert_eq!(site.value("new", "SELECT n FROM added"), 5);
    site.sql_fails("new", "TABLE gone", "42P01");
}

pub const BANK: &str = "
    CREATE TABLE account (id int PRIMARY KEY, balance int);
    CREATE INDEX ON account (balance);
    CREATE TABLE transfer (id serial PRIMARY KEY, payer int, payee int);
    INSERT INTO account SELECT n, 0 FROM generate_series(0, 199) n";
pub const UNBALANCED: &str = "
    SELECT count(*) FROM account a WHERE balance <>
        (SELECT count(*) FROM transfer WHERE payee = a.id)
        - (SELECT count(*) FROM transfer WHERE payer = a.id)";

#[tokio::test]
async fn a_backup_during_transfers_between_partitions_is_consistent() {
    let site = Site::new("--nodes 3 --partitions 4");
    site.sql("default", BANK);
    let (done, stops) = (Cell::new(0), Cell::new(false));
    let transfer = async |node: u16| {
        let client = connect(&site.url("default", node, "dbos", "dbos")).await;
        // The clients use different accounts, so they never conflict.
        let accounts = (0..).map(|n| (n * 7) % 60 + (i32::from(node) - 1) * 65);
        for payer in accounts.take_while(|_| !stops.get()) {
            let payee = payer + 1;
            let statements = format!(
                "UPDATE account SET balance = balance - 1 WHERE id = {payer};
                 UPDATE account SET balance = balance + 1 WHERE id = {payee};
                 INSERT INTO transfer (payer, payee) VALUES ({payer}, {payee})"
            );
            query(&client, &statements).await;
            done.set(done.get() + 1);
        }
    };
    let back_up = async {
        while done.get() < 30 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        let acknowledged = done.get();
        let mut command = tokio::process::Command::from(site.command("backup create b"));
        let ended = command.output().await.unwrap();
        assert!(ended.status.success(), "{ended:?}");
        stops.set(true);
        acknowledged
    };
    let (acknowledged, ..) = tokio::join!(back_up, transfer(1), transfer(2), transfer(3));
    site.run("cluster up --name copy --nodes 1 --partitions 3");
    site.run("backup restore b --name copy");
    assert_eq!(site.value("copy", UNBALANCED), 0);
    let indexed = "SELECT count(*) FROM account WHERE balance > -1000000";
    assert_eq!(site.value("copy", indexed), 200);
    let transfers = site.value("copy", "SELECT count(*) FROM transfer");
    assert!(transfers.as_i64().unwrap() >= acknowledged);
    let is_ahead = "SELECT nextval('transfer_id_seq') > (SELECT max(id) FROM transfer)";
    assert_eq!(site.value("copy", is_ahead), true);
}
