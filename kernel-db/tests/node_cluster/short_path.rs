//! Prepared calls on the short path, and their hand-over to the general path.

use kernel_db::node::Durability;
use testkit::raw::{self, Reply, kinds, rows, sqlstate};
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, eventually, query};

const ADD: &str = "UPDATE t SET v = v + $2 WHERE k = $1 RETURNING v";

/// One node with one partition and the rows 1 and 2 of `t`.
async fn cluster() -> (Cluster, Client, raw::Client) {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 0), (2, 0)").await;
    let mut raw = raw::Client::connect(cluster.address(1).port());
    raw.parse("add", ADD).sync().ask();
    (cluster, client, raw)
}

/// Queues one call with text parameters. A named portal keeps it off the short path.
fn call(raw: &mut raw::Client, portal: &str, statement: &str, params: &[&str], format: u8) {
    let mut bind = format!("{portal}\0{statement}\0\0\0\0").into_bytes();
    bind.push(params.len() as u8);
    for param in params {
        bind.extend((param.len() as u32).to_be_bytes());
        bind.extend(param.bytes());
    }
    bind.extend([0, 1, 0, format]);
    raw.message('B', &bind).describe('P', portal);
    raw.execute(portal, 0).sync();
}

fn add(raw: &mut raw::Client, portal: &str, key: &str, amount: &str) {
    call(raw, portal, "add", &[key, amount], 0);
}

