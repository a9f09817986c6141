//! Carries `governance.forgotten` across a cluster rollback.
//!
//! A rollback to a snapshot brings no erased value back, but would remove the record that backups
//! need.

use dbos_operation::{Result, Servers, db};

use super::Session;

const DATABASES: &str =
    "SELECT datname::text FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate";
const READ: &str = "SELECT to_jsonb(f)::text FROM governance.forgotten f";
const RESTORE: &str = include_str!("../../sql/governance/restore_forgotten.sql");

/// Each database that has erasures, with its rows as JSON.
pub struct KeptErasures(Vec<(String, Vec<String>)>);

impl KeptErasures {
    pub async fn read(target: &dyn Servers) -> Result<Self> {
        let mut kept = Vec::new();
        for database in databases(target).await? {
            let urls = db::in_database(target.urls()?, &database);
            let mut session = Session::of_cluster(&urls).await?;
            if session.trusts("governance.forgotten").await? {
                let rows = session.query(READ, &[]).await?;
                kept.push((database, rows.iter().map(|row| row.get(0)).collect()));
            }
        }
        Ok(Self(kept))
    }

    /// Writes the rows again, in the databases that still exist.
    pub async fn restore(&self, target: &dyn Servers) -> Result<()> {
        for (database, rows) in &self.0 {
            if rows.is_empty() || !databases(target).await?.contains(database) {
                continue;
            }
            let mut urls = db::in_database(target.urls()?, database);
            // The rollback may have made the database read-only again. The installer has a
            // connection of its own, so the setting is part of the URL.
            for url in &mut urls {
                *url = dbos_client::with_setting(url, "default_transaction_read_only", "off");
            }
            let mut session = Session::of_cluster(&urls).await?;
            if !session.is_installed().await? {
                session.install().await?;
            }
            if session.trusts("governance.forgotten").await? {
                for row in rows {
                    session.execute(RESTORE, &[row]).await?;
                }
            }
        }
        Ok(())
    }
}

async fn databases(target: &dyn Servers) -> Result<Vec<String>> {
    let mut session = Session::of_cluster(target).await?;
    let rows = session.query(DATABASES, &[]).await?;
    Ok(rows.iter().map(|row| row.get(0)).collect())
}
