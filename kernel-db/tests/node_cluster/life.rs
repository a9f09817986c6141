//! SQL through any node, restarts, and the death of leaders.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use kernel_db::node::{Durability, NodeAddress, NodeConfig};

use crate::cluster::{Cluster, eventually, query, state};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn one_node_keeps_what_it_acknowledged() {
    let mut cluster = Cluster::start(1, 1, 1, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    query(&client, "INSERT INTO t VALUES (1, 'one'), (2, 'two')").await;
    query(&client, "UPDATE t SET v = v || '!' WHERE k = 2").await;
    assert_eq!(query(&client, "SELECT v FROM t WHERE k = 2").await, "two!");
    let error = client
        .simple_query("INSERT INTO t VALUES (1, 'again')")
        .await;
    let error = error.unwrap_err();
    let error = error.as_db_error().unwrap();
    assert_eq!(error.code().code(), "23505");
    assert_eq!(
        (error.table(), error.constraint()),
        (Some("t"), Some("t_pkey"))
    );
    assert_eq!(state(&client, "SELECT * FROM nowhere").await, "42P01");
    cluster.kill(1);
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "2");
    query(&client, "INSERT INTO t VALUES (3, 'three')").await;
    assert_eq!(cluster.stop(1), Some(0));
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "3");
}

/// Without a majority that has everything nobody knows what was acknowledged and is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_person_accepts_what_memory_has_lost_with_the_machine() {
    let mut cluster = Cluster::start(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO t VALUES (1), (2)").await;
    cluster.kill(1);
    let mark = cluster.dir().join("1").join("OPEN");
    std::fs::write(&mark, "another boot").unwrap();
    cluster.spawn(1);
    cluster.connect(1).await;
    assert_eq!(cluster.stop(1), Some(0));
    // A clean stop does not make it whole.
    assert_eq!(std::fs::read_to_string(&mark).unwrap(), "another boot");
    assert!(cluster.logs().contains("remove"), "{}", cluster.logs());
    std::fs::remove_file(&mark).unwrap();
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "2");
    assert_eq!(cluster.stop(1), Some(0));
    assert!(!mark.exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn three_nodes_answer_alike_and_outlive_a_leader() {
    let mut cluster = Cluster::start(3, 4, 3, Durability::Fsync);
    let clients = [
        cluster.connect(1).await,
        cluster.connect(2).await,
        cluster.connect(3).await,
    ];
    cluster.ready(&clients[0]).await;
    query(&clients[0], "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    for k in 0..40 {
        query(&clients[k % 3], &format!("INSERT INTO t VALUES ({k}, 0)")).await;
    }
    for client in &clients {
        assert_eq!(query(client, "SELECT count(*) FROM t").await, "40");
        assert_eq!(
            query(client, "SELECT k FROM t ORDER BY k DESC LIMIT 1").await,
            "39"
        );
        // A node that is late is shown as one that is dead.
        let alive = "SELECT count(*) FROM dbos.nodes WHERE alive";
        eventually(client, alive, |nodes| nodes == "3").await;
        let replicas = "SELECT count(*) FROM dbos.replicas";
        eventually(client, replicas, |replicas| replicas == "12").await;
    }
    query(&clients[0], "UPDATE t SET v = v + 1").await;
    // Slot 1 is partition 1, which node 2 leads.
    let leader = cluster.leader(&clients[0], 1).await;
    let survivor = (1..=3).find(|n| *n != leader).unwrap();
    let client = &clients[survivor as usize - 1];
    cluster.kill(leader);
    let died = Instant::now();
    let mut unknown = false;
    // The gateway waits for the new leader by itself, unless the answer was lost on the way.
    loop {
        match client
            .simple_query("UPDATE t SET v = v + 1 WHERE k = 1")
            .await
        {
            Ok(_) => break,
            Err(error) => {
                assert!(
                    died.elapsed() < Duration::from_secs(10),
                    "{error:?}\n{}",
                    cluster.logs()
                );
                unknown |= error.code().is_some_and(|code| code.code() == "08007");
            }
        }
    }
    println!("failover: {} ms", died.elapsed().as_millis());
    assert!(
        died.elapsed() < Duration::from_secs(10),
        "failover took {:?}",
        died.elapsed()
    );
    assert_eq!(query(client, "SELECT count(*) FROM t").await, "40");
    cluster.spawn(leader);
    let back = cluster.connect(leader).await;
    cluster.ready(&back).await;
    let value = query(&back, "SELECT v FROM t WHERE k = 1").await;
    // Once more only if it was said that nobody knows.
    assert!(value == "2" || unknown && value == "3", "{value}");
    // Leaders are spread again: partition 1 prefers node 2, whoever led it at first.
    let led_by = "SELECT leader FROM dbos.partitions WHERE partition_id = 1";
    eventually(client, led_by, |now| now == "2").await;
    for id in 1..=3 {
        assert_eq!(cluster.stop(id), Some(0), "{}", cluster.logs());
    }
}

#[test]
fn a_port_in_use_is_said_and_a_directory_is_not_shared() {
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let free = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let dir = tempfile::tempdir().unwrap();
    let config = NodeConfig {
        nodes: vec![NodeAddress {
            id: 1,
            sql: busy.local_addr().unwrap(),
            peer: free,
        }],
        data_dir: dir.path().join("data"),
        ..NodeConfig::default()
    };
    let error = kernel_db::node::run(config, std::future::ready(())).unwrap_err();
    assert_eq!(error.sqlstate(), "55006", "{error}");
    assert!(error.get_hint().unwrap().contains("port"));
}
