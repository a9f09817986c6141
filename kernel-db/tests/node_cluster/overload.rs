//! A node that is offered far more than it can take answers or refuses each request, keeps its
//! leaderships and its memory budget, and serves normally afterwards.

use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use kernel_db::node::Durability;
use testkit::raw::{self, Client, Reply};

use crate::cluster::{Cluster, query};

const UPDATE: &str = "UPDATE t SET v = v + 1 WHERE k = $1";
const CONNECTIONS_MAX: usize = 250;
/// So many clients reach the node's peak rate.
const PEAK_CLIENTS: usize = 4;
const ROWS: usize = 1000;

/// Sends one client's requests, and returns the responses.
type Load = fn(port: u16, client: usize) -> Vec<Reply>;

fn pipelined(port: u16, key: impl Fn(usize) -> usize) -> Vec<Reply> {
    let mut client = Client::connect(port);
    client.parse("update", UPDATE).sync().ask();
    for call in 0..1000 {
        let key = key(call).to_string();
        let bound = client.bind("", "update", (0, 0), &[Some(key.as_bytes())]);
        bound.execute("", 0).sync();
    }
    client.send();
    (0..1000).flat_map(|_| client.until_ready()).collect()
}

fn calls_on_one_row(port: u16, _: usize) -> Vec<Reply> {
    pipelined(port, |_| 0)
}

fn calls_on_many_rows(port: u16, client: usize) -> Vec<Reply> {
    pipelined(port, |call| (call * 7 + client) % ROWS)
}

/// The clients together open ten times as many as the node admits.
fn connections(port: u16, _: usize) -> Vec<Reply> {
    let greeting = raw::startup(3 << 16, &[("user", "dbos")]);
    let mut open: Vec<Client> = (0..CONNECTIONS_MAX / 10)
        .map(|_| Client::open(port))
        .collect();
    for client in &mut open {
        // The node may have refused it already.
        let _ = client.socket.write_all(&greeting);
    }
    let end = |client: &mut Client| {
        std::iter::from_fn(|| client.reply()).find(|reply| matches!(reply.kind, 'Z' | 'E'))
    };
    open.iter_mut().map(|client| end(client).unwrap()).collect()
}

fn standing_calls(port: u16, client: usize) -> Vec<Reply> {
    let key = client % ROWS;
    let mut client = Client::connect(port);
    let mut replies = Vec::new();
    for call in 0..800 {
        let watch = format!("WATCH w{call} (CREDITS 1) AS SELECT v FROM t WHERE k = {key}");
        replies.extend(client.query(&watch).ask());
    }
    replies.extend(client.query(&UPDATE.replace("$1", &key.to_string())).ask());
    replies
}

fn copies(port: u16, _: usize) -> Vec<Reply> {
    static NEXT_KEY: AtomicUsize = AtomicUsize::new(0);
    let key = NEXT_KEY.fetch_add(1, Ordering::Relaxed);
    let rows = (0..10_000).map(|row| format!("{key}\t{row}\t{}\n", "x".repeat(100)));
    let mut client = Client::connect(port);
    client.query("COPY bulk FROM STDIN");
    client.message('d', rows.collect::<String>().as_bytes());
    client.message('c', b"").ask()
}

fn count_tags(replies: &[Reply], tag: &str) -> usize {
    let tags = replies.iter().filter(|reply| reply.kind == 'C');
    tags.filter(|reply| reply.text() == tag).count()
}

