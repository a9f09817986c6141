//! Another program fills a node's disk, first into the reserve and then to the last block.

use std::time::{Duration, Instant};

use testkit::sql::eventually;

use super::cluster::Cluster;
use super::disks::Guard;

const POLL: Duration = Duration::from_millis(50);

/// Returns when the node has exited. The disk stays full until the guards are dropped.
pub async fn fill(cluster: &mut Cluster, node: u64) -> Vec<Guard> {
    let (disk, client) = (
        &cluster.disks[node as usize - 1],
        cluster.connect(node).await,
    );
    eventually(&client, include_str!("full_disk.sql"), |_| true).await;
    let mut fillers = vec![disk.leave_free(1500 << 20)];
    testkit::wait_until("the ballast", || {
        disk.path()
            .join("data/BALLAST")
            .metadata()
            .is_ok_and(|file| file.len() >= 64 << 20)
    });

    fillers.push(disk.leave_free(100 << 20));
    let (other, began) = (cluster.connect(node % 3 + 1).await, Instant::now());
    let insert = "INSERT INTO waste SELECT max(k) + 1, '' FROM waste";
    let is_refusal =
        |error: tokio_postgres::Error| error.code().is_some_and(|code| code.code() == "53100");
    while !other.simple_query(insert).await.is_err_and(is_refusal) {
        assert!(began.elapsed() < testkit::PATIENCE, "no write was refused");
        tokio::time::sleep(POLL).await;
    }

    fillers.push(disk.leave_free(0));
    while !client.is_closed() {
        assert!(began.elapsed() < testkit::PATIENCE, "no write has failed");
        let _ = other.simple_query("SELECT waste_space()").await;
    }
    assert_eq!(cluster.ended(node).await, Some(70), "exit code");
    fillers
}
