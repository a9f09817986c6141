//! Lock queues, deadlocks and sequences across nodes.

use futures::future::join_all;
use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, state};

async fn clients(cluster: &Cluster, nodes: &[u64]) -> Vec<Client> {
    let clients = join_all(nodes.iter().map(|node| cluster.connect(*node))).await;
    cluster.ready(&clients[0]).await;
    clients
}

/// The transactions of pgbench's built-in workload, all on two branches.
async fn tpcb(client: &Client, number: usize) {
    for round in 0..25 {
        let (key, delta) = (number * 31 + round * 7, number * 100 + round);
        let (account, teller, branch) = (key % 20, key % 5, key % 2);
        for statement in [
            "BEGIN ISOLATION LEVEL READ COMMITTED".to_owned(),
            format!("UPDATE accounts SET balance = balance + {delta} WHERE id = {account}"),
            format!("SELECT balance FROM accounts WHERE id = {account}"),
            format!("UPDATE tellers SET balance = balance + {delta} WHERE id = {teller}"),
            format!("UPDATE branches SET balance = balance + {delta} WHERE id = {branch}"),
            format!("INSERT INTO history VALUES ({account}, {delta})"),
            "END".to_owned(),
        ] {
            client.batch_execute(&statement).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contended_transactions_at_read_committed_never_fail() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Fsync);
    let clients = clients(&cluster, &[1; 8]).await;
    let tables = ["accounts", "tellers", "branches"];
    for table in tables {
        query(
            &clients[0],
            &format!("CREATE TABLE {table} (id int PRIMARY KEY, balance int)"),
        )
        .await;
        query(
            &clients[0],
            &format!("INSERT INTO {table} SELECT g, 0 FROM generate_series(0, 19) g"),
        )
        .await;
    }
    query(&clients[0], "CREATE TABLE history (account int, delta int)").await;
    join_all(
        clients
            .iter()
            .enumerate()
            .map(|(n, client)| tpcb(client, n)),
    )
    .await;
    assert_eq!(
        query(&clients[0], "SELECT count(*) FROM history").await,
        "200"
    );
    let total = query(&clients[0], "SELECT sum(delta) FROM history").await;
    for table in tables {
        assert_eq!(
            query(&clients[0], &format!("SELECT sum(balance) FROM {table}")).await,
            total
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cycle_over_three_nodes_has_one_victim() {
    let cluster = Cluster::steady(3, 3, 1, Durability::Memory);
    let clients = clients(&cluster, &[1, 2, 3]).await;
    query(&clients[0], "CREATE TABLE t (id int PRIMARY KEY, v int)").await;
    query(&clients[0], "INSERT INTO t VALUES (0, 0), (1, 0), (2, 0)").await;
    let update = |id: usize| format!("UPDATE t SET v = v + 1 WHERE id = {}", id % 3);
    for (id, client) in clients.iter().enumerate() {
        query(client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        query(client, &update(id)).await;
    }
    let finish = clients.iter().enumerate().map(|(id, client)| async move {
        let failure = client.batch_execute(&update(id + 1)).await.err();
        query(client, "COMMIT").await;
        failure.map(|error| error.code().unwrap().code().to_owned())
    });
    let failures: Vec<String> = join_all(finish).await.into_iter().flatten().collect();
    assert_eq!(failures, ["40P01"]);
    assert_eq!(query(&clients[0], "SELECT sum(v) FROM t").await, "4");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_draws_dense_values_and_remembers_its_own() {
    let cluster = Cluster::steady(2, 4, 1, Durability::Memory);
    let clients = clients(&cluster, &[2, 1]).await;
    let [one, other] = &clients[..] else {
        unreachable!()
    };
    query(
        one,
        "CREATE TABLE t (k int, id serial, PRIMARY KEY (k, id))",
    )
    .await;
    assert_eq!(state(one, "SELECT lastval()").await, "55000");
    for k in 1..=5 {
        let drawn = query(one, &format!("INSERT INTO t VALUES ({k}) RETURNING id")).await;
        assert_eq!(drawn, k.to_string());
    }
    query(one, "BEGIN").await;
    query(one, "INSERT INTO t VALUES (1), (2), (3)").await;
    assert_eq!(query(one, "SELECT currval('t_id_seq')").await, "8");
    query(one, "ROLLBACK").await;
    assert_eq!(query(one, "SELECT nextval('t_id_seq')").await, "9");
    assert_eq!(state(other, "SELECT currval('t_id_seq')").await, "55000");
    assert_eq!(query(other, "SELECT nextval('t_id_seq')").await, "10");
    assert_eq!(query(one, "SELECT lastval()").await, "9");
}

/// Bodies of functions that take the first free row of `{query}`.
const TAKERS: [&str; 4] = [
    "LANGUAGE sql AS '{query}'",
    "LANGUAGE plpgsql AS 'DECLARE n int; BEGIN {query} INTO n; RETURN n; END'",
    "LANGUAGE plpgsql AS 'DECLARE n int; BEGIN FOR n IN {query} LOOP RETURN n; END LOOP; END'",
    "LANGUAGE plpgsql AS 'DECLARE c CURSOR FOR {query}; n int; BEGIN OPEN c; FETCH c INTO n; RETURN n; END'",
];

/// Counts the rows that are locked. The bound on a statement's memory does not allow a loop or a
/// cursor to collect all rows of the long queue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn taking_one_row_costs_the_same_in_a_long_queue() {
    for partitions in [1, 4] {
        let cluster = Cluster::prepare_steady(1, partitions, 1, Durability::Memory)
            .configured(|config| config.result_bytes_max = 1 << 20)
            .started();
        let both = clients(&cluster, &[1, 1]).await;
        let client = &both[0];
        for (table, rows) in [("short", 100), ("long", 100_000)] {
            for statement in [
                format!("CREATE TABLE {table} (id int PRIMARY KEY, due int, rank int)"),
                format!("CREATE INDEX ON {table} (due)"),
            ] {
                query(client, &statement).await;
            }
            for first in (1..=rows).step_by(2000) {
                let ids = format!("generate_series({first}, least({first} + 1999, {rows}))");
                query(
                    client,
                    &format!("INSERT INTO {table} SELECT g, g, g FROM {ids} g"),
                )
                .await;
            }
        }
        // A sort without an index must read every row, but locks no more.
        for rows in [
            "short ORDER BY id",
            "short ORDER BY rank",
            "long",
            "long ORDER BY id",
            "long ORDER BY due",
        ] {
            for taker in TAKERS {
                let select = format!("SELECT id FROM {rows} FOR UPDATE SKIP LOCKED");
                let body = taker.replace("{query}", &select);
                let create = format!("CREATE OR REPLACE FUNCTION take() RETURNS int {body}");
                query(client, &create).await;
                // Waits until the last round's locks are released.
                let first_rows = format!("SELECT id FROM {rows} LIMIT 20 FOR UPDATE");
                query(client, "BEGIN").await;
                query(client, "SAVEPOINT free").await;
                query(client, &first_rows).await;
                query(client, "ROLLBACK TO free").await;
                assert_eq!(query(client, "SELECT take()").await, "1", "{body}");
                let next = if taker.contains("FOR n IN") {
                    "11"
                } else {
                    "2"
                };
                let taken = query(&both[1], "SELECT take()").await;
                assert_eq!(taken, next, "{partitions} partitions, {body}");
                query(client, "ROLLBACK").await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_outlives_only_the_schema_changes_of_its_own_functions() {
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory).started();
    let client = &clients(&cluster, &[1]).await[0];
    for statement in [
        "CREATE TABLE job AS SELECT generate_series(1, 9) AS id",
        "CREATE TABLE last (id int)",
        "CREATE FUNCTION keep(i int) RETURNS int LANGUAGE plpgsql \
         AS 'BEGIN TRUNCATE last; INSERT INTO last VALUES (i); RETURN i; END'",
        "BEGIN",
        "DECLARE c CURSOR FOR SELECT keep(id) FROM job ORDER BY id",
        "FETCH c",
    ] {
        query(client, statement).await;
    }
    assert_eq!(query(client, "FETCH c").await, "2");
    assert_eq!(query(client, "SELECT id FROM last").await, "2");
    query(client, "ALTER TABLE job ADD note text").await;
    assert_eq!(state(client, "FETCH c").await, "55006");
}