/// Offers each load from a few clients, and then from so many at once.
async fn withstand(loads: &[(Load, usize)], queue_max: u32, recovery: Duration) {
    let cluster = Cluster::prepare(1, 2, 1, Durability::Memory)
        .configured(|config| {
            config.queue_max = queue_max;
            config.connections_max = CONNECTIONS_MAX as _;
            config.memory_bytes_max = 1 << 30;
        })
        .started();
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    let bulk = "CREATE TABLE bulk (client int, n int, v text, PRIMARY KEY (client, n))";
    query(&admin, bulk).await;
    let fill = format!("INSERT INTO t SELECT g - 1, 0 FROM generate_series(1, {ROWS}) g");
    query(&admin, &fill).await;
    let terms = "SELECT sum(term) FROM dbos.partitions";
    let terms_before = query(&admin, terms).await;
    let port = cluster.address(1).port();
    let mut updates = 0;
    let mut copied = 0;
    for (number, &(load, clients)) in loads.iter().enumerate() {
        let start = |client| tokio::task::spawn_blocking(move || load(port, client));
        let mut refusals = 0;
        let mut rates = Vec::new();
        for clients in [PEAK_CLIENTS, clients] {
            let started = Instant::now();
            let ended = futures::future::join_all((0..clients).map(start)).await;
            let replies = Vec::from_iter(ended.into_iter().flat_map(Result::unwrap));
            let answers = replies.iter().filter(|reply| reply.kind == 'C').count();
            rates.push(answers as f64 / started.elapsed().as_secs_f64());
            updates += count_tags(&replies, "UPDATE 1");
            copied += count_tags(&replies, "COPY 10000") * 10_000;
            for error in replies.iter().filter(|reply| reply.kind == 'E') {
                let state = error.field('C').unwrap();
                assert!(state.starts_with("53"), "{number}: {:?}", error.field('M'));
                refusals += 1;
            }
        }
        println!("load {number}: {rates:?} answers a second, {refusals} refusals");
        assert!(refusals > 0 || rates[1] >= rates[0] / 2.0, "load {number}");
        let ended = Instant::now();
        query(&admin, "UPDATE t SET v = v + 1 WHERE k = 0").await;
        updates += 1;
        assert!(ended.elapsed() < recovery, "load {number}");
        // Exactly the acknowledged writes have happened.
        let written = "SELECT (SELECT sum(v) FROM t) || ' ' || count(*) FROM bulk";
        let context = format!("load {number}, with {refusals} refusals");
        let expected = format!("{updates} {copied}");
        assert_eq!(query(&admin, written).await, expected, "{context}");
        assert_eq!(query(&admin, terms).await, terms_before, "{context}");
        let fits = "SELECT used_bytes <= limit_bytes FROM dbos.memory";
        assert_eq!(query(&admin, fits).await, "t", "{context}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_long_backlog_is_refused_and_ends() {
    withstand(&[(calls_on_one_row, 40)], 100, testkit::PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn deep_pipelines_are_held_back_and_not_refused() {
    let cluster = Cluster::prepare_steady(1, 2, 1, Durability::Memory)
        .configured(|config| config.queue_max = 1_000)
        .started();
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    query(&admin, "INSERT INTO t VALUES (0, 0)").await;
    let port = cluster.address(1).port();
    let start = |client| tokio::task::spawn_blocking(move || calls_on_one_row(port, client));
    for replies in futures::future::join_all((0..40).map(start)).await {
        assert_eq!(count_tags(&replies.unwrap(), "UPDATE 1"), 1000);
    }
    assert_eq!(query(&admin, "SELECT v FROM t").await, "40000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_burst_of_connections_waits_for_a_busy_node() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let burst = allowed.trim().parse::<usize>().unwrap().min(500);
    let cluster = Cluster::start(1, 2, 1, Durability::Memory);
    cluster.ready(&cluster.connect(1).await).await;
    let address = cluster.address(1);
    cluster.signal(1, "STOP");
    let connect = |_: &usize| TcpStream::connect_timeout(&address, testkit::PATIENCE).is_ok();
    let connected = (0..burst).take_while(connect).count();
    cluster.signal(1, "CONT");
    assert_eq!(connected, burst);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long tier"]
async fn long_overload_of_each_kind_ends_within_five_seconds() {
    let loads: [(Load, usize); 5] = [
        (calls_on_one_row, 200),
        (calls_on_many_rows, 200),
        (connections, 100),
        (standing_calls, 100),
        (copies, 100),
    ];
    withstand(&loads, 16_384, Duration::from_secs(5)).await;
}
