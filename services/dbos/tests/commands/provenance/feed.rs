//! `dbos provenance enable`, `disable`, `status` and `events`.

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use crate::messages::Shell;

/// A cluster without the services.
fn with_table() -> Shell {
    let shell = Shell(Home::new());
    shell.ok("dbos cluster up --nodes 1 --partitions 2
         dbos sql -c 'CREATE TABLE note (id int4 PRIMARY KEY, body text, pin text)'");
    shell
}

fn insert(shell: &Shell, first: i64, last: i64) {
    let statement =
        format!("INSERT INTO note SELECT generate_series({first}, {last}), chr(27), 'x'");
    shell.0.dbos(&["sql", "-c", &statement]);
}

fn ids(lines: &str) -> Vec<i64> {
    let id = |line: &str| {
        line.parse::<Value>().unwrap()["key"]["id"]
            .as_i64()
            .unwrap()
    };
    lines.lines().map(id).collect()
}

#[test]
fn capture_is_turned_on_and_off() {
    let shell = &with_table();
    let state = json!({"table": "public.note", "level": "write_data", "omitted": ["pin"]});
    assert_eq!(shell.json("dbos provenance enable note --omit pin"), state);
    assert_eq!(
        shell.json("dbos provenance status")["tables"],
        json!([state])
    );
    insert(shell, 1, 1);
    let event = shell.json("dbos provenance events --table note");
    assert_eq!(event["new_row"], json!({"id": 1, "body": "\u{1b}"}));
    let text = shell.ok("dbos provenance events");
    assert!(
        text.contains("insert  public.note") && !text.contains('\u{1b}'),
        "{text}"
    );
    let said = shell.ok("dbos provenance enable note --level reads");
    assert_eq!(
        said,
        "public.note is captured at level reads, without pin\n"
    );
    assert_eq!(
        shell.ok("dbos provenance disable note"),
        "public.note is not captured\n"
    );
    insert(shell, 2, 2);
    assert_eq!(ids(&shell.ok("dbos provenance events --json")), [1]);
    assert!(
        shell
            .ok("dbos provenance status")
            .contains("no captured tables")
    );
    shell.fails("dbos provenance who row:note:1", 1, "dbos install");
    shell.ok("dbos provenance install");
    assert_eq!(
        shell.json("dbos provenance who row:note:1 --partial")["action"],
        "write"
    );
    for (command, code, message) in [
        ("enable absent", 4, "no such table: absent"),
        ("enable 'note; DROP TABLE note'", 1, "invalid name"),
        ("enable note --level all", 2, "write_data"),
        ("enable note --omit \"nope'\"", 1, "nope"),
        ("enable note --omit id", 1, "key"),
        ("events --table absent", 4, "no such table: absent"),
        ("drop-consumer nobody", 4, "no such consumer: nobody"),
    ] {
        shell.fails(&format!("dbos provenance {command}"), code, message);
    }
}

#[test]
fn a_consumer_gets_each_event_and_none_is_acknowledged_unprinted() {
    let shell = &with_table();
    shell.ok("dbos provenance enable note");
    for id in 1..=4 {
        insert(shell, id, id);
    }
    let consume = "dbos provenance events --consumer audit --json";
    shell.fails(&format!("{consume} > /dev/full"), 1, "cannot write");
    assert_eq!(ids(&shell.ok(consume)), [1, 2, 3, 4]);
    assert_eq!(shell.ok(consume), "");
    insert(shell, 5, 1204);
    let behind = || -> i64 {
        let status = shell.json("dbos provenance status");
        let consumers = status["consumers"].as_array().unwrap().iter();
        consumers.map(|row| row["behind"].as_i64().unwrap()).sum()
    };
    assert_eq!(behind(), 1200);
    let follower = shell.start(&format!("{consume} --follow > followed"));
    wait_until("the follower has caught up", || behind() == 0);
    insert(shell, 1205, 1205);
    wait_until("the follower has the new event", || behind() == 0);
    drop(follower);
    let mut followed = ids(&shell.read("followed"));
    followed.sort_unstable();
    assert_eq!(followed, Vec::from_iter(5..=1205));
    shell.ok("dbos provenance rm-consumer audit");
    assert_eq!(shell.json("dbos provenance status")["consumers"], json!([]));
}
