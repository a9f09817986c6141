//! Records logins and refusals in the audit table.
//!
//! They belong to no transaction, so each event loop queues them and inserts them in batches. The
//! queue outlasts a time without a leader, but not the process. Changes of privileges do not come
//! this way: their own transactions record them.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::gateway::InternalSql;
use kernel_base::error::Error;
use kernel_host::clock::wall_us;
use kernel_pg_server::ConnInfo;
use kernel_sql::audit::{self, AuditEvent, AuditRecord};

const QUEUED_MAX: usize = 10_000;
/// With the pause, a loop writes at most 1,000 rows a second.
const BATCH_ROWS: usize = 200;
const PAUSE: Duration = Duration::from_millis(200);
/// Expiry runs only after an insert, so that an idle cluster stays idle.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
const EXPIRED_ROWS_MAX: u32 = 10_000;
const DAY_US: i64 = 86_400_000_000;

#[derive(Default)]
pub struct AuditLog {
    rows: RefCell<VecDeque<String>>,
    /// Events that found the queue full since the last `gap` row.
    dropped: Cell<u64>,
    added: Notify,
}

/// A record of this moment, without any texts.
pub fn record(event: AuditEvent) -> AuditRecord<'static> {
    AuditRecord {
        at_us: wall_us(),
        id: rand::random(),
        event,
        user: "",
        role: "",
        database: "",
        pid: 0,
        client: "",
        detail: "",
    }
}

impl AuditLog {
    pub fn add(&self, record: &AuditRecord<'_>) {
        let mut rows = self.rows.borrow_mut();
        match rows.len() < QUEUED_MAX {
            true => rows.push_back(record.row()),
            false => self.dropped.set(self.dropped.get() + 1),
        }
        self.added.notify_one();
    }

    /// The oldest rows. They stay queued until [`AuditLog::remove`].
    fn batch(&self) -> Vec<String> {
        let rows = self.rows.borrow();
        rows.iter().take(BATCH_ROWS).cloned().collect()
    }

    fn remove(&self, count: usize) {
        self.rows.borrow_mut().drain(..count);
        let dropped = self.dropped.take();
        if dropped > 0 {
            self.add(&AuditRecord {
                detail: &format!("{dropped} events were not recorded"),
                ..record(AuditEvent::Gap)
            });
        }
    }

    pub fn add_denial(&self, info: &ConnInfo, error: &Error) {
        let scope = info.scope();
        if scope.actor.is_anonymous() {
            return;
        }
        self.add(&AuditRecord {
            user: &info.user,
            role: &scope.user,
            database: &info.database,
            pid: info.pid,
            client: &info.peer,
            detail: error.message(),
            ..record(AuditEvent::Denied)
        });
    }

    /// Inserts the queued rows, and deletes those older than `retention_days`, until the node stops.
    pub async fn write(self: Rc<Self>, sql: Rc<InternalSql>, retention_days: u16) {
        let mut expiry_due = Instant::now();
        loop {
            let rows = self.batch();
            if rows.is_empty() {
                self.added.notified().await;
                continue;
            }
            // The audit table may use the disk's reserve, but a flood of logins must not.
            if kernel_base::disk_space::shortage().is_some() {
                kernel_host::metronome::pause(PAUSE).await;
                continue;
            }
            match sql.run_as_auditor(&audit::insert(&rows)).await {
                Ok(()) => self.remove(rows.len()),
                Err(error) => tracing::debug!("cannot write the audit table yet: {error}"),
            }
            let days = i64::from(retention_days);
            if days > 0 && Instant::now() >= expiry_due {
                let expire = audit::expire(wall_us() - days * DAY_US, EXPIRED_ROWS_MAX);
                if let Err(error) = sql.run_as_auditor(&expire).await {
                    tracing::debug!("cannot remove old audit records: {error}");
                }
                expiry_due = Instant::now() + EXPIRY_INTERVAL;
            }
            kernel_host::metronome::pause(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_counts_what_it_drops() {
        let queue = AuditLog::default();
        (0..QUEUED_MAX + 3).for_each(|_| queue.add(&record(AuditEvent::Login)));
        queue.remove(queue.batch().len());
        let rows = queue.rows.borrow();
        assert_eq!(rows.len(), QUEUED_MAX - BATCH_ROWS + 1);
        assert!(rows[rows.len() - 1].contains("'3 events were not recorded'"));
    }
}
