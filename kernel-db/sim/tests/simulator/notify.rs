//! Notifications and advisory locks.
//!
//! A sender writes a row and notifies its number, so the log must list exactly the rows. A holder of
//! the advisory lock counts rows and adds one under that count, with no row lock, so two holders at
//! once leave the same count twice.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::load::{decode, encode, key, row_of, slot_of};
use super::rng::Rng;
use kernel_base::error::{Error, Result};
use kernel_base::notifications::{self, Notification, Page};
use kernel_replication::partition::{Budget, RowLock, Scan, Store};
use kernel_replication::txn::messages::{LockMode, WaitPolicy};
use kernel_replication::txn_manager::{Body, Bounds, Isolation, Job, Task, TxnManager};

const SENT: u32 = 122;
const GUARDED: u32 = 123;
/// The advisory lock. It is in another group than the log.
const LOCK: (u32, u64) = (1, 1);

/// The numbers are unique in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotifyJob {
    /// Appends to the log when it commits, as an explicit transaction does.
    SendAtCommit(u64),
    /// Appends to the log in its statement, as an implicit transaction does.
    Send(u64),
    Guarded(u64),
    /// Checks one snapshot.
    Listen,
}

impl NotifyJob {
    pub fn draw(op: u64, rng: &mut Rng) -> Self {
        match rng.range(0, 6) {
            0 | 1 => Self::SendAtCommit(op),
            2 => Self::Send(op),
            3 => Self::Guarded(op),
            _ => Self::Listen,
        }
    }
}

enum Statement {
    Put {
        row: (u32, u64),
        value: u64,
        notifies: bool,
    },
    Lock,
    Count,
    Check,
}

fn notification(number: u64) -> Vec<Notification> {
    let payload = number.to_string();
    vec![Notification {
        payload,
        ..Notification::default()
    }]
}

/// The number and the value of each row.
fn rows(table: u32, store: &mut dyn Store) -> Result<Vec<(u64, u64)>> {
    let all = Scan {
        from: &key((table, 0)),
        to: &key((table + 1, 0)),
        reverse: false,
        limit: usize::MAX,
        slot: None,
    };
    let mut rows = Vec::new();
    store.scan(all, &mut rows)?;
    Ok(rows
        .iter()
        .map(|(key, row)| (row_of(key).1, decode(row)[0]))
        .collect())
}

/// Reads the end of the log. Its length shows a loss further back.
fn check(store: &mut dyn Store) -> Result<()> {
    let sent = BTreeSet::from_iter(rows(SENT, store)?.iter().map(|row| row.0.to_string()));
    let head = Page::read(store, None)?.head;
    let page = Page::read(store, Some(head.saturating_sub(4)))?;
    if head != sent.len() as u64 || page.entries.iter().any(|n| !sent.contains(&n.payload)) {
        return Err(Error::internal(format!(
            "the log ends with {page:?} after {sent:?}"
        )));
    }
    let mut counts = Vec::from_iter(rows(GUARDED, store)?.iter().map(|row| row.1));
    counts.sort_unstable();
    match counts.iter().copied().eq(0..counts.len() as u64) {
        true => Ok(()),
        false => Err(Error::internal(format!(
            "the holders of a lock counted {counts:?}"
        ))),
    }
}

impl Body for Statement {
    type Output = u64;

    fn run(&self, store: &mut dyn Store, _budget: Budget) -> Result<u64> {
        match *self {
            Self::Put {
                row,
                value,
                notifies,
            } => {
                // A client repeats an operation whose outcome is unknown.
                if store.get_to_write(&key(row), slot_of(row.1))?.is_some() {
                    return Ok(0);
                }
                store.put(&key(row), encode(&[value]), slot_of(row.1))?;
                if notifies {
                    notifications::append(store, notification(row.1))?;
                }
                return Ok(1);
            }
            Self::Lock => {
                let (mode, wait) = (LockMode::Update, WaitPolicy::Wait);
                store.lock_advisory(&key(LOCK), LOCK.1 as u16, RowLock { mode, wait })?;
            }
            Self::Count => return Ok(rows(GUARDED, store)?.len() as u64),
            Self::Check => check(store)?,
        }
        Ok(0)
    }
}

/// Runs a job by the steps of a node.
pub async fn run(
    job: NotifyJob,
    manager: &Rc<TxnManager>,
    groups: u32,
    bounds: &Bounds,
    think: impl FnOnce() -> Task<()>,
) -> Result<()> {
    let mut txn = manager.begin(0);
    let isolation = match job {
        NotifyJob::Listen => Isolation::RepeatableRead,
        _ => Isolation::ReadCommitted,
    };
    let mut run = async |body| {
        let (scope, bounds) = ((1..=groups).collect(), bounds.clone());
        txn.run(
            Job {
                body,
                scope,
                read_only: false,
                bounds,
            },
            isolation,
        )
        .await
    };
    let put = |row, value, notifies| Statement::Put {
        row,
        value,
        notifies,
    };
    let written = match job {
        NotifyJob::SendAtCommit(op) => run(put((SENT, op), 1, false)).await?,
        NotifyJob::Send(op) => run(put((SENT, op), 1, true)).await?,
        NotifyJob::Listen => run(Statement::Check).await?,
        NotifyJob::Guarded(op) => {
            run(Statement::Lock).await?;
            let count = run(Statement::Count).await?;
            think().await;
            run(put((GUARDED, op), count, false)).await?
        }
    };
    txn.lock_writes(bounds).await?;
    if let (NotifyJob::SendAtCommit(op), 1) = (job, written) {
        txn.append_notifications(notification(op), bounds).await?;
    }
    txn.commit_locked(None, bounds).await.map(drop)
}