/// The first value of the next response, or its SQLSTATE.
fn next(raw: &mut raw::Client) -> String {
    let replies = raw.until_ready();
    match kinds(&replies).contains('E') {
        true => sqlstate(&replies),
        false => String::from_utf8(rows(&replies)[0][0].clone().unwrap()).unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn both_paths_send_the_same_bytes() {
    let (_cluster, client, mut raw) = cluster().await;
    let noisy = "CREATE FUNCTION noisy(n int4) RETURNS int4 LANGUAGE plpgsql AS $$ BEGIN
        RAISE NOTICE 'hello'; RETURN (SELECT v FROM t WHERE k = n); END $$";
    query(&client, noisy).await;
    raw.query("SET TIME ZONE 'Asia/Tokyo'").ask();
    let statements = [
        "SELECT k, -v - 7::int8, NULL::text, 'é', '\\x00ff'::bytea, 1.50, 0.1::float8, k > 0,
            to_timestamp(v), ARRAY[to_timestamp(v)], '{\"a\": 1}'::jsonb FROM t WHERE k = $1",
        "SELECT repeat('x', 5000), n FROM t, generate_series(1, 3) n WHERE k = $1",
        "SELECT v FROM t WHERE k = $1 AND v < 0",
        "UPDATE t SET v = v WHERE k = $1",
        "SELECT 1 / v FROM t WHERE k = $1",
        "SELECT noisy($1)",
        "SELECT count(*) FROM t, generate_series(1, 60000) WHERE k = $1",
    ];
    let bytes =
        |replies: Vec<Reply>| -> Vec<_> { replies.into_iter().map(|r| (r.kind, r.body)).collect() };
    for sql in statements {
        assert_eq!(kinds(&raw.parse("", sql).sync().ask()), "1Z", "{sql}");
        for (param, format) in [("1", 0), ("1", 1), ("one", 0), ("1", 2)] {
            let [short, general] = ["", "named"].map(|portal| {
                call(&mut raw, portal, "", &[param], format);
                bytes(raw.ask())
            });
            assert_eq!(short, general, "{sql} with {param} in format {format}");
        }
    }
    let zoned = "SELECT extract(epoch FROM $2::timestamptz)::int4 FROM t WHERE k = $1";
    raw.parse("", zoned).sync().ask();
    call(&mut raw, "", "", &["1", "1970-01-01 09:00:05"], 0);
    raw.send();
    assert_eq!(next(&mut raw), "5");
    raw.query("SET default_transaction_read_only = on").ask();
    add(&mut raw, "", "1", "1");
    assert_eq!(sqlstate(&raw.ask()), "25006");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_whole_call_in_a_transaction_gets_the_bytes_of_single_messages() {
    let (_cluster, _client, mut raw) = cluster().await;
    let divide = "UPDATE t SET v = 6 / $2 WHERE k = $1 RETURNING v";
    raw.parse("divide", divide).sync().ask();
    for (divisor, format, expected) in [
        ("2", 0, "2TDCZ2TDCZ"),
        ("2", 1, "2TDCZ2TDCZ"),
        ("0", 0, "2TEZ2TEZ"),
        ("two", 0, "EZ2TEZ"),
        ("2", 2, "EZ2TEZ"),
    ] {
        let [whole, single] = [["", ""], ["first", "second"]].map(|[first, second]| {
            raw.query("BEGIN").ask();
            call(&mut raw, first, "divide", &["1", divisor], format);
            let mut replies = raw.ask();
            call(&mut raw, second, "add", &["1", "1"], 0);
            replies.extend(raw.ask());
            raw.query("ROLLBACK").ask();
            assert_eq!(kinds(&replies), expected, "{divisor} in format {format}");
            Vec::from_iter(replies.into_iter().map(|reply| reply.body))
        });
        assert_eq!(whole, single, "{divisor} in format {format}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn calls_of_both_paths_keep_their_order_behind_a_lock_and_a_schema_change() {
    let (_cluster, holder, mut raw) = cluster().await;
    query(&holder, "BEGIN; UPDATE t SET v = 100 WHERE k = 1").await;
    for n in 0..40 {
        add(&mut raw, if n % 3 == 2 { "named" } else { "" }, "1", "1");
    }
    raw.send();
    query(&holder, "ALTER TABLE t ADD COLUMN w int4; COMMIT").await;
    for n in 101..=140 {
        assert_eq!(next(&mut raw), n.to_string());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cancel_or_a_timeout_ends_only_the_oldest_call() {
    let (cluster, holder, mut raw) = cluster().await;
    let watcher = cluster.connect(1).await;
    // The watchdog now sleeps until this call's distant deadline.
    add(&mut raw, "", "2", "1");
    raw.ask();
    query(&holder, "BEGIN; UPDATE t SET v = 100 WHERE k = 1").await;
    for (key, portal) in [("1", ""), ("2", "named"), ("2", "")] {
        add(&mut raw, portal, key, "1");
    }
    raw.send();
    let running = "SELECT count(*) FROM dbos.statements WHERE query LIKE 'UPDATE t SET v = v +%'";
    eventually(&watcher, running, |count| count == "3").await;
    query(&watcher, &format!("SELECT pg_cancel_backend({})", raw.pid)).await;
    assert_eq!([(); 3].map(|()| next(&mut raw)), ["57014", "2", "3"]);
    raw.query("SET statement_timeout = 100").ask();
    add(&mut raw, "", "1", "1");
    let replies = raw.ask();
    let message = replies.iter().find(|reply| reply.kind == 'E');
    let message = message.and_then(|error| error.field('M')).unwrap();
    assert!(message.contains("statement timeout"), "{message}");
    query(&holder, "COMMIT").await;
    raw.query("RESET statement_timeout").ask();
    add(&mut raw, "", "1", "1");
    raw.send();
    assert_eq!(next(&mut raw), "101");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pipeline_flush_last_holds_a_result_but_not_an_error() {
    let (cluster, holder, mut raw) = cluster().await;
    let watcher = cluster.connect(1).await;
    raw.query("SET dbos.pipeline_flush = last").ask();
    query(&holder, "BEGIN; UPDATE t SET v = 100 WHERE k = 1").await;
    add(&mut raw, "", "2", "1");
    add(&mut raw, "", "1", "1");
    raw.send();
    eventually(&watcher, "SELECT v FROM t WHERE k = 2", |v| v == "1").await;
    raw.socket.set_nonblocking(true).unwrap();
    assert!(raw.socket.peek(&mut [0]).is_err(), "the result was sent");
    raw.socket.set_nonblocking(false).unwrap();
    query(&holder, "COMMIT").await;
    assert_eq!([(); 2].map(|()| next(&mut raw)), ["1", "101"]);
    query(&holder, "BEGIN; UPDATE t SET v = 200 WHERE k = 1").await;
    add(&mut raw, "", "2", "2147483647");
    add(&mut raw, "", "1", "1");
    raw.send();
    assert_eq!(next(&mut raw), "22003");
    query(&holder, "COMMIT").await;
    assert_eq!(next(&mut raw), "201");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_unix_socket_serves_clients_and_is_offered_over_tcp() {
    let (cluster, _client, raw) = cluster().await;
    let address = cluster.address(1);
    let offer = raw.parameters.iter().find(|p| p.0 == "dbos.unix_socket");
    let offer: Vec<&str> = offer.unwrap().1.split(' ').collect();
    let name = format!("@dbos/.s.PGSQL.{}", address.port());
    assert_eq!([offer[0], offer[2]], [address.to_string(), name]);
    let mut config = tokio_postgres::Config::new();
    config.host_path("\0dbos").port(address.port()).user("dbos");
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    let local = "SELECT client_addr IS NULL FROM pg_stat_activity WHERE pid = pg_backend_pid()";
    assert_eq!(query(&client, local).await, "t");
}
