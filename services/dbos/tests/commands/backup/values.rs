//! Values that a copy over SQL could change: those that break a type modifier, and `regclass`.

use serde_json::Value;

use crate::site::Site;

const SMALL: &str = "--nodes 1 --partitions 2 --durability memory";
const BACKUP: &str = "backup create b --pace 100";
const NOW: &str = "SELECT replace(clock_timestamp()::text, ' ', 'T')";

/// The last line of a result.
#[track_caller]
fn answer(site: &Site, database: &str, sql: &str) -> String {
    let rows = site.0.dbos(&["sql", "--csv", "-d", database, "-c", sql]);
    rows.lines()
        .last()
        .unwrap_or_default()
        .trim_matches('"')
        .to_owned()
}

#[track_caller]
fn rows(site: &Site, database: &str, table: &str) -> String {
    let sql = format!("SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM {table} t");
    answer(site, database, &sql)
}

#[test]
fn values_that_break_a_modifier_survive_until_they_are_mended() {
    let site = Site::new(SMALL);
    site.sql("default", include_str!("values.sql"));
    let stored = rows(&site, "dbos", "item");
    assert!(stored.contains("(1,0,1.005,toolong,a,"), "{stored}");
    only_the_owner_writes_verbatim(&site);
    restores_keep_the_values(&site, &stored);
    other_writes_keep_the_values(&site, &stored);
    the_advice_of_the_check_mends_them(&site);
}

fn only_the_owner_writes_verbatim(site: &Site) {
    let distinct = "SELECT string_agg(DISTINCT price::text, ' ') FROM log";
    assert_eq!(answer(site, "dbos", distinct), "1.3");
    site.sql("default", "CREATE ROLE ann; GRANT ALL ON item, log TO ann");
    let insert =
        "SET ROLE ann; SET dbos.verbatim = on; INSERT INTO item (id, code) VALUES (9, 'long')";
    site.sql_fails("default", insert, "22001");
    site.sql_fails(
        "default",
        "CREATE TABLE copy AS SELECT code FROM item",
        "22001",
    );
}

fn restores_keep_the_values(site: &Site, stored: &str) {
    site.run(BACKUP);
    site.run("backup restore b --table item --replace");
    assert_eq!(rows(site, "dbos", "item"), stored);
    site.run("backup restore b --table item --as twin");
    assert_eq!(rows(site, "dbos", "twin"), stored);
    site.run("backup restore b --database dbos --as other");
    for table in ["item", "codes", "\"No key\""] {
        assert_eq!(rows(site, "other", table), rows(site, "dbos", table));
    }
    site.sql("default", "DROP TABLE twin");
    site.sql("default", "DROP DATABASE other");

    site.run(&format!("cluster up --name whole {SMALL}"));
    site.run("backup restore b --name whole");
    let all = "SELECT item::text FROM item ORDER BY id";
    assert_eq!(site.sql("whole", all), site.sql("default", all));
    site.run("cluster destroy --name whole --yes");
}

fn other_writes_keep_the_values(site: &Site, stored: &str) {
    site.sql("default", "UPDATE item SET n = 0");
    // Without its trigger, the table gets compiled statements.
    site.sql("default", "DROP TRIGGER note ON item");
    let before = answer(site, "dbos", NOW);
    let damage = "UPDATE item SET n = 1 WHERE id = 2; DELETE FROM item WHERE id = 1";
    site.sql("default", &format!("SET dbos.workflow = w; {damage}"));
    site.run(&format!(
        "provenance undo --workflow w --since {before} --yes"
    ));
    assert_eq!(rows(site, "dbos", "item"), stored);

    let before = answer(site, "dbos", NOW);
    site.sql("default", damage);
    site.run(&format!(
        "cluster rollback --to {before} --table item --yes"
    ));
    assert_eq!(rows(site, "dbos", "item"), stored);

    site.run("branch create work");
    let raise = "UPDATE item SET n = n + 1 WHERE id = 1";
    site.0.dbos(&["sql", "--branch", "work", "-c", raise]);
    site.run("branch merge work");
    site.sql("default", raise);
    let upsert = "INSERT INTO item VALUES (1) ON CONFLICT (id) DO UPDATE SET n = item.n - 2";
    site.sql("default", upsert);
    site.sql("default", "ALTER TABLE item ALTER n TYPE int8");
    assert_eq!(rows(site, "dbos", "item"), stored);
}

