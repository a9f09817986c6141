//! What `dbos up` creates in a secure cluster besides the services. Several machines may do so at
//! the same moment.

use dbos_client::Client;
use dbos_operation::Result;

const HAS_MAINTENANCE_DATABASE: &str = "SELECT 1 FROM pg_database WHERE datname = 'postgres'";
/// A role, and a database, that exist already.
const DUPLICATES: [&str; 2] = [sqlstate::DUPLICATE_OBJECT, sqlstate::DUPLICATE_DATABASE];

/// Creates the workers' role, which needs the scheduler's access rules, and the database `postgres`.
///
/// Libraries and `createdb` connect to that database to create their own. A cluster without logins
/// does not need it, because that name leads to `dbos` there.
pub async fn set_up(administrator: &Client) -> Result<()> {
    create(administrator, include_str!("worker_role.sql")).await?;
    let found = administrator.read_all(HAS_MAINTENANCE_DATABASE, &[]).await;
    if found?.is_empty() {
        create(administrator, "CREATE DATABASE postgres").await?;
    }
    Ok(())
}

async fn create(administrator: &Client, sql: &str) -> Result<()> {
    match administrator.script(sql).await {
        Err(error) if DUPLICATES.contains(&error.sqlstate().unwrap_or_default()) => Ok(()),
        created => Ok(created?),
    }
}
