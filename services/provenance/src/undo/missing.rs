//! Finds what the retained events do not show: removed events, dropped tables, tables and
//! databases that the caller may not read, schema changes, and writes while capture was off.

use dbos_client::Params;
use tokio_postgres::Client;

use super::report::listed;
use super::table::Table;
use super::{Request, Result, Undo, files};

const REMOVED: &str = include_str!("../../sql/undo/removed.sql");
const ENDED_CAPTURES: &str = include_str!("../../sql/undo/ended_captures.sql");
const COVERAGE: &str = include_str!("../../sql/undo/coverage.sql");
const PREDATES_NOTES: &str = include_str!("../../sql/undo/predates_notes.sql");
const UNSEEN_DATABASES: &str = include_str!("../../sql/undo/unseen_databases.sql");
const LAST_SCHEMA_CHANGE: &str = include_str!("../../sql/undo/last_schema_change.sql");
const MAY_READ_AUDIT: &str = "SELECT has_table_privilege('pg_catalog.dbos_audit', 'SELECT')";

impl Undo {
    /// True if the kernel has noted the actor's changes that have no events. It does so for jobs,
    /// workflows and merges, but not for a user's other statements. Refuses if notes began too late.
    pub(super) async fn check_notes(&mut self, client: &Client) -> Result<bool> {
        let request = &self.request;
        if request.job.is_none() && request.workflow.is_none() && request.merges.is_empty() {
            return Ok(false);
        }
        let row = client.query_one(PREDATES_NOTES, &[&request.since]).await?;
        let predates_notes: bool = row.get(0);
        if predates_notes && self.wanted.is_empty() {
            let refusal = "the period begins before the end of the cluster's upgrade, so schema \
                changes and writes without capture may be missing";
            self.base.refusals.push(refusal.into());
        }
        Ok(!predates_notes)
    }

    /// True if the actor's writes to this table belong to the undo.
    fn covers(&self, oid: u32, table: &str) -> bool {
        if self.services.own(table) {
            return table == files::TABLE && self.request.files.is_some();
        }
        self.is_wanted(oid)
    }

    /// Refuses if the actor may have written to a table without leaving the caller a trace.
    pub(super) async fn check_coverage(&mut self, client: &Client, has_notes: bool) -> Result<()> {
        let mut hidden = Vec::new();
        let mut uncaptured = Vec::new();
        for row in client.query(COVERAGE, &[&self.request.since]).await? {
            let name: String = row.get(1);
            let is_visible: bool = row.get(2);
            let is_captured: bool = row.get(3);
            let captured_since: Option<String> = row.get(4);
            if !self.covers(row.get(0), &name) {
                continue;
            }
            if !is_visible {
                hidden.push(name);
            } else if !is_captured {
                uncaptured.push(name);
            } else if let Some(time) = captured_since
                // Its capture starts just after its creation. The audit table has its pauses.
                && name != files::TABLE
            {
                uncaptured.push(format!("{name} (until {time})"));
            }
        }
        if !hidden.is_empty() {
            self.base.refusals.push(format!(
                "this role cannot see whether these tables were written: {}",
                listed(hidden)
            ));
        }
        if !uncaptured.is_empty() && !has_notes {
            self.base.refusals.push(format!(
                "the user may have written to tables without capture: {}",
                listed(uncaptured)
            ));
        }
        Ok(())
    }

    /// Refuses if the actor may have written to a database whose events the caller cannot see.
    pub(super) async fn check_databases(&mut self, client: &Client) -> Result<()> {
        let unseen = client.query(UNSEEN_DATABASES, &[]).await?;
        if !unseen.is_empty() && self.wanted.is_empty() {
            self.base.refusals.push(format!(
                "this role cannot see whether these databases were written: {}",
                listed(unseen.iter().map(|row| row.get(0)))
            ));
        }
        Ok(())
    }

    /// Refuses if anyone has changed the schema, for an actor whose changes leave no notes.
    pub(super) async fn check_schema(&mut self, client: &Client) -> Result<()> {
        let period: Params = &[&self.request.since, &self.until];
        let last: Option<String> = client.query_one(LAST_SCHEMA_CHANGE, period).await?.get(0);
        if let Some(time) = last.filter(|_| self.wanted.is_empty()) {
            self.base.refusals.push(format!(
                "the schema was changed in the period, last at {time}, and no record says by whom"
            ));
        }
        Ok(())
    }

    pub(super) async fn has_lost_events(&self, client: &Client, table: u32) -> Result<bool> {
        let Request { since, user, .. } = &self.request;
        let removed = client
            .query(REMOVED, &[since, user, &self.task_prefix])
            .await?;
        Ok(removed
            .iter()
            .any(|row| row.get::<_, Option<u32>>(0) == Some(table)))
    }

    /// Must follow the reading of the events, because a partition may remove some meanwhile.
    pub(super) async fn check_removed(&mut self, client: &Client) -> Result<()> {
        let Request { since, user, .. } = &self.request;
        let removed = client
            .query(REMOVED, &[since, user, &self.task_prefix])
            .await?;
        for row in removed {
            let (oid, time): (Option<u32>, String) = (row.get(0), row.get(1));
            let events = match oid {
                None => "events".to_owned(),
                Some(oid) => match Table::load(client, oid).await? {
                    Some(table) if self.is_wanted(oid) && !self.services.own(&table.name) => {
                        format!("events of {}", table.name)
                    }
                    _ => continue,
                },
            };
            self.base.refusals.push(format!(
                "{events} before {time} may have expired, so the period may not be complete"
            ));
        }
        Ok(())
    }

    /// Finds the captured tables that a user has dropped, and the pauses of capture.
    pub(super) async fn check_captures(&mut self, client: &Client) -> Result<()> {
        let may_read_audit: bool = client.query_one(MAY_READ_AUDIT, &[]).await?.get(0);
        if !may_read_audit {
            if self.wanted.is_empty() {
                let refusal = "this role cannot see in the audit table whether tables were dropped";
                self.base.refusals.push(refusal.into());
            }
            return Ok(());
        }
        let Request { since, user, .. } = &self.request;
        let params: Params = &[since, &self.until, user, &self.task_prefix];
        for row in client.query(ENDED_CAPTURES, params).await? {
            let (oid, name): (u32, String) = (row.get(0), row.get(1));
            let (is_dropped, by_actor): (bool, bool) = (row.get(2), row.get(3));
            let (user, time): (String, String) = (row.get(4), row.get(5));
            if !self.covers(oid, &name) {
                continue;
            }
            if !is_dropped {
                self.base.refusals.push(format!(
                    "{user} turned the capture of {name} off at {time}, so later writes may be missing"
                ));
            } else if by_actor {
                self.base.refuse(&name, "it has been dropped");
            }
        }
        Ok(())
    }
}
