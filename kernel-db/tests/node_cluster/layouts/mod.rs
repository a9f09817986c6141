//! Databases that live in one partition, and tables that change their layout.

mod moves;

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};
use crate::commit_path::ready;
use crate::databases::connect;
use crate::numbers::scrape;

const SHOP: &str = "
    CREATE TABLE account (id serial PRIMARY KEY, email text UNIQUE, posts int NOT NULL DEFAULT 0);
    CREATE TABLE post (id bigserial PRIMARY KEY, account int REFERENCES account ON DELETE CASCADE);
    CREATE TABLE log (line text);
    CREATE FUNCTION count_post() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        UPDATE account SET posts = posts + 1 WHERE id = NEW.account;
        INSERT INTO log VALUES ('post ' || NEW.id);
        RETURN NEW;
    END $$;
    CREATE TRIGGER counted AFTER INSERT ON post FOR EACH ROW EXECUTE FUNCTION count_post();
    CREATE FUNCTION publish(address text) RETURNS bigint LANGUAGE sql AS
        $$ INSERT INTO post (account) SELECT id FROM account WHERE email = address RETURNING id $$";

async fn run(client: &Client, script: &str) {
    let ran = client.batch_execute(script).await;
    ran.unwrap_or_else(|error| panic!("{script}: {error:?}"));
}

/// A connection to the new database `shop`. Another one has the first home, so that a slot which is
/// 0 by mistake is in the wrong partition.
async fn shop(cluster: &Cluster) -> Client {
    let admin = ready(cluster).await;
    run(&admin, "CREATE DATABASE first").await;
    run(&admin, "CREATE DATABASE shop").await;
    connect(cluster, 1, "shop").await.unwrap()
}

async fn layout(client: &Client, table: &str) -> String {
    let sql = format!("SELECT layout FROM dbos.tables WHERE table_name = '{table}'");
    query(client, &sql).await
}

