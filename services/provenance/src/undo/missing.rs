//! Finds what the retained events do not show: removed events, dropped tables, and writes while
//! capture was off.

use std::time::SystemTime;

use tokio_postgres::Client;

use super::table::Table;
use super::{Request, Result, Undo};

const REMOVED: &str = include_str!("../../sql/undo/removed.sql");
const ENDED_CAPTURES: &str = include_str!("../../sql/undo/ended_captures.sql");
const MAY_READ_AUDIT: &str = "SELECT has_table_privilege('pg_catalog.dbos_audit', 'SELECT')";

impl Undo {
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
                    Some(table) if self.is_wanted(oid) && !table.is_service => {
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

    /// What the actor did is a refusal, and what others did is a note.
    pub(super) async fn check_captures(
        &mut self,
        client: &Client,
        until: SystemTime,
    ) -> Result<()> {
        if !client
            .query_one(MAY_READ_AUDIT, &[])
            .await?
            .get::<_, bool>(0)
        {
            let note = "dropped tables and pauses of capture are not shown, because this role \
                        cannot read the audit table";
            self.base.notes.push(note.into());
            return Ok(());
        }
        let Request {
            since, user, job, ..
        } = &self.request;
        let ended = client
            .query(
                ENDED_CAPTURES,
                &[
                    since,
                    &until,
                    user,
                    job,
                    &self.task_prefix,
                    &self.request.workflow,
                    &self.transactions,
                ],
            )
            .await?;
        for row in ended {
            let (oid, name): (u32, String) = (row.get(0), row.get(1));
            let (is_dropped, by_actor): (bool, bool) = (row.get(2), row.get(3));
            let (user, time): (String, String) = (row.get(4), row.get(5));
            let table = Table::load(client, oid).await?;
            if !self.is_wanted(oid) || table.is_some_and(|table| table.is_service) {
                continue;
            }
            let stopped = format!(
                "{user} turned the capture of {name} off at {time}, so later writes may be missing"
            );
            match (is_dropped, by_actor) {
                (true, true) => self.base.refuse(&name, "it has been dropped"),
                (true, false) => {}
                (false, true) => self.base.refusals.push(stopped),
                (false, false) => self.base.notes.push(stopped),
            }
        }
        Ok(())
    }
}
