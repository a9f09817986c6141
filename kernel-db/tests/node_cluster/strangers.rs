//! Who connects to the port for nodes and is none of them.

use bytes::Bytes;
use kernel_db::node::{Durability, NodeConfig};
use kernel_db::wire::peer::{
    Answer, Call, FrameReader, Hello, PROTOCOL, REFUSAL_ID, Status, answer, call, encode_frame,
    frame, from_failure,
};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::cluster::{Cluster, query};

/// SQLSTATE and text of the refusal of `hello`.
async fn refusal(cluster: &Cluster, hello: Hello) -> (String, String) {
    let mut stream = TcpStream::connect(cluster.nodes[0].peer).await.unwrap();
    let (read, mut write) = stream.split();
    let body = frame::Body::Hello(hello);
    write.write_all(&encode_frame(body)).await.unwrap();
    let mut frames = FrameReader::new(read);
    let answer = frames.next().await.unwrap();
    let Some(frame::Body::Answer(Answer { id, body, .. })) = answer else {
        panic!("{answer:?}");
    };
    let Some(answer::Body::Failure(failure)) = body else {
        panic!("{body:?}");
    };
    assert_eq!(id, REFUSAL_ID);
    assert!(frames.next().await.unwrap().is_none(), "it hangs up");
    let error = from_failure(failure);
    (error.sqlstate().to_string(), error.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn another_version_another_cluster_and_noise_are_refused() {
    let cluster = Cluster::start(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let current = format!("SELECT node_id FROM dbos.versions WHERE active = {PROTOCOL}");
    let switched = async {
        while client.query(&current, &[]).await.unwrap().is_empty() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    let patience = std::time::Duration::from_secs(30);
    tokio::time::timeout(patience, switched).await.unwrap();
    let hello = |protocol| Hello {
        event_loop: 0,
        disk: 0,
        protocol,
        floor: protocol,
        cluster: Bytes::from_static(&[7; 16]),
        from: 2,
        to: 1,
    };
    for other in [0, PROTOCOL - 1, PROTOCOL + 1] {
        let (state, text) = refusal(&cluster, hello(other)).await;
        assert_eq!(state, "08P01");
        assert!(
            text.contains(&format!("version {other},"))
                && text.contains(&format!("version {PROTOCOL}")),
            "{text}"
        );
    }
    let (state, text) = refusal(&cluster, hello(PROTOCOL)).await;
    assert_eq!(state, "08004", "{text}");
    // The next version passes the version check until its cluster has finished the upgrade.
    let next = Hello {
        floor: PROTOCOL,
        ..hello(PROTOCOL + 1)
    };
    let (state, text) = refusal(&cluster, next).await;
    assert_eq!(state, "08004", "{text}");
    assert_eq!(client.query(&current, &[]).await.unwrap().len(), 1);

    let noise = [
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        vec![0xff; 4096],
        Vec::new(),
        encode_frame(frame::Body::Hello(hello(PROTOCOL)))[..5].to_vec(),
    ];
    for bytes in noise {
        let mut stream = TcpStream::connect(cluster.nodes[0].peer).await.unwrap();
        let _ = stream.write_all(&bytes).await;
    }
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO t VALUES (1)").await;
}

/// What node 1 has rows of when it is asked for these tables, as another node asks.
async fn told(cluster: &Cluster, tables: &[&str]) -> Vec<String> {
    let config = NodeConfig::load(&cluster.dir().join("1.toml")).unwrap();
    let hello = Hello {
        event_loop: 0,
        disk: 0,
        protocol: PROTOCOL,
        floor: PROTOCOL,
        cluster: Bytes::copy_from_slice(&config.cluster_number().to_be_bytes()),
        from: 0,
        to: 1,
    };
    let status = Status {
        tables: tables.iter().map(|table| table.to_string()).collect(),
    };
    let call = Call {
        id: 1,
        seen: 0,
        body: Some(call::Body::Status(status)),
    };
    let mut stream = TcpStream::connect(cluster.nodes[0].peer).await.unwrap();
    let (read, mut write) = stream.split();
    for body in [frame::Body::Hello(hello), frame::Body::Call(call)] {
        write.write_all(&encode_frame(body)).await.unwrap();
    }
    let answer = FrameReader::new(read).next().await.unwrap();
    let Some(frame::Body::Answer(Answer { body, .. })) = answer else {
        panic!("{answer:?}");
    };
    let Some(answer::Body::Status(status)) = body else {
        panic!("{body:?}");
    };
    let full = status.tables.into_iter().filter(|t| !t.rows.is_empty());
    full.map(|table| table.table).collect()
}

/// There may be thousands of clients, each of which looks for the leaders again and again.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_are_told_of_only_if_they_are_asked_for() {
    let cluster = Cluster::start(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let without = ["nodes", "replicas", "leaders"];
    assert_eq!(told(&cluster, &["partitions"]).await, without);
    assert_eq!(told(&cluster, &["sessions"]).await[3..], ["sessions"]);
    assert_eq!(told(&cluster, &[]).await, without);
}
