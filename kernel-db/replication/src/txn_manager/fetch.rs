//! Fetches what a transaction needs: locks and newest rows from the leaders, and rows of a snapshot
//! from the replica that promised it.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt;
use futures::future::LocalBoxFuture;
use futures::future::try_join_all;

use super::env::before;
use super::holds::Holds;
use super::known::{Got, How, Need, View};
use super::{Bounds, PageRequest, TxnManager, is_routing, lock_timeout, unexpected};
use crate::txn::LargeCommits;
use crate::txn::messages::{
    Answer, Lock, Locked, LockedRow, Read, Requester, Rows, Withdraw, Work, user_table_of,
};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::format::Format;
use kernel_base::head;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::RowLock;

/// Keys of one lock request. The leader reads their rows on its event loop thread, so an unbounded
/// request could delay heartbeats past the election timeout.
pub(super) const LOCK_KEYS_MAX: usize = 2048;

/// From so many keys on, the rows that a search has found are locked without being fetched again.
const UNREAD_KEYS_MIN: usize = 256;

/// For a leader to confirm that a request has left its queue.
pub(super) const WITHDRAW_WITHIN: Duration = Duration::from_secs(2);

/// READ COMMITTED looks again, now that it has the lock.
pub(super) fn changed_since() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "a row changed after the statement's snapshot",
    )
}

/// A lock that is not waited for any longer is a result: the body may catch the error.
fn refused(needs: &[Need], error: Error) -> Result<Vec<Got>> {
    if error.sqlstate() != sqlstate::LOCK_NOT_AVAILABLE {
        return Err(error);
    }
    Ok(needs.iter().map(|_| Got::Refused(error.clone())).collect())
}

/// A request that may be in a leader's queue. Dropping it withdraws the request, because a wait
/// that nobody wants would block others and could close a phantom cycle.
struct Queued<'a> {
    manager: &'a TxnManager,
    group: u32,
    withdraw: Option<Withdraw>,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        if let Some(withdraw) = self.withdraw.take() {
            let registry = &self.manager.registry;
            registry.clean_up(self.group, Work::Withdraw(withdraw));
        }
    }
}

impl TxnManager {
    /// Fetches all of `needs`. The first error is kept in `holds`.
    pub(super) fn fetch<'a>(
        self: &'a Rc<Self>,
        holds: &'a mut Holds,
        view: &'a View,
        scope: &'a [u32],
        needs: &'a [Need],
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Vec<Got>>> {
        Box::pin(async move {
            // After a failure the statement is over. No exception handler catches this error.
            // But a search that has met a changed row locks its other rows too, so that they do not
            // make the next run start over again.
            let is_stale = holds.failure.is_some() && holds.is_stale;
            if holds.failure.is_some() && !(is_stale && needs.iter().all(Need::serves_search)) {
                return Err(Error::cancelled());
            }
            let fetched = self.fetch_all(holds, view, scope, needs, bounds);
            let result = self.within(bounds, pin!(fetched)).await;
            let changed = |got: &Got| matches!(got, Got::Locked(_, true));
            holds.is_stale = result
                .as_ref()
                .is_ok_and(|all| is_stale || all.iter().any(changed));
            holds.failure = match &result {
                Err(error) => Some(error.clone()),
                Ok(_) => holds.is_stale.then(changed_since),
            };
            result
        })
    }

