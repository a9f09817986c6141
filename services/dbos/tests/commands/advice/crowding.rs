//! The problems of a database that needs more than its one partition.

use futures::future::join_all;
use testkit::sql::try_connect;

use super::Scene;

const CLIENTS: usize = 4;
/// Statements in flight on a connection. They keep the partition busy while its client is not.
const WINDOW: usize = 16;

pub fn outgrow_the_memory(scene: &mut Scene) {
    scene.shell("dbos cluster up --nodes 1 --partitions 2 --durability memory && dbos down");
    let memory = [("memory_bytes_max", toml::Value::Integer(256 << 20))];
    scene.site.configure(1, &memory);
    scene.shell("dbos cluster up");
    scene.sql("CREATE DATABASE shop");
    let table =
        "CREATE TABLE small (k int); CREATE TABLE \"it's large\" (k int PRIMARY KEY, v text)";
    let rows = (0..34).map(|step| {
        let keys = format!("generate_series({step} * 32, {step} * 32 + 31)");
        format!("INSERT INTO \"it's large\" SELECT k, repeat(md5(k::text), 8192) FROM {keys} k;")
    });
    let script = format!("{table};{}", String::from_iter(rows));
    std::fs::write(scene.site.path("fill.sql"), script).unwrap();
    scene.shell("dbos sql -d shop --autocommit -f fill.sql");
}

/// The clients end with the cluster.
pub fn saturate_a_database(scene: &mut Scene) {
    scene.shell("dbos cluster up --partitions 2");
    scene.sql("CREATE DATABASE shop");
    let table = "CREATE TABLE t AS SELECT generate_series(1, 500) AS k";
    scene.shell(&format!("dbos sql -d shop -c '{table}'"));
    let url = scene.site.url("default", 1, "dbos", "shop");
    let scan = async move || {
        let client = try_connect(&url).await?;
        let statement = client.prepare("SELECT max(md5(k::text)) FROM t").await?;
        let repeat = async || {
            while !client.is_closed() {
                let _ = client.execute(&statement, &[]).await;
            }
        };
        join_all((0..WINDOW).map(|_| repeat())).await;
        Ok::<_, tokio_postgres::Error>(())
    };
    std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let clients = join_all((0..CLIENTS).map(|_| scan()));
        runtime.enable_all().build().unwrap().block_on(clients);
    });
}
