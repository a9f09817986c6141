//! Reads of more than may be kept in memory.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use kernel_db::node::Durability;

use crate::cluster::{Cluster, query, state};
use crate::numbers::scrape;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn what_is_read_may_be_larger_than_what_is_kept() {
    let mut cluster = Cluster::prepare(3, 4, 1, Durability::Memory);
    for id in 1..=3 {
        let path = cluster.dir().join(format!("{id}.toml"));
        let config = std::fs::read_to_string(&path).unwrap();
        let small = config.replace("result_bytes_max = 268435456", "result_bytes_max = 1048576");
        assert_ne!(small, config);
        std::fs::write(&path, small).unwrap();
        cluster.spawn(id);
    }
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    // Four times as much as a result may have, here and on other nodes.
    for k in 0..40 {
        let insert = format!("INSERT INTO t VALUES ({k}, repeat('x', 100000) || {k})");
        query(&client, &insert).await;
    }
    let counted = query(&client, "SELECT count(*) || ' ' || sum(length(v)) FROM t").await;
    assert_eq!(counted, "40 4000070");
    let last = query(&client, "SELECT k FROM t ORDER BY k DESC LIMIT 1").await;
    assert_eq!(last, "39");
    assert_eq!(state(&client, "SELECT v FROM t").await, "54000");
    // The sort spills to disk.
    assert_eq!(query(&client, "SELECT k FROM t ORDER BY v DESC").await, "9");
    assert_eq!(
        state(&client, "SELECT repeat(v, 20) FROM t WHERE k = 1").await,
        "54000"
    );
    assert_eq!(
        query(&client, "SELECT length(v) FROM t WHERE k = 7").await,
        "100001"
    );
}

/// The transaction keeps each row that it has fetched from another node, but not its read buffer.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn rows_that_are_fetched_one_by_one_take_little_memory() {
    let cluster = Cluster::steady(2, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t SELECT generate_series(1, 4000), 0").await;
    let observer = cluster.connect(1).await;
    let used_bytes = async || {
        let used = query(&observer, "SELECT max(used_bytes) FROM dbos.memory").await;
        used.parse::<i64>().unwrap()
    };
    let before = used_bytes().await;
    query(&client, "SET statement_timeout = 0").await;
    query(&client, "BEGIN").await;
    let updates =
        "DO $$ BEGIN FOR i IN 1..4000 LOOP UPDATE t SET v = 1 WHERE k = i; END LOOP; END $$";
    query(&client, updates).await;
    let grown = used_bytes().await - before;
    assert!(grown < 32 << 20, "{grown}");
    query(&client, "COMMIT").await;
    assert_eq!(query(&client, "SELECT sum(v) FROM t").await, "4000");
}

/// Longer than an event loop allows: it reads a snapshot beside it, and the next one begins there.
/// Either sees what was acknowledged before.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_long_read_of_one_partition_is_fresh() {
    let cluster = Cluster::start(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int4, n int4, v int4, PRIMARY KEY (k, n))",
    )
    .await;
    let fill = "INSERT INTO t SELECT 1, g, 0 FROM generate_series(1, 60000) g";
    query(&client, fill).await;
    let sum = client
        .prepare("SELECT sum(v) FROM t WHERE k = $1")
        .await
        .unwrap();
    for round in 1..=20_i64 {
        query(&client, "UPDATE t SET v = v + 1 WHERE k = 1 AND n = 30000").await;
        let row = client.query_one(&sum, &[&1_i32]).await.unwrap();
        assert_eq!(row.get::<_, i64>(0), round);
        // A short one of the same statement, in between.
        let row = client.query_one(&sum, &[&2_i32]).await.unwrap();
        assert_eq!(row.get::<_, Option<i64>>(0), None);
    }
}

/// Sends a message of `kind`, or the first one.
fn send(stream: &mut TcpStream, kind: &[u8], body: &[u8]) {
    let length = (body.len() as u32 + 4).to_be_bytes();
    stream.write_all(&[kind, &length, body].concat()).unwrap();
}

