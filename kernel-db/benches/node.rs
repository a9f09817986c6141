//! What a client sees of one node over loopback, durability memory: the protocol, the gateway, and a wait that ends.

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use futures::future::try_join_all;
use kernel_db::node::NodeConfig;
use testkit::{Configs, NodeThread};
use tokio::runtime::Runtime;

/// As in the `dbos` binary.
use mimalloc as _;

const SCHEMA: [&str; 3] = [
    include_str!("../../ipc/sql/0001_tables.sql"),
    include_str!("../../ipc/sql/send.sql"),
    include_str!("../../ipc/sql/receive.sql"),
];
const PIPELINED: usize = 64;

async fn load(client: &tokio_postgres::Client) {
    for text in SCHEMA {
        client.batch_execute(text).await.unwrap();
    }
    let fill =
        "INSERT INTO mailbox (receiver_id, last_id) SELECT g, g FROM generate_series(1, 1000) g";
    client.batch_execute(fill).await.unwrap();
}

fn calls(criterion: &mut Criterion) {
    let configs = Configs::new(1, 1, 1).with("durability = 'memory'");
    let node = NodeThread::start(configs, |path, stop| {
        kernel_db::node::run(NodeConfig::load(path)?, stop)
    });
    let runtime = Runtime::new().unwrap();
    let on = |future| runtime.block_on(future);
    let (client, other) = (on(node.connect()), on(node.connect()));
    runtime.block_on(load(&client));

    let prepare = |text| runtime.block_on(client.prepare(text)).unwrap();
    let nothing = prepare("SELECT $1::int8 + 1");
    criterion.bench_function("node/a call without tables", |b| {
        b.iter(|| {
            runtime
                .block_on(client.query(&nothing, black_box(&[&7_i64])))
                .unwrap()
        });
    });
    let row = prepare("SELECT last_id FROM mailbox WHERE receiver_id = $1");
    criterion.bench_function("node/a row by its key", |b| {
        b.iter(|| {
            runtime
                .block_on(client.query(&row, black_box(&[&7_i64])))
                .unwrap()
        });
    });
    runtime
        .block_on(other.batch_execute("CREATE TABLE another (k int4 PRIMARY KEY)"))
        .unwrap();
    criterion.bench_function(
        "node/a row by its key, prepared before a change of the schema",
        |b| {
            b.iter(|| {
                runtime
                    .block_on(client.query(&row, black_box(&[&7_i64])))
                    .unwrap()
            });
        },
    );
    let row = prepare("SELECT last_id FROM mailbox WHERE receiver_id = $1");
    let mut group = criterion.benchmark_group("node");
    group.throughput(Throughput::Elements(PIPELINED as u64));
    group.bench_function("64 rows by their keys, pipelined", |b| {
        let one = |_| client.query(&row, &[&7_i64]);
        b.iter(|| {
            runtime
                .block_on(try_join_all((0..PIPELINED).map(one)))
                .unwrap()
        });
    });
    group.finish();

    // The receiver waits at the partition's leader before the message is sent.
    let receive = runtime.block_on(other.prepare("SELECT data FROM msg_receive(1, 1, 10)"));
    let receive = receive.unwrap();
    let send = prepare("SELECT msg_send(1, 2, 'm')");
    criterion.bench_function("node/a parked receive and its message", |b| {
        b.iter(|| {
            let received = other.query(&receive, &[]);
            let sent = client.query(&send, &[]);
            let (received, sent) = runtime.block_on(async { tokio::join!(received, sent) });
            assert_eq!((received.unwrap().len(), sent.unwrap().len()), (1, 1));
        });
    });
}

criterion_group!(benches, calls);
criterion_main!(benches);
