//! One job leaks a secret through a queue, and another copies it and damages a table, while nodes
//! are killed. The queries find that chain and no other, the alert fires, and undo repairs the table.

use serde_json::Value;
use testkit::wait_until;

use super::system::System;

/// Each job stops half-way until the test has killed a node.
const THIEF: &str = r#"
secret=$(dbos fs cat /secret)
touch thief.waits; until [ -e thief.goes ]; do sleep 0.1; done
dbos queue send outbox "$secret" >message
"#;
const VANDAL: &str = r#"
secret=$(dbos queue receive outbox --ack --raw)
touch vandal.waits; until [ -e vandal.goes ]; do sleep 0.1; done
echo "$secret" | dbos fs put - /public/copy
dbos sql -c 'DELETE FROM account WHERE id <= 1100; UPDATE account SET balance = 0 WHERE id = 1101'
"#;
/// Uses the same queue, directory and table, but nothing that the secret has reached.
const BYSTANDER: &str = r#"
dbos fs cat /news | dbos queue send outbox
dbos queue receive outbox --ack --raw | dbos fs put - /public/news
dbos sql -c "INSERT INTO account VALUES (2000, 'new', 5)"
"#;

const DIGEST: &str = "SELECT count(*), md5(string_agg(concat_ws(':', id, owner, balance), ',' \
                      ORDER BY id)) FROM account WHERE id < 2000";

/// Runs a job, and kills a node between its two halves. The node stays down until the job has ended.
fn run_through_a_crash(system: &System, (name, script): (&str, &str), table: &str, node: u16) {
    system.write(name, script);
    let job = system.sh(&format!("dbos job submit -- bash -euo pipefail {name}"));
    let waits = system.home.path().join(format!("{name}.waits"));
    wait_until("the job's first half", || waits.exists());
    // A crash may lose the read events of the last second.
    let has_read = format!(
        "SELECT count(*) > 0 FROM dbos.provenance_events \
         WHERE job = '0/{job}' AND kind = 'read' AND table_name = '{table}'"
    );
    system.await_rows(&has_read, &["t"]);
    system.sh(&format!(
        "dbos cluster kill {node}; touch {name}.goes
         dbos job wait {job} || {{ dbos job logs {job}; exit 1; }}
         dbos cluster restart {node}"
    ));
}

/// The edges that a question prints, each as `source kind target`.
fn edges(system: &System, question: &str) -> Vec<String> {
    let describe = |edge: &Value| {
        ["source", "kind", "target"]
            .map(|f| edge[f].as_str().unwrap())
            .join(" ")
    };
    let edges = system.json(&format!("dbos provenance {question} --partial"));
    edges.iter().map(describe).collect()
}

fn assert_the_chain_is_found(system: &System) {
    let message = format!("message:outbox/{}", system.sh("cat message"));
    let chain = [
        "file:dbos:/secret read job:0/1".to_owned(),
        format!("job:0/1 write {message}"),
        format!("{message} read job:0/2"),
        "job:0/2 write file:dbos:/public/copy".to_owned(),
    ];
    assert_eq!(edges(system, "leak /secret /public/copy"), chain);
    assert_eq!(edges(system, "leak /secret /public/news"), [""; 0]);
    assert_eq!(edges(system, "leak /news /public/news").len(), 2);

    let mut upstream = edges(system, "upstream /public/copy");
    upstream.reverse();
    assert_eq!(upstream[0], "user:dbos write file:dbos:/secret");
    assert_eq!(upstream[1..], chain);

    let row = |kind, id| format!("job:0/2 {kind} row:public.account:{{\"id\": {id}}}");
    let deleted = (1..=1100).map(|id| row("delete", id));
    let mut expected: Vec<String> = deleted.chain([row("write", 1101)]).chain(chain).collect();
    let mut downstream = edges(system, "downstream /secret");
    expected.sort();
    downstream.sort();
    assert_eq!(downstream, expected);

    let users = system.json("dbos provenance who /secret");
    let readers = users.iter().filter(|row| row["action"] == "read");
    let readers: Vec<&Value> = readers.map(|row| &row["actor"]).collect();
    assert_eq!(readers, ["job:0/1"]);
}

#[test]
fn a_leak_and_its_damage_are_found_reported_and_undone_while_nodes_die() {
    let system = System::up("--nodes 3 --partitions 3");
    system.sh("dbos sql -c \"CREATE TABLE account (id int PRIMARY KEY, owner text, balance numeric);
                   INSERT INTO account SELECT n, 'owner ' || n, n / 4.0 FROM generate_series(1, 1200) n\"
         dbos provenance enable account
         dbos queue create outbox
         dbos fs mkdir /public
         echo 'the password' | dbos fs put - /secret
         echo 'fine weather' | dbos fs put - /news");
    let intact = system.sql(DIGEST);

    run_through_a_crash(&system, ("thief", THIEF), "public.localized_file", 1);
    run_through_a_crash(&system, ("vandal", VANDAL), "mq.message", 2);
    system.write("bystander", BYSTANDER);
    system.sh("dbos run -- bash -euo pipefail bystander");
    let has_read = "SELECT count(*) > 0 FROM dbos.provenance_events \
                    WHERE job = '0/3' AND kind = 'read' AND table_name = 'public.localized_file'";
    system.await_rows(has_read, &["t"]);
    system.sh("dbos cluster kill 3");

    assert_the_chain_is_found(&system);
    assert_eq!(system.sh("dbos fs cat /public/copy"), "the password");

    let alert =
        system.sh("timeout 60 dbos provenance alert follow mass-delete --from-start --limit 1");
    let alert: Value = alert[alert.find('{').unwrap()..].parse().unwrap();
    assert_eq!(alert["subject"], "dbos");
    assert!(alert["amount"].as_i64().unwrap() >= 1000, "{alert}");

    assert_ne!(system.sql(DIGEST), intact);
    // The message that the job has acknowledged stays away.
    system.sh("dbos provenance undo --job 2 --yes --partial");
    assert_eq!(system.sql(DIGEST), intact);
    assert_eq!(
        system.sql("SELECT owner FROM account WHERE id = 2000"),
        ["new"]
    );
}
