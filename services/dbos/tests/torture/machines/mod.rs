//! A secure cluster on three machines in network namespaces, operated as `docs/operating/machines.md` says.
//!
//! The torture test's clients work throughout, over TLS. Their histories are checked against the
//! cluster, and against the clusters that its backups are restored into.

mod backups;
mod cut_link;
mod network;
mod sandbox;
mod steps;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::history::History;
use super::{Order, load};
use network::{Family, MACHINES, Network};

/// For anything that must happen, while the clients and three nodes share the processors.
const PATIENCE: Duration = Duration::from_secs(180);
/// The clients' database. The machines' workers would take their tasks from `dbos`.
const DATABASE: &str = "load";

#[test]
#[ignore = "long: make test-long"]
fn long_three_machines_over_ipv4() {
    run("machines::long_three_machines_over_ipv4", Family::V4);
}

#[test]
#[ignore = "long: make test-long"]
fn long_three_machines_over_ipv6() {
    run("machines::long_three_machines_over_ipv6", Family::V6);
}

/// The commands block the calling thread. The clients run on the runtime's other threads.
fn run(test: &str, family: Family) {
    sandbox::run(test, |sandbox| {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(operate(&Network::new(sandbox, family)));
    });
}

async fn operate(network: &Network) {
    let urls = form_cluster(network);
    let client = load::client(&urls).await;
    load::install(&client).await;
    let history = Arc::new(History::new(load::REGISTERS));
    let working = load::start(&urls, &history, &mut Order(1)).await;

    let after_step = || {
        wait_healthy(network);
        steps::run_jobs(network);
        wait_for_work(&history);
        println!("{}", history.summary());
    };
    after_step();
    steps::cut_links(network, &history);
    after_step();
    steps::restart_all(network, 3);
    after_step();
    steps::catch_up_by_checkpoint(network, &history);
    after_step();
    steps::repartition(network);
    after_step();
    backups::move_to_other_machines(network, &history).await;
    after_step();

    history.stop.store(true, Ordering::Relaxed);
    for task in working {
        task.await.unwrap();
    }
    steps::stop_and_start_all(network);
    assert_eq!(
        load::check(&load::client(&urls).await, &history).await,
        [""; 0]
    );
    backups::move_to_a_local_cluster(network, &history).await;
    for reads in [&history.reads, &history.sums, &history.totals] {
        assert!(reads.load(Ordering::Relaxed) > 0);
    }
}

/// Returns the clients' URLs. Two machines go by their host names, and one by its address.
fn form_cluster(network: &Network) -> Vec<String> {
    let invitation = network.json(1, "cluster init --listen db1");
    let second = network.join(2, "db1 --listen db2", &invitation);
    assert_eq!(second["address"], "db2:5440");
    let third = network.join(3, &network.address(2), &invitation);
    assert_eq!(third["nodes"], 3);
    steps::configure(network);
    steps::restart_all(network, 1);
    for machine in MACHINES {
        network.run(machine, "up --no-dashboard");
    }
    sql(network, 1, &format!("CREATE DATABASE {DATABASE}"));
    let level = "default_transaction_isolation = 'serializable'";
    sql(
        network,
        1,
        &format!("ALTER DATABASE {DATABASE} SET {level}"),
    );
    let mut urls = MACHINES.map(|machine| url(network, machine, "default"));
    for (machine, url) in (1..).zip(&mut urls[..2]) {
        let address = network.address(machine);
        *url = url.replace(&format!("[{address}]"), &address);
        *url = url.replace(&address, &format!("db{machine}"));
    }
    urls.into()
}

/// The URL of the clients' database at a host's first node.
fn url(network: &Network, host: u64, cluster: &str) -> String {
    let status = network.json(host, &format!("cluster status --name {cluster}"));
    let url = status["nodes"][0]["url"].as_str().unwrap();
    let separator = if url.contains('?') { '&' } else { '?' };
    format!("{url}{separator}dbname={DATABASE}")
}

/// Repeats `attempt` until it succeeds. The last error fails the test.
#[track_caller]
fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(error) => assert!(Instant::now() < deadline, "timed out: {error}"),
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[track_caller]
fn sql(network: &Network, machine: u64, statement: &str) -> String {
    network.try_sql(machine, statement).unwrap()
}

#[track_caller]
fn wait_for_value(network: &Network, machine: u64, query: &str, wanted: &str) {
    eventually(|| match network.try_sql(machine, query)? {
        found if found == wanted => Ok(()),
        found => Err(format!("{query}: {found}, not {wanted}")),
    });
}

#[track_caller]
fn wait_healthy(network: &Network) {
    let problems = "SELECT coalesce(string_agg(node_id || problem, ' '), 'none') \
        FROM dbos.node_health";
    wait_for_value(network, 1, problems, "none");
}

/// Waits until the clients have had more requests acknowledged, of both kinds.
#[track_caller]
fn wait_for_work(history: &History) {
    let done = || (history.acknowledged(), history.lists.counts()[0]);
    let before = done();
    eventually(|| match done() {
        now if now.0 >= before.0 + 100 && now.1 >= before.1 + 20 => Ok(()),
        now => Err(format!("the clients only went from {before:?} to {now:?}")),
    });
}
