//! Clients that are idle, vanish, or are too many for the node's file descriptors.

use std::io::Write;

use kernel_db::node::Durability;
use testkit::raw::{Client, kinds, rows, sqlstate, startup};
use testkit::wait_until;

use crate::cluster::{Cluster, query, state};

fn connect(cluster: &Cluster) -> Client {
    let client = Client::connect_with(cluster.address(1).port(), &[("user", "dbos")]);
    client
        .socket
        .set_read_timeout(Some(testkit::PATIENCE))
        .unwrap();
    client
}

/// Seconds until the first keepalive probe of the node's end of the connection, if there is one.
fn keepalive_s(client: &Client) -> Option<u64> {
    let (node, own) = (
        client.socket.peer_addr().ok()?,
        client.socket.local_addr().ok()?,
    );
    let addresses = format!(":{:04X} 0100007F:{:04X} ", node.port(), own.port());
    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let line = sockets.lines().find(|line| line.contains(&addresses))?;
    let ticks = line.split_whitespace().nth(5)?.strip_prefix("02:")?;
    Some(u64::from_str_radix(ticks, 16).ok()? / 100)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn connections_have_keepalive_and_an_idle_timeout() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    let mut client = connect(&cluster);
    wait_until("the default keepalive", || {
        keepalive_s(&client).is_some_and(|s| s <= 60)
    });
    let set = "SET tcp_keepalives_idle = '5h'; SET tcp_keepalives_interval = 3; \
               SET tcp_keepalives_count = 2; SET tcp_user_timeout = '90s'; SHOW tcp_keepalives_idle";
    assert_eq!(rows(&client.query(set).ask()), [[Some(b"18000".to_vec())]]);
    wait_until("the new keepalive", || {
        keepalive_s(&client).is_some_and(|s| s > 17_000)
    });
    assert_eq!(state(&admin, "SET tcp_keepalives_idle = -1").await, "22023");

    // Neither a running statement nor an open transaction counts as idle.
    let mut busy = connect(&cluster);
    busy.query("BEGIN; SET idle_session_timeout = 100").ask();
    let idle = "SELECT pg_advisory_lock(1); SET idle_session_timeout = 100";
    client.query(idle).query("SELECT pg_sleep(0.5)").send();
    let replies = client.until_closed();
    assert_eq!(
        (kinds(&replies), sqlstate(&replies)),
        ("TDCCZTDCZE".into(), "57P05".into())
    );
    query(&admin, "SELECT pg_advisory_lock(1)").await;
    assert_eq!(kinds(&busy.query("ROLLBACK").ask()), "CZ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_cannot_take_the_descriptors_that_storage_needs() {
    let mut cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory);
    let limited = ["sh", "-c", "ulimit -n 256 && exec \"$0\" \"$@\""];
    cluster.run_by(limited.map(String::from).to_vec());
    cluster.spawn_all();
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    let (port, mut idle) = (cluster.address(1).port(), Vec::new());
    let refusal = loop {
        let mut client = Client::open(port);
        client
            .socket
            .write_all(&startup(3 << 16, &[("user", "dbos")]))
            .unwrap();
        match client.reply().unwrap() {
            reply if reply.kind == 'E' => break reply,
            _ => idle.push(client),
        }
    };
    assert_eq!(refusal.field('C').unwrap(), "53300");
    assert!(refusal.field('M').unwrap().contains("may open 256 files"));
    assert!((100..192).contains(&idle.len()), "{}", idle.len());

    // Sockets that never send a startup message get no more. The rows fill more than one log file.
    let silent: Vec<Client> = (0..100).map(|_| Client::open(port)).collect();
    for key in 0..10 {
        query(
            &admin,
            &format!("INSERT INTO t VALUES ({key}, repeat('x', 4000000))"),
        )
        .await;
    }
    drop((idle, silent));
    assert_eq!(
        query(&cluster.connect(1).await, "SELECT count(*) FROM t").await,
        "10"
    );
}
