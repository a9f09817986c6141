//! Functions whose partition key is an expression, or depends on the data.

use kernel_db::node::Durability;

use crate::cluster::{Cluster, query, state};

const FUNCTIONS: &str = "
CREATE TABLE t (k int4 PRIMARY KEY, next int4, v int4);
INSERT INTO t VALUES (1, NULL, 0), (2, 3, 0), (3, NULL, 0);
CREATE FUNCTION bump(in_k int4) RETURNS int4 LANGUAGE sql AS $$
    UPDATE t SET v = v + 1 WHERE k = in_k RETURNING next
$$;
CREATE FUNCTION follow(in_k int4) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    other int4 := bump(in_k);
BEGIN
    IF other IS NOT NULL THEN
        PERFORM bump((SELECT other));
    END IF;
    RETURN other;
END
$$;
CREATE FUNCTION by_name(in_name text) RETURNS SETOF int4 LANGUAGE sql AS $$
    SELECT follow(split_part(in_name, '-', 2)::int4)
$$;
CREATE FUNCTION value_of(in_name text) RETURNS int4 LANGUAGE sql AS $$
    SELECT v FROM t WHERE k = in_name::int4
$$";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_function_leaves_its_partition_only_when_it_must() {
    let cluster = Cluster::start(1, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    client.batch_execute(FUNCTIONS).await.unwrap();
    let plan = client
        .query("EXPLAIN SELECT * FROM by_name('k-2')", &[])
        .await
        .unwrap();
    let route: String = plan.last().unwrap().get(0);
    assert!(
        route.contains("one, of key") && route.contains("and others"),
        "{route}"
    );
    for (name, other) in [("k-1", ""), ("k-2", "3")] {
        assert_eq!(
            query(&client, &format!("SELECT * FROM by_name('{name}')")).await,
            other
        );
    }
    let values = "SELECT string_agg(v::text, ' ' ORDER BY k) FROM t";
    assert_eq!(query(&client, values).await, "1 1 1");

    // A key that cannot be computed is an error only if the call is made.
    let guarded = "SELECT CASE WHEN $1::text ~ '^[0-9]+$' THEN value_of($1) END";
    for (name, value) in [("x", None), ("3", Some(1))] {
        let row = client.query_one(guarded, &[&name]).await.unwrap();
        assert_eq!(row.get::<_, Option<i32>>(0), value);
    }
    assert_eq!(state(&client, "SELECT value_of('x')").await, "22P02");
}
