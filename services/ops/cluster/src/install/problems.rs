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
        "dbos_problem.branches",
        "dbos_problem.restore",
        "dbos_problem.workers",
        "dbos_problem.groups",
        "dbos_problem.hooks",
        "dbos_problem.deadlocks",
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
        (
            "services/ops/cluster/src/install/0003_problems.sql",
            include_str!("0003_problems.sql"),
        ),
        (
            "services/ops/cluster/src/install/0004_restore_problems.sql",
            include_str!("0004_restore_problems.sql"),
        ),
        (
            "services/ops/cluster/src/install/0005_sync_problems.sql",
            include_str!("0005_sync_problems.sql"),
        ),
        (
            "services/ops/cluster/src/install/0006_groups.sql",
            include_str!("0006_groups.sql"),
        ),
        (
            "services/ops/cluster/src/install/0007_consumers.sql",
            include_str!("0007_consumers.sql"),
        ),
        (
            "services/ops/cluster/src/install/0008_alerts.sql",
            include_str!("0008_alerts.sql"),
        ),
        (
            "services/ops/cluster/src/install/0009_waits.sql",
            include_str!("0009_waits.sql"),
        ),
    ],
    procedures: &[],
    replaceable: &[],
};

pub async fn install(client: &Client) -> Result<()> {
    CHECKS.migrate(client).await?;
    Ok(())
}
