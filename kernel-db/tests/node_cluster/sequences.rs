//! A failure never moves a sequence back. The differential scripts cover single statements.

use bytes::Bytes;
use futures::SinkExt;
use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query};
use crate::retries;

/// The value that the error of a failed statement shows.
async fn shown_by_error(client: &Client) -> String {
    let failed = client.simple_query("SELECT ('T-' || nextval('ticket'))::int");
    let error = failed.await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    message.split('"').nth(1).unwrap_or(message).to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i4_a_value_in_an_error_outlives_its_leader() {
    let mut cluster = Cluster::start(3, 1, 3, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE SEQUENCE ticket").await;
    assert_eq!(shown_by_error(&client).await, "T-1");
    let leader = cluster.leader(&client, 0).await;
    assert_eq!(shown_by_error(&client).await, "T-2");
    cluster.kill(leader);
    let survivor = cluster.connect(leader % 3 + 1).await;
    let last = eventually(&survivor, "SELECT last_value FROM ticket", |_| true).await;
    assert_eq!(last, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_retry_a_branch_and_a_copy_keep_the_values_of_a_failure() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE SEQUENCE ticket").await;

    // I11: the retry gets the stored error, and takes no value.
    for _ in 0..2 {
        let session = retries::connect(&cluster, 1).await;
        assert_eq!(shown_by_error(&session).await, "T-1");
    }
    assert_eq!(query(&client, "SELECT nextval('ticket')").await, "2");

    query(&client, "SELECT dbos_create_branch('trial')").await;
    let url = format!(
        "{}?options=-c%20dbos.branch%3Dtrial",
        cluster.configs().url(1)
    );
    let branch = testkit::sql::try_connect(&url).await.unwrap();
    assert_eq!(query(&branch, "SHOW dbos.branch").await, "trial");
    assert_eq!(shown_by_error(&branch).await, "T-3");
    assert_eq!(query(&branch, "SELECT currval('ticket')").await, "3");
    assert_eq!(query(&client, "SELECT nextval('ticket')").await, "4");

    // The second row gets a key that is taken. The same rows then pass.
    let schema =
        "CREATE TABLE note (id serial PRIMARY KEY, body text); INSERT INTO note VALUES (2)";
    query(&client, schema).await;
    for expected in [Err("23505".to_owned()), Ok(4)] {
        let sink = client.copy_in("COPY note (body) FROM STDIN").await;
        let mut sink = std::pin::pin!(sink.unwrap());
        sink.send(Bytes::from("a\nb\nc\nd\n")).await.unwrap();
        let copied = sink.finish().await;
        let copied = copied.map_err(|error| error.code().unwrap().code().to_owned());
        assert_eq!(copied, expected);
    }
}
