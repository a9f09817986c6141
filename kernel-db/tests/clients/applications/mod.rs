//! Unmodified applications create their schemas and do their main jobs, on PostgreSQL and on a node.
//!
//! `run.py` runs one of them. `make test-long PARTS=applications` installs them first.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{start_node_with, url};

fn installed() -> PathBuf {
    crate::installed().with_file_name("applications")
}

fn run(application: &str, server: &str, url: &str) {
    let output = Command::new("python3")
        .arg("-B")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/applications/run.py"))
        .args([application, url, "--installed"])
        .arg(installed())
        .output()
        .expect("Python starts");
    let report = [output.stdout, output.stderr].concat();
    let report = String::from_utf8_lossy(&report);
    assert!(output.status.success(), "on {server}:\n{report}");
}

async fn check(application: &str) {
    let postgres = testkit::postgres(&[("timezone", "UTC")]);
    run(application, "PostgreSQL", &postgres.url());
    // Under root, Gitea runs as another Unix user.
    let is_other_user = application == "gitea";
    let node = start_node_with(&format!("allow_local_users = {is_other_user}")).await;
    run(application, "the node", &url(node.port()));
}

long! {
    long_activerecord: "activerecord",
    long_airflow: "airflow",
    long_celery: "celery",
    long_dagster: "dagster",
    long_drizzle: "drizzle",
    long_flyway: "flyway",
    long_gitea: "gitea",
    long_golang_migrate: "golang_migrate",
    long_goose: "goose",
    long_gorm: "gorm",
    long_graphile_worker: "graphile_worker",
    long_hibernate: "hibernate",
    long_jooq: "jooq",
    long_jupyterhub: "jupyterhub",
    long_langgraph: "langgraph",
    long_liquibase: "liquibase",
    long_mikroorm: "mikroorm",
    long_miniflux: "miniflux",
    long_n8n: "n8n",
    long_parse_server: "parse_server",
    long_pgx: "pgx",
    long_postgraphile: "postgraphile",
    long_powerdns: "powerdns",
    long_prefect: "prefect",
    long_procrastinate: "procrastinate",
    long_quartz: "quartz",
    long_river: "river",
    long_sequelize: "sequelize",
    long_spring_batch: "spring_batch",
    long_synapse: "synapse",
    long_typeorm: "typeorm",
    long_wagtail: "wagtail",
}
