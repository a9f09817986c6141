//! `cluster init` and `cluster join`. Each machine is a home with a loopback address of its own.

use std::io::Write;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use testkit::{Home, wait_until};

use super::{SMALL, command, fails, json, ok, run, sql, text, whoami};

pub fn join(home: &Home, address: &str, listen: &str, token: &str) -> Command {
    let mut join = home.command(&["cluster", "join", address, "--listen", listen]);
    join.env("DBOS_JOIN_TOKEN", token);
    join
}

#[test]
fn machines_join_replicate_and_leave() {
    let [first, second, third, fourth] = [(); 4].map(|()| Home::new());
    let init = json(&first, &format!("cluster init --listen 127.0.0.2 {SMALL}"));
    let (address, token) = (text(&init["address"]), text(&init["token"]));
    sql(&first, "CREATE TABLE t (k int PRIMARY KEY)");
    sql(&first, "INSERT INTO t SELECT generate_series(1, 100)");
    // Two machines join at once, and one of them reads all that `cluster token` prints.
    let printed = run(&first, "cluster token");
    let mut piped = command(
        &second,
        &format!("cluster join {address} --listen 127.0.0.3"),
    );
    let mut piped = piped.stdin(Stdio::piped()).spawn().unwrap();
    writeln!(piped.stdin.take().unwrap(), "{printed}").unwrap();
    ok(&mut join(&third, &address, "127.0.0.4", &token));
    assert!(piped.wait().unwrap().success());
    ok(&mut join(&third, &address, "127.0.0.4", &token));
    let mut moved = join(&third, &address, "127.0.0.9", &token);
    fails(&mut moved, "has already begun to join");
    fails(&mut command(&third, "cluster kill 1"), "not node 1");
    for home in [&first, &second, &third] {
        let status = json(home, "cluster status");
        assert_eq!(status["dbos.nodes"].as_array().unwrap().len(), 3);
    }
    let replicas = "SELECT count(*) FROM dbos.replicas WHERE partition_id >= 0";
    wait_until("each partition has three replicas", || {
        sql(&second, replicas) == "6"
    });

    run(&first, "cluster kill 1");
    let count = ["sql", "--csv", "-c", "SELECT count(*) FROM t"];
    wait_until("the first machine's commands use the others", || {
        first.output(&count).stdout.ends_with("100\n")
    });
    fails(
        &mut command(&second, "cluster remove 1"),
        "nodes would be left",
    );
    fails(&mut command(&second, "cluster remove 9"), "no node 9");
    let invited = json(&second, "cluster token");
    let (address, token) = (text(&invited["address"]), text(&invited["token"]));
    ok(&mut join(&fourth, &address, "127.0.0.5", &token));
    run(&third, "cluster remove 1");
    sql(&fourth, "INSERT INTO t VALUES (0)");
    assert_eq!(sql(&fourth, "SELECT count(*) FROM t"), "101");
    assert_eq!(sql(&fourth, "SELECT min(node_id) FROM dbos.nodes"), "2");
}

#[test]
fn a_wrong_token_is_refused_with_its_cause_and_a_right_one_works() {
    let [first, second, foreign] = [(); 3].map(|()| Home::new());
    let init = json(&first, &format!("cluster init --listen localhost {SMALL}"));
    let other = json(
        &foreign,
        &format!("cluster init --listen 127.0.0.2 {SMALL}"),
    );
    let (address, token) = (text(&init["address"]), text(&init["token"]));
    assert!(address.starts_with("localhost:"), "{address}");
    let brief = text(&json(&first, "cluster token --valid 1s")["token"]);
    let refused = |token: &str, cause: &str| {
        let said = fails(&mut join(&second, &address, "127.0.0.3", token), cause);
        assert!(!said.contains(token), "{said}");
    };
    let mut misplaced = second.command(&["cluster", "join", &address, &token]);
    assert!(!fails(&mut misplaced, "not expected here").contains(&token));
    refused("nonsense", "not a join token");
    refused(&token[..token.len() - 8], "incomplete");
    refused(&text(&other["token"]), "another cluster");
    let open = "SELECT count(*) FROM dbos_cluster.invitation WHERE expires_at > now()";
    wait_until("the brief token expires", || sql(&first, open) == "1");
    refused(&brief, "expired at");
    assert_eq!(json(&first, "cluster token --revoke")["revoked"], 1);
    refused(&token, "revoked");
    let roles = "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'dbos_join%'";
    assert_eq!(sql(&first, roles), "0");
    assert_eq!(std::fs::read_dir(second.path()).unwrap().count(), 0);

    let token = run(&first, "cluster add")
        .lines()
        .last()
        .unwrap()
        .to_owned();
    fails(
        &mut join(&second, &address, "0.0.0.0", &token),
        "one address",
    );
    fails(&mut join(&foreign, &address, "127.0.0.3", &token), "--name");
    // A machine without IPv6 joins over IPv4.
    let listen = TcpListener::bind("[::1]:0").map_or("127.0.0.3", |_| "::1");
    let joined = ok(join(&second, &address, listen, &token).arg("--json"));
    let url = text(&joined.parse::<serde_json::Value>().unwrap()["url"]);
    assert_eq!(ok(&mut whoami(&second, &url)), "who\ndbos\n");
    run(&second, "cluster remove 2");
    assert_eq!(run(&second, "cluster list --json"), "");
    assert_eq!(sql(&first, "SELECT count(*) FROM dbos.nodes"), "1");
}
