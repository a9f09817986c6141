//! Fetches what a transaction needs: locks and newest rows from the leaders, rows of a snapshot from where it was promised.

use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use tokio::time::Instant;

use super::super::Gateway;
use super::super::cluster_store::{Source, rest};
use super::super::leader::{gone, is_routing};
use super::holds::Holds;
use super::known::{Got, How, Need, Range, View};
use super::store::Row;
use crate::peers::OnLoss;
use crate::protocol::{Page, SnapshotScan, answer, call};
use kernel_base::error::{Error, Result};
use kernel_replication::partition::too_many_locks;
use kernel_replication::txn::messages::{Answer, Lock, LockedRow, Read, WaitPolicy, Work};

/// Keys of one lock request. The leader reads their rows on its event loop thread, so an unbounded
/// request could delay heartbeats past the election timeout.
const LOCK_KEYS_MAX: usize = 2048;

/// READ COMMITTED looks again, now that it has the lock.
fn changed_since() -> Error {
    Error::retry("40001", "a row changed after the statement's snapshot")
}

pub(in super::super) fn lock_timeout() -> Error {
    Error::retry("55P03", "canceling statement due to lock timeout")
}

impl Gateway {
    /// All of `needs`, side by side. The first error is kept in `holds`.
    pub(super) async fn fetch(
        &self,
        holds: &mut Holds,
        view: &View,
        needs: &[Need],
        deadline: Instant,
    ) -> Result<Vec<Got>> {
        // Who holds nothing is in nobody's way, and waits for anybody.
        let alone = needs.len() == 1 && !holds.has_any();
        let shared = &*holds;
        let all = needs.iter().map(|need| async move {
            match self.fetch_one(shared, view, need, alone, deadline).await {
                // A lock that is not waited for any longer is an answer.
                Err(error) if error.sqlstate() == "55P03" => Ok(Got::Refused(error)),
                got => got,
            }
        });
        let result = try_join_all(all).await;
        let changed = |got: &Got| matches!(got, Got::Locked(_, true));
        match &result {
            Err(error) => drop(holds.failure.get_or_insert_with(|| error.clone())),
            Ok(all) if all.iter().any(changed) => {
                holds.failure.get_or_insert_with(changed_since);
            }
            Ok(_) => {}
        }
        result
    }

    async fn fetch_one(
        &self,
        holds: &Holds,
        view: &View,
        need: &Need,
        alone: bool,
        deadline: Instant,
    ) -> Result<Got> {
        match need {
            Need::Lock {
                group,
                keys,
                lock,
                checked,
            } => {
                let (since, first_updater_wins) = match view {
                    View::Snapshot(at) if *checked => (Some(at.ts), at.first_updater_wins),
                    _ => (None, true),
                };
                let ask = |keys: &[Bytes]| Lock {
                    txn: holds.id,
                    keys: keys.to_vec(),
                    mode: lock.mode.into(),
                    // Its own first page is locked when it asks for the next.
                    wait: patient(lock.wait, alone && !holds.has_any()).into(),
                    since,
                    ranges: Vec::new(),
                    changed_too: !first_updater_wins,
                };
                self.lock_keys(holds, *group, keys, ask, deadline).await
            }
            Need::Range { range, limit } => {
                let rows = match range.how {
                    How::Snapshot => self.snapshot_range(view, range, *limit).await?,
                    How::Newest(lock) => {
                        self.newest_range(holds, range, *limit, lock, alone, deadline)
                            .await?
                    }
                };
                Ok(Got::Rows(rows))
            }
            Need::Point { group, key } => {
                let scan = SnapshotScan {
                    from: key.clone(),
                    point: true,
                    ..SnapshotScan::default()
                };
                let page = self.snapshot_page(view, *group, scan).await?;
                Ok(Got::Point(page.values.into_iter().next()))
            }
            Need::Numbers { group, key, count } => {
                let numbers = self.draw(*group, key, *count, deadline).await?;
                Ok(Got::Numbers(numbers))
            }
        }
    }

