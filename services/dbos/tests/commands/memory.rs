//! Statements and caches that would take more memory than a node has, on the program's real allocator.

use std::fs;

use futures::future::join_all;
use testkit::Home;
use testkit::sql::{connect, query};

fn list(items: usize, item: impl Fn(usize) -> String) -> String {
    Vec::from_iter((0..items).map(item)).join(",")
}

/// So many clients send a statement at once.
const CLIENTS: usize = 20;

/// Each with whether it must succeed alone, and with its number of clients. `scale` divides their
/// sizes. `few` clients send the smaller insert, and the query that spills.
fn statements(scale: usize, few: usize) -> [(String, bool, usize); 6] {
    let ones = |items: usize| list(items / scale, |_| "1".into());
    let insert = |rows: usize| {
        format!(
            "INSERT INTO t VALUES {}",
            list(rows / scale, |k| format!("({k},'a')"))
        )
    };
    let json = format!(
        "('[' || repeat('[1],', {}) || '1]')::jsonb",
        14_000_000 / scale
    );
    [
        (
            format!(
                "SELECT {}",
                list(100, |n| format!("repeat('x', {})", 60_000_000 + n))
            ),
            false,
            CLIENTS,
        ),
        (
            format!("SELECT 1 FROM t WHERE k IN ({})", ones(7_000_000)),
            false,
            CLIENTS,
        ),
        (
            format!("SELECT 1 WHERE 0 IN ({})", ones(700_000)),
            true,
            CLIENTS,
        ),
        (insert(300_000), true, few),
        (insert(1_100_000), true, CLIENTS),
        (
            format!("SELECT count(*) FROM jsonb_array_elements({json})"),
            false,
            few,
        ),
    ]
}

/// Short statements must parse these too, whichever node leads their partition.
async fn use_long_definitions(client: &tokio_postgres::Client, scale: usize) {
    let keys = list(150_000 / scale, |k| (1_000_000_000_000 + k).to_string());
    let table = format!("CREATE TABLE c (k int8 PRIMARY KEY CHECK (k NOT IN ({keys})))");
    let body = format!("INSERT INTO c VALUES ($1) RETURNING k IN ({keys})");
    let function = format!("CREATE FUNCTION f(int8) RETURNS bool LANGUAGE sql AS '{body}'");
    for sql in [&table, &function, "ALTER TABLE c ADD z int"] {
        query(client, sql).await;
    }
    for k in 0..8 {
        assert_eq!(query(client, &format!("SELECT f({k})")).await, "f");
    }
}

/// A cluster whose nodes have this budget.
fn cluster_within(limit_mib: u64, nodes: u16, partitions: u16) -> Home {
    let home = Home::new();
    let shape = format!("cluster up --nodes {nodes} --partitions {partitions}");
    home.dbos(&Vec::from_iter(shape.split(' ')));
    home.dbos(&["cluster", "down"]);
    for node in 1..=nodes {
        let path = home
            .path()
            .join(format!("dbos/default/node-{node}/config.toml"));
        let setting = format!("memory_bytes_max = {}", limit_mib << 20);
        fs::write(
            &path,
            fs::read_to_string(&path)
                .unwrap()
                .replace("memory_bytes_max = 0", &setting),
        )
        .unwrap();
    }
    home.dbos(&["cluster", "up"]);
    home
}

