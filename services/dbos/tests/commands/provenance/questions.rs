//! The papers' ten queries and the commands that ask them, on what real jobs and commands did.

use serde_json::Value;
use testkit::{Home, wait_until};

use crate::messages::Shell;

const SECRET: &str = "file:dbos:/secret";

fn up() -> Shell {
    let shell = Shell(Home::new());
    shell.ok("dbos up --nodes 1 --partitions 2 --no-dashboard");
    shell
}

/// The rows of a query, with spaces between their values.
#[track_caller]
fn rows(shell: &Shell, query: &str) -> Vec<String> {
    let csv = shell.0.dbos(&["sql", "--csv", "--exact", "-c", query]);
    let plain = |line: &str| line.replace('"', "").replace(',', " ");
    csv.lines().skip(1).map(plain).collect()
}

#[track_caller]
fn check(shell: &Shell, query: &str, expected: &[&str]) {
    assert_eq!(rows(shell, query), expected, "{query}");
}

#[track_caller]
fn refused(shell: &Shell, query: &str, message: &str) {
    let ended = shell.0.output(&["sql", "-c", query]);
    assert!(ended.stderr.contains(message), "{query}: {ended:?}");
}

fn sql(shell: &Shell, script: &str) {
    shell.0.dbos(&["sql", "--autocommit", "-c", script]);
}

fn now(shell: &Shell) -> String {
    rows(shell, "SELECT clock_timestamp()").remove(0)
}

/// Read events are written a moment after their statement.
fn await_read(shell: &Shell, actor: &str, object: &str) {
    let query = format!(
        "SELECT 1 FROM provenance.accesses WHERE actor = '{actor}' AND object = '{object}' AND action = 'read'"
    );
    wait_until(&query, || !rows(shell, &query).is_empty());
}

/// Some fields of each line that `dbos provenance` prints.
#[track_caller]
fn ask(shell: &Shell, question: &str, fields: &[&str]) -> Vec<String> {
    let printed = shell.ok(&format!("dbos provenance {question} --json"));
    let line = |line: &str| {
        let row: Value = line.parse().unwrap();
        let values: Vec<_> = fields
            .iter()
            .map(|name| row[name].as_str().unwrap())
            .collect();
        values.join(" ").replace('"', "")
    };
    printed.lines().map(line).collect()
}

#[track_caller]
fn edges(shell: &Shell, question: &str) -> Vec<String> {
    ask(shell, question, &["source", "kind", "target"])
}

