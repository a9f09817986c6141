//! Real PostgreSQL clients with their default settings, against PostgreSQL and against a node.
//!
//! Each test runs one script of `checks/` twice, so a check that is wrong fails on PostgreSQL too.
//! The two slowest scripts have their run on PostgreSQL in the long tier.
//! `checks/harness.py` says how to run a script by hand. `scripts/build/clients.sh` installs the clients
//! into the target folder; `make test` and `make test-long` call it.

mod languages;

use std::path::{Path, PathBuf};
use std::process::Command;

use kernel_db::node::NodeConfig;
use testkit::{Configs, LocalPostgres, NodeThread};

const PARTITIONS: u32 = 4;
/// Servers that share the cases of the Transact suite. The cases mostly wait.
const SUITE_SHARDS: usize = 6;

/// The folder that `scripts/build/clients.sh` fills.
fn installed() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients")
}

fn url(port: u16) -> String {
    format!("postgresql://dbos@127.0.0.1:{port}/dbos")
}

fn python(script: &str) -> Command {
    let python = installed().join("python/bin/python");
    assert!(
        python.exists(),
        "{} is missing: run make setup-test",
        python.display()
    );
    let suite = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients");
    // psql and pg_dump must not be older than the PostgreSQL server.
    let programs = testkit::postgres_programs();
    // That folder may hold only links to the server, and Debian's psql in PATH is a slow Perl script.
    let server = programs.join("postgres").canonicalize();
    let beside_server = server.expect("PostgreSQL's server").with_file_name("");
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let path = [programs, beside_server, installed().join("rust/debug")]
        .into_iter()
        .chain(std::env::split_paths(&inherited));
    let mut command = Command::new(python);
    command
        .arg(suite.join(script))
        .env("PATH", std::env::join_paths(path).expect("a valid PATH"))
        .env("NODE_PATH", installed().join("node/node_modules"))
        .env("TRANSACT_PROGRAMS", installed().join("transact"))
        .env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

fn run(script: &str, server: &str, url: &str, oracle: &str) {
    let output = python(&format!("checks/check_{script}.py"))
        .args([url, oracle])
        .output()
        .expect("Python starts");
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "on {server}:\n{report}");
    assert!(!report.contains("Ran 0 tests"), "{report}");
}

async fn start_oracle() -> LocalPostgres {
    let postgres = testkit::postgres(&[("timezone", "UTC")]);
    let admin = testkit::sql::connect(&postgres.url()).await;
    testkit::sql::query(
        &admin,
        "CREATE ROLE dbos LOGIN SUPERUSER CREATEDB CREATEROLE REPLICATION BYPASSRLS",
    )
    .await;
    testkit::sql::query(&admin, "CREATE DATABASE dbos").await;
    postgres
}

async fn check(script: &str) {
    let postgres = start_oracle().await;
    let oracle = url(postgres.port());
    run(script, "PostgreSQL", &oracle, &oracle);
    check_node(script, &postgres).await;
}

async fn check_node(script: &str, oracle: &LocalPostgres) {
    let node = start_node().await;
    run(script, "the node", &url(node.port()), &url(oracle.port()));
}

async fn start_node() -> NodeThread {
    start_node_with("").await
}

async fn start_node_with(settings: &str) -> NodeThread {
    let configs = Configs::new(1, PARTITIONS, 1).with("durability = 'memory'");
    let node = NodeThread::start(configs.with(settings), |path, stop| {
        kernel_db::node::run(NodeConfig::load(path)?, stop)
    });
    node.ready().await;
    node
}

#[tokio::test]
async fn psql() {
    check_node("psql", &start_oracle().await).await;
}

#[tokio::test]
async fn psycopg() {
    check("psycopg").await;
}

#[tokio::test]
async fn user_types() {
    check("user_types").await;
}

#[tokio::test]
async fn transact_python() {
    check_node("transact_python", &start_oracle().await).await;
}

/// The tests of DBOS Transact for Python itself. `transact_suite/run.py` states the requirements.
#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_transact_python_suite() {
    compare_suite("run.py", "sources/dbos-3.9.0.tar.gz", "transact-suite").await;
}

/// Runs a script of `transact_suite/` on the installed `tests`, with its logs in the folder `logs`.
async fn compare_suite(runner: &str, tests: &str, logs: &str) {
    let (mut oracles, mut nodes) = (Vec::new(), Vec::new());
    for _ in 0..SUITE_SHARDS {
        oracles.push(testkit::postgres(&[("timezone", "UTC")]));
        nodes.push(start_node().await);
    }
    // The runner inherits the terminal, so its progress is visible.
    let status = python(&format!("transact_suite/{runner}"))
        .arg(installed().join(tests))
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join(logs))
        .arg("--postgres")
        .args(oracles.iter().map(|oracle| oracle.port().to_string()))
        .arg("--kernel")
        .args(nodes.iter().map(|node| node.port().to_string()))
        .status()
        .expect("Python starts");
    assert!(status.success(), "the runner has printed the cause");
}

#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_migrations_merge_from_a_branch() {
    let node = start_node().await;
    let url = url(node.port());
    run("branch_migrations", "the node", &url, &url);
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

// It comes after the macro, which it uses with a `check` of its own.
mod applications;

long! {
    long_psql: "psql",
    long_transact_python: "transact_python",
    long_pg_dump_and_pg_restore: "pg_dump",
    long_pgbench: "pgbench",
    long_psycopg2_asyncpg_and_pg8000: "drivers",
    long_sqlalchemy_alembic_and_pandas: "sqlalchemy",
    long_django: "django",
    long_node_postgres: "node",
    long_pgjdbc: "jdbc",
    long_grafana_queries: "grafana",
    long_transact_typescript: "transact_typescript",
    long_transact_rust: "transact_rust",
}
