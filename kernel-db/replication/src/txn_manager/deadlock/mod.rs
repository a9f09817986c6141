//! Deadlock detection across partitions and nodes.
//!
//! While one of its lock requests waits, a gateway asks all leaders who waits for whom, and
//! searches that graph for cycles. The leaders respond at different moments, so the graph may show
//! a cycle that never existed. The gateway therefore asks again. An edge names one wait and one
//! lock epoch, and never returns once it is gone. So a cycle that both rounds show existed as a
//! whole between them.
//!
//! Every gateway picks the same victim for a cycle (`graph`), so several may detect it at once. The
//! detector keeps no state that matters: a new leader has no waiters, the waits of a dead gateway
//! expire, and a lost message is made up for by the next round.

mod graph;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use futures::future::join_all;

use super::TxnManager;
use super::env::before;
use crate::txn::messages::{
    Answer, ChangeWaiter, Inspect, LockMode, LockTable, Span, TxnId, Work, locked_table,
    user_table_of,
};
use kernel_base::injected_bugs::InjectedBug;

/// How long a request waits before the first check. Most waits are shorter.
const FIRST_CHECK: Duration = Duration::from_millis(10);
/// The same within `ALERT` of a deadlock, because deadlocks come in bursts.
const FIRST_CHECK_ALERT: Duration = Duration::from_millis(1);
const ALERT: Duration = Duration::from_secs(1);
/// The same for a transaction without locks, whose wait closes no cycle.
const FIRST_CHECK_UNLOCKED: Duration = Duration::from_millis(100);
/// The pause between two checks doubles up to this.
const CHECK_PAUSE_MAX: Duration = Duration::from_millis(500);
/// A group that does not respond in this time is left out of a round.
const INSPECT_WITHIN: Duration = Duration::from_millis(250);
/// The pause after a round, for each waiter that it saw. It bounds the leaders' work.
const PAUSE_PER_WAITER: Duration = Duration::from_micros(50);

/// The lock tables of the groups that responded.
type Tables = BTreeMap<u32, LockTable>;

#[derive(Default)]
pub(super) struct Detector {
    running: Cell<bool>,
    /// A request has asked for a round since the last one began.
    wanted: Cell<bool>,
    alert_until: Cell<Option<Instant>>,
}

/// A lock that is held or waited for.
#[derive(Clone, Debug)]
pub struct LockInfo {
    pub group: u32,
    /// `txn.node` is the gateway's node, or 0 for a single-partition transaction.
    pub txn: TxnId,
    /// The client's connection, or 0.
    pub pid: i32,
    /// The storage id of the table, or 0 for the kernel's own rows.
    pub table: u32,
    /// A table lock, and not one on rows.
    pub whole_table: bool,
    pub span: Span,
    pub mode: LockMode,
    pub granted: bool,
    /// When the wait began, in microseconds since the epoch; 0 if the lock is granted.
    pub since_us: u64,
    /// The node and the connection of each transaction that it waits for.
    pub blockers: Vec<(u64, i32)>,
}

impl TxnManager {
    /// Runs beside a lock request, and ends only at `until`.
    pub(super) async fn watch_for_deadlock(
        self: &Rc<Self>,
        has_locks: bool,
        until: Option<Instant>,
    ) {
        let alert = self.detector.alert_until.get();
        let mut pause = match alert.is_some_and(|end| self.now() < end) {
            true => FIRST_CHECK_ALERT,
            false if has_locks => FIRST_CHECK,
            false => FIRST_CHECK_UNLOCKED,
        };
        loop {
            let check = self.now() + pause;
            if let Some(until) = until.filter(|until| *until <= check) {
                return self.env.sleep_until(until).await;
            }
            self.env.sleep_until(check).await;
            self.detector.wanted.set(true);
            if !self.detector.running.replace(true) {
                self.spawn(Rc::clone(self).detect());
            }
            pause = (pause * 2).min(CHECK_PAUSE_MAX);
        }
    }

    async fn detect(self: Rc<Self>) {
        while self.detector.wanted.take() {
            let tables = self.inspect(self.groups(), false).await;
            self.break_cycles(&tables).await;
            let waiters: usize = tables.values().map(|table| table.waiters.len()).sum();
            (self.sleep(PAUSE_PER_WAITER * u32::try_from(waiters).unwrap_or(u32::MAX))).await;
        }
        self.detector.running.set(false);
    }

    async fn break_cycles(&self, tables: &Tables) {
        let mut cycles = graph::cycles(tables);
        if self.config.injected.is(InjectedBug::LocalDeadlocksOnly) {
            cycles.retain(|cycle| cycle.groups().collect::<BTreeSet<_>>().len() == 1);
        }
        let groups: BTreeSet<u32> = cycles.iter().flat_map(graph::Cycle::groups).collect();
        let again = self.inspect(groups.into_iter(), false).await;
        for cycle in cycles.iter().filter(|cycle| cycle.is_in(&again)) {
            let (group, interrupt) = cycle.interrupt();
            tracing::debug!(group, ?interrupt, "breaking a deadlock");
            self.detector.alert_until.set(Some(self.now() + ALERT));
            self.send(group, Work::Interrupt(interrupt));
        }
    }

    async fn inspect(&self, groups: impl Iterator<Item = u32>, held: bool) -> Tables {
        let deadline = self.now() + INSPECT_WITHIN;
        let asked = groups.map(|group| async move {
            let response = self.call_until(group, Work::Inspect(Inspect { held }), deadline);
            match before(response, self.env.sleep_until(deadline)).await? {
                Ok(Answer::LockTable(table)) => Some((group, table)),
                _ => None,
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The requests that wait for a change, in all groups that have a leader.
    pub fn change_waiters(&self) -> LocalBoxFuture<'_, Vec<ChangeWaiter>> {
        Box::pin(async move {
            let tables = self.inspect(self.groups(), true).await.into_values();
            tables.flat_map(|table| table.change_waiters).collect()
        })
    }

    /// The waiters and holders in all groups that have a leader. A transaction's locks in one
    /// table and mode are listed once for each group, and each advisory lock by itself.
    pub fn locks(&self) -> LocalBoxFuture<'_, Vec<LockInfo>> {
        Box::pin(async move {
            let mut all = Vec::new();
            for (group, table) in self.inspect(self.groups(), true).await {
                let granted = |txn, pid, span: &Span, mode| {
                    let locked = locked_table(&span.from);
                    LockInfo {
                        group,
                        txn,
                        pid,
                        table: locked.or(user_table_of(&span.from)).unwrap_or(0),
                        whole_table: locked.is_some(),
                        span: span.clone(),
                        mode,
                        granted: true,
                        since_us: 0,
                        blockers: Vec::new(),
                    }
                };
                let held = table.held.iter();
                all.extend(held.map(|lock| granted(lock.txn, lock.pid, &lock.span, lock.mode())));
                all.extend(table.waiters.iter().map(|waiter| {
                    LockInfo {
                        granted: false,
                        since_us: waiter.requester.since_us,
                        blockers: waiter
                            .blockers
                            .iter()
                            .map(|b| (b.txn.node, b.pid))
                            .collect(),
                        ..granted(
                            waiter.txn,
                            waiter.requester.pid,
                            &waiter.span,
                            waiter.mode(),
                        )
                    }
                }));
            }
            all
        })
    }
}
