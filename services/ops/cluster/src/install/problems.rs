//! Installs the services' checks of `dbos.problems`.

use dbos_client::{Client, Result, Service};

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

pub async fn install(client: &Client) -> Result<()> {
    CHECKS.migrate(client).await?;
    Ok(())
}
