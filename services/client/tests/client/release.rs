//! The client tells a kernel which stored responses it no longer awaits.

use dbos_client::Client;
use futures::future::join_all;
use testkit::LocalCluster;

/// Writes a row, and returns the window that the node had for this call.
async fn window(client: &Client) -> Option<String> {
    let sql = "UPDATE t SET v = v + 1 WHERE k = $1
        RETURNING current_setting('dbos_client.window', true)";
    client.call(1_i64, sql, &[&1_i64]).await.unwrap()[0].get(0)
}

#[tokio::test]
async fn the_window_narrows_for_lone_calls_and_widens_ahead_of_a_burst() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    let client = Client::connect(&cluster.target().unwrap()).await.unwrap();
    for sql in [
        "CREATE TABLE t (k int8 PRIMARY KEY, v int8)",
        "INSERT INTO t VALUES (1, 0)",
    ] {
        client.script(sql).await.unwrap();
    }
    assert_eq!(window(&client).await, None);
    for _ in 0..20 {
        window(&client).await;
    }
    assert_eq!(window(&client).await.as_deref(), Some("2"));
    let burst = join_all((0..20).map(|_| window(&client))).await;
    for (in_flight, size) in (1..).zip(burst) {
        assert!(size.unwrap().parse::<u64>().unwrap() >= in_flight);
    }
}
