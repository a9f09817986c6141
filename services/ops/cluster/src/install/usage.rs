//! Installs the table in which workers record a week of samples.

use dbos_client::{Client, Result, Service};

const SAMPLES: Service = Service {
    name: "usage",
    tables: &["dbos_usage.sample"],
    migrations: &[(
        "services/ops/cluster/src/install/0001_usage.sql",
        include_str!("0001_usage.sql"),
    )],
    procedures: &[(
        "services/ops/cluster/src/install/comments.sql",
        include_str!("comments.sql"),
    )],
    replaceable: &[],
};

pub async fn install(client: &Client) -> Result<()> {
    SAMPLES
        .enforce(client, include_str!("usage_granted.sql"))
        .await
        .map(drop)
}