fn the_advice_of_the_check_mends_them(site: &Site) {
    let ended = site.output("cluster check --json");
    assert_eq!(ended.code, Some(1), "{ended:?}");
    let mut advice = Vec::new();
    for line in ended.stdout.lines() {
        let problem: Value = line.parse().unwrap();
        if let Some(detail) = problem["detail"].as_str() {
            assert_eq!(problem["kind"], "forbidden_value");
            advice.push(detail.split_once("run: ").unwrap().1.to_owned());
        }
    }
    assert_eq!(advice.len(), 13, "{advice:#?}");
    advice.sort_by_key(|sql| (!sql.contains("VALUE"), sql.starts_with("REFRESH")));
    for sql in advice {
        site.sql("default", &sql.replace("VALUE", "9"));
    }
    site.run("cluster check");
    let mended =
        "SELECT concat_ws('|', price, code, pad, at, days, sizes, tag) FROM item WHERE id = 1";
    assert_eq!(
        answer(site, "dbos", mended),
        "1.01|too|a |2024-01-01 10:00:01|1 day|{1.3}|lo"
    );
    assert_eq!(rows(site, "dbos", "\"No key\""), "(1) (2) (9)");
}

#[test]
fn a_regclass_keeps_its_relation() {
    let site = Site::new(SMALL);
    let schema = "CREATE TABLE old (a int UNIQUE); CREATE TABLE gone (a int);
        CREATE TABLE todo (id int PRIMARY KEY, one regclass, many regclass[]);
        INSERT INTO todo VALUES (1, 'old', '[0:2]={gone,NULL,old_a_key}'), (2, 'todo', NULL)";
    site.sql("default", schema);
    let named = |database: &str, table: &str| {
        let values = "string_agg(concat_ws(' ', one::text, many::text), ' ' ORDER BY id)";
        answer(&site, database, &format!("SELECT {values} FROM {table}"))
    };
    let stored = "old [0:2]={gone,NULL,old_a_key} todo";
    site.run(BACKUP);
    site.run("backup restore b --database dbos --as other");
    assert_eq!(named("other", "todo"), stored);

    site.sql(
        "default",
        "ALTER TABLE old RENAME TO archive; CREATE TABLE old (fresh int)",
    );
    let renamed = stored.replacen("old", "archive", 1);
    let ended = site.output("backup restore b --table todo --replace");
    assert!(
        ended.code == Some(0) && !ended.stderr.contains("warning"),
        "{ended:?}"
    );
    assert_eq!(named("dbos", "todo"), renamed);
    site.run("backup restore b --table todo --as twin");
    assert_eq!(named("dbos", "twin"), renamed);

    site.sql("default", "DROP TABLE gone, todo");
    let ended = site.output("backup restore b --table todo");
    assert!(
        ended.stderr.contains("public.gone now name no relation"),
        "{ended:?}"
    );
    assert!(named("dbos", "todo").ends_with("old_a_key} todo"));
    site.run("backup restore b --table gone");
    let ended = site.output("backup restore b --table todo --replace");
    assert!(
        ended.stderr.contains("public.gone now name today's"),
        "{ended:?}"
    );
    assert_eq!(named("dbos", "todo"), renamed);

    // In another cluster, the oid of `old` means another table.
    site.run(&format!("cluster up --name far {SMALL}"));
    site.sql(
        "far",
        "CREATE TABLE stranger (a int); CREATE TABLE old (a int)",
    );
    site.run("backup restore b --table todo --name far");
    assert_eq!(
        site.value("far", "SELECT one::text FROM todo WHERE id = 1"),
        "old"
    );
}