/// Runs each statement alone and many times at once, through the first node.
async fn nodes_stay_within(limit_mib: u64, nodes: u16, scale: usize, few: usize) {
    let home = cluster_within(limit_mib, nodes, 4);
    let url = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    let clients = join_all((0..CLIENTS).map(|_| connect(&url))).await;
    query(&clients[0], "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    let failovers = "SELECT count(*) FROM dbos.events WHERE kind = 'failover'";
    let before = query(&clients[0], failovers).await;
    for (sql, fits, many) in statements(scale, few) {
        for count in [1, many] {
            query(&clients[0], "TRUNCATE t").await;
            let results = join_all(
                clients[..count]
                    .iter()
                    .map(|client| client.batch_execute(&sql)),
            )
            .await;
            for error in results.into_iter().filter_map(Result::err) {
                let is_clean = ["53200", "54000", "57014", "23505"]
                    .contains(&error.code().map_or("", |code| code.code()));
                assert!(
                    is_clean && !(fits && count == 1),
                    "{count} times {}: {error:?}",
                    &sql[..40]
                );
            }
        }
    }
    use_long_definitions(&clients[0], scale).await;
    assert_eq!(query(&clients[0], failovers).await, before);
    assert_eq!(
        query(&clients[0], "SELECT sum(refusals) > 20 FROM dbos.memory").await,
        "t"
    );
    assert_resident_within(&home, limit_mib);
}

fn assert_resident_within(home: &Home, limit_mib: u64) {
    let status: serde_json::Value = home.dbos(&["cluster", "status", "--json"]).parse().unwrap();
    for node in status["nodes"].as_array().unwrap() {
        let status = fs::read_to_string(format!("/proc/{}/status", node["pid"])).unwrap();
        let peak = status
            .split("VmHWM:")
            .nth(1)
            .unwrap()
            .split_whitespace()
            .next();
        let peak_mib = peak.unwrap().parse::<u64>().unwrap() >> 10;
        println!("the peak of node {} is {peak_mib} MiB", node["pid"]);
        assert!(peak_mib < limit_mib);
    }
}

#[tokio::test]
async fn a_node_stays_within_its_memory() {
    nodes_stay_within(1024, 1, 16, 4).await;
}

#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_a_node_stays_within_its_memory_when_all_clients_send_each_statement() {
    nodes_stay_within(1024, 1, 16, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes minutes, and needs the machine for itself"]
async fn long_three_nodes_of_4_gib_keep_their_leaders() {
    nodes_stay_within(4096, 3, 1, CLIENTS).await;
}

/// Fills all caches and queues of a node. Without `flags`, a benchmark tries four concurrencies.
async fn caches_stay_within(limit_mib: u64, partitions: u16, seconds: u32, flags: &str) {
    let home = cluster_within(limit_mib, 1, partitions);
    let client = connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    for first in (0..seconds * 20_000).step_by(10_000) {
        let rows =
            format!("SELECT g, md5(g::text) FROM generate_series({first}, {first} + 9999) g");
        query(&client, &format!("INSERT INTO t {rows}")).await;
    }
    for load in [
        &format!("sched --keep-rows {flags}"),
        &format!("ipc --shape send-receive {flags}"),
        &format!("fs --shape write {flags}"),
        "fs --shape seq-write --in-flight 8",
    ] {
        for _ in 0..2 {
            query(&client, "SELECT count(*), max(v) FROM t").await;
        }
        let command = format!("bench {load} --duration {seconds}s");
        home.dbos(&Vec::from_iter(command.split_whitespace()));
    }
    let uses = "SELECT string_agg(name || ' ' || (bytes >> 10), ', ') FROM dbos.memory_uses";
    println!("KiB: {}", query(&client, uses).await);
    assert_resident_within(&home, limit_mib);
    let refusals = "SELECT refusals FROM dbos.memory";
    assert_eq!(query(&client, refusals).await, "0");
}

#[tokio::test]
async fn caches_stay_within_a_small_budget_on_64_partitions() {
    caches_stay_within(376, 64, 2, "--in-flight 64").await;
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn long_caches_stay_within_the_smallest_budget() {
    for partitions in [4, 64] {
        // The smallest that the manual allows.
        let limit_mib = 256 + 4 * u64::from(partitions - 4);
        caches_stay_within(limit_mib, partitions, 20, "").await;
    }
}

#[tokio::test]
async fn caches_give_way_to_a_statement() {
    let home = cluster_within(256, 1, 4);
    let client = connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    for first in (0..60_000).step_by(5000) {
        let keys = format!("generate_series({first}, {first} + 4999) g");
        let insert = format!("INSERT INTO t SELECT g, repeat(md5(g::text), 16) FROM {keys}");
        query(&client, &insert).await;
    }
    // The memory that the inserts have used would already make the caches give way.
    home.dbos(&["cluster", "restart", "1"]);
    let client = connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await;
    let mebibytes = async |name: &str| -> u64 {
        let sql = format!("SELECT bytes >> 20 FROM dbos.memory_uses WHERE name = '{name}'");
        query(&client, &sql).await.parse().unwrap()
    };
    let scan = "SELECT max(v) IS NOT NULL FROM t";
    query(&client, scan).await;
    assert_eq!(mebibytes("column_cache").await, 0);
    query(&client, scan).await;
    assert!(mebibytes("column_cache").await > 20);

    // A role may take three quarters of what is free, so this fits only without the caches.
    // The value counts three times for a moment.
    let free = "SELECT limit_bytes - used_bytes FROM dbos.memory";
    let free: u64 = query(&client, free).await.parse().unwrap();
    let bytes = (free / 4 * 3 + (10 << 20)) / 3;
    let large = format!("SELECT octet_length(repeat('x', {bytes} + (random() * 0)::int))");
    assert_eq!(query(&client, &large).await, bytes.to_string());
    assert_eq!(mebibytes("column_cache").await, 0);
    assert_resident_within(&home, 256);
}
