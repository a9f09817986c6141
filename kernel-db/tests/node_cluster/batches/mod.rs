//! Batch plans and the column cache on real nodes.

mod bounds;
mod cache;
mod one_partition;
mod planning;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, state};
use crate::pushdown::{long_timeout, rows};

fn queries() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("queries.sql").lines();
    lines.filter(|line| line.starts_with("SELECT"))
}

async fn load(client: &Client) {
    for script in include_str!("tables.sql").split("\n\n") {
        client.batch_execute(script).await.unwrap();
    }
}

async fn shop(
    (nodes, replicas): (usize, u32),
    configure: impl Fn(&mut NodeConfig),
) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(nodes, 4, replicas, Durability::Memory);
    let cluster = (cluster.configured(long_timeout).configured(configure)).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    load(&client).await;
    (cluster, client)
}

/// The rows, sorted unless the query orders them.
async fn result(client: &Client, sql: &str) -> Result<Vec<String>, String> {
    let mut rows = rows(client, sql).await?;
    let last_clause = sql.rsplit(')').next().unwrap_or(sql);
    if !last_clause.contains("ORDER BY") {
        rows.sort();
    }
    Ok(rows)
}

async fn analysed(client: &Client, sql: &str) -> String {
    let plan = rows(client, &format!("EXPLAIN ANALYZE {sql}")).await;
    plan.unwrap().join("\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn batch_plans_agree_with_postgresql_on_local_and_remote_partitions() {
    compare_with_postgresql(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long tier"]
async fn long_batch_plans_agree_with_postgresql_on_local_and_remote_partitions() {
    compare_with_postgresql(1).await;
}

/// One node runs all queries, and two nodes run every `remote_step`-th.
async fn compare_with_postgresql(remote_step: usize) {
    let server = testkit::postgres(&[]);
    let postgres = testkit::sql::connect(&server.url()).await;
    load(&postgres).await;
    query(&postgres, "ANALYZE").await;
    for (nodes, step) in [(1, 1), (2, remote_step)] {
        let (_cluster, client) = shop((nodes, 1), |_| {}).await;
        for sql in queries().step_by(step) {
            let expected = result(&postgres, sql).await;
            assert!(expected.is_ok(), "{sql}");
            for mode in ["auto", "on"] {
                query(&client, &format!("SET dbos.batches = {mode}")).await;
                assert_eq!(result(&client, sql).await, expected, "{mode}: {sql}");
            }
            let plan = analysed(&client, sql).await;
            let is_partial = nodes > 1 && plan.contains("partial aggregate");
            assert!(plan.contains("Batch Plan") || is_partial, "{sql}\n{plan}");
            let batches = plan.split_once("Batch Plan").map_or("", |(_, rest)| rest);
            for (clause, operator) in [
                (" OVER ", "Window"),
                (" WITHIN GROUP ", "Aggregate"),
                (" UNION ALL ", "Append"),
            ] {
                let is_in_batches = batches.contains(operator) && !plan.contains("WindowAgg");
                assert!(
                    is_in_batches || is_partial || !sql.contains(clause),
                    "{sql}\n{plan}"
                );
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_size_of_the_work_chooses_the_executor_and_the_order_of_the_joins() {
    // A transaction's statement leaves the event loop after these steps.
    let (_cluster, client) = shop((1, 1), |config| config.run_limit_steps = 5000).await;
    let join = "SELECT count(*) FROM item JOIN sale s ON s.id = sale JOIN buyer b ON b.id = buyer";
    let narrow = analysed(&client, &format!("{join} WHERE sale IN (5, 6)")).await;
    assert!(!narrow.contains("Batch Plan"), "{narrow}");
    let wide = format!("{join} WHERE credit < -60");
    for begin in ["SELECT 1", "BEGIN"] {
        query(&client, begin).await;
        let plan = analysed(&client, &wide).await;
        let scans = plan
            .lines()
            .filter_map(|line| line.split_once("Column Scan on "));
        let scans = Vec::from_iter(scans.map(|(indent, rest)| (&rest[..4], indent.len())));
        let [("item", outer), ("sale", inner), ("buye", _)] = scans[..] else {
            panic!("{plan}");
        };
        assert!(outer < inner, "{plan}");
    }
    query(&client, "COMMIT").await;
    let expected = rows(&client, &format!("EXPLAIN {wide}")).await.unwrap();
    let at = expected
        .iter()
        .position(|line| line.ends_with("Column Scan on buyer b"));
    let count = query(&client, "SELECT count(*) FROM buyer WHERE credit < -60").await;
    assert_eq!(
        expected[at.unwrap() + 1].trim(),
        format!("Estimated Rows: {count}")
    );

    let sorted = "SELECT sale FROM item WHERE amount > 1200 ORDER BY amount";
    assert!(analysed(&client, sorted).await.contains("Batch Plan"));
    let first = analysed(&client, &format!("{sorted} LIMIT 3")).await;
    assert!(!first.contains("Batch Plan"), "{first}");

    let tables = (1..50).map(|n| format!(" JOIN sale s{n} ON s{n}.id = s{}.id + 1", n - 1));
    let chain = format!("SELECT count(*) FROM sale s0{}", String::from_iter(tables));
    assert!(analysed(&client, &chain).await.contains("Batch Plan"));
    assert_eq!(query(&client, &chain).await, "2951");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn lookups_on_other_nodes_end_a_trial_sooner() {
    let join = "SELECT count(day) FROM generate_series(1, 240) g JOIN sale ON id = g * 11";
    for nodes in [1, 3] {
        let (_cluster, client) =
            shop((nodes, nodes as u32), |own| own.run_limit_steps = 1000).await;
        for (begin, end) in [("SELECT 1", "SELECT 1"), ("BEGIN", "COMMIT")] {
            // After BEGIN, a join reads its many keys from the followers of the client's node.
            let has_batches = nodes > 1 && begin != "BEGIN";
            // Those followers must catch up first.
            for attempt in 0.. {
                query(&client, begin).await;
                let plan = analysed(&client, join).await;
                assert_eq!(query(&client, join).await, "240");
                query(&client, end).await;
                if plan.contains("Batch Plan") == has_batches {
                    break;
                }
                assert!(attempt < 300, "{nodes} nodes, after {begin}: {plan}");
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_row_executor_decides_errors_and_takes_over_when_memory_is_short() {
    let (_cluster, client) = shop((1, 1), |config| config.result_bytes_max = 1 << 20).await;
    query(&client, "SET dbos.batches = on").await;
    // Only a sale without a buyer divides by zero, and the row plan never reaches it.
    let guarded = "SELECT count(*) FROM buyer b JOIN sale ON buyer = b.id \
        WHERE b.id IN (31, 62) AND 1 / coalesce(buyer, 0) >= 0";
    assert_eq!(query(&client, guarded).await, "20");
    let overflow = "SELECT sum(good * 2000000000) FROM item";
    assert_eq!(state(&client, overflow).await, "22003");
    let two_rows =
        "SELECT count(*) FROM sale s WHERE (SELECT good FROM item WHERE sale = s.id) > 0";
    assert_eq!(state(&client, two_rows).await, "21000");
    let large =
        "SELECT count(*) FROM (SELECT FROM item GROUP BY repeat(md5(sale || '/' || line), 9)) t";
    assert_eq!(query(&client, large).await, "7250");
    assert!(!analysed(&client, large).await.contains("Batch Plan"));
    // Each branch frees its groups before the next one begins.
    let branches = ["SELECT count(*) FROM (SELECT FROM item GROUP BY sale, line) t"; 16];
    let total = format!(
        "SELECT sum(count) FROM ({}) u",
        branches.join(" UNION ALL ")
    );
    assert_eq!(query(&client, &total).await, "116000");
    assert!(analysed(&client, &total).await.contains("Append"));
    let ranks = "SELECT max(n) FROM (SELECT row_number() OVER (ORDER BY repeat(md5(sale || '/' || line), 9)) \
        FROM item) t (n)";
    assert_eq!(query(&client, ranks).await, "7250");
    assert!(analysed(&client, ranks).await.contains("WindowAgg"));
    let tiles = "SELECT ntile(0) OVER (ORDER BY id) FROM buyer";
    assert_eq!(state(&client, tiles).await, "22014");
    let fraction = "SELECT percentile_disc(2) WITHIN GROUP (ORDER BY id) FROM buyer";
    assert_eq!(state(&client, fraction).await, "22003");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_policy_hides_rows_from_a_batch_plan_and_from_its_estimates() {
    let (_cluster, client) = shop((1, 1), |_| {}).await;
    let join = "SELECT count(*) FROM sale s JOIN item ON sale = s.id WHERE state = 'P'";
    assert_ne!(query(&client, join).await, "0");
    let rules = "CREATE ROLE clerk; GRANT SELECT ON sale, item TO clerk; \
        ALTER TABLE sale ENABLE ROW LEVEL SECURITY; CREATE POLICY open ON sale USING (state = 'O')";
    client.batch_execute(rules).await.unwrap();
    query(&client, "SET ROLE clerk").await;
    query(&client, "SET dbos.batches = on").await;
    assert_eq!(query(&client, join).await, "0");
    assert!(
        analysed(&client, join)
            .await
            .contains("Column Scan on sale")
    );
    let explain = async |sql: String| rows(&client, &format!("EXPLAIN {sql}")).await.unwrap();
    assert_eq!(
        explain(join.into()).await,
        explain(join.replace("'P'", "'X'")).await
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn policies_give_the_same_rows_from_the_column_cache() {
    for nodes in [1, 2] {
        let (_cluster, client) = shop((nodes, 1), |_| {}).await;
        let rules = "CREATE ROLE \"O\"; CREATE ROLE \"F\"; GRANT SELECT ON sale, item, land TO PUBLIC; \
            ALTER TABLE sale ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON sale USING (false)";
        client.batch_execute(rules).await.unwrap();
        for (policy, scan) in [
            ("state::text = current_user", "Column Scan on sale"),
            (
                "state <> 'P' AND -buyer < -current_setting('app.least')::int",
                "Column Scan on sale",
            ),
            (
                "state <> 'P' AND buyer IN (SELECT id FROM land)",
                "Row Scan on sale",
            ),
        ] {
            query(&client, "RESET ROLE").await;
            query(
                &client,
                &format!("ALTER POLICY own ON sale USING ({policy})"),
            )
            .await;
            for (role, least) in [("O", 100), ("F", 200)] {
                query(&client, &format!("SET ROLE \"{role}\"")).await;
                query(&client, &format!("SET app.least = {least}")).await;
                for sql in [
                    "SELECT count(*), sum(amount) FROM sale s JOIN item ON sale = s.id",
                    "SELECT count(*), count(s.id) FROM item LEFT JOIN sale s ON sale = s.id",
                    // Only a hidden row would divide by zero.
                    "SELECT state, count(*) FROM sale WHERE 1 / (2 - id % 3) >= 0 GROUP BY 1",
                ] {
                    query(&client, "SET dbos.batches = off").await;
                    let expected = result(&client, sql).await.unwrap();
                    query(&client, "SET dbos.batches = on").await;
                    assert_eq!(result(&client, sql).await, Ok(expected), "{policy}: {sql}");
                    let plan = analysed(&client, sql).await;
                    assert!(plan.contains(scan), "{policy}: {sql}\n{plan}");
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sums_of_floats_add_their_terms_in_the_order_of_the_row_plan() {
    let (_cluster, client) = shop((1, 1), |_| {}).await;
    for sql in [
        "SELECT sum(rate / id), avg(rate / 7), count(*) FROM sale",
        "SELECT sum(rate), avg(rate) FROM sale WHERE id + 1 < 0",
        "SELECT line, sum(CASE WHEN gift THEN 1e9 / sale::float8 ELSE 0.1 END) FROM item GROUP BY 1",
        "SELECT state, avg(rate / good) FILTER (WHERE gift), sum(DISTINCT rate / 3) \
         FROM sale s JOIN item ON sale = s.id GROUP BY 1",
        "SELECT sum(part) FROM (SELECT sum(rate / id) FROM sale) t (part)",
    ] {
        query(&client, "SET dbos.batches = off").await;
        let expected = result(&client, sql).await.unwrap();
        query(&client, "SET dbos.batches = on").await;
        assert_eq!(result(&client, sql).await, Ok(expected), "{sql}");
        let plan = analysed(&client, sql).await;
        let batches = plan.split_once("Batch Plan").map(|(_, rest)| rest);
        assert!(
            batches.is_some_and(|own| own.contains("Aggregate")),
            "{sql}\n{plan}"
        );
    }
}
