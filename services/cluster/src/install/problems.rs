//! Installs the services' checks of `dbos.problems`.

use dbos_client::{Client, Result, ServerKind, Service, first_field};

const CHECKS: Service = Service {
    name: "problems",
    tables: &[
        "dbos_problem.services",
        "dbos_problem.queues",
        "dbos_problem.consumers",
    ],
    migrations: &[(
        "services/cluster/src/install/0001_problems.sql",
        include_str!("0001_problems.sql"),
    )],
    procedures: &[],
    replaceable: &[],
};
/// The setting came with the same release as the view, which `to_regclass` does not always find.
const HAS_PROBLEMS: &str = "SELECT EXISTS (SELECT FROM pg_settings WHERE name = 'dbos.branch')";

/// Does nothing on PostgreSQL, or on a node of an earlier version.
pub async fn install(client: &Client) -> Result<()> {
    if client.kind() == ServerKind::KernelDb
        && first_field::<bool>(&client.read_all(HAS_PROBLEMS, &[]).await?)?
    {
        CHECKS.migrate(client).await?;
    }
    Ok(())
}
