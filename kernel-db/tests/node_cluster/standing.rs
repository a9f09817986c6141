//! Standing calls, as a plain driver uses them.

use std::time::Duration;

use kernel_db::node::Durability;
use testkit::raw::{self, kinds, sqlstate};
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, eventually, query, state, until_runs};

const TAKE: &str =
    "DELETE FROM t WHERE k = 1 AND n = (SELECT min(n) FROM t WHERE k = 1) RETURNING n";
const LEFT: &str = "SELECT count(*) FROM t WHERE k = 1";
const SESSION: &str = "SESSION '000000000000000000000000000000aa'";

async fn with_table(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int4, n int4, PRIMARY KEY (k, n))",
    )
    .await;
    client
}

async fn insert(client: &Client, from: i32, to: i32) {
    let sql = format!("INSERT INTO t SELECT 1, generate_series({from}, {to})");
    query(client, &sql).await;
}

/// The SQLSTATE of an AWAIT that may wait for a moment.
async fn await_briefly(client: &Client, name: &str) -> String {
    query(client, "SET statement_timeout = 300").await;
    let state = state(client, &format!("AWAIT {name}")).await;
    query(client, "RESET statement_timeout").await;
    state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn results_follow_changes_at_any_node_and_across_a_failover() {
    let mut cluster = Cluster::start(3, 1, 3, Durability::Memory);
    let leader = cluster.leader(&with_table(&cluster).await, 0).await;
    let writer = cluster.connect(leader % 3 + 1).await;
    let mut next = 1;
    for node in [leader, leader % 3 + 1] {
        let client = cluster.connect(node).await;
        query(&client, &format!("WATCH size AS {LEFT}")).await;
        query(&client, &format!("WATCH take AS {TAKE}")).await;
        assert_eq!(query(&client, "AWAIT size").await, "0");
        // Neither a write elsewhere nor one that leaves the count as it was is a result.
        query(&writer, &format!("INSERT INTO t VALUES (2, {next})")).await;
        assert_eq!(await_briefly(&client, "size").await, "57014");
        // An AWAIT that has timed out leaves no credit behind. A later read has passed its cancel.
        assert_eq!(await_briefly(&client, "take").await, "57014");
        assert_eq!(query(&client, LEFT).await, "0");
        insert(&writer, next, next + 1).await;
        assert_eq!(query(&client, "AWAIT size").await, "2");
        assert_eq!(query(&client, "AWAIT take").await, next.to_string());
        assert_eq!(query(&writer, LEFT).await, "1", "each AWAIT is one credit");
        if node != leader {
            cluster.kill(leader);
        }
        assert_eq!(query(&client, "AWAIT take").await, (next + 1).to_string());
        assert_eq!(query(&client, "AWAIT size").await, "0");
        next += 2;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_new_registration_gets_the_stored_responses_first() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let writer = with_table(&cluster).await;
    let first = cluster.connect(1).await;
    query(&first, &format!("WATCH a ({SESSION}, CREDITS 3) AS {TAKE}")).await;
    insert(&writer, 1, 5).await;
    eventually(&writer, LEFT, |left| left == "2").await;
    assert_eq!(query(&first, "AWAIT a").await, "1");
    drop(first);

    let second = cluster.connect(1).await;
    query(
        &second,
        &format!("WATCH a ({SESSION}, REQUEST 2) AS {TAKE}"),
    )
    .await;
    for n in ["2", "3", "4"] {
        assert_eq!(query(&second, "AWAIT a").await, n);
    }
    let finish = format!("WATCH b ({SESSION}, REQUEST 4, FINISH) AS {TAKE}");
    query(&second, &finish).await;
    assert_eq!(query(&second, "AWAIT b").await, "4");
    assert_eq!(state(&second, "AWAIT b").await, "02000");
    assert_eq!(state(&second, "AWAIT a").await, "02000", "it has ended too");
    assert_eq!(state(&second, "AWAIT a").await, "42704");
    assert_eq!(query(&writer, LEFT).await, "1");
    let other = format!("WATCH c ({SESSION}, REQUEST 1) AS {TAKE} + 1");
    query(&second, &other).await;
    assert_eq!(state(&second, "AWAIT c").await, "22023");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_statement_that_cannot_stand_is_refused_with_the_reason() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = with_table(&cluster).await;
    for (statement, reason) in [
        ("SELECT count(*) FROM t", "several partitions"),
        ("DELETE FROM t RETURNING n", "several partitions"),
        ("DELETE FROM t WHERE k = 1", "returns no rows"),
        ("SELECT 1", "reads no table"),
        ("SELECT * FROM dbos.nodes", "state of the nodes"),
        ("SELECT set_config('a.b', 'c', false)", "its connection"),
    ] {
        let watch = format!("WATCH w AS {statement}");
        let error = client.batch_execute(&watch).await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert_eq!(error.code().code(), "0A000", "{statement}");
        assert!(error.message().contains(reason), "{error}");
    }
    for (sql, expected) in [
        (format!("WATCH w (CREDITS 257) AS {LEFT}"), "22023"),
        (format!("WATCH w (CREDITS -1) AS {LEFT}"), "42601"),
        (format!("WATCH w (REQUEST 0) AS {LEFT}"), "22023"),
        (format!("WATCH w (SESSION 'x') AS {LEFT}"), "22023"),
        (format!("WATCH w AS {LEFT}; WATCH w AS {LEFT}"), "42710"),
        ("AWAIT w; SELECT 1".to_owned(), "0A000"),
        ("UNWATCH w; UNWATCH w".to_owned(), "42704"),
        (format!("{LEFT}; WATCH w AS {LEFT}"), "25001"),
    ] {
        assert_eq!(state(&client, &sql).await, expected, "{sql}");
    }
    let long = "SELECT count(*) FROM t, generate_series(1, 1000000) WHERE k = 1";
    insert(&client, 1, 1).await;
    query(&client, &format!("WATCH long AS {long}")).await;
    assert_eq!(state(&client, "AWAIT long").await, "0A000");

    let many: Vec<String> = (0..1024).map(|n| format!("WATCH w{n} AS {LEFT}")).collect();
    query(&client, &many.join(";")).await;
    assert_eq!(state(&client, &format!("WATCH w AS {LEFT}")).await, "53400");
    query(&client, "DISCARD ALL").await;
    query(&client, "SET default_transaction_read_only = on").await;
    assert_eq!(state(&client, &format!("WATCH w AS {TAKE}")).await, "25006");
    query(&client, &format!("WATCH w AS {LEFT}")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_call_follows_schema_changes_and_locks_and_ends_with_its_rights() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let (admin, client) = (with_table(&cluster).await, cluster.connect(1).await);
    query(&admin, "CREATE ROLE consumer; GRANT ALL ON t TO consumer").await;
    query(&client, "SET ROLE consumer").await;
    query(&client, &format!("WATCH take (CREDITS 4) AS {TAKE}")).await;
    query(&admin, "ALTER TABLE t ADD COLUMN note text").await;
    insert(&admin, 1, 1).await;
    assert_eq!(query(&client, "AWAIT take").await, "1");

    query(&admin, "BEGIN; INSERT INTO t VALUES (1, 2)").await;
    assert_eq!(await_briefly(&client, "take").await, "57014");
    query(&admin, "ROLLBACK").await;
    query(&admin, "BEGIN; INSERT INTO t VALUES (1, 3), (2, 3); COMMIT").await;
    assert_eq!(query(&client, "AWAIT take").await, "3");

    query(&admin, "REVOKE ALL ON t FROM consumer").await;
    insert(&admin, 4, 4).await;
    assert_eq!(state(&client, "AWAIT take").await, "42501");
    assert_eq!(query(&admin, LEFT).await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cancel_ends_an_await_and_a_closed_connection_takes_nothing() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let admin = with_table(&cluster).await;
    let url = cluster.configs().url(1);
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
    let connection = tokio::spawn(connection);
    query(&client, &format!("WATCH take AS {TAKE}")).await;
    let cancel = async {
        until_runs(&admin, "AWAIT").await;
        client.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    assert_eq!(
        tokio::join!(state(&client, "AWAIT take"), cancel).0,
        "57014"
    );
    insert(&admin, 1, 1).await;
    assert_eq!(query(&client, "AWAIT take").await, "1");

    tokio::select! {
        _ = query(&client, "AWAIT take") => panic!("there is no row to take"),
        () = until_runs(&admin, "AWAIT") => connection.abort(),
    }
    let awaits = "SELECT count(*) FROM dbos.statements WHERE query LIKE 'AWAIT%'";
    eventually(&admin, awaits, |count| count == "0").await;
    insert(&admin, 2, 2).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(query(&admin, LEFT).await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn calls_in_a_line_take_turns_and_keep_its_timer() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = with_table(&cluster).await;
    let function = "ALTER TABLE t ADD COLUMN due timestamptz DEFAULT now();
    CREATE FUNCTION due(in_k int4) RETURNS int4 LANGUAGE plpgsql AS $$
    DECLARE first record;
    BEGIN
        LOOP
            SELECT n, due INTO first FROM t WHERE k = in_k ORDER BY n LIMIT 1;
            EXIT WHEN first.due <= clock_timestamp();
            PERFORM wait_in_line('t', 600, first.due);
        END LOOP;
        DELETE FROM t WHERE k = in_k AND n = first.n;
        RETURN first.n;
    END $$";
    query(&client, function).await;
    query(&client, "WATCH a (CREDITS 8) AS SELECT due(1)").await;
    query(&client, "WATCH b (CREDITS 8) AS SELECT due(1)").await;
    let later = "INSERT INTO t SELECT 1, generate_series(1, 4), now() + interval '0.3 s'";
    query(&client, later).await;
    let mut taken = Vec::new();
    for name in ["a", "b", "a", "b"] {
        taken.push(query(&client, &format!("AWAIT {name}")).await);
    }
    taken.sort();
    assert_eq!(taken, ["1", "2", "3", "4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_partition_and_a_node_refuse_calls_beyond_their_limits() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let last = with_table(&cluster).await;
    let many: Vec<String> = (0..1024).map(|n| format!("WATCH w{n} AS {LEFT}")).collect();
    let mut clients = Vec::new();
    for _ in 0..2 {
        let client = cluster.connect(1).await;
        query(&client, &many.join(";")).await;
        assert_eq!(query(&client, "AWAIT w1023").await, "0");
        clients.push(client);
    }
    query(&last, &format!("WATCH w AS {LEFT}")).await;
    let refused = last.batch_execute("AWAIT w").await.unwrap_err();
    let refused = refused.as_db_error().unwrap();
    assert_eq!(refused.code().code(), "53400");
    assert!(refused.message().contains("partition"), "{refused}");

    // A call that its partition has refused counts for the node until its client has seen that.
    for _ in 2..8 {
        let client = cluster.connect(1).await;
        query(&client, &many.join(";")).await;
        clients.push(client);
    }
    assert_eq!(state(&last, &format!("WATCH w AS {LEFT}")).await, "53400");
    query(&clients[7], "UNWATCH ALL").await;
    query(&last, &format!("WATCH w AS {LEFT}")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_function_with_a_lock_timeout_can_stand() {
    let cluster = Cluster::prepare(1, 1, 1, Durability::Memory).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    for sql in [
        "CREATE TABLE q (k int, id int, PRIMARY KEY (k, id))",
        "INSERT INTO q VALUES (1, 7)",
        "CREATE FUNCTION take(key int) RETURNS SETOF int LANGUAGE sql SET lock_timeout = '5s' \
         AS 'DELETE FROM q WHERE k = key RETURNING id'",
        "WATCH w AS SELECT * FROM take(1)",
    ] {
        query(&client, sql).await;
    }
    assert_eq!(query(&client, "AWAIT w").await, "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_await_that_times_out_has_consumed_nothing() {
    let cluster = Cluster::steady(3, 1, 3, Durability::Fsync);
    let writer = with_table(&cluster).await;
    let leader = cluster.leader(&writer, 0).await;
    insert(&writer, 1, 40).await;
    let mut left = 40;
    for node in [leader, leader % 3 + 1] {
        let client = cluster.connect(node).await;
        for _ in 0..20 {
            query(&client, &format!("WATCH take AS {TAKE}")).await;
            // The timeout tends to fall between the run and its commit.
            query(&client, "SET statement_timeout = 1").await;
            match client.simple_query("AWAIT take").await {
                Ok(_) => left -= 1,
                Err(error) => assert_eq!(error.code().unwrap().code(), "57014"),
            }
            query(&client, "RESET statement_timeout").await;
            query(&client, "UNWATCH take").await;
            assert_eq!(query(&client, LEFT).await, left.to_string());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_long_run_with_other_parameters_does_not_keep_a_statement_from_standing() {
    let cluster = Cluster::prepare_steady(1, 2, 1, Durability::Memory);
    let cluster = cluster
        .configured(|config| config.run_limit_steps = 1000)
        .started();
    let client = with_table(&cluster).await;
    insert(&client, 1, 5000).await;
    query(&client, "INSERT INTO t VALUES (2, 1)").await;
    let select = "SELECT n FROM t WHERE k = $1 AND n::text = '1'";
    query(&client, "BEGIN").await;
    client.query_one(select, &[&1]).await.unwrap();
    query(&client, "COMMIT").await;
    let watch = format!("WATCH short AS {select}");
    client.execute(&watch, &[&2]).await.unwrap();
    assert_eq!(query(&client, "AWAIT short").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_result_at_most_once_is_lost_with_its_connection_and_never_repeated() {
    let cluster = Cluster::start(3, 1, 3, Durability::Memory);
    let writer = with_table(&cluster).await;
    let leader = cluster.leader(&writer, 0).await;
    for node in [leader, leader % 3 + 1] {
        let session = format!("SESSION '{node:032}'");
        let first = cluster.connect(node).await;
        let watch = format!("WATCH a ({session}, CREDITS 2, AT MOST ONCE) AS {TAKE}");
        query(&first, &watch).await;
        insert(&writer, 1, 3).await;
        eventually(&writer, LEFT, |left| left == "1").await;
        query(&first, "UNWATCH a").await;

        let second = cluster.connect(node).await;
        let watch = format!("WATCH a ({session}, AT MOST ONCE) AS {TAKE}");
        query(&second, &watch).await;
        assert_eq!(query(&second, "AWAIT a").await, "3");
        let finish = format!("WATCH b ({session}, AT MOST ONCE, FINISH) AS {TAKE}");
        assert_eq!(state(&second, &finish).await, "22023");
    }
}

/// The request id and the value of the next message, which must be a result of the call `a`.
fn pushed(client: &mut raw::Client) -> (u64, Option<i32>) {
    let reply = client.reply().unwrap();
    assert_eq!(reply.kind, 'w');
    let (id, result) = reply.body.strip_prefix(b"a\0").unwrap().split_at(8);
    let value = match result {
        [0, 0, 0, 8, 0, 0, 0, 4, value @ ..] => Some(i32::from_be_bytes(value.try_into().unwrap())),
        [255, 255, 255, 255] => None,
        _ => panic!("{result:?}"),
    };
    (u64::from_be_bytes(id.try_into().unwrap()), value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pushed_results_need_credits_and_no_request() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let writer = with_table(&cluster).await;
    let mut client = raw::Client::connect(cluster.address(1).port());
    let watch = format!("WATCH a (PUSH, CREDITS 2) AS {TAKE}");
    assert_eq!(kinds(&client.query(&watch).ask()), "CZ");
    insert(&writer, 11, 15).await;
    assert_eq!(pushed(&mut client), (1, Some(11)));
    assert_eq!(pushed(&mut client), (2, Some(12)));
    assert_eq!(sqlstate(&client.query("AWAIT a").ask()), "55000");
    assert_eq!(query(&writer, LEFT).await, "3");

    let credits = [&b"c"[..], &2_u64.to_be_bytes(), b"a\0"].concat();
    client.message('w', &credits).send();
    assert_eq!(pushed(&mut client), (3, Some(13)));
    client
        .message('w', b"eunknown\0")
        .message('w', b"ea\0")
        .send();
    assert_eq!(pushed(&mut client), (4, None));
    assert_eq!(sqlstate(&client.query("AWAIT a").ask()), "02000");
    assert_eq!(query(&writer, LEFT).await, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_client_that_reads_no_pushed_result_holds_up_no_writer() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let writer = with_table(&cluster).await;
    let mut client = raw::Client::connect(cluster.address(1).port());
    // Together they exceed the buffers of both sockets.
    let watch = format!("WATCH a (PUSH, CREDITS 16) AS {TAKE}, repeat('x', 1000000)");
    assert_eq!(kinds(&client.query(&watch).ask()), "CZ");
    for n in 1..=40 {
        insert(&writer, n, n).await;
    }
    eventually(&writer, LEFT, |left| left == "24").await;
    let replies = client.replies(16);
    assert_eq!(kinds(&replies), "w".repeat(16));
    assert!(replies.iter().all(|reply| reply.body.len() == 1_000_026));
    assert_eq!(kinds(&client.query("SELECT 1").ask()), "TDCZ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_invalid_message_about_pushed_results_ends_only_its_connection() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let other = with_table(&cluster).await;
    for body in [
        &b""[..],
        b"x",
        b"hh",
        b"c123",
        b"ea",
        b"e\xff\0",
        &[b'e'; 200],
    ] {
        let mut client = raw::Client::connect(cluster.address(1).port());
        client.message('w', body).send();
        assert_eq!(sqlstate(&client.until_closed()), "08P01", "{body:?}");
    }
    assert_eq!(query(&other, LEFT).await, "0");
}
