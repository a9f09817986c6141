//! One cut link between two of three machines, under load and with TLS.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::network::{Family, MACHINES, Network};
use super::{eventually, form_cluster, sandbox, sql, wait_for_value, wait_for_work, wait_healthy};
use crate::faults::PARTIAL_PAUSE_MAX;
use crate::history::History;
use crate::{Order, load};

#[test]
#[ignore = "long: make test-long"]
fn long_every_machine_serves_while_one_link_is_cut() {
    let test = "machines::cut_link::long_every_machine_serves_while_one_link_is_cut";
    sandbox::run(test, |sandbox| {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(cut_and_mend(&Network::new(sandbox, Family::V4)));
    });
}

async fn cut_and_mend(network: &Network) {
    let urls = form_cluster(network);
    let client = load::client(&urls).await;
    load::install(&client).await;
    sql(network, 1, "CREATE TABLE spread (k int PRIMARY KEY, v int)");
    sql(
        network,
        1,
        "INSERT INTO spread SELECT generate_series(0, 63), 0",
    );
    let history = Arc::new(History::new(load::REGISTERS));
    let working = load::start(&urls, &history, &mut Order(1)).await;
    wait_healthy(network);
    wait_for_work(&history);

    network.set_link(1, 2, false);
    let cut = Instant::now();
    for machine in MACHINES {
        eventually(|| network.try_sql(machine, &format!("UPDATE spread SET v = {machine}")));
        let updated = format!("SELECT count(*) FROM spread WHERE v = {machine}");
        wait_for_value(network, machine, &updated, "64");
    }
    println!("all machines serve after {:?}", cut.elapsed());
    assert!(cut.elapsed() < PARTIAL_PAUSE_MAX);
    let problems = "SELECT count(*) FROM dbos.problems WHERE kind = 'link_cut'";
    wait_for_value(network, 1, problems, "2");
    // The relay must stay up.
    let refusal = network
        .try_sql(3, "SELECT dbos_restart_node(3)")
        .unwrap_err();
    assert!(refusal.contains("only through node 3"), "{refusal}");
    wait_for_work(&history);

    network.set_link(1, 2, true);
    wait_for_value(network, 1, problems, "0");
    wait_healthy(network);
    wait_for_work(&history);
    history.stop.store(true, Ordering::Relaxed);
    for task in working {
        task.await.unwrap();
    }
    assert_eq!(load::check(&client, &history).await, [""; 0]);
}
