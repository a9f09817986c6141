//! Two builds in one cluster, under load. `make test-long` puts the last release and a successor
//! beside `dbos`, as `dbos-released` and `dbos-next-version`.

use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::*;

fn with_next(cluster: &LocalCluster, args: &[&str]) -> Output {
    with_program("dbos-next-version", cluster, args)
}

fn with_released(cluster: &LocalCluster, args: &[&str]) -> String {
    String::from_utf8(with_program("dbos-released", cluster, args).stdout).unwrap()
}

/// Runs a command with another build, which then also runs the nodes that it starts.
fn with_program(name: &str, cluster: &LocalCluster, args: &[&str]) -> Output {
    let current = cluster.command(args);
    let next = std::path::Path::new(current.get_program()).with_file_name(name);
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
fn assert_versions(cluster: &LocalCluster, expected: [[i64; 3]; 3]) {
    let base = i64::from(kernel_db::node::protocol::PROTOCOL);
    let rows = expected.map(|[newest, floor, active]| {
        json!({"newest": base + newest, "floor": base + floor, "active": base + active})
    });
    let query = "SELECT newest, floor, active FROM dbos.versions ORDER BY node_id";
    wait_for(|| sql(cluster, 1, query).unwrap(), |found| *found == rows);
}

/// Waits until the clients have done more work, for longer than the nodes need for a switch.
fn keep_working(told: &Told) {
    std::thread::sleep(Duration::from_secs(4));
    let acknowledged = || told.acknowledged.lock().unwrap().len();
    let before = acknowledged();
    wait_for(acknowledged, |done| *done > before + 100);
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

/// Replaces the cluster by one that the last release creates, with its workers and an opt-out.
fn released_cluster() -> LocalCluster {
    let cluster = LocalCluster::start(&["--nodes", "3"]).unwrap();
    cluster.dbos(&["cluster", "destroy", "--yes"]).unwrap();
    let url = cluster.url(1);
    let (_, port) = url.rsplit_once(':').unwrap();
    let (port, _) = port.split_once('/').unwrap();
    for command in [
        &format!("cluster up --nodes 3 --partitions 4 --port {port}"),
        "up --no-dashboard",
        "governance purpose marketing",
    ] {
        with_released(&cluster, &command.split(' ').collect::<Vec<_>>());
    }
    cluster
}

/// A standing call on node 1 works for all partitions, whichever program leads them.
async fn assert_standing_calls_cross_versions(cluster: &LocalCluster) {
    sql(cluster, 1, "CREATE TABLE watched (k int4 PRIMARY KEY)").unwrap();
    let connected = tokio_postgres::connect(&cluster.url(1), tokio_postgres::NoTls).await;
    let (client, connection) = connected.unwrap();
    tokio::spawn(connection);
    for k in 0..4 {
        let watch = format!("WATCH w{k} AS SELECT count(*) FROM watched WHERE k = {k}");
        client.batch_execute(&watch).await.unwrap();
        client.batch_execute(&format!("AWAIT w{k}")).await.unwrap();
    }
}

/// The inboxes of all partitions work, whichever program leads them.
async fn assert_inboxes_cross_versions(cluster: &LocalCluster) {
    let messages = ipc::Messages::new(cluster.client().await.unwrap());
    let plain = dbos_client::StandOptions::default();
    for options in [plain, plain.alone(), plain.at_most_once().alone()] {
        for mailbox in 9000..9004 {
            let mut inbox = messages.inbox_with(mailbox, 10, options);
            // More than the credits.
            for n in 0..40 {
                let wait = Duration::from_secs(30);
                let exchanged = inbox.exchange(mailbox, &[&[n]], wait).await;
                assert_eq!(exchanged.received.unwrap()[0].data, [n]);
            }
            assert_eq!(inbox.finish().await.unwrap(), []);
        }
    }
}

/// A definition of a new node means the same on the old one, in any time zone.
fn assert_constants_are_fixed_for_all_nodes(cluster: &LocalCluster) {
    let view = "SET TimeZone = 'Asia/Tokyo'; \
        CREATE VIEW moment AS SELECT '2024-01-01 09:00'::timestamptz AS at";
    sql(cluster, 1, view).unwrap();
    let is_fixed = "SELECT at = '2024-01-01 00:00+00' AS same FROM moment";
    assert_eq!(sql(cluster, 3, is_fixed).unwrap()[0]["same"], true);
}

/// A procedure of one partition inserts keys of all.
fn assert_unnested_keys_reach_their_partitions(cluster: &LocalCluster, table: &str) {
    let setup = format!(
        "CREATE TABLE {table} (k int4 PRIMARY KEY); \
         CREATE FUNCTION fill_{table}(first int4, keys int4[]) RETURNS void LANGUAGE plpgsql AS $$ BEGIN \
         INSERT INTO {table} VALUES (first); INSERT INTO {table} SELECT k FROM unnest(keys) k; END $$"
    );
    sql(cluster, 1, &setup).unwrap();
    for first in 0..4 {
        let keys = Vec::from_iter((0..4).map(|key| 4 + 4 * first + key));
        sql(
            cluster,
            1,
            &format!("SELECT fill_{table}({first}, ARRAY{keys:?})"),
        )
        .unwrap();
    }
    for key in 0..20 {
        let found = sql(
            cluster,
            1,
            &format!("SELECT k FROM {table} WHERE k = {key}"),
        );
        assert_eq!(found.unwrap()[0]["k"], key);
    }
}

/// Programs that keep writing large files, through a mount of each release.
struct FileWriters {
    dir: tempfile::TempDir,
    is_stopped: Arc<AtomicBool>,
    threads: Vec<std::thread::JoinHandle<usize>>,
}

impl FileWriters {
    fn start(cluster: &LocalCluster) -> Self {
        let mut writers = Self {
            dir: tempfile::tempdir().unwrap(),
            is_stopped: Arc::default(),
            threads: Vec::new(),
        };
        writers.add(cluster, "dbos-released", "released");
        let point = writers.dir.path().to_str().unwrap();
        let unmigrated = cluster.dbos(&["fs", "mount", "--background", point]);
        let refusal = unmigrated.unwrap_err().to_string();
        assert!(refusal.contains("finish the upgrade"), "{refusal}");
        writers
    }

    /// Each file is read back before the next one replaces it.
    fn add(&mut self, cluster: &LocalCluster, program: &str, name: &str) {
        let point = self.dir.path().join(name);
        std::fs::create_dir(&point).unwrap();
        with_program(
            program,
            cluster,
            &["fs", "mount", "--background", point.to_str().unwrap()],
        );
        let path = point.join(name);
        let is_stopped = Arc::clone(&self.is_stopped);
        self.threads.push(std::thread::spawn(move || {
            let mut files = 0;
            while !is_stopped.load(Ordering::SeqCst) {
                let content = vec![files as u8 | 1; 13 << 20];
                let mut file = std::fs::File::create(&path).unwrap();
                std::io::Write::write_all(&mut file, &content).unwrap();
                file.sync_all().unwrap();
                assert!(
                    std::fs::read(&path).unwrap() == content,
                    "{}",
                    path.display()
                );
                files += 1;
                std::thread::sleep(Duration::from_secs(3));
            }
            files
        }));
    }

    fn stop(self, cluster: &LocalCluster) {
        self.is_stopped.store(true, Ordering::SeqCst);
        let written = Vec::from_iter(self.threads.into_iter().map(|thread| thread.join()));
        for point in std::fs::read_dir(self.dir.path()).unwrap() {
            let point = point.unwrap().path();
            cluster
                .dbos(&["fs", "unmount", point.to_str().unwrap()])
                .unwrap();
        }
        assert!(written.into_iter().all(|files| files.unwrap() > 0));
        cluster.dbos(&["fs", "check"]).unwrap();
    }
}

/// A staged commit and a sorted index build.
fn assert_large_commits_reach_all_nodes(cluster: &LocalCluster, table: &str) {
    for setup in [
        format!("CREATE TABLE {table} (k int4 PRIMARY KEY, v int4)"),
        format!("INSERT INTO {table} SELECT g, g % 10 FROM generate_series(1, 60000) g"),
        format!("CREATE INDEX ON {table} (v)"),
    ] {
        sql(cluster, 1, &setup).unwrap();
    }
    for (filter, expected) in [("true", 60_000), ("v = 3", 6000)] {
        let count = format!("SELECT count(*) AS n FROM {table} WHERE {filter}");
        for node in 1..=3 {
            assert_eq!(sql(cluster, node, &count).unwrap()[0]["n"], expected);
        }
    }
}

/// Node 3 has the last release. Its fragments run in the partitions of the new nodes, and theirs
/// in its partitions.
fn assert_large_queries_agree(cluster: &LocalCluster) {
    for setup in [
        "CREATE TABLE fact (k int4 PRIMARY KEY, d int4, n numeric)",
        "CREATE TABLE dim (d int4 PRIMARY KEY, name text)",
        "INSERT INTO fact SELECT g, g % 10, g / 4.0 FROM generate_series(1, 20000) g",
        "INSERT INTO dim SELECT g, 'd' || g % 2 FROM generate_series(0, 7) g",
    ] {
        sql(cluster, 1, setup).unwrap();
    }
    let joined =
        "SELECT count(*) AS v, name FROM fact LEFT JOIN dim USING (d) GROUP BY 2 ORDER BY 2";
    for (query, expected) in [
        (joined, &[8000, 8000, 4000][..]),
        (
            "SELECT sum(n)::int4 AS v FROM fact WHERE d = 0",
            &[5_002_500],
        ),
        (
            "SELECT k AS v FROM fact ORDER BY d DESC, n DESC LIMIT 2",
            &[19_999, 19_989],
        ),
        (
            "SELECT k AS v FROM fact WHERE n IN (7, 4900)",
            &[28, 19_600],
        ),
    ] {
        for node in [1, 3, 1, 3] {
            let rows = sql(cluster, node, query).unwrap();
            let found = (0..expected.len()).map(|at| rows[at]["v"].as_i64().unwrap());
            assert_eq!(Vec::from_iter(found), expected, "node {node}: {query}");
        }
    }
}

/// Grants `SELECT` on a new table to a new role. Returns the role's read of the time before that.
fn grant_later(cluster: &LocalCluster, name: &str) -> String {
    let create = format!("CREATE USER {name}; CREATE TABLE {name} AS SELECT 1 AS k");
    sql(cluster, 1, &create).unwrap();
    let stamp = &sql(cluster, 1, "SELECT stamp FROM dbos.clock").unwrap()[0]["stamp"];
    sql(cluster, 1, &format!("GRANT SELECT ON {name} TO {name}")).unwrap();
    format!("SET SESSION AUTHORIZATION {name}; SET dbos.as_of = '{stamp}'; SELECT k FROM {name}")
}

/// Definitions that the last release cannot read. They use the table `dim`.
const NEW_DEFINITIONS: [&str; 4] = [
    "CREATE INDEX ON dim USING brin (name)",
    "CREATE TABLE positions (at pg_lsn)",
    "GRANT SELECT (name) ON dim TO undated",
    "CREATE FUNCTION reverse(text) RETURNS text LANGUAGE sql AS 'SELECT $1'",
];

fn assert_new_definitions_wait(cluster: &LocalCluster) {
    for definition in NEW_DEFINITIONS {
        let refusal = sql(cluster, 1, definition).unwrap_err().to_string();
        assert!(refusal.contains("during an upgrade"), "{refusal}");
    }
}

#[test]
#[ignore = "needs the last release, which make test-long builds"]
fn long_a_cluster_of_the_last_release_upgrades_under_load() {
    let cluster = released_cluster();
    let view = "SELECT count(*) AS n FROM pairs";
    runtime().block_on(async {
        let (first, told, workers) = begin(&cluster).await;
        let (old, ready, new) = ([-1, -1, -1], [0, -1, -1], [0, 0, 0]);
        let mut writers = FileWriters::start(&cluster);
        assert_inboxes_cross_versions(&cluster).await;
        for node in ["1", "2"] {
            cluster.dbos(&["cluster", "restart", node]).unwrap();
            keep_working(&told);
        }
        assert_versions(&cluster, [ready, ready, old]);
        assert_standing_calls_cross_versions(&cluster).await;
        assert_inboxes_cross_versions(&cluster).await;
        assert_constants_are_fixed_for_all_nodes(&cluster);
        assert_large_queries_agree(&cluster);
        assert_unnested_keys_reach_their_partitions(&cluster, "before_switch");
        assert_large_commits_reach_all_nodes(&cluster, "mixed");
        let create = "CREATE VIEW pairs AS \
            SELECT * FROM ROWS FROM (generate_series(1, 2), generate_series(1, 3)) x (a, b)";
        sql(&cluster, 1, create).unwrap();
        assert_eq!(sql(&cluster, 3, view).unwrap()[0]["n"], 3);
        let undated = grant_later(&cluster, "undated");
        assert_new_definitions_wait(&cluster);

        with_released(&cluster, &["cluster", "restart", "2"]);
        keep_working(&told);
        assert_versions(&cluster, [ready, old, old]);

        cluster.dbos(&["cluster", "restart", "--rolling"]).unwrap();
        assert_versions(&cluster, [new; 3]);
        let dated = grant_later(&cluster, "dated");
        for node in 1..=3 {
            assert_eq!(sql(&cluster, node, &undated).unwrap().len(), 1);
            let refused = sql(&cluster, node, &dated).unwrap_err().to_string();
            assert!(refused.contains("permission denied"), "{refused}");
        }
        for definition in NEW_DEFINITIONS {
            sql(&cluster, 1, definition).unwrap();
        }
        assert_large_commits_reach_all_nodes(&cluster, "upgraded");
        assert_unnested_keys_reach_their_partitions(&cluster, "after_switch");
        cluster.dbos(&["up", "--no-dashboard"]).unwrap();
        writers.add(&cluster, "dbos", "migrated");
        keep_working(&told);
        writers.stop(&cluster);
        end(&told, workers).await;
        told.nothing_failed();
        check(&first, &told).await;
    });
    // The release's workers are still running, and its commands still work.
    let job = ["run", "--", "echo", "upgraded"];
    assert!(cluster.dbos(&job).unwrap().contains("upgraded"));
    assert!(with_released(&cluster, &job).contains("upgraded"));
    assert!(with_released(&cluster, &["governance", "status"]).contains("marketing"));
    assert_eq!(sql(&cluster, 3, view).unwrap()[0]["n"], 3);
}
