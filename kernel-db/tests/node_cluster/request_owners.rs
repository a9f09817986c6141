//! A request id belongs to one role, one database and one statement (I11).

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, state};

const SCHEMA: &str = "CREATE TABLE t (k int PRIMARY KEY, v text); GRANT ALL ON t TO PUBLIC";

async fn connect(cluster: &Cluster, node: u64, user: &str, database: &str) -> Client {
    let (port, session) = (cluster.address(node).port(), "cd".repeat(16));
    let options = format!("options='-c dbos.session={session}'");
    let url = format!("host=127.0.0.1 port={port} user={user} dbname={database} {options}");
    testkit::sql::connect(&url).await
}

async fn with_id(client: &Client, id: u64) -> &Client {
    query(client, &format!("SET dbos.request TO {id}")).await;
    client
}

/// One statement for each way in which a response is stored: by a partition's leader, by a commit
/// over several partitions, by dynamic SQL, and by a query with a schema change.
fn appends(text: &str) -> [String; 4] {
    let update = format!("UPDATE t SET v = v || '{text}'");
    [
        format!("{update} WHERE k = 1"),
        update.clone(),
        format!("SELECT run($${update}$$)"),
        format!("CREATE TEMP TABLE IF NOT EXISTS z (a int); {update}"),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_each_owner_has_its_own_ids_and_an_id_names_one_statement() {
    let mut cluster = Cluster::steady(2, 2, 1, Durability::Fsync);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE USER ann; CREATE USER bob").await;
    query(&admin, "CREATE DATABASE other").await;
    let run = "CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS
               $$ BEGIN EXECUTE sql; END $$";
    for database in ["dbos", "other"] {
        let url = cluster.configs().url(1);
        let url = format!("{}{database}", url.strip_suffix("dbos").unwrap());
        let owner = testkit::sql::connect(&url).await;
        for statement in [SCHEMA, run, "INSERT INTO t VALUES (1, ''), (2, '')"] {
            query(&owner, statement).await;
        }
    }
    let owners = [("ann", "dbos"), ("bob", "dbos"), ("ann", "other")];
    // The second round repeats each request through the other node, and the third after a restart.
    for (round, node) in [1, 2, 1].into_iter().enumerate() {
        if round == 2 {
            for id in [1, 2] {
                cluster.kill(id);
                cluster.spawn(id);
            }
            cluster.ready(&cluster.connect(1).await).await;
        }
        for (user, database) in owners.into_iter().rev().cycle().skip(round).take(3) {
            let client = connect(&cluster, node, user, database).await;
            for (id, (sql, other)) in (1..).zip(appends(&user[..1]).iter().zip(appends("x"))) {
                query(with_id(&client, id).await, sql).await;
                assert_eq!(
                    state(with_id(&client, id).await, &other).await,
                    "22023",
                    "{other}"
                );
            }
            let who = "UPDATE t SET k = k WHERE k = 2 RETURNING current_user";
            assert_eq!(query(with_id(&client, 5).await, who).await, user);
        }
    }
    let value = "SELECT length(v) || ' ' || length(replace(v, 'a', '')) FROM t WHERE k = 1";
    for (database, lengths) in [("dbos", "8 4"), ("other", "4 0")] {
        assert_eq!(
            query(&connect(&cluster, 1, "ann", database).await, value).await,
            lengths
        );
    }
    assert_parameters_and_errors_are_matched(connect(&cluster, 1, "ann", "dbos").await).await;
}

async fn assert_parameters_and_errors_are_matched(ann: Client) {
    let set = ann
        .prepare("UPDATE t SET v = $1 WHERE k = 1")
        .await
        .unwrap();
    for _ in 0..2 {
        assert_eq!(
            with_id(&ann, 6)
                .await
                .execute(&set, &[&"one"])
                .await
                .unwrap(),
            1
        );
    }
    let error = with_id(&ann, 6)
        .await
        .execute(&set, &[&"two"])
        .await
        .unwrap_err();
    assert_eq!(error.code().unwrap().code(), "22023");
    // A stored error belongs to its statement too.
    for (sql, expected) in [("'a'", "23505"), ("'a'", "23505"), ("'b'", "22023")] {
        let insert = format!("INSERT INTO t VALUES (1, {sql})");
        assert_eq!(state(with_id(&ann, 7).await, &insert).await, expected);
    }
}
