//! Mailboxes as standing calls.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use dbos_client::{Client, StandOptions, first_field};
use ipc::{Inbox, Message, Messages};
use testkit::{LocalCluster, engines, leader};

const LONG: Duration = Duration::from_secs(30);

async fn messages_of(client: &Client) -> Messages {
    ipc::install(client).await.unwrap();
    Messages::new(client.clone())
}

fn ids(messages: &[Message]) -> Vec<i64> {
    messages.iter().map(|message| message.message_id).collect()
}

/// Mailbox 1 sends the numbers below `rounds` one by one, and mailbox 2 returns each.
async fn ping_pong(messages: &Messages, rounds: u8, between: impl AsyncFn(u8)) {
    let (mut one, mut two) = (messages.inbox_alone(1, 10), messages.inbox_alone(2, 10));
    let ping = async {
        for n in 0..rounds {
            between(n).await;
            let exchanged = one.exchange(2, &[&[n]], LONG).await;
            assert_eq!(exchanged.sent.unwrap(), [i64::from(n) + 1]);
            let received = exchanged.received.unwrap();
            assert_eq!((received.len(), &received[0].data[..]), (1, &[n][..]));
        }
    };
    let pong = async {
        let mut received = two.receive(LONG).await.unwrap();
        for _ in 1..rounds {
            let exchanged = two.exchange(1, &[&received[0].data], LONG).await;
            exchanged.sent.unwrap();
            received = exchanged.received.unwrap();
        }
        messages.send(1, 2, &received[0].data).await.unwrap();
    };
    tokio::join!(ping, pong);
    assert_eq!(one.finish().await.unwrap(), []);
    assert_eq!(messages.unread_by_receiver().await.unwrap(), []);
}

async fn receive_all(inbox: &mut Inbox, count: usize) -> Vec<i64> {
    let mut received = Vec::new();
    while received.len() < count {
        let next = inbox.receive(LONG).await.unwrap();
        assert!(!next.is_empty(), "only {received:?} arrived");
        received.extend(ids(&next));
    }
    received
}

