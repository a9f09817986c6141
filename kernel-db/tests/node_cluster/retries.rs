//! Requests that are sent again under their number (I11).

use kernel_db::node::Durability;
use tokio_postgres::{Client, Config, NoTls};

use crate::cluster::{Cluster, query, state};
use crate::numbers::scrape;

/// A connection of the session that all have here, whose next request has this number.
pub async fn connect(cluster: &Cluster, number: u64) -> Client {
    let session = "-c dbos.session=00000000000000000000000000000007";
    let address = cluster.address(1);
    let mut config = Config::new();
    config.host(address.ip().to_string()).port(address.port());
    config.user("dbos").dbname("dbos");
    config.options(format!("{session} -c dbos.request={number}"));
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// An index over all partitions makes a change of one row one of several partitions, which remember requests elsewhere.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_a_retry_finds_its_first_attempt_although_the_schema_has_changed() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE h (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO h VALUES (1, 0)").await;
    let add = "UPDATE h SET v = v + 10 WHERE k = 1 RETURNING v";
    let changes = ["CREATE UNIQUE INDEX h_v ON h (v)", "DROP INDEX h_v"];
    for (number, change) in (1..).zip(changes) {
        let first = query(&connect(&cluster, number).await, add).await;
        assert_eq!(first, (10 * number).to_string());
        query(&client, change).await;
        let again = query(&connect(&cluster, number).await, add).await;
        assert_eq!(again, first, "{change}");
    }
}

/// The client gives up on a connection and repeats a request on another. The original arrives last.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_a_late_original_does_not_run_again_after_its_row_has_moved() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let table = "CREATE TABLE h (k int4 PRIMARY KEY, j int4 NOT NULL, v int4)";
    query(&client, table).await;
    query(&client, "INSERT INTO h VALUES (1, 2, 0)").await;
    let add = "UPDATE h SET v = v + 1 WHERE k = 1 AND j = 2 RETURNING v";
    let changes = [
        "BEGIN; ALTER TABLE h DROP CONSTRAINT h_pkey, ADD PRIMARY KEY (j); COMMIT",
        "BEGIN; ALTER TABLE h SET (dbos.layout = home); COMMIT",
        "ALTER TABLE h SET (dbos.layout = spread)",
        "BEGIN; CREATE TABLE n (k int4 PRIMARY KEY, j int4, v int4); \
         INSERT INTO n SELECT * FROM h; DROP TABLE h; ALTER TABLE n RENAME TO h; COMMIT",
    ];
    for (round, change) in (1..).zip(changes) {
        let abandoned = connect(&cluster, round * 10).await;
        query(&abandoned, "UPDATE h SET v = v WHERE k = 1 AND j = 2").await;
        let repeated = query(&connect(&cluster, round * 10 + 1).await, add).await;
        assert_eq!(repeated, round.to_string());
        query(&client, change).await;
        assert_eq!(query(&abandoned, add).await, repeated, "{change}");
    }
    assert_eq!(query(&client, "SELECT v FROM h").await, "4");
}

/// A change of the schema cuts a query into several requests, of which a client can name the first only.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_a_query_that_is_cut_runs_once() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE h (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO h VALUES (1, 0)").await;
    let add = "UPDATE h SET v = v + 1 WHERE k = 1";
    let cut = format!("{add}; CREATE TABLE IF NOT EXISTS z (a int4 PRIMARY KEY); {add}");
    query(&connect(&cluster, 1).await, &cut).await;
    query(&client, "CREATE UNIQUE INDEX h_v ON h (v)").await;
    query(&connect(&cluster, 1).await, &cut).await;
    assert_eq!(query(&client, "SELECT v FROM h").await, "2");
}

/// So does each client whose leader has moved. To ask all partitions before each of its requests would take longer than the requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_session_that_goes_on_elsewhere_is_looked_up_once() {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 0)").await;
    let later = connect(&cluster, 500).await;
    let requests = || scrape(port)["dbos_requests_total"];
    let before = requests();
    for _ in 0..100 {
        query(&later, "UPDATE t SET v = v + 1 WHERE k = 1").await;
    }
    // Nor are those that their client says are new.
    for number in 700..800 {
        query(&later, &format!("SET dbos.new_request TO {number}")).await;
        query(&later, "UPDATE t SET v = v + 1 WHERE k = 1").await;
    }
    let made = requests() - before;
    // The node has some of its own.
    assert!((200.0..600.0).contains(&made), "{made} for 200 calls");
}

/// Its client was told so: what was lost before that, and comes late, finds room by then.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_what_met_a_limit_stays_refused() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 1)").await;
    let body = "DECLARE
        taken int4;
    BEGIN
        UPDATE t SET v = v + 1 WHERE k = in_k RETURNING v INTO taken;
        IF taken > 1 THEN
            RAISE EXCEPTION 'full' USING ERRCODE = '53400';
        END IF;
    END";
    let fill = "CREATE FUNCTION fill(in_k int4) RETURNS void LANGUAGE plpgsql AS";
    query(&client, &format!("{fill} $$ {body} $$")).await;
    let full = state(&connect(&cluster, 1).await, "SELECT fill(1)").await;
    assert_eq!(full, "53400");
    query(&client, "UPDATE t SET v = 0 WHERE k = 1").await;
    let late = state(&connect(&cluster, 1).await, "SELECT fill(1)").await;
    assert_eq!(late, "53400");
    query(&connect(&cluster, 2).await, "SELECT fill(1)").await;
}
