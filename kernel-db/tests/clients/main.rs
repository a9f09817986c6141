//! Real PostgreSQL clients with their default settings, against PostgreSQL and against a node.
//!
//! Each test runs one script of `checks/` twice, so a check that is wrong fails on PostgreSQL too.
//! `checks/harness.py` says how to run a script by hand. `scripts/clients.sh` installs the clients
//! into the target folder; `make test` and `make test-long` call it.

use std::path::{Path, PathBuf};
use std::process::Command;

use kernel_db::node::NodeConfig;
use testkit::{Configs, NodeThread};

const PARTITIONS: u32 = 4;

/// The folder that `scripts/clients.sh` fills.
fn installed() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients")
}

fn url(port: u16) -> String {
    format!("postgresql://dbos@127.0.0.1:{port}/dbos")
}

fn run(script: &str, server: &str, url: &str, oracle: &str) {
    let python = installed().join("python/bin/python");
    assert!(
        python.exists(),
        "{} is missing: run make setup-test",
        python.display()
    );
    let checks = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/checks");
    // psql and pg_dump must not be older than the PostgreSQL server.
    let programs = testkit::postgres_programs();
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let path = [programs]
        .into_iter()
        .chain(std::env::split_paths(&inherited));
    let output = Command::new(python)
        .arg(checks.join(format!("check_{script}.py")))
        .args([url, oracle])
        .env("PATH", std::env::join_paths(path).expect("a valid PATH"))
        .env("NODE_PATH", installed().join("node/node_modules"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .output()
        .expect("Python starts");
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "on {server}:\n{report}");
    assert!(!report.contains("Ran 0 tests"), "{report}");
}

async fn check(script: &str) {
    let postgres = testkit::postgres(&[("timezone", "UTC")]);
    let admin = testkit::sql::connect(&postgres.url()).await;
    testkit::sql::query(
        &admin,
        "CREATE ROLE dbos LOGIN SUPERUSER CREATEDB CREATEROLE REPLICATION BYPASSRLS",
    )
    .await;
    testkit::sql::query(&admin, "CREATE DATABASE dbos").await;
    let oracle = url(postgres.port());
    run(script, "PostgreSQL", &oracle, &oracle);

    let configs = Configs::new(1, PARTITIONS, 1).with("durability = 'memory'");
    let node = NodeThread::start(configs, |path, stop| {
        kernel_db::node::run(NodeConfig::load(path)?, stop)
    });
    node.ready().await;
    run(script, "the node", &url(node.port()), &oracle);
}

#[tokio::test]
async fn psql() {
    check("psql").await;
}

#[tokio::test]
async fn psycopg() {
    check("psycopg").await;
}

macro_rules! long {
    ($($test:ident: $script:literal),* $(,)?) => {
        $(#[tokio::test]
        #[ignore = "long: make test-long"]
        async fn $test() {
            check($script).await;
        })*
    };
}

long! {
    long_pg_dump_and_pg_restore: "pg_dump",
    long_pgbench: "pgbench",
    long_psycopg2_asyncpg_and_pg8000: "drivers",
    long_sqlalchemy_alembic_and_pandas: "sqlalchemy",
    long_django: "django",
    long_node_postgres: "node",
    long_pgjdbc: "jdbc",
    long_grafana_queries: "grafana",
}