#[tokio::test]
async fn inboxes_and_watches_work_on_every_engine() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        let messages = messages_of(&client).await;
        ping_pong(&messages, 100, async |_| ()).await;

        // The response to a send arrives although no message carries it.
        let mut lonely = messages.inbox_alone(3, 10);
        assert_eq!(lonely.receive(Duration::ZERO).await.unwrap(), []);
        let exchanged = (lonely.exchange(4, &[b"a", b"b"], Duration::from_millis(50))).await;
        assert_eq!(exchanged.sent.unwrap(), [1, 2]);
        assert_eq!(exchanged.received.unwrap(), []);

        let (sql, options) = ("SELECT msg_unread($1)", StandOptions::default());
        let mut unread = client.watch(4_i64, sql, vec![Box::new(4_i64)], options);
        assert_eq!(unread.next().await.unwrap().field::<i64>(0, 0).unwrap(), 2);
        let idle = unread.next_within(Duration::from_millis(120)).await;
        assert!(idle.unwrap().is_none());
        messages.send(4, 3, b"c").await.unwrap();
        assert_eq!(unread.next().await.unwrap().field::<i64>(0, 0).unwrap(), 3);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_connection_carries_the_inboxes_of_all_partitions_and_loops() {
    let flags = ["--nodes", "1", "--partitions", "4", "--cores", "2"];
    let cluster = LocalCluster::start(&flags).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let receiving = Messages::new(cluster.client().await.unwrap());
    let receivers: Vec<i64> = (1..=12).collect();
    let mut inboxes: Vec<Inbox> = receivers.iter().map(|r| receiving.inbox(*r, 1)).collect();
    // More than the credits, so that each inbox must renew them.
    for _ in 0..50 {
        messages.multicast(&receivers, 0, b"x").await.unwrap();
    }
    for inbox in &mut inboxes {
        assert_eq!(receive_all(inbox, 50).await, Vec::from_iter(1..=50));
    }
    assert_eq!(receiving.client().stats().connects, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_that_stops_takes_only_its_credits_and_finish_returns_them() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let mut inbox = messages.inbox(7, 1);
    messages.send(7, 1, b"first").await.unwrap();
    assert_eq!(receive_all(&mut inbox, 1).await, [1]);
    for _ in 0..99 {
        messages.send(7, 1, b"unread").await.unwrap();
    }
    assert_eq!(messages.unread(7).await.unwrap(), 100 - 32);
    assert_eq!(ids(&inbox.finish().await.unwrap()), Vec::from_iter(2..=32));
    assert_eq!(messages.unread(7).await.unwrap(), 100 - 32);
}

/// The bytes of the stored responses in the memory of the only node's first partition.
async fn stored_bytes(client: &Client) -> f64 {
    let rows = client.read_all("SELECT sql_address FROM dbos.nodes", &[]);
    let sql_address: String = first_field(&rows.await.unwrap()).unwrap();
    let mut address: SocketAddr = sql_address.parse().unwrap();
    address.set_port(address.port() + 150);
    let (mut socket, mut page) = (TcpStream::connect(address).unwrap(), String::new());
    let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    socket.write_all(request).unwrap();
    socket.read_to_string(&mut page).unwrap();
    let name = "dbos_group_reply_bytes{group=\"1\"} ";
    let value = page.lines().find_map(|line| line.strip_prefix(name));
    value.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inbox_releases_the_stored_responses_that_it_has_received() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let (mut inbox, data) = (messages.inbox_alone(7, 1), vec![7; 200_000]);
    assert_eq!(inbox.receive(Duration::ZERO).await.unwrap(), []);
    for _ in 0..30 {
        let exchanged = inbox.exchange(7, &[&data], LONG).await;
        assert_eq!(exchanged.received.unwrap()[0].data, data);
    }
    let stored = stored_bytes(messages.client()).await / data.len() as f64;
    assert!((1.0..4.0).contains(&stored), "{stored} results are stored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_arrives_once_across_a_failover() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let client = cluster.client().await.unwrap();
    let messages = messages_of(&client).await;
    let mut slow = messages.inbox(9, 1);
    assert_eq!(slow.receive(Duration::ZERO).await.unwrap(), []);
    let kill_halfway = async |round| {
        messages.send(9, 1, b"x").await.unwrap();
        if round == 20 {
            let leader = leader(&client, 0).await.unwrap().to_string();
            cluster.dbos(&["cluster", "kill", &leader]).unwrap();
        } else if round == 39 {
            // The old leader took 21 of them, which only its stored responses hold now.
            assert_eq!(messages.unread(9).await.unwrap(), 19);
            assert_eq!(messages.receive(9, 100, LONG).await.unwrap().len(), 19);
        }
    };
    ping_pong(&messages, 40, kill_halfway).await;
    assert_eq!(ids(&slow.finish().await.unwrap()), Vec::from_iter(1..=21));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_arrives_once_across_a_repartitioning() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let (mut reading, mut finishing) = (messages.inbox(1, 1), messages.inbox(3, 1));
    assert_eq!(reading.receive(Duration::ZERO).await.unwrap(), []);
    assert_eq!(finishing.receive(Duration::ZERO).await.unwrap(), []);
    for round in 0..10 {
        if round == 5 {
            cluster.dbos(&["cluster", "repartition", "2"]).unwrap();
        }
        messages.send(1, 0, b"x").await.unwrap();
        messages.send(3, 0, b"x").await.unwrap();
    }
    assert_eq!(receive_all(&mut reading, 10).await, Vec::from_iter(1..=10));
    let mut received = finishing.finish().await.unwrap();
    received.extend(messages.receive(3, 100, Duration::ZERO).await.unwrap());
    assert_eq!(ids(&received), Vec::from_iter(1..=10));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exchange_reports_a_refused_send_and_survives_being_dropped() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let mut inbox = messages.inbox_alone(7, 100);
    let brief = Duration::from_millis(20);
    for id in 1..=5 {
        assert_eq!(inbox.exchange(8, &[b"x"], brief).await.sent.unwrap(), [id]);
    }
    let limit = "UPDATE mailbox SET message_limit = 5 WHERE receiver_id = $1";
    let client = messages.client();
    client.call(8_i64, limit, &[&8_i64]).await.unwrap();
    let refused = inbox.exchange(8, &[b"x"], brief).await.sent.unwrap_err();
    assert_eq!(refused.sqlstate(), Some("53400"));

    let unanswered = inbox.exchange(9, &[b"y"], LONG);
    assert!(tokio::time::timeout(brief, unanswered).await.is_err());
    assert_eq!(ids(&messages.receive(9, 10, LONG).await.unwrap()), [1]);
    // These arrive while no future of the inbox serves its socket.
    for _ in 0..3 {
        messages.send(7, 1, &vec![7; 300_000]).await.unwrap();
    }
    assert_eq!(receive_all(&mut inbox, 3).await, [1, 2, 3]);
    let exchanged = inbox.exchange(7, &[b"z"], LONG).await;
    assert_eq!(ids(&exchanged.received.unwrap()), exchanged.sent.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exchange_that_is_dropped_while_it_sends_loses_no_message() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let inboxes = [(7, messages.inbox(7, 1)), (8, messages.inbox_alone(8, 1))];
    let holder = testkit::sql::connect(&cluster.url(1)).await;
    for (own, mut inbox) in inboxes {
        assert_eq!(inbox.receive(Duration::ZERO).await.unwrap(), []);
        messages.send(own, 1, b"kept").await.unwrap();
        let lock = "BEGIN; SELECT msg_send(9, 1, 'x')";
        holder.batch_execute(lock).await.unwrap();
        let blocked = inbox.exchange(9, &[b"y"], LONG);
        let brief = Duration::from_millis(200);
        assert!(tokio::time::timeout(brief, blocked).await.is_err());
        holder.batch_execute("ROLLBACK").await.unwrap();
        assert_eq!(ids(&inbox.receive(LONG).await.unwrap()), [1]);
    }
}

fn at_most_once() -> StandOptions {
    StandOptions::default().at_most_once()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_most_once_stores_nothing_and_carries_batches_of_every_size() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let mut inbox = messages.inbox_with(7, 100, at_most_once().alone());
    assert_eq!(inbox.receive(Duration::ZERO).await.unwrap(), []);
    for size in [0, 1, 64, 4095, 4096, 8192, 20_000, 300_000] {
        for count in [1, 2, 20] {
            let batch = Vec::from_iter((0..count).map(|n| vec![n; size]));
            let sent = Vec::from_iter(batch.iter().map(Vec::as_slice));
            let exchanged = inbox.exchange(7, &sent, LONG).await;
            let received = exchanged.received.unwrap();
            assert_eq!(ids(&received), exchanged.sent.unwrap());
            let data = received.iter().map(|message| &message.data);
            assert!(data.eq(&batch), "{count} of {size} bytes");
        }
    }
    assert!(stored_bytes(messages.client()).await < 20_000.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_most_once_keeps_to_its_credits_and_finish_returns_what_it_took() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let messages = messages_of(&cluster.client().await.unwrap()).await;
    let mut inbox = messages.inbox_with(7, 1, at_most_once());
    assert_eq!(inbox.receive(Duration::ZERO).await.unwrap(), []);
    for _ in 0..100 {
        messages.send(7, 1, b"unread").await.unwrap();
    }
    assert_eq!(messages.unread(7).await.unwrap(), 100 - 32);
    assert_eq!(ids(&inbox.finish().await.unwrap()), Vec::from_iter(1..=32));
    assert_eq!(messages.unread(7).await.unwrap(), 100 - 32);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_most_once_goes_on_after_a_failover_and_a_repartitioning() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let client = cluster.client().await.unwrap();
    let messages = messages_of(&client).await;
    let mut inbox = messages.inbox_with(9, 1, at_most_once());
    // No result is under way at either event, so none is lost.
    for id in 1..=30 {
        if id == 10 {
            cluster.dbos(&["cluster", "repartition", "2"]).unwrap();
        } else if id == 20 {
            let leader = leader(&client, 1).await.unwrap().to_string();
            cluster.dbos(&["cluster", "kill", &leader]).unwrap();
        }
        messages.send(9, 1, b"x").await.unwrap();
        assert_eq!(receive_all(&mut inbox, 1).await, [id]);
    }
    assert_eq!(inbox.finish().await.unwrap(), []);
}
