//! Databases, contexts and temporary tables across nodes.

use std::time::Duration;

use kernel_db::node::Durability;
use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

use crate::cluster::Cluster;

pub async fn connect(cluster: &Cluster, node: u64, database: &str) -> Result<Client, Error> {
    let port = cluster.address(node).port();
    let url = format!("host=127.0.0.1 port={port} user=ann dbname={database}");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

fn sqlstate<T>(result: Result<T, Error>) -> String {
    let error = result.err().expect("an error");
    error.code().map_or("", |code| code.code()).to_string()
}

/// The first value of the last row.
async fn value(client: &Client, sql: &str) -> String {
    let messages = client.simple_query(sql).await.expect(sql);
    let last = messages.iter().rev().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0),
        _ => None,
    });
    last.unwrap_or_default().to_string()
}

async fn until_is(client: &Client, sql: &str, expected: &str) {
    for _ in 0..600 {
        if value(client, sql).await == expected {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{sql} did not return {expected}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_database_is_the_same_on_every_node_from_creation_to_drop() {
    let cluster = Cluster::steady(3, 2, 3, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    assert_eq!(sqlstate(connect(&cluster, 2, "shop").await), "3D000");
    let early = connect(&cluster, 2, "postgres").await.unwrap();
    assert_eq!(value(&early, "SELECT current_database()").await, "dbos");
    for sql in [
        "CREATE TABLE t (k int PRIMARY KEY, v text)",
        "CREATE DATABASE shop OWNER ann TEMPLATE template0 ENCODING 'UTF8' \
         LOCALE 'en_US.UTF-8' LC_COLLATE 'C'",
        "ALTER DATABASE shop SET search_path = \"$user\", public",
        "ALTER DATABASE shop SET app.region = 'north'",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }
    assert_eq!(
        sqlstate(admin.batch_execute("CREATE DATABASE shop").await),
        "42P04"
    );
    for locale in [
        "LOCALE 'en_US.UTF-8'",
        "LC_COLLATE 'de_DE'",
        "ICU_LOCALE 'en'",
    ] {
        let create = format!("CREATE DATABASE other TEMPLATE template0 {locale}");
        assert_eq!(sqlstate(admin.batch_execute(&create).await), "0A000");
    }
    let in_block = admin.batch_execute("SELECT 1; CREATE DATABASE other").await;
    assert_eq!(sqlstate(in_block), "25001");

    let shop = connect(&cluster, 3, "shop").await.unwrap();
    assert_eq!(
        value(&shop, "SHOW transaction_isolation").await,
        "read committed"
    );
    assert_eq!(
        value(&admin, "SHOW transaction_isolation").await,
        "serializable"
    );
    assert_eq!(sqlstate(shop.batch_execute("TABLE t").await), "42P01");
    assert_eq!(
        sqlstate(admin.batch_execute("TABLE shop.public.t").await),
        "0A000"
    );
    let schema = "CREATE SCHEMA ann; CREATE TABLE t (k int PRIMARY KEY, v text)";
    shop.batch_execute(schema).await.unwrap();
    // At least two of the nodes forward each statement, with its context, to the leader.
    for node in 1..=3 {
        let client = connect(&cluster, node, "shop").await.unwrap();
        let insert = format!(
            "INSERT INTO t VALUES ({node}, current_database() || ' ' || current_setting('app.region'))
             RETURNING set_config('app.last', v, false)"
        );
        assert_eq!(value(&client, &insert).await, "shop north");
        assert_eq!(value(&client, "SHOW app.last").await, "shop north");
    }
    assert_eq!(value(&shop, "SELECT count(*) FROM ann.t").await, "3");
    assert_eq!(value(&admin, "SELECT count(*) FROM t").await, "0");

    assert_eq!(
        sqlstate(shop.batch_execute("DROP DATABASE shop").await),
        "55006"
    );
    assert_eq!(
        sqlstate(admin.batch_execute("DROP DATABASE shop").await),
        "55006"
    );
    shop.batch_execute("BEGIN; UPDATE t SET v = NULL")
        .await
        .unwrap();
    let forced = admin.batch_execute("DROP DATABASE shop WITH (FORCE)");
    forced.await.unwrap();
    assert!(shop.batch_execute("SELECT 1").await.is_err());
    assert_eq!(sqlstate(connect(&cluster, 2, "shop").await), "3D000");

    a_new_database_of_the_same_name_is_empty(&cluster).await;
}

async fn a_new_database_of_the_same_name_is_empty(cluster: &Cluster) {
    let admin = cluster.connect(1).await;
    for sql in [
        "CREATE DATABASE shop",
        "ALTER DATABASE shop RENAME TO store",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }
    assert_eq!(sqlstate(connect(cluster, 3, "shop").await), "3D000");
    let store = connect(cluster, 2, "store").await.unwrap();
    assert_eq!(sqlstate(store.batch_execute("TABLE ann.t").await), "42P01");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn temporary_tables_end_with_their_connection_or_their_node() {
    let mut cluster = Cluster::steady(1, 2, 1, Durability::Fsync);
    let (first, second) = (cluster.connect(1).await, cluster.connect(1).await);
    cluster.ready(&first).await;
    for (n, client) in [&first, &second].into_iter().enumerate() {
        let sql =
            format!("CREATE TEMP TABLE mine (k serial, n int); INSERT INTO mine (n) VALUES ({n})");
        client.batch_execute(&sql).await.unwrap();
        assert_eq!(
            value(client, "SELECT sum(n) FROM mine").await,
            n.to_string()
        );
    }
    let count = "SELECT count(*) FROM pg_class WHERE relname = 'mine'";
    assert_eq!(value(&second, count).await, "2");
    drop(first);
    until_is(&second, count, "1").await;

    cluster.kill(1);
    cluster.spawn(1);
    let after = cluster.connect(1).await;
    // The node has read the catalogue once it can change it.
    cluster.ready(&after).await;
    after
        .batch_execute("CREATE TABLE kept (k int)")
        .await
        .unwrap();
    until_is(&after, count, "0").await;
}