    async fn fetch_all<'a>(
        self: &Rc<Self>,
        holds: &Holds,
        view: &View,
        scope: &[u32],
        needs: &'a [Need],
        bounds: &Bounds,
    ) -> Result<Vec<Got>> {
        if let [_, _, ..] = needs
            && let Some(group) = needs.iter().find_map(Need::locking_group)
        {
            let tables = needs.iter().flat_map(Need::locked_keys);
            let tables = tables.filter_map(|key| user_table_of(key));
            if let Err(error) = self.lock_tables(holds, group, tables, bounds).await {
                return refused(needs, error);
            }
        }
        if !Format::AttachedChunks.is_active() {
            Box::pin(self.lock_tables_of_many(holds, needs, bounds)).await?;
        }
        let together = |needs: &'a [Need]| async move {
            let fetched = match needs {
                [need] => self
                    .fetch_one(holds, view, scope, need, bounds)
                    .await
                    .map(|got| vec![got]),
                ranges => Box::pin(self.locked_ranges(holds, ranges, bounds)).await,
            };
            fetched.or_else(|error| refused(needs, error))
        };
        let requests = needs.chunk_by(Need::travels_with);
        if holds.requester.restartable || !needs.iter().any(Need::waits_for_keys) {
            let all = try_join_all(requests.map(together)).await?;
            return Ok(all.into_iter().flatten().collect());
        }
        // In the order of the partitions, so that two such statements do not deadlock.
        let mut all = Vec::with_capacity(needs.len());
        for needs in requests {
            all.extend(together(needs).await?);
        }
        Ok(all)
    }

    async fn fetch_one(
        self: &Rc<Self>,
        holds: &Holds,
        view: &View,
        scope: &[u32],
        need: &Need,
        bounds: &Bounds,
    ) -> Result<Got> {
        let accepts_heads = matches!(need, Need::Heads(_));
        Ok(match need.plain() {
            Need::Heads(_) => return Err(Error::internal("a need accepts heads twice")),
            Need::Lock {
                group,
                keys,
                lock,
                checked,
            } => {
                let mut request = lock_request(holds, *lock);
                if let (View::Snapshot(at), true) = (view, checked) {
                    (request.since, request.changed_too) = (Some(at.ts), !at.first_updater_wins);
                    request.omits_rows = keys.len() >= UNREAD_KEYS_MIN;
                }
                request.overtakes = !holds.requester.implicit && !lock.mode.is_exclusive();
                request.accepts_heads = accepts_heads;
                self.lock_keys(holds, *group, keys, request, bounds).await?
            }
            Need::Range { range, limit } => Got::Rows(match range.how {
                How::Snapshot => {
                    self.snapshot_range(view.far(range.group)?, range, *limit, accepts_heads)
                        .await?
                }
                How::Newest(_) => {
                    self.newest_range(holds, range, *limit, accepts_heads, bounds)
                        .await?
                }
            }),
            Need::Point { group, key } => {
                match self
                    .point(holds, view, (*group, key), accepts_heads, bounds)
                    .await
                {
                    // The row is in an attached chunk.
                    Err(error)
                        if error.is_restart(Restart::TooLong) && matches!(view, View::Latest) =>
                    {
                        self.statement_snapshot(holds, scope, bounds).await?
                    }
                    row => Got::Point(row?),
                }
            }
            Need::Snapshot if matches!(view, View::Newest { .. }) => {
                let message = "the transaction scans too many rows to lock them";
                return Err(Error::restart(Restart::TooLong, message));
            }
            Need::SendChunks(chunks) => {
                Box::pin(self.send_early(holds, chunks)).await;
                Got::Sent
            }
            Need::Snapshot => self.statement_snapshot(holds, scope, bounds).await?,
            Need::BaseSources { branch, group } => {
                Got::Sources(self.base_sources(*branch, *group, bounds.end()).await?)
            }
            Need::BaseRange {
                far,
                ts,
                range,
                limit,
            } => {
                let ts = self.base_stamp(*ts, range.group, bounds.end()).await?;
                let rows = self.snapshot_range((*far, ts), range, *limit, false);
                Got::Rows(rows.await?)
            }
            Need::Counter(request) => Got::Counted(self.count(holds, request, bounds).await?),
        })
    }

    async fn statement_snapshot(
        &self,
        holds: &Holds,
        scope: &[u32],
        bounds: &Bounds,
    ) -> Result<Got> {
        self.await_last_holders(holds).await?;
        let snapshot = self.snapshot(scope, LargeCommits::Pass, bounds.branch, bounds.end());
        Ok(Got::Snapshot(snapshot.await?))
    }

    async fn point(
        self: &Rc<Self>,
        holds: &Holds,
        view: &View,
        (group, key): (u32, &Bytes),
        accepts_heads: bool,
        bounds: &Bounds,
    ) -> Result<Option<Bytes>> {
        let from = key.clone();
        if matches!(view, View::Latest) {
            let read = Read {
                from,
                limit: 1,
                accepts_heads,
                ..Read::default()
            };
            let page = self.read(holds, group, read, bounds).await?;
            return Ok(page.values.into_iter().next());
        }
        let (far, ts) = view.far(group)?;
        let request = PageRequest {
            group,
            ts,
            from,
            accepts_heads,
            ..PageRequest::default()
        };
        let page = self.env.read_page(far, request).await?;
        Ok(page.rows.into_iter().next().map(|(_, value)| value))
    }

    /// A leader grants a lock as soon as the last holder's commit is proposed. A snapshot that is
    /// taken under the lock must include that commit. The leader confirms locks only after it.
    async fn await_last_holders(&self, holds: &Holds) -> Result<()> {
        let injected = self
            .config
            .injected
            .is(InjectedBug::SnapshotBeforeLastHolder);
        if !holds.is_early.take() || holds.requester.implicit || injected {
            return Ok(());
        }
        self.still_locked(holds).await.map_err(|_| holds.lose())
    }

    /// Takes the shared table locks that the transaction lacks: in their homes, or else in `group`.
    pub(super) async fn lock_tables(
        self: &Rc<Self>,
        holds: &Holds,
        group: u32,
        tables: impl Iterator<Item = u32>,
        bounds: &Bounds,
    ) -> Result<()> {
        let tables = holds.unlocked_tables(tables);
        for (home, tables) in self.by_home(&tables) {
            let request = Lock {
                txn: holds.id,
                tables,
                ..Lock::default()
            };
            self.lock(holds, home.unwrap_or(group), request, bounds)
                .await?;
        }
        Ok(())
    }

    /// Locks the tables that were written without any lock on their rows.
    pub(super) async fn lock_written_tables(
        self: &Rc<Self>,
        holds: &Holds,
        work: &super::drive::Work,
        bounds: &Bounds,
    ) -> Result<()> {
        for (table, group) in work.buffer.tables() {
            if holds.has_table(table) || work.owned.has_table(table) {
                continue;
            }
            let locked = self.lock_tables(holds, group, std::iter::once(table), bounds);
            self.within(bounds, Box::pin(locked)).await?;
        }
        Ok(())
    }

    /// Locks `keys` page by page, each as `request` says.
    async fn lock_keys(
        self: &Rc<Self>,
        holds: &Holds,
        group: u32,
        keys: &[Bytes],
        request: Lock,
        bounds: &Bounds,
    ) -> Result<Got> {
        let (mut rows, mut changed) = (Vec::with_capacity(keys.len()), false);
        for page in keys.chunks(LOCK_KEYS_MAX) {
            if !rows.is_empty() {
                // A leader on this node answers at once, and sockets and ticks need their turn.
                self.sleep(Duration::from_millis(1)).await;
            }
            let absent = request.omits_rows.then_some(head::UNREAD);
            let request = Lock {
                keys: page.to_vec(),
                tables: holds.unlocked_tables(page.iter().filter_map(|key| user_table_of(key))),
                ..request.clone()
            };
            let (locked, some_changed) = self.lock(holds, group, request, bounds).await?;
            let one = |row: LockedRow| (!row.skipped).then(|| row.value.or(absent.clone()));
            rows.extend(locked.into_iter().map(one));
            changed |= some_changed;
        }
        Ok(Got::Locked(rows, changed))
    }

    /// Sends one lock request. Returns the rows of its keys, and `Locked::changed`.
    pub(super) fn lock<'a>(
        self: &'a Rc<Self>,
        holds: &'a Holds,
        group: u32,
        request: Lock,
        bounds: &'a Bounds,
    ) -> impl Future<Output = Result<(Vec<LockedRow>, bool)>> + Unpin + 'a {
        let locked = self.lock_at(holds, group, request, bounds);
        locked.map_ok(|locked| (locked.rows, locked.changed))
    }

    /// As `lock`, with the whole response.
    pub(super) fn lock_at<'a>(
        self: &'a Rc<Self>,
        holds: &'a Holds,
        group: u32,
        mut request: Lock,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Locked>> {
        Box::pin(async move {
            let requester = self.requester(holds);
            request.requester = requester;
            request.kept.clone_from(&holds.kept_leases);
            let keys = request.keys.len();
            let tables = request.tables.clone();
            let work = Work::Lock(request);
            let locked = match self.request(holds, group, work, requester, bounds).await? {
                Answer::Locked(locked) if locked.rows.len() == keys => locked,
                _ => return Err(unexpected(group)),
            };
            // Where everything was skipped there is no lock to lose.
            if locked.epoch > 0 {
                holds.given(group, (locked.term, locked.epoch))?;
            }
            holds.note(&tables, locked.schema_version);
            Ok(locked)
        })
    }

    pub(super) async fn read(
        self: &Rc<Self>,
        holds: &Holds,
        group: u32,
        mut read: Read,
        bounds: &Bounds,
    ) -> Result<Rows> {
        let (requester, locks) = (self.requester(holds), read.mode.is_some());
        (read.txn, read.requester) = (holds.id, requester);
        read.kept.clone_from(&holds.kept_leases);
        read.tables =
            holds.unlocked_tables(user_table_of(&read.from).filter(|_| locks).into_iter());
        let (limit, tables) = (read.limit as usize, read.tables.clone());
        let work = Work::Read(read);
        let page = match self.request(holds, group, work, requester, bounds).await? {
            Answer::Rows(page) if page.keys.len() == page.values.len() => page,
            _ => return Err(unexpected(group)),
        };
        let further: usize = page.further.iter().map(|rows| *rows as usize).sum();
        if page
            .keys
            .len()
            .checked_sub(further)
            .is_none_or(|first| first > limit)
        {
            return Err(unexpected(group));
        }
        if locks && page.epoch > 0 {
            holds.given(group, (page.term, page.epoch))?;
        }
        holds.note(&tables, page.schema_version);
        Ok(page)
    }

    pub(super) fn requester(&self, holds: &Holds) -> Requester {
        Requester {
            request: self.registry.number(),
            since_us: self.env.wall_us(),
            ..holds.requester
        }
    }

    /// Sends a request that may wait in a lock queue, under `lock_timeout` and deadlock detection.
    pub(super) async fn request(
        self: &Rc<Self>,
        holds: &Holds,
        group: u32,
        work: Work,
        requester: Requester,
        bounds: &Bounds,
    ) -> Result<Answer> {
        let asked = pin!(self.ask_leader(holds, group, work, bounds));
        let lock_wait = holds.lock_wait(bounds.lock_wait);
        (self.await_in_queue(holds, group, requester, lock_wait, asked)).await
    }

    /// Waits for the response to a request that is sent when `asked` is first polled.
    pub(super) async fn await_in_queue<T>(
        self: &Rc<Self>,
        holds: &Holds,
        group: u32,
        requester: Requester,
        lock_wait: Option<Duration>,
        asked: impl Future<Output = Result<T>> + Unpin,
    ) -> Result<T> {
        let mut queued = Queued {
            manager: self,
            group,
            withdraw: Some(Withdraw {
                txn: holds.id,
                request: requester.request,
                undone: None,
            }),
        };
        let until = lock_wait.map(|wait| self.now() + wait);
        let watch = self.watch_for_deadlock(holds.has_any(), until);
        if let Some(result) = before(asked, watch).await {
            if !result.as_ref().is_err_and(is_routing) {
                queued.withdraw = None;
            }
            return result;
        }
        let injected = self.config.injected.is(InjectedBug::AbandonedWaitKept);
        if let Some(withdraw) = queued.withdraw.clone().filter(|_| !injected) {
            // The transaction may go on and take other locks, so the wait must be gone first.
            let deadline = self.now() + WITHDRAW_WITHIN;
            let withdrawn = self.call_until(group, Work::Withdraw(withdraw), deadline);
            Box::pin(withdrawn).await.map_err(|_| holds.lose())?;
        }
        queued.withdraw = None;
        Err(lock_timeout())
    }

    /// Asks until a leader responds. A new leader does not know the locks that the old one granted.
    async fn ask_leader(
        &self,
        holds: &Holds,
        group: u32,
        work: Work,
        bounds: &Bounds,
    ) -> Result<Answer> {
        let takes_locks = !matches!(&work, Work::Read(read) if read.mode.is_none());
        let had = holds.epochs(|epochs| epochs.has(group));
        loop {
            if takes_locks {
                holds.ask(group);
            }
            match self.env.call(group, work.clone()).await {
                Err(error) if is_routing(&error) && self.now() < bounds.end() => {
                    if had {
                        return Err(holds.lose());
                    }
                    self.env.pause(group, &error).await;
                }
                result => return result,
            }
        }
    }
}

/// A request without keys or ranges.
pub(super) fn lock_request(holds: &Holds, lock: RowLock) -> Lock {
    Lock {
        txn: holds.id,
        mode: lock.mode.into(),
        wait: lock.wait.into(),
        ..Lock::default()
    }
}
