//! Reads of parallel files whose blocks are on several nodes.

use std::cell::Cell;

use dbfs::{FileSystem, Kind, NewUser, Tree};
use testkit::LocalCluster;

const BLOCK: i32 = 8192;
const LENGTH: usize = 300_000;

async fn tree_with_file(cluster: &LocalCluster) -> Tree {
    let client = cluster.client().await.unwrap();
    let leaders = client.topology().leaders.clone();
    assert!(leaders.iter().any(|leader| *leader != leaders[0]));
    dbfs::install(&client).await.unwrap();
    let files = FileSystem::new(client);
    files.create_user(NewUser::named("u")).await.unwrap();
    let tree = files.tree("u").await.unwrap();
    let created = tree.create("/f", Kind::Parallel, Some(BLOCK));
    created.await.unwrap();
    tree
}

#[tokio::test]
async fn a_read_from_several_nodes_returns_the_bytes_of_one_version() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--replicas", "1"]).unwrap();
    let tree = tree_with_file(&cluster).await;
    let piece: Vec<u8> = (0..LENGTH).map(|n| (n % 251) as u8).collect();
    let mut expected = vec![0; 900_000];
    for offset in [5, 500_001] {
        tree.write("/f", offset as i64, &piece).await.unwrap();
        expected[offset..offset + LENGTH].copy_from_slice(&piece);
    }
    tree.truncate("/f", 900_000).await.unwrap();
    for offset in [0, 8191, 250_000, 700_000, 899_999, 900_000] {
        let data = tree.read("/f", offset as i64, LENGTH as i64).await.unwrap();
        assert!(data == expected[offset..expected.len().min(offset + LENGTH)]);
    }

    tree.write("/f", 100, &vec![0; LENGTH]).await.unwrap();
    let is_done = Cell::new(false);
    let write = async {
        for byte in 1..=60 {
            tree.write("/f", 100, &vec![byte; LENGTH]).await.unwrap();
        }
        is_done.set(true);
    };
    let read = async || {
        let mut last = 0;
        while !is_done.get() {
            let data = tree.read("/f", 100, LENGTH as i64).await.unwrap();
            assert!(data[0] >= last && data == vec![data[0]; LENGTH]);
            last = data[0];
        }
    };
    tokio::join!(write, read(), read());
}