/// What so many requests are answered: the bytes of the last value, or the SQLSTATE.
fn answers(stream: &mut TcpStream, count: usize) -> Vec<String> {
    let mut answers = Vec::new();
    let mut last = String::new();
    while answers.len() < count {
        let mut head = [0; 5];
        stream.read_exact(&mut head).unwrap();
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
        let mut body = vec![0; length as usize - 4];
        stream.read_exact(&mut body).unwrap();
        match head[0] {
            b'D' => last = (body.len() - 6).to_string(),
            b'E' => {
                let mut fields = body.split(|byte| *byte == 0);
                let code = fields.find(|field| field.starts_with(b"C")).unwrap();
                last = String::from_utf8_lossy(&code[1..]).into_owned();
            }
            b'Z' => answers.push(std::mem::take(&mut last)),
            _ => {}
        }
    }
    answers
}

/// Each asks for 60 MB, of a partition that is led here, of one that is led elsewhere, and of none.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_do_not_read_have_a_bound_together() {
    const MAX: u64 = 8 << 20;
    const ASKED: usize = 60;
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory)
        .configured(|config| {
            config.unsent_bytes_max = MAX;
            if config.node_id == 1 {
                config.metrics_port = port;
            }
        })
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    for k in [0, 1023] {
        let insert = format!("INSERT INTO t VALUES ({k}, repeat('x', 1000000))");
        query(&client, &insert).await;
    }
    let asked = [
        "SELECT v FROM t WHERE k = 0",
        "SELECT v FROM t WHERE k = 1023",
        "SELECT repeat('x', 1000000)",
    ];
    let mut streams = asked.map(|sql| {
        let mut stream = TcpStream::connect(cluster.address(1)).unwrap();
        send(
            &mut stream,
            b"",
            b"\0\x03\0\0user\0dbos\0database\0dbos\0\0",
        );
        answers(&mut stream, 1);
        for _ in 0..ASKED {
            send(&mut stream, b"Q", format!("{sql}\0").as_bytes());
        }
        stream
    });
    let max = MAX as f64;
    let mut most = 0.0_f64;
    // A busy machine takes its time to fill it.
    for looked in 0..400 {
        if looked >= 40 && most > max / 2.0 {
            break;
        }
        most = most.max(scrape(port)["dbos_unsent_bytes"]);
        // Others are answered meanwhile.
        let length = query(&client, "SELECT length(v) FROM t WHERE k = 1023").await;
        assert_eq!(length, "1000000");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!((max / 2.0..max * 1.25).contains(&most), "{most}");

    let mut all_right = 0;
    for stream in &mut streams {
        let told = answers(stream, ASKED);
        let right = told.iter().filter(|answer| *answer == "1000000").count();
        let busy = told.iter().filter(|answer| *answer == "53200").count();
        assert_eq!(right + busy, ASKED, "{told:?}");
        all_right += right;
    }
    // Who came last may have found no room for any.
    assert!(all_right > 0);
    for _ in 0..1_000 {
        if scrape(port)["dbos_unsent_bytes"] == 0.0 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("what was read still counts");
}

/// Batched lookups see the same rows as single ones: at a snapshot, under locks, and behind own writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn lists_of_keys_are_looked_up_on_other_nodes() {
    let cluster = Cluster::start(3, 4, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    for sql in [
        "CREATE TABLE t (k int4 PRIMARY KEY, g int4, v int4)",
        "CREATE INDEX by_group ON t (g)",
        "INSERT INTO t SELECT n, n / 20, 0 FROM generate_series(0, 599) n",
    ] {
        query(&client, sql).await;
    }
    let keys = "k IN (SELECT generate_series(300, 899))";
    let groups = "g IN (SELECT generate_series(14, 16))";
    let mut rounds = 0;
    for level in ["", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        if !level.is_empty() {
            query(&client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
        }
        query(&client, &format!("UPDATE t SET v = v + 1 WHERE {keys}")).await;
        query(&client, &format!("UPDATE t SET v = v + 1 WHERE {groups}")).await;
        rounds += 1;
        for (condition, sum) in [(keys, 340), (groups, 100)] {
            let found = query(&client, &format!("SELECT sum(v) FROM t WHERE {condition}")).await;
            assert_eq!(found, (sum * rounds).to_string(), "{level}: {condition}");
        }
        if !level.is_empty() {
            query(&client, "COMMIT").await;
        }
    }
}
