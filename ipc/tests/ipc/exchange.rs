//! A send and a receive in one round trip, and the transport under them.

use std::time::Duration;

use dbos_client::Transport;
use ipc::Messages;
use testkit::{LocalCluster, engines, leader};

const LONG: Duration = Duration::from_secs(20);

/// Mailbox 1 sends the numbers below `rounds` one by one, and mailbox 2 returns each.
async fn ping_pong(messages: &Messages, rounds: u8, between: impl AsyncFn(u8)) {
    let ping = async {
        for n in 0..rounds {
            between(n).await;
            let exchanged = messages.exchange(2, 1, &[&[n]], 10, LONG).await;
            assert_eq!(exchanged.sent.unwrap(), [i64::from(n) + 1]);
            let received = exchanged.received.unwrap();
            assert_eq!((received.len(), &received[0].data[..]), (1, &[n][..]));
        }
    };
    let pong = async {
        let mut received = messages.receive(2, 10, LONG).await.unwrap();
        for _ in 1..rounds {
            let batch = [&received[0].data[..]];
            let exchanged = messages.exchange(1, 2, &batch, 10, LONG).await;
            exchanged.sent.unwrap();
            received = exchanged.received.unwrap();
        }
        messages.send(1, 2, &received[0].data).await.unwrap();
    };
    tokio::join!(ping, pong);
    assert_eq!(messages.unread_by_receiver().await.unwrap(), []);
}

#[tokio::test]
async fn each_part_of_an_exchange_has_its_own_result() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        messages.send(3, 1, b"a").await.unwrap();
        let exchanged = messages.exchange(4, 3, &[b"b", b"c"], 10, LONG).await;
        assert_eq!(exchanged.sent.unwrap(), [1, 2]);
        assert_eq!(exchanged.received.unwrap()[0].data, b"a");
        let close = "UPDATE mailbox SET message_limit = 0 WHERE receiver_id = 3";
        client.script(close).await.unwrap();
        let exchanged = messages.exchange(3, 4, &[b"d"], 10, LONG).await;
        assert_eq!(exchanged.sent.unwrap_err().sqlstate(), Some("53400"));
        assert_eq!(exchanged.received.unwrap().len(), 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exchanges_deliver_once_across_a_failover() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let client = cluster.client().await.unwrap();
    ipc::install(&client).await.unwrap();
    let kill_halfway = async |round| {
        if round == 10 {
            let leader = leader(&client, 0).await.unwrap().to_string();
            cluster.dbos(&["cluster", "kill", &leader]).unwrap();
        }
    };
    ping_pong(&Messages::new(client.clone()), 20, kill_halfway).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_unix_socket_is_used_unless_a_proxy_is_in_between() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let client = cluster.client().await.unwrap();
    let node = client.topology().nodes[0].address.clone();
    let over = async |transport: Transport, address: &str| {
        let url = format!("postgres://dbos@{address}/dbos");
        transport.connect(&url).await.map(|open| open.transport)
    };
    assert_eq!(over(Transport::Auto, &node).await.unwrap(), Transport::Unix);
    assert_eq!(over(Transport::Tcp, &node).await.unwrap(), Transport::Tcp);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = tokio::net::TcpStream::connect(&node).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    });
    assert_eq!(over(Transport::Auto, &proxy).await.unwrap(), Transport::Tcp);
    let refused = over(Transport::Unix, &proxy).await.unwrap_err();
    assert!(refused.to_string().contains("Unix socket"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_memory_carries_large_values_to_each_loop_and_ends_with_its_node() {
    let arguments = ["--nodes", "1", "--partitions", "2", "--cores", "2"];
    let cluster = LocalCluster::start(&arguments).unwrap();
    let node = cluster.client().await.unwrap().topology().nodes[0].clone();
    let url = format!("postgres://dbos@{}/dbos", node.address);
    let value: Vec<u8> = (0..1_000_003_u32).map(|n| (n % 251) as u8).collect();
    let mut connections = Vec::new();
    for _ in 0..4 {
        let open = Transport::SharedMemory.connect(&url).await.unwrap();
        assert_eq!(open.transport, Transport::SharedMemory);
        let row = open.client.query_one("SELECT $1::bytea", &[&value]).await;
        assert!(row.unwrap().get::<_, &[u8]>(0) == value);
        connections.push(open);
    }
    cluster.dbos(&["cluster", "kill", "1"]).unwrap();
    for open in connections {
        assert!(open.client.simple_query("SELECT 1").await.is_err());
    }
}