    /// Locks `keys` page by page, each as `ask` says. 54000 before any is locked, if they are more than `locks_max`.
    async fn lock_keys(
        &self,
        holds: &Holds,
        group: u32,
        keys: &[Bytes],
        ask: impl Fn(&[Bytes]) -> Lock,
        deadline: Instant,
    ) -> Result<Got> {
        let most = self.config.locks_max as usize;
        if keys.len() > most {
            return Err(too_many_locks(most));
        }
        let (mut rows, mut changed) = (Vec::with_capacity(keys.len()), false);
        for page in keys.chunks(LOCK_KEYS_MAX) {
            if !rows.is_empty() {
                // A leader on this node answers at once: without this neither sockets nor ticks would have a turn.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let work = Work::Lock(ask(page));
            let locked = match self.locking(holds, group, work, deadline).await? {
                Answer::Locked(locked) if locked.rows.len() == page.len() => locked,
                _ => return Err(other(group)),
            };
            // Where everything was left out there is no lock to lose.
            if locked.rows.iter().any(|row| !row.skipped) {
                holds.given(group, (locked.term, locked.stay))?;
            }
            let one = |row: LockedRow| (!row.skipped).then_some(row.value);
            rows.extend(locked.rows.into_iter().map(one));
            changed |= locked.changed;
        }
        Ok(Got::Locked(rows, changed))
    }

    /// Asks the leader until it answers. A refusal by wait-die is final: who holds locks must let go of them.
    pub(super) async fn locking(
        &self,
        holds: &Holds,
        group: u32,
        work: Work,
        deadline: Instant,
    ) -> Result<Answer> {
        let had = holds.stays(|stays| stays.has(group));
        let until = holds.lock_wait.map(|wait| Instant::now() + wait);
        loop {
            holds.ask(group);
            let asked = self.transact(group, work.clone());
            let answer = match until {
                None => asked.await,
                // The leader hears of it with the end of the transaction.
                Some(until) => tokio::time::timeout_at(until, asked)
                    .await
                    .unwrap_or_else(|_| Err(lock_timeout())),
            };
            let error = match answer {
                Err(error) => error,
                answer => return answer,
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            if !is_routing(&error) {
                return Err(error);
            }
            if had {
                return Err(holds.lose());
            }
            self.pause(group, &error).await;
        }
    }

    async fn newest_range(
        &self,
        holds: &Holds,
        range: &Range,
        limit: usize,
        lock: Option<(kernel_replication::txn::messages::LockMode, bool)>,
        alone: bool,
        deadline: Instant,
    ) -> Result<Vec<Row>> {
        let wait = match lock {
            Some((_, true)) => WaitPolicy::NoWait,
            _ => WaitPolicy::Wait,
        };
        let (mut from, mut to) = (range.from.clone(), range.to.clone());
        let mut rows: Vec<Row> = Vec::new();
        loop {
            let left = limit - rows.len();
            let work = Work::Read(Read {
                txn: holds.id,
                from: from.clone(),
                to: to.clone(),
                reverse: range.reverse,
                limit: u32::try_from(left).unwrap_or(u32::MAX),
                mode: lock.map(|(mode, _)| mode.into()),
                // Its own first page is locked when it asks for the next.
                wait: patient(wait, alone && !holds.has_any()).into(),
            });
            let answer = self.locking(holds, range.group, work, deadline).await?;
            let Answer::Rows(page) = answer else {
                return Err(other(range.group));
            };
            if page.keys.len() != page.values.len() || page.keys.len() > left {
                return Err(other(range.group));
            }
            if lock.is_some() && page.stay > 0 {
                holds.given(range.group, (page.term, page.stay))?;
            }
            rows.extend(page.keys.into_iter().zip(page.values));
            match rows.last().filter(|_| page.more && rows.len() < limit) {
                Some((last, _)) => (from, to) = rest(&from, &to, last, range.reverse),
                None => return Ok(rows),
            }
        }
    }

    async fn snapshot_range(&self, view: &View, range: &Range, limit: usize) -> Result<Vec<Row>> {
        let (mut from, mut to) = (range.from.clone(), range.to.clone());
        let mut rows: Vec<Row> = Vec::new();
        loop {
            let left = limit - rows.len();
            let scan = SnapshotScan {
                from: from.clone(),
                to: to.clone(),
                reverse: range.reverse,
                limit: u32::try_from(left).unwrap_or(u32::MAX),
                ..SnapshotScan::default()
            };
            let page = self.snapshot_page(view, range.group, scan).await?;
            if page.keys.len() != page.values.len() || page.keys.len() > left {
                return Err(other(range.group));
            }
            rows.extend(page.keys.into_iter().zip(page.values));
            match rows.last().filter(|_| page.more && rows.len() < limit) {
                Some((last, _)) => (from, to) = rest(&from, &to, last, range.reverse),
                None => return Ok(rows),
            }
        }
    }

    async fn snapshot_page(&self, view: &View, group: u32, mut scan: SnapshotScan) -> Result<Page> {
        let View::Snapshot(at) = view else {
            return Err(other(group));
        };
        let Some(Source::Node(far)) = at.sources.get(&group) else {
            return Err(other(group));
        };
        (scan.group, scan.ts, scan.applied) = (group, at.ts, far.applied);
        let body = call::Body::SnapshotScan(scan);
        let page = match far.node == self.config.node_id {
            true => self.answer(body).await?,
            false => {
                let page = self.peers.call(far.node, body, OnLoss::Retry);
                page.await.unwrap_or_else(|_| Err(gone()))?
            }
        };
        match page {
            answer::Body::Page(page) => Ok(page),
            _ => Err(other(group)),
        }
    }
}

/// `alone`: the transaction holds no lock.
fn patient(wait: WaitPolicy, alone: bool) -> WaitPolicy {
    match wait {
        WaitPolicy::Wait if alone => WaitPolicy::Patient,
        other => other,
    }
}

pub(super) fn other(group: u32) -> Error {
    Error::internal(format!(
        "partition {} sent an unexpected response",
        group - 1
    ))
}