/// Job 1 sends a secret, job 2 stores it and damages a table, and job 3 has nothing to do with it.
/// Returns the time before the first job.
fn leak_a_secret(shell: &Shell) -> String {
    sql(
        shell,
        "CREATE TABLE account (id int4 PRIMARY KEY, balance int8, opened date DEFAULT '2020-01-02');
         ALTER TABLE account SET (dbos.provenance = 'reads');
         INSERT INTO account (id, balance) VALUES (1, 10), (2, 20), (3, 30)",
    );
    shell.ok("echo classified > secret; echo harmless > notes
         dbos fs put secret /secret; dbos fs put notes /notes; dbos queue create drop --shards 2");
    let before = now(shell);
    shell.ok(r#"
        dbos run --job-name courier -- sh -ec 'dbos queue send drop "$(dbos fs cat /secret)"
            dbos fs cat /notes; dbos queue list'
        dbos run --job-name thief -- sh -ec 'dbos fs put notes /early
            dbos queue receive drop --ack --raw --wait 30s > loot; dbos fs put loot /copy
            dbos sql -c "UPDATE account SET balance = 0 WHERE id = 1"
            dbos sql -c "DELETE FROM account WHERE id = 2"'
        dbos run --job-name bystander -- sh -ec 'dbos fs append notes /secret; dbos fs stat /secret
            dbos fs ls /; dbos fs cat /notes > copy; dbos fs put copy /report'"#);
    await_read(shell, "job:0/1", SECRET);
    await_read(shell, "job:0/2", r#"row:public.account:{"id": 2}"#);
    await_read(shell, "job:0/3", "file:dbos:/notes");
    before
}

#[test]
fn the_ten_queries_find_exactly_what_the_jobs_did() {
    let shell = &up();
    let before = leak_a_secret(shell);
    lineage(shell);
    writers_and_conversations(shell, &before);
    machines_and_pipelines(shell);
    scores_and_rights(shell);
    the_past(shell, &before);
}

/// Queries 4, 5 and 7.
fn lineage(shell: &Shell) {
    let message = rows(shell, "SELECT message FROM provenance.deliveries()").remove(0);
    let chain = [
        "file:dbos:/secret read job:0/1".to_owned(),
        format!("job:0/1 write {message}"),
        format!("{message} read job:0/2"),
        "job:0/2 write file:dbos:/copy".to_owned(),
        "job:0/2 write row:public.account:{id: 1}".to_owned(),
        "job:0/2 delete row:public.account:{id: 2}".to_owned(),
    ];
    assert!(message.starts_with("message:drop/"), "{message}");
    assert_eq!(edges(shell, "downstream /secret"), chain);
    assert_eq!(edges(shell, &format!("downstream {message}")), chain[2..]);
    assert_eq!(edges(shell, "leak /secret /copy"), chain[..4]);
    assert_eq!(edges(shell, "leak /secret job:2"), chain[..3]);
    assert_eq!(
        edges(shell, "leak /secret row:account:1").last(),
        Some(&chain[4])
    );
    let upstream = edges(shell, "upstream /copy");
    let backwards: Vec<String> = chain[..4].iter().rev().cloned().collect();
    assert_eq!(upstream[..4], backwards);
    assert_eq!(upstream[4..], [format!("user:dbos write {SECRET}")]);
    // Each of these was read after the write, or written before the read.
    for pair in [
        "/notes /copy",
        "/secret /early",
        "/secret /report",
        "/copy /secret",
    ] {
        assert!(edges(shell, &format!("leak {pair}")).is_empty(), "{pair}");
    }
    assert_eq!(edges(shell, "downstream /secret --within 1us"), chain[..1]);
    let cut = shell.run("dbos provenance downstream /secret --depth 2");
    assert_eq!(cut.code, Some(1));
    assert!(cut.stderr.contains("stopped at depth 2"), "{cut:?}");
    assert!(cut.stdout.contains(&message) && !cut.stdout.contains("job:0/2"));
    shell.fails(
        "dbos provenance leak /secret /copy --depth 3",
        1,
        "may be a longer one",
    );
    let who = ask(shell, "who /secret --since 1h", &["actor", "action"]);
    assert_eq!(who, ["user:dbos write", "job:0/1 read", "job:0/3 write"]);
    let who = ask(shell, "who job:3", &["action", "object"]);
    let used = [
        "submit job:0/3",
        "write file:dbos:/secret",
        "read file:dbos:/notes",
        "write file:dbos:/report",
    ];
    assert_eq!(who, used);
}

/// Queries 1 and 2.
fn writers_and_conversations(shell: &Shell, before: &str) {
    let writers = "SELECT first_writer, last_writer, writes FROM provenance.writers WHERE";
    check(
        shell,
        &format!("{writers} object = '{SECRET}' AND block = 0"),
        &["user:dbos job:0/3 2"],
    );
    let row = "object = provenance.node('row:account:1')";
    check(shell, &format!("{writers} {row}"), &["user:dbos job:0/2 2"]);
    let later = now(shell);
    sql(
        shell,
        "UPDATE account SET balance = 31 WHERE id = 3; UPDATE account SET balance = 32 WHERE id = 3",
    );
    let most = format!("SELECT * FROM provenance.most_changed('{later}', top => 1)");
    check(shell, &most, &["row:public.account:{id: 3} 2 1"]);
    let talks = "SELECT sender, receiver, messages FROM provenance.conversations";
    check(
        shell,
        &format!("{talks}('{before}')"),
        &["job:0/1 job:0/2 1"],
    );
    check(shell, &format!("{talks}('{later}')"), &[]);
    let silent = "SELECT one, other FROM provenance.fell_silent";
    check(shell, &format!("{silent}('{later}')"), &["job:0/1 job:0/2"]);
    check(shell, &format!("{silent}('{before}')"), &[]);
}

/// Queries 3 and 10.
fn machines_and_pipelines(shell: &Shell) {
    for user in ["early", "suspect", "late"] {
        let spec = format!(r#"{{"command": ["true"], "user": "{user}"}}"#);
        let id = rows(shell, &format!("SELECT sched.submit(0, '{spec}')")).remove(0);
        shell.ok(&format!("dbos job wait {id}"));
    }
    let host = rows(shell, "SELECT host FROM sched.worker").remove(0);
    let placed = "SELECT job, host FROM provenance.placements() WHERE user_name = 'suspect'";
    check(shell, placed, &[&format!("job:0/5 {host}")]);
    let reached = "SELECT node, depth FROM provenance.reachable('user:suspect')";
    check(shell, reached, &[&format!("host:{host} 1"), "user:late 2"]);
    let day = "(SELECT finished_at::date FROM sched.job WHERE job_id = 2)";
    let finished = format!(
        "SELECT provenance.finished('thief', {day}), provenance.finished('thief', {day} - 1)"
    );
    check(shell, &finished, &["t f"]);
    let makers = "SELECT depth, pipeline FROM provenance.made_by('file:dbos:/copy')";
    check(shell, makers, &["1 thief", "3 courier"]);
    sql(
        shell,
        "DELETE FROM sched.attempt WHERE job_id = 5; DELETE FROM sched.job WHERE job_id = 1",
    );
    check(shell, placed, &[&format!("job:0/5 {host}")]);
    check(shell, makers, &["1 thief", "3 courier"]);
}

/// Queries 8 and 9.
fn scores_and_rights(shell: &Shell) {
    let files = "SELECT object FROM provenance.ranking(100) WHERE object LIKE 'file:%'";
    check(shell, files, &["file:dbos:/notes", SECRET]);
    sql(
        shell,
        "CREATE OR REPLACE VIEW provenance.score AS
         SELECT object, count(*)::float8 AS score FROM provenance.accesses WHERE action = 'delete' GROUP BY object;
         INSERT INTO provenance.data_right VALUES ('press', 'queue:drop')",
    );
    shell.ok("dbos provenance install");
    check(
        shell,
        "SELECT * FROM provenance.ranking()",
        &["1 row:public.account:{id: 2} 1"],
    );
    let rights = "SELECT split_part(ancestor, '/', 1), depth, is_allowed \
                  FROM provenance.check_rights('file:dbos:/copy', 'press')";
    check(shell, rights, &["message:drop 2 t", "file:dbos: 4 f"]);
}

/// Query 6.
fn the_past(shell: &Shell, before: &str) {
    sql(shell, "INSERT INTO account (id, balance) VALUES (4, 40)");
    let table = |moment: &str| {
        format!(
            "SELECT key->>'id', content->>'balance', content->>'opened' \
             FROM provenance.table_as_of('account', '{moment}') ORDER BY 1"
        )
    };
    check(
        shell,
        &table(before),
        &["1 10 2020-01-02", "2 20 2020-01-02", "3 30 2020-01-02"],
    );
    let changes = format!(
        "SELECT kind, new_row->>'balance' FROM provenance.changes('table:account', '{before}')"
    );
    check(
        shell,
        &changes,
        &["update 0", "delete ", "update 31", "update 32", "insert 40"],
    );
    let file = |path: &str, moment: &str| {
        format!(
            "SELECT btrim(convert_from(provenance.file_as_of('dbos', '{path}', '{moment}'), 'UTF8'), chr(10))"
        )
    };
    check(shell, &file("/notes", before), &["harmless"]);
    refused(shell, &file("/secret", before), "its data was not captured");
    refused(shell, &file("/copy", before), "had no file /copy");
    shell.ok("dbos provenance enable localized_file --level reads --omit ''");
    let moment = now(shell);
    shell.ok("dbos fs append notes /copy; dbos fs put --force notes /copy");
    check(shell, &file("/copy", &moment), &["classified"]);
    sql(shell, "UPDATE account SET balance = 1 WHERE id = 1");
    check(
        shell,
        &table(&moment),
        &["1 0 2020-01-02", "3 32 2020-01-02", "4 40 2020-01-02"],
    );
    sql(shell, "TRUNCATE account");
    refused(shell, &table(before), "it was truncated");
}

/// The first scenario needs a cluster without messages, and the second one without jobs.
#[test]
fn questions_respect_roles_renames_and_rollbacks() {
    let shell = &up();
    a_role_learns_only_about_its_tables_and_bad_subjects_are_refused(shell);
    sql(shell, r#"DROP TABLE "a:b", hidden, plain"#);
    lineage_passes_parallel_files_and_mailboxes_and_a_writer_is_no_reader(shell);
    lineage_follows_renamed_files_topics_and_dead_letters_but_not_replaced_files(shell);
    unrecorded_reads_and_writes_are_refused(shell);
    a_time_that_a_rollback_has_undone_is_refused(shell);
}

fn unrecorded_reads_and_writes_are_refused(shell: &Shell) {
    sql(
        shell,
        "CREATE TABLE pay (id int PRIMARY KEY, n int) WITH (dbos.provenance = 'write_data');
         INSERT INTO pay VALUES (1, 1)",
    );
    let export = "dbos run -- sh -c 'dbos sql -c \"TABLE pay\" | dbos fs put --force - /export'";
    shell.ok(export);
    let ask = |question: &str| format!("dbos provenance {question}");
    let level = "not recorded: public.pay (level write_data)";
    for question in [
        "leak table:pay /export",
        "downstream row:pay:1",
        "upstream /export",
        "who table:pay",
        "who job:3",
    ] {
        shell.fails(&ask(question), 1, level);
        shell.ok(&ask(&format!("{question} --partial")));
    }
    let rights = "SELECT * FROM provenance.check_rights('file:dbos:/export', 'press')";
    refused(shell, rights, level);
    sql(shell, &format!("SET provenance.partial = on; {rights}"));
    shell.ok(&ask("enable pay --level reads"));
    shell.fails(&ask("leak table:pay /export"), 1, "public.pay (until 2");
    let since = now(shell);
    shell.ok(export);
    await_read(shell, "job:0/4", r#"row:public.pay:{"id": 1}"#);
    assert_eq!(edges(shell, "leak table:pay /export").len(), 2);
    let downstream = format!("downstream table:pay --since '{since}'");
    assert_eq!(edges(shell, &downstream).len(), 2);
    sql(shell, "CREATE TABLE relay (n int)");
    shell.fails(&ask(&downstream), 1, "public.relay (not captured)");

    let as_of = |moment: &str| {
        format!("SELECT content->>'n' FROM provenance.table_as_of('pay', '{moment}')")
    };
    for (change, cause) in [
        (
            "ALTER TABLE pay RESET (dbos.provenance); UPDATE pay SET n = 2;
             ALTER TABLE pay SET (dbos.provenance = 'write_data')",
            "captured only since",
        ),
        ("ALTER TABLE pay ALTER n TYPE int USING n + 1", "altered at"),
    ] {
        let before = now(shell);
        sql(shell, change);
        refused(shell, &as_of(&before), cause);
    }
    let before = now(shell);
    sql(
        shell,
        "SET dbos.job = '0/9'; GRANT SELECT ON pay TO reader; UPDATE pay SET n = 9",
    );
    check(shell, &as_of(&before), &["3"]);
}

fn a_time_that_a_rollback_has_undone_is_refused(shell: &Shell) {
    sql(
        shell,
        "CREATE TABLE t (id int PRIMARY KEY) WITH (dbos.provenance = 'write_data')",
    );
    let [first, second, third] = [1, 2, 3].map(|id| {
        sql(shell, &format!("INSERT INTO t VALUES ({id})"));
        now(shell)
    });
    shell.ok(&format!(
        "dbos cluster rollback --to '{second}' --table t --yes"
    ));
    let as_of = |moment: &str| {
        format!("SELECT key->>'id' FROM provenance.table_as_of('t', '{moment}') ORDER BY 1")
    };
    check(shell, &as_of(&first), &["1"]);
    check(shell, &as_of(&second), &["1", "2"]);
    refused(shell, &as_of(&third), "the cluster was rolled back");
    check(shell, &as_of(&now(shell)), &["1", "2"]);
}

fn lineage_follows_renamed_files_topics_and_dead_letters_but_not_replaced_files(shell: &Shell) {
    shell.ok("echo classified > secret; dbos fs put secret /secret; dbos fs mkdir /old");
    sql(
        shell,
        "SELECT mq.subscribe('all', 'news'), mq.create_queue('q');
         SET dbos.workflow = 'a';
         SELECT mq.publish('news', fs.read_file('dbos', '/secret'));
         SET dbos.workflow = 'b';
         SELECT mq.send('q', payload) FROM mq.receive('sub:all');
         SET dbos.workflow = 'c';
         SELECT mq.reject(receipt, in_dead => true) FROM mq.receive('q');
         SET dbos.workflow = 'janitor';
         SELECT mq.redrive('q');
         SET dbos.workflow = 'd';
         SELECT fs.write_file('dbos', '/old/out', payload), mq.ack(receipt) FROM mq.receive('q')",
    );
    shell.ok(
        "dbos fs mv /old /new; dbos fs mv /secret /moved; dbos fs rm /moved
         echo clean > clean; dbos fs put --force clean /new/out",
    );
    sql(
        shell,
        "SET dbos.workflow = 'e'; SELECT fs.read_file('dbos', '/new/out')",
    );
    await_read(shell, "workflow:a", "file:dbos:/moved");
    await_read(shell, "workflow:e", "file:dbos:/new/out");
    // All topics share their offsets, and the dropped tables may have fired an alert by now.
    let published = "SELECT key->>'id' FROM dbos.provenance_events
        WHERE table_name = 'mq.publication' AND kind = 'insert' AND workflow = 'a'";
    let offset = rows(shell, published).remove(0);
    let publication = format!("workflow:a write message:topic:news/{offset}");
    let delivery = format!("message:topic:news/{offset} read workflow:b");
    let chain = [
        "file:dbos:/moved read workflow:a",
        publication.as_str(),
        delivery.as_str(),
        "workflow:b write message:q/1",
        "message:q/1 read workflow:c",
        "message:q/1 read workflow:d",
        "workflow:d write file:dbos:/new/out",
    ];
    assert_eq!(edges(shell, "downstream /secret"), chain);
    assert_eq!(edges(shell, "downstream /moved"), chain);
    let from_delivery = format!("downstream message:sub:all/{offset}");
    assert_eq!(edges(shell, &from_delivery), chain[2..]);
    assert_eq!(
        ask(shell, "who /secret", &["action"]),
        ["write", "read", "rename", "delete"]
    );
    let who = ask(shell, "who /new/out", &["actor", "action"]);
    assert_eq!(
        who,
        [
            "workflow:d write",
            "user:dbos rename",
            "user:dbos write",
            "workflow:e read"
        ]
    );
    let who = ask(shell, "who message:q/1", &["actor", "action"]);
    assert_eq!(
        who,
        ["workflow:b write", "workflow:c read", "workflow:d read"]
    );
}

fn lineage_passes_parallel_files_and_mailboxes_and_a_writer_is_no_reader(shell: &Shell) {
    shell.ok("seq 50000 > large; dbos fs put --parallel large /large
         dbos run -- sh -ec 'dbos fs append large /large; dbos fs truncate /large 100; dbos fs put large /other'
         dbos run -- sh -ec 'dbos fs get /large copy'");
    // Data may pass a mailbox without capture unseen.
    sql(shell, "SELECT msg_send(8, 1, 'x')");
    let upstream = "dbos provenance upstream job:1";
    shell.fails(upstream, 1, "public.message (not captured)");
    shell.ok("dbos provenance enable message");
    sql(
        shell,
        "SET dbos.job = '0/2'; SELECT msg_send(7, 1, 'x');
         SET dbos.job = ''; SET dbos.mount = '5'; SELECT * FROM msg_receive(7, 1, 0)",
    );
    await_read(shell, "job:0/2", "file:dbos:/large");
    let chain = [
        "file:dbos:/large read job:0/2",
        "job:0/2 write message:mailbox:7/1",
        "message:mailbox:7/1 read mount:5",
    ];
    assert_eq!(edges(shell, "downstream /large"), chain);
    assert_eq!(edges(shell, "leak job:2 mount:5"), chain[1..]);
    let again = shell.ok("dbos provenance upstream job:1");
    assert_eq!(again, "the recorded events show nothing upstream\n");
}

fn a_role_learns_only_about_its_tables_and_bad_subjects_are_refused(shell: &Shell) {
    sql(
        shell,
        r#"CREATE TABLE "a:b" (name text, n int4, PRIMARY KEY (name, n)) WITH (dbos.provenance = 'writes');
           CREATE TABLE hidden (id int4 PRIMARY KEY) WITH (dbos.provenance = 'writes');
           CREATE TABLE plain (id int4 PRIMARY KEY);
           CREATE ROLE reader LOGIN; GRANT SELECT ON "a:b" TO reader;
           INSERT INTO "a:b" VALUES ('x:y', 1); INSERT INTO hidden VALUES (1)"#,
    );
    for key in ["x:y,1", r#"{"name":"x:y","n":1}"#] {
        let who = ask(
            shell,
            &format!(r#"who 'row:"a:b":{key}' --partial"#),
            &["action"],
        );
        assert_eq!(who, ["write"]);
    }
    let reader = format!(
        "--target postgres://reader@127.0.0.1:{}/dbos",
        shell.0.port()
    );
    for view in ["accesses", "writers"] {
        let seen = shell.json(&format!(
            "dbos sql {reader} -c 'SELECT object FROM provenance.{view}'"
        ));
        assert!(seen["object"].as_str().unwrap().contains("a:b"), "{seen}");
    }
    shell.fails(
        &format!("dbos provenance who row:hidden:1 {reader}"),
        4,
        "no event names",
    );
    for (question, code, message) in [
        ("who /absent", 4, "no event names file:dbos:/absent"),
        ("upstream job:99", 4, "no event names job:0/99"),
        (
            "leak row:hidden:1 message:q/1",
            4,
            "no event names message:q/1",
        ),
        (
            "downstream row:plain:1",
            4,
            "table public.plain is not captured",
        ),
        ("who row:absent:1", 4, "no such table: absent"),
        ("who row:hidden:one", 1, "is not a key of public.hidden"),
        (r#"who 'row:"a:b":x'"#, 1, "is (name, n)"),
        ("who secret", 1, "names no file, job, message or row"),
        ("who job:1 --since soon", 1, "--since takes"),
        ("upstream job:1 --depth 0", 2, "--depth"),
    ] {
        shell.fails(&format!("dbos provenance {question}"), code, message);
    }
    refused(
        shell,
        "SELECT * FROM provenance.upstream('job:1', '-1 s')",
        "the window must be",
    );
    refused(
        shell,
        "SELECT * FROM provenance.reachable('job:1')",
        "names no machine or user",
    );
    refused(
        shell,
        "SELECT * FROM provenance.table_as_of('hidden', now())",
        "rows are not captured",
    );
}
