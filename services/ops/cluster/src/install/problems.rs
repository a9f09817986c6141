//! Installs the services' checks of `dbos.problems`.

use dbos_client::{Client, Result, ServerKind, Service, first_field};

const CHECKS: Service = Service {
    name: "problems",
    tables: &[
        "dbos_problem.services",
        "dbos_problem.queues",
        "dbos_problem.consumers",
        "dbos_problem.jobs",
        "dbos_problem.schedules",
    ],
    migrations: &[
        (
            "services/ops/cluster/src/install/0001_problems.sql",
            include_str!("0001_problems.sql"),
        ),
        (
            "services/ops/cluster/src/install/0002_problems.sql",
            include_str!("0002_problems.sql"),
        ),
    ],
    procedures: &[],
    replaceable: &[],
};
/// The setting came with the same release as the view, which `to_regclass` does not always find.
const HAS_PROBLEMS: &str = "SELECT EXISTS (SELECT FROM pg_settings WHERE name = 'dbos.branch')";

/// False on PostgreSQL, and on a node of an earlier version.
pub async fn is_supported(client: &Client) -> Result<bool> {
    Ok(client.kind() == ServerKind::KernelDb
        && first_field::<bool>(&client.read_all(HAS_PROBLEMS, &[]).await?)?)
}

pub async fn install(client: &Client) -> Result<()> {
    CHECKS.migrate(client).await?;
    Ok(())
}
