//! What drivers and tools rely on beyond a statement's result.

use kernel_db::node::Durability;
use testkit::raw::Client;

use crate::cluster::{Cluster, query, stamp, state};
use crate::commit_path::ready;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_ctid_stays_within_the_range_of_postgresqls() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = ready(&cluster).await;
    let setup = "
        CREATE TABLE n (k int8 PRIMARY KEY);
        INSERT INTO n SELECT base + g FROM generate_series(0, 2999) g,
            unnest(ARRAY[0, 2147483000, 4398046508000]) base;
        CREATE TABLE named (k text PRIMARY KEY); INSERT INTO named VALUES ('a');
        CREATE TABLE ids AS SELECT ctid AS id FROM n;
        ALTER TABLE n ADD note text DEFAULT 'new'";
    for statement in setup.split(';') {
        query(&client, statement).await;
    }
    let outside = "SELECT count(*) FROM n
        WHERE rtrim(split_part(ctid::text, ',', 2), ')')::int NOT BETWEEN 1 AND 32767";
    assert_eq!(query(&client, outside).await, "0");
    let found = "SELECT count(*) FROM n WHERE ctid IN (SELECT id FROM ids)";
    assert_eq!(query(&client, found).await, "9000");
    query(&client, "UPDATE n SET note = 'changed'").await;
    let stale = format!("{found} AND k >= 2147483648");
    assert_eq!(query(&client, &stale).await, "0");

    for sql in [
        "SELECT ctid FROM named WHERE k = 'a'",
        "SELECT ARRAY[ctid] FROM named",
    ] {
        let reader = cluster.connect(1).await;
        let refused = reader.query(sql, &[]).await.unwrap_err();
        assert_eq!(refused.code().unwrap().code(), "0A000", "{sql}");
    }
    let mut copier = Client::connect(cluster.address(1).port());
    let copy = "COPY (SELECT ctid FROM named) TO STDOUT (FORMAT binary)";
    copier.query(copy).send();
    let error = std::iter::from_fn(|| copier.reply()).find(|reply| reply.kind == 'E');
    assert_eq!(error.unwrap().field('C').unwrap(), "0A000");
    let by_text = "SELECT k FROM named WHERE ctid = (SELECT ctid::text::tid FROM named)";
    assert_eq!(query(&client, by_text).await, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_stale_statement_names_its_routine_and_the_past_can_be_locked() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = ready(&cluster).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY)").await;
    let prepared = client.prepare("SELECT * FROM t").await.unwrap();
    query(&client, "ALTER TABLE t ADD v int").await;
    let stale = client.query(&prepared, &[]).await.unwrap_err();
    let routine = stale.as_db_error().unwrap().routine();
    assert_eq!(routine, Some("RevalidateCachedQuery"));

    let now = stamp(&client).await;
    query(&client, &format!("SET dbos.as_of = '{now}'")).await;
    query(&client, "BEGIN").await;
    query(&client, "LOCK TABLE t IN ACCESS SHARE MODE").await;
    assert_eq!(state(&client, "LOCK TABLE t").await, "25006");
}
