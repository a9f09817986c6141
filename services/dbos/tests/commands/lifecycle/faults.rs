//! What commands see of a node that is paused or killed.

use std::io::{ErrorKind, Read};
use std::net::{TcpListener, TcpStream};

use testkit::{Home, wait_until};

use super::{json, leads_a_session, refused, run, sql};

#[test]
fn a_node_leads_its_own_session_and_up_names_a_paused_one() {
    let home = Home::new();
    run(&home, "cluster up --nodes 1 --partitions 1");
    assert!(leads_a_session(
        &json(&home, "cluster status")["nodes"][0]["pid"]
    ));
    run(&home, "cluster pause 1");
    let error = refused(&home, "up");
    assert!(error.contains("`dbos cluster resume 1`"), "{error}");
}

#[test]
fn a_killed_node_is_not_named_as_a_leader() {
    let home = Home::new();
    run(&home, "cluster up --nodes 3 --partitions 1");
    let leader = || sql(&home, "SELECT leader FROM dbos.partitions")[0]["leader"].clone();
    wait_until("node 1 leads", || leader() == 1);
    // Node 2 is left alone, so no election can replace the leader that it remembers.
    run(&home, "cluster kill 3");
    run(&home, "cluster kill 1");
    assert!(leader().is_null());
}

#[test]
fn a_benchmark_runs_without_the_first_node() {
    let home = Home::new();
    run(&home, "cluster up --nodes 3 --partitions 1");
    run(&home, "cluster kill 1");
    let report = json(
        &home,
        "bench read --accounts 128 --in-flight 1 --duration 100ms",
    );
    assert!(report.to_string().contains("kernel-db"), "{report}");
}

fn accept(listener: &TcpListener) -> TcpStream {
    listener.set_nonblocking(true).unwrap();
    let mut accepted = None;
    wait_until("the command connects", || {
        accepted = listener.accept().ok();
        accepted.is_some()
    });
    accepted.unwrap().0
}

/// A listener that never answers is what a paused node is to a client.
#[test]
fn commands_try_the_next_node_while_a_silent_one_is_still_pending() {
    let home = Home::new();
    run(&home, "cluster up --nodes 2 --partitions 1");
    run(&home, "down");
    // A silent node still has its data open. Other listeners are refused.
    let lock = std::fs::File::open(home.path().join("dbos/default/node-1/data/LOCK")).unwrap();
    lock.lock().unwrap();
    let bind = |n| TcpListener::bind(("127.0.0.1", home.port() + n)).unwrap();
    let nodes = [0, 1].map(bind);
    for args in [&["sql", "-c", "SELECT 1"][..], &["fs", "ls"]] {
        let mut command = home.command(args).spawn().unwrap();
        let [mut first, _second] = nodes.each_ref().map(accept);
        first.set_nonblocking(true).unwrap();
        let read = first.read_to_end(&mut Vec::new());
        command.kill().unwrap();
        command.wait().unwrap();
        // The next command must not find this one's connections in the backlog.
        for node in &nodes {
            while node.accept().is_ok() {}
        }
        let still_open = read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        assert!(still_open, "{args:?} waited for the first node to time out");
    }
}
