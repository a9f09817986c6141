//! Statements that would take more memory than a node has, on the program's real allocator.

use std::fs;

use futures::future::join_all;
use testkit::Home;
use testkit::sql::{connect, query};

fn list(items: usize, item: impl Fn(usize) -> String) -> String {
    Vec::from_iter((0..items).map(item)).join(",")
}

/// Each with whether it must succeed alone. `scale` divides their sizes.
fn statements(scale: usize) -> [(String, bool); 6] {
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
        ),
        (
            format!("SELECT 1 FROM t WHERE k IN ({})", ones(7_000_000)),
            false,
        ),
        (format!("SELECT 1 WHERE 0 IN ({})", ones(700_000)), true),
        (insert(300_000), true),
        (insert(1_100_000), true),
        (
            format!("SELECT count(*) FROM jsonb_array_elements({json})"),
            false,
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

/// Runs each statement alone and twenty times at once, through the first node.
async fn nodes_stay_within(limit_mib: u64, nodes: u16, scale: usize) {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", &nodes.to_string()]);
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
    let url = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    let clients = join_all((0..20).map(|_| connect(&url))).await;
    query(&clients[0], "CREATE TABLE t (k int PRIMARY KEY, v text)").await;
    let failovers = "SELECT count(*) FROM dbos.events WHERE kind = 'failover'";
    let before = query(&clients[0], failovers).await;
    for (sql, fits) in statements(scale) {
        for count in [1, 20] {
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
    nodes_stay_within(1024, 1, 16).await;
}

#[tokio::test]
#[ignore = "takes minutes, and needs the machine for itself"]
async fn long_three_nodes_of_4_gib_keep_their_leaders() {
    nodes_stay_within(4096, 3, 1).await;
}
