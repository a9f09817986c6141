//! The connection's user on every execution path, and the origins of result columns.

use kernel_db::node::Durability;
use tokio_postgres::{Client, Error};

use crate::cluster::{Cluster, query, state};

pub async fn try_connect_as(cluster: &Cluster, node: u64, user: &str) -> Result<Client, Error> {
    let port = cluster.address(node).port();
    testkit::sql::try_connect(&format!(
        "host=127.0.0.1 port={port} user={user} dbname=dbos"
    ))
    .await
}

pub async fn connect_as(cluster: &Cluster, node: u64, user: &str) -> Client {
    try_connect_as(cluster, node, user).await.unwrap()
}

const SCHEMA: &str = "
    CREATE TABLE t (k int PRIMARY KEY, who text DEFAULT current_user);
    CREATE FUNCTION stamp(key int) RETURNS text LANGUAGE plpgsql AS $$
    DECLARE stored text;
    BEGIN
        UPDATE t SET who = session_user WHERE k = key RETURNING who INTO stored;
        RETURN stored;
    END $$";

/// Each returns the user's name.
const STATEMENTS: [&str; 7] = [
    // Without a table.
    "SELECT current_role",
    // Writing in several partitions.
    "INSERT INTO t (k) SELECT generate_series(1, 16) RETURNING who",
    // In one partition: a write, a procedure, a read.
    "INSERT INTO t (k) VALUES (17) RETURNING who",
    "SELECT stamp(1)",
    "SELECT user FROM t WHERE k = 1",
    // Reading several partitions.
    "SELECT max(who) FROM t WHERE who = current_user",
    "DELETE FROM t RETURNING current_user",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_statement_sees_the_user_of_its_connection() {
    let cluster = Cluster::steady(3, 2, 3, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    admin.batch_execute(SCHEMA).await.unwrap();
    // At least two of the nodes forward what a group's leader has to run.
    for node in 1..=3 {
        cluster.ready(&cluster.connect(node).await).await;
        // The second user of a node gets the cached plans of the first.
        for user in [format!("ann{node}"), format!("Bob{node}")] {
            let client = connect_as(&cluster, node, &user).await;
            for sql in STATEMENTS {
                assert_eq!(query(&client, sql).await, user, "{sql}");
            }
            client.batch_execute("BEGIN").await.unwrap();
            for sql in STATEMENTS {
                assert_eq!(query(&client, sql).await, user, "after BEGIN: {sql}");
            }
            client.batch_execute("COMMIT").await.unwrap();
            let create = format!(
                "CREATE FUNCTION of_{user}() RETURNS text LANGUAGE sql SECURITY DEFINER
                 AS 'SELECT current_user'"
            );
            client.batch_execute(&create).await.unwrap();
            assert_eq!(query(&admin, &format!("SELECT of_{user}()")).await, user);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn row_description_names_the_table_and_column() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let create = "CREATE TABLE t (k int PRIMARY KEY, name varchar(9) NOT NULL)";
    query(&client, create).await;
    let oid = query(&client, "SELECT oid FROM pg_class WHERE relname = 't'").await;
    let statement = client.prepare("SELECT name, k + 1 FROM t").await.unwrap();
    let columns = statement.columns().iter();
    let origins: Vec<_> = columns.map(|c| (c.table_oid(), c.column_id())).collect();
    assert_eq!(origins, [(oid.parse().ok(), Some(2)), (None, None)]);
    // TRUNCATE gives the table another oid. That is no change of the result type.
    query(&client, "TRUNCATE t").await;
    assert!(client.query(&statement, &[]).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_unknown_role_is_refused_once_a_user_has_created_one() {
    let mut cluster = Cluster::steady(1, 1, 1, Durability::Fsync);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE TABLE t (k int); CREATE ROLE dbos_group").await;
    query(&admin, "REVOKE SELECT ON t FROM ann").await;
    connect_as(&cluster, 1, "Ann").await;

    let refusal = async |cluster: &Cluster, user| {
        let error = try_connect_as(cluster, 1, user).await.unwrap_err();
        error.code().unwrap().code().to_owned()
    };
    query(&admin, "CREATE USER ann").await;
    assert_eq!(refusal(&cluster, "Ann").await, "28000");
    for misspelt in [
        "REVOKE SELECT ON t FROM anne",
        "GRANT SELECT ON t TO anne",
        "ALTER TABLE t OWNER TO anne",
        "REVOKE dbos_group FROM anne",
        "CREATE POLICY p ON t TO anne USING (true)",
    ] {
        assert_eq!(state(&admin, misspelt).await, "42704", "{misspelt}");
    }
    query(&admin, "DROP USER ann").await;
    cluster.kill(1);
    cluster.spawn(1);
    cluster.ready(&cluster.connect(1).await).await;
    assert_eq!(refusal(&cluster, "ann").await, "28000");

    // psql takes the Unix user's name as the role and as the database.
    let id = std::process::Command::new("id")
        .arg("-un")
        .output()
        .unwrap();
    let unix_name = String::from_utf8(id.stdout).unwrap();
    let port = cluster.address(1).port();
    for name in [unix_name.trim(), "postgres"] {
        let url = format!("host=127.0.0.1 port={port} user={name} dbname={name}");
        let client = testkit::sql::try_connect(&url).await.unwrap();
        assert_eq!(query(&client, "SELECT current_database()").await, "dbos");
    }
}
