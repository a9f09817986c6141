//! What the operator and the network do to the cluster.

use std::fs;

use super::super::history::History;
use super::network::{MACHINES, Network};
use super::{eventually, sql, wait_for_value, wait_for_work, wait_healthy};

/// The smallest value. A leader truncates its log at half of it, even if a replica lags.
const LOG_BYTES_MAX: u64 = 16 << 20;
const BULK_ROWS: u64 = 24;
const BULK_ROW_BYTES: u64 = 1 << 20;

fn leader_query(partition: u32) -> String {
    format!("SELECT leader FROM dbos.partitions WHERE partition_id = {partition}")
}

/// The machine that leads a partition, and another one.
fn leader_and_other(network: &Network, partition: u32) -> (u64, u64) {
    let leader = eventually(|| {
        let leader = network.try_sql(1, &leader_query(partition))?;
        leader.parse::<u64>().map_err(|_| "no leader".to_owned())
    });
    (leader, leader % 3 + 1)
}

/// Each machine submits a job, which runs on some machine.
pub fn run_jobs(network: &Network) {
    let namespaces = MACHINES.map(|machine| network.namespace(machine) + "\n");
    for machine in MACHINES {
        let found = network.run(
            machine,
            "run --retries 3 --allow-inexact-output -- readlink /proc/self/ns/net",
        );
        assert!(namespaces.iter().any(|own| found.ends_with(own)), "{found}");
    }
}

/// Cuts a leader off from the other machines, while clients still send it requests.
pub fn cut_links(network: &Network, history: &History) {
    let (cut, other) = leader_and_other(network, 0);
    network.set_links(cut, false);
    let moved = format!("SELECT ({}) <> {cut}", leader_query(0));
    wait_for_value(network, other, &moved, "t");
    wait_for_work(history);
    // With a second node down, the cluster would have no majority.
    let restart = format!("SELECT dbos_restart_node({other})");
    let refusal = network.try_sql(other, &restart).unwrap_err();
    assert!(refusal.contains("cannot restart: node "), "{refusal}");
    network.set_links(cut, true);
}

/// Changes the nodes' settings, which apply after [`restart_all`].
pub fn configure(network: &Network) {
    for machine in MACHINES {
        let path = network.file(machine, &format!("node-{machine}/config.toml"));
        let mut config: toml::Table = fs::read_to_string(&path).unwrap().parse().unwrap();
        config["log_bytes_max"] = LOG_BYTES_MAX.cast_signed().into();
        // The machines share their processors. One that waits for them must not lose its leaders.
        config["election_ticks"] = 60.into();
        config["leader_wait_ms"] = 15_000.into();
        fs::write(path, config.to_string()).unwrap();
    }
}

/// One machine restarts all nodes.
pub fn restart_all(network: &Network, machine: u64) {
    let now = sql(network, 1, "SELECT now()");
    let restarted = network.run(machine, "cluster restart --rolling");
    assert_eq!(restarted.lines().count(), MACHINES.len(), "{restarted}");
    let new = format!("SELECT count(*) FROM dbos.node_health WHERE started_at > '{now}'");
    wait_for_value(network, 1, &new, "3");
}

/// Unplugs a machine until the log of a partition no longer reaches its replica.
pub fn catch_up_by_checkpoint(network: &Network, history: &History) {
    let table = "CREATE TABLE bulk (k int, n int, v text, PRIMARY KEY (k, n))";
    sql(network, 1, table);
    let partition = sql(network, 1, "SELECT dbos.partition_of('bulk', 1)");
    let partition: u32 = partition.parse().unwrap();
    let (absent, other) = leader_and_other(network, partition);
    let log = network.file(absent, &format!("logs/node-{absent}.log"));
    let checkpoints = || {
        let log = fs::read_to_string(&log).unwrap();
        let arrived = format!("checkpoint arrived group={} ", partition + 1);
        let is_installed = |line: &&str| line.contains(&arrived) && line.contains("installed=true");
        log.lines().filter(is_installed).count()
    };
    let before = checkpoints();
    network.set_cable(absent, false);
    for n in 0..BULK_ROWS {
        let row = format!("(1, {n}, repeat('x', {BULK_ROW_BYTES}))");
        let insert = format!("INSERT INTO bulk VALUES {row} ON CONFLICT DO NOTHING");
        eventually(|| network.try_sql(other, &insert));
    }
    wait_for_work(history);
    network.set_cable(absent, true);
    eventually(|| match checkpoints() > before {
        true => Ok(()),
        false => Err(format!("node {absent} has installed no checkpoint")),
    });
    wait_healthy(network);
    let bytes = (BULK_ROWS * BULK_ROW_BYTES).to_string();
    let size = "SELECT sum(length(v)) FROM bulk WHERE k = 1";
    wait_for_value(network, absent, size, &bytes);
    eventually(|| network.try_sql(other, "DROP TABLE IF EXISTS bulk"));
}

/// One machine adds partitions, and the others see them.
pub fn repartition(network: &Network) {
    let moved = network.json(2, "cluster repartition 6 --pace 100");
    assert_eq!(moved["changed"], true, "{moved}");
    let used = "SELECT count(*) FROM dbos.partitions WHERE slots > 0 AND leader IS NOT NULL";
    for machine in MACHINES {
        wait_for_value(network, machine, used, "6");
    }
}

/// After an outage, the machines return in any order.
pub fn stop_and_start_all(network: &Network) {
    for machine in MACHINES {
        network.run(machine, "down");
    }
    for machine in [3, 1, 2] {
        network.run(machine, "cluster up");
    }
    wait_healthy(network);
}