async fn partitions(client: &Client, statement: &str) -> String {
    let rows = client.query(&format!("EXPLAIN {statement}"), &[]).await;
    let rows = rows.unwrap();
    let mut lines = rows.iter().map(|row| row.get::<_, &str>(0));
    let line = lines.find_map(|line| line.trim().strip_prefix("Partitions: "));
    line.expect("a line for the partitions").to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_statements_of_a_new_database_run_at_one_leader_without_a_key() {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port)
        .started();
    let client = shop(&cluster).await;
    run(&client, SHOP).await;
    let statements = [
        "INSERT INTO account (email) VALUES ('ann'), ('bob')",
        "SELECT publish('ann')",
        "INSERT INTO post (account) SELECT id FROM account",
        "UPDATE account SET email = upper(email), id = id WHERE posts > 1",
        "DELETE FROM account WHERE id IN (SELECT id FROM account WHERE email = 'bob')",
    ];
    for statement in statements {
        assert_eq!(
            partitions(&client, statement).await,
            "one, the database's home"
        );
        let before = scrape(port);
        run(&client, statement).await;
        let after = scrape(port);
        let grown = |name: &str| after[name] - before[name];
        assert_eq!(grown("dbos_statement_runs_total"), 0.0, "{statement}");
    }
    let all = "SELECT string_agg(a.email || p.id, ' ' ORDER BY p.id) || (SELECT count(*) FROM log)
               FROM post p JOIN account a ON a.id = p.account";
    assert_eq!(query(&client, all).await, "ANN1 ANN23");
    let duplicate = "INSERT INTO account (email) VALUES ('ANN')";
    assert_eq!(state(&client, duplicate).await, "23505");
    let orphan = "INSERT INTO post (account) VALUES (2)";
    assert_eq!(state(&client, orphan).await, "23503");
    // The client would take the lease's partition from the key.
    let lease = "SELECT lease_reads(7, 1000) IS NULL FROM account WHERE id = 1";
    assert_eq!(query(&client, lease).await, "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn databases_get_different_homes_and_first_those_of_the_connected_node() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let admin = ready(&cluster).await;
    let leaders = "SELECT string_agg(leader::text, '' ORDER BY partition_id) FROM dbos.partitions";
    eventually(&admin, leaders, |leaders| leaders == "1231").await;
    let admin = cluster.connect(2).await;
    let mut homes = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        run(&admin, &format!("CREATE DATABASE {name}")).await;
        let client = connect(&cluster, 3, name).await.unwrap();
        run(&client, "CREATE TABLE t (k int PRIMARY KEY)").await;
        homes.push(query(&client, "SELECT dbos.partition_of('t', 7)").await);
    }
    assert_eq!(homes, ["1", "0", "2", "3", "1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_option_or_a_setting_chooses_the_layout_and_layouts_mix() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    let tables = "
        CREATE TABLE near (k int PRIMARY KEY);
        CREATE TABLE far (k int PRIMARY KEY, near int REFERENCES near ON DELETE CASCADE)
            WITH (dbos.layout = spread);
        SET dbos.layout = spread;
        CREATE TABLE by_session AS SELECT 1 AS k;
        RESET dbos.layout;
        CREATE TABLE back (far int REFERENCES far ON DELETE SET NULL);
        ALTER DATABASE shop SET dbos.layout = spread;
        CREATE TABLE by_database (k serial)";
    run(&client, tables).await;
    let all =
        "SELECT string_agg(table_name || ' ' || layout, ', ' ORDER BY table_name) FROM dbos.tables";
    let expected = "back home, by_database spread, by_session spread, far spread, near home";
    assert_eq!(query(&client, all).await, expected);
    let options = "SELECT count(reloptions) FROM pg_class WHERE relname = 'far'";
    assert_eq!(query(&client, options).await, "0");
    for wrong in ["= sideways", ""] {
        let create = format!("CREATE TABLE t (k int) WITH (dbos.layout {wrong})");
        assert_eq!(state(&client, &create).await, "22023");
    }
    assert_eq!(state(&client, "SET dbos.layout = sideways").await, "22023");

    let rows = "
        INSERT INTO near VALUES (1), (2);
        INSERT INTO far SELECT k, k % 2 + 1 FROM generate_series(1, 8) k;
        INSERT INTO back SELECT k FROM far;
        CREATE FUNCTION both_counts() RETURNS bigint LANGUAGE sql AS
            'SELECT (SELECT count(*) FROM far) * 10 + (SELECT count(far) FROM back)'";
    run(&client, rows).await;
    assert_eq!(
        state(&client, "INSERT INTO back VALUES (11)").await,
        "23503"
    );
    assert_eq!(
        state(&client, "INSERT INTO far VALUES (11, 3)").await,
        "23503"
    );
    run(&client, "DELETE FROM near WHERE k = 1").await;
    assert_eq!(query(&client, "SELECT both_counts()").await, "44");

    let old = cluster.connect(1).await;
    run(
        &old,
        "CREATE TABLE t (k int); CREATE TABLE u (k int) WITH (dbos.layout = home)",
    )
    .await;
    assert_eq!(layout(&old, "t").await, "spread");
    assert_eq!(layout(&old, "u").await, "home");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_domain_of_a_variable_sees_the_rows_outside_the_home() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    let objects = "
        CREATE TABLE blocked WITH (dbos.layout = spread) AS SELECT generate_series(1, 8) AS k;
        CREATE TABLE admitted (k int);
        CREATE FUNCTION is_blocked(x int) RETURNS bool LANGUAGE sql STABLE AS
            'SELECT EXISTS (SELECT FROM blocked WHERE k = x)';
        CREATE DOMAIN free AS int CHECK (NOT is_blocked(VALUE));
        CREATE FUNCTION admit(x int) RETURNS void LANGUAGE plpgsql AS
            $$ DECLARE y free; BEGIN y := x; INSERT INTO admitted VALUES (y); END $$";
    run(&client, objects).await;
    for k in 1..=8 {
        assert_eq!(state(&client, &format!("SELECT admit({k})")).await, "23514");
    }
    run(&client, "SELECT admit(9)").await;
    assert_eq!(query(&client, "SELECT sum(k) FROM admitted").await, "9");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_repartitioning_carries_the_home_with_its_sequences() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = shop(&cluster).await;
    run(&client, SHOP).await;
    run(
        &client,
        "INSERT INTO account (email) VALUES ('ann'); SELECT publish('ann')",
    )
    .await;
    let grow = client.query_one("REPARTITION TO $1 PACE $2", &[&3_i64, &100_i64]);
    grow.await.unwrap();
    let mut last = 1;
    loop {
        let has_grown = query(&client, "REPARTITION STATUS").await == "3";
        let id = query(&client, "SELECT publish('ann')")
            .await
            .parse()
            .unwrap();
        assert!(id > last, "{id} follows {last}");
        last = id;
        if has_grown {
            break;
        }
    }
    assert_eq!(
        query(&client, "SELECT dbos.partition_of('post', 0)").await,
        "1"
    );
    let agree = "SELECT posts = (SELECT count(*) FROM post) AND posts = (SELECT count(*) FROM log)
                 FROM account WHERE email = 'ann'";
    assert_eq!(query(&client, agree).await, "t");
    let next = "INSERT INTO account (email) VALUES ('bob') RETURNING id";
    assert_eq!(query(&client, next).await, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn large_queries_of_one_partition_read_each_row_once() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = shop(&cluster).await;
    let fill = "CREATE TABLE t (k int PRIMARY KEY, g int, pad text);
                INSERT INTO t SELECT k, k % 7, repeat(md5(k::text), 6) FROM generate_series(1, 40000) k";
    run(&client, fill).await;
    let queries = [
        ("SELECT sum(k) FROM t", "800020000"),
        (
            "SELECT count(*) FROM t WHERE k > 100 AND k <= 33000",
            "32900",
        ),
        ("SELECT count(*) FROM t a JOIN t b ON b.k = a.g", "34286"),
        ("SELECT k FROM t ORDER BY g DESC, -k LIMIT 1", "39997"),
        (
            "SELECT string_agg(k::text, ' ') FROM (SELECT k FROM t WHERE k % 8192 = 0 ORDER BY k) s",
            "8192 16384 24576 32768",
        ),
    ];
    // The second run fills the column cache, and the third reads it.
    for _ in 0..3 {
        for (sql, expected) in queries {
            assert_eq!(query(&client, sql).await, expected, "{sql}");
        }
    }
}
