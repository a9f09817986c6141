//! Backups of the cluster, and the clusters that are made from them.

use super::super::history::History;
use super::super::{lists, load, money};
use super::network::{CLIENT, Network};
use super::url;

/// Backs up while the clients work, and restores into a new cluster that a machine joins later.
pub async fn move_to_other_machines(network: &Network, history: &History) {
    let begun_us = history.lists.now_us();
    network.run(2, "backup create backup --pace 100");
    let during_us = begun_us..history.lists.now_us();
    network.run(3, "backup verify backup");

    network.run(
        3,
        "cluster init --name copy --listen db3:6000 --partitions 3",
    );
    network.run(3, "backup restore backup --name copy");
    let invitation = network.json(3, "cluster token --name copy");
    let joined = network.join(1, "db3:6000 --name copy", &invitation);
    assert_eq!((&joined["node"], &joined["nodes"]), (&2.into(), &2.into()));

    let copy = load::client(&[url(network, 1, "copy")]).await;
    let (transfers, wrong) = money::check(&copy).await;
    assert!(!transfers.is_empty() && wrong.is_empty(), "{wrong:?}");
    // The final check then requires the backup to be fresh, and to fit into the serial order.
    history
        .lists
        .note_backup(during_us, lists::all(&copy).await);
    for machine in [1, 3] {
        network.run(machine, "cluster destroy --name copy --yes");
    }
}

/// The clients have stopped, so the restored cluster must explain their whole history.
pub async fn move_to_a_local_cluster(network: &Network, history: &History) {
    network.run(1, "backup create backup --incremental --pace 100");
    network.run(CLIENT, "cluster up --nodes 1 --partitions 2");
    network.run(CLIENT, "backup restore backup");
    let copy = load::client(&[url(network, CLIENT, "default")]).await;
    assert_eq!(load::check(&copy, history).await, [""; 0]);
}
