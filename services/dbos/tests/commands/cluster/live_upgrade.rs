//! Two builds in one cluster, under load. `make test-long` builds the second, `dbos-next-version`.

use std::process::Output;

use serde_json::json;

use super::*;

/// Runs a command with the next version, which then also runs the nodes that it starts.
fn with_next(cluster: &LocalCluster, args: &[&str]) -> Output {
    let current = cluster.command(args);
    let next = std::path::Path::new(current.get_program()).with_file_name("dbos-next-version");
    let variables = current.get_envs();
    let output = Command::new(&next)
        .args(current.get_args())
        .envs(variables.filter_map(|(name, value)| Some((name, value?))))
        .output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}", next.display()));
    assert!(output.status.success(), "{args:?}: {output:?}");
    output
}

/// Waits for each node's `[newest, floor, active]`, where 0 is the current program's version.
fn assert_versions(cluster: &LocalCluster, expected: [[u32; 3]; 3]) {
    let base = kernel_db::node::protocol::PROTOCOL;
    let rows = expected.map(|[newest, floor, active]| {
        json!({"newest": base + newest, "floor": base + floor, "active": base + active})
    });
    let query = "SELECT newest, floor, active FROM dbos.versions ORDER BY node_id";
    eventually(|| sql(cluster, 1, query).unwrap(), |found| *found == rows);
}

/// Waits until the clients have done more work, for longer than the nodes need for a switch.
fn keep_working(told: &Told) {
    std::thread::sleep(Duration::from_secs(4));
    let acknowledged = || told.acknowledged.lock().unwrap().len();
    let before = acknowledged();
    eventually(acknowledged, |done| *done > before + 100);
}

#[test]
#[ignore = "needs the second build of make test-long"]
fn long_two_versions_run_side_by_side_and_switch_when_all_nodes_have_the_new_one() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "4"]).unwrap();
    runtime().block_on(async {
        let (first, told, workers) = begin(&cluster).await;
        let (old, ready, new) = ([0, 0, 0], [1, 0, 0], [1, 1, 1]);
        for node in ["1", "2"] {
            with_next(&cluster, &["cluster", "restart", node]);
            keep_working(&told);
        }
        assert_versions(&cluster, [ready, ready, old]);
        sql(&cluster, 1, "CREATE TABLE mixed (k int4 PRIMARY KEY)").unwrap();
        sql(
            &cluster,
            3,
            "INSERT INTO mixed SELECT generate_series(1, 9)",
        )
        .unwrap();

        // Until the switch, a node can go back. Node 3 needs node 1 for a majority meanwhile.
        cluster.dbos(&["cluster", "restart", "2"]).unwrap();
        keep_working(&told);
        assert_versions(&cluster, [ready, old, old]);

        with_next(&cluster, &["cluster", "restart", "--rolling"]);
        assert_versions(&cluster, [new; 3]);
        keep_working(&told);
        end(&told, workers).await;
        told.nothing_failed();
        check(&first, &told).await;

        let refused = cluster.dbos(&["cluster", "restart", "2"]).unwrap_err();
        let refused = refused.to_string();
        assert!(refused.contains("needs protocol version"), "{refused}");
        with_next(&cluster, &["cluster", "down"]);
        with_next(&cluster, &["cluster", "up"]);
        assert_versions(&cluster, [new; 3]);
        let rows = sql(&cluster, 2, "SELECT count(*) AS n FROM mixed").unwrap();
        assert_eq!(rows[0]["n"], 9);
    });
}
