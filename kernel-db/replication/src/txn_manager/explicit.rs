//! Explicit transactions: the state between BEGIN and its end.
//!
//! REPEATABLE READ and SERIALIZABLE read one snapshot, and fail with 40001 if a row that they lock
//! has changed since. SERIALIZABLE also has its reads validated at commit. READ COMMITTED reads a
//! snapshot per statement, and runs the statement again after such a change. It keeps the lock
//! meanwhile, so it does not starve.

mod relock;
mod savepoints;
mod session_lock;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::LocalBoxFuture;

use super::drive::{Failure, Work};
use super::fetch::lock_request;
use super::holds::Holds;
use super::known::{Need, Snapshot, View};
use super::{Body, Bounds, Job, Owned, Recorded, TxnManager};
use crate::txn::LargeCommits;
use crate::txn::messages::{Guard, Lock, LockMode, Requester, Span, WaitPolicy, Write};
use crate::txn::two_phase::Ended;
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::notifications::{self, Notification};
use kernel_base::transaction::RowLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// An open transaction. Dropping it rolls it back.
pub struct Explicit {
    pub(super) manager: Rc<TxnManager>,
    pub(super) holds: Holds,
    work: Work,
    /// The snapshot of the whole transaction, once it has one.
    snapshot: Option<Snapshot>,
    /// The mark of the newest savepoint, or 0.
    savepoint: usize,
    /// How often it may still take lost locks again (`relock`).
    relocks_left: Cell<u8>,
}

impl TxnManager {
    /// `pid` names the client's connection in lists of locks.
    pub fn begin(self: &Rc<Self>, pid: i32) -> Explicit {
        Explicit {
            manager: Rc::clone(self),
            holds: self.open(Requester {
                pid,
                ..Requester::default()
            }),
            work: self.new_work(),
            snapshot: None,
            savepoint: 0,
            relocks_left: Cell::new(0),
        }
    }
}

impl Explicit {
    /// Runs one statement. After an error it has no effect, apart from the locks that it took.
    pub fn run<B: Body>(
        &mut self,
        job: Job<B>,
        isolation: Isolation,
    ) -> impl Future<Output = Result<B::Output>> {
        // Before the future exists, which would otherwise hold and copy the large job.
        self.run_shared(Arc::new(job), isolation)
    }

    /// The next statement repeats the last one, which was undone before its client saw anything.
    /// It gets the same sequence values.
    pub fn repeat_statement(&mut self) {
        self.work.known.sequences.repeat_statement();
    }

    async fn run_shared<B: Body>(
        &mut self,
        job: Arc<Job<B>>,
        isolation: Isolation,
    ) -> Result<B::Output> {
        let mark = self.work.buffer.mark();
        // A transaction without locks loses nothing by releasing those of this statement.
        self.holds.requester.restartable = !self.holds.has_any();
        let result = self.run_until_current(&job, isolation).await;
        self.holds.requester.restartable = false;
        match &result {
            Ok(_) => self.work.buffer.release(mark, self.savepoint),
            Err(_) => self.work.buffer.rollback_to(mark),
        }
        self.manager
            .return_unused(&self.holds, &mut self.work.known);
        if self.work.known.has_relied_on_more_than_locks() && self.holds.has_any() {
            self.relocks_left.set(0);
        }
        self.work.known.end_statement();
        if let View::Snapshot(at) = &mut self.work.known.view {
            // At READ COMMITTED the snapshot ends here. Otherwise `self.snapshot` keeps it open.
            at.open = None;
        }
        result
    }

    async fn run_until_current<B: Body>(
        &mut self,
        job: &Arc<Job<B>>,
        isolation: Isolation,
    ) -> Result<B::Output> {
        let manager = Rc::clone(&self.manager);
        loop {
            let view = self.view(job, isolation).await?;
            let ran = manager.drive(&mut self.holds, &mut self.work, job, view);
            let error = match ran.await {
                Ok(output) => return Ok(output),
                Err(Failure::Body(error)) => return Err(error),
                Err(Failure::Fetch(error)) => error,
            };
            if self.holds.lost.get() && self.relock(&job.bounds).await {
                continue;
            }
            if self.work.lost || self.holds.lost.get() || manager.is_over(&job.bounds) {
                return Err(error);
            }
            match error.sqlstate() {
                sqlstate::SERIALIZATION_FAILURE if self.snapshot.is_none() => {}
                sqlstate::DEADLOCK_DETECTED if self.holds.requester.restartable => {
                    manager.reopen(&mut self.holds);
                    self.work.known.forget_locked();
                }
                _ => return Err(error),
            }
        }
    }

    async fn view<B>(&mut self, job: &Job<B>, isolation: Isolation) -> Result<View> {
        let manager = &self.manager;
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.leave_event_loop(manager.config.node, manager.env.wall_us());
            return Ok(View::Snapshot(snapshot.clone()));
        }
        if isolation == Isolation::ReadCommitted {
            return Ok(View::Latest);
        }
        let groups: Vec<u32> = (1..=manager.partitions()).collect();
        let fresh = manager.snapshot(
            &groups,
            LargeCommits::Pass,
            job.bounds.branch,
            job.bounds.deadline,
        );
        let snapshot = Snapshot {
            first_updater_wins: true,
            validated: isolation == Isolation::Serializable && !job.read_only,
            ..manager.within(&job.bounds, Box::pin(fresh)).await?
        };
        self.snapshot = Some(snapshot.clone());
        Ok(View::Snapshot(snapshot))
    }

    /// Locks keys and ranges in any group, and returns the newest rows of the keys. It takes no
    /// table lock.
    pub fn lock<'a>(
        &'a self,
        group: u32,
        keys: Vec<Bytes>,
        ranges: Vec<Span>,
        lock: RowLock,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        Box::pin(async move {
            // The cache has no record of these locks.
            self.relocks_left.set(0);
            let request = Lock {
                keys,
                ranges,
                ..lock_request(&self.holds, lock)
            };
            let locked = self.manager.lock(&self.holds, group, request, bounds);
            let (rows, _) = self.manager.within(bounds, Box::pin(locked)).await?;
            Ok(rows.into_iter().map(|row| row.value).collect())
        })
    }

    /// `bounds`, with the `lock_timeout` that the last run has set for itself.
    pub fn bounds_of_last_run(&self, bounds: &Bounds) -> Bounds {
        Bounds {
            lock_wait: self.holds.lock_wait(bounds.lock_wait),
            ..bounds.clone()
        }
    }

    /// 40001 if a lock is lost. Otherwise the earlier holders of its locks have committed.
    pub async fn confirm_locks(&self, bounds: &Bounds) -> Result<()> {
        let confirmed = self.manager.still_locked(&self.holds);
        self.manager.within(bounds, confirmed).await
    }

    /// Adds a write in any group to the commit. No read sees it, and no savepoint undoes it.
    pub fn write(&mut self, group: u32, key: Bytes, value: Option<Bytes>) {
        self.work.extra.push((group, Write { key, value }));
    }

    /// The last step before the commit. It locks the head of the log, so the log is in commit order.
    pub fn append_notifications<'a>(
        &'a mut self,
        pending: Vec<Notification>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let config = &self.manager.config;
            let group = u32::from(notifications::SLOT) % self.manager.partitions() + 1;
            let mode = match config.injected.is(InjectedBug::LogHeadShared) {
                true => LockMode::KeyShare,
                false => LockMode::Update,
            };
            let keys = vec![notifications::head_key()];
            let wait = WaitPolicy::Wait;
            let locked = self.lock(group, keys, Vec::new(), RowLock { mode, wait }, bounds);
            let head = locked.await?.pop().flatten();
            for (key, value) in notifications::rows_to_append(head.as_deref(), pending)? {
                self.write(group, key, Some(value));
            }
            Ok(())
        })
    }

    /// The highest schema version that a leader has reported along with locks or rows.
    pub fn schema_version(&self) -> u64 {
        self.holds.schema_version.get()
    }

    /// True if `schema_version` covers all that the last statement has read: a leader has reported
    /// a version, and the statement has read no replica's snapshot.
    pub fn has_current_version(&self) -> bool {
        let known = &self.work.known;
        self.schema_version() > 0
            && (known.at_leader.is_some() || matches!(known.view, View::Latest))
    }

    pub fn owned(&self) -> &Owned {
        &self.work.owned
    }

    pub fn owned_mut(&mut self) -> &mut Owned {
        &mut self.work.owned
    }

    pub fn has_written(&self) -> bool {
        !self.work.buffer.is_empty()
    }

    /// True if a table that it has locked exclusively may have changed since its snapshot.
    pub async fn has_changed_since_snapshot(&self, table: u32, bounds: &Bounds) -> Result<bool> {
        let Some(snapshot) = &self.snapshot else {
            return Ok(false);
        };
        let manager = &self.manager;
        let locked = manager.lock_whole_table(
            &self.holds,
            table,
            LockMode::Update,
            Some(snapshot.ts),
            bounds,
        );
        manager.within(bounds, Box::pin(locked)).await
    }

    /// The next statement takes a new snapshot. No result of the old one may have been shown.
    pub fn forget_snapshot(&mut self) {
        self.snapshot = None;
        self.work.known.forget_reads();
    }

    /// True if a cancelled statement's thread has kept the transaction's writes. It cannot go on.
    pub fn is_broken(&self) -> bool {
        self.work.lost
    }

    pub fn savepoint(&mut self) -> usize {
        self.savepoint = self.work.buffer.mark();
        self.savepoint
    }

    pub fn rollback_to(&mut self, mark: usize) {
        self.work.buffer.rollback_to(mark);
        self.savepoint = mark;
    }

    /// Forgets the savepoint `mark` and later ones. `older` is the newest that remains.
    pub fn release(&mut self, mark: usize, older: usize) {
        self.work.buffer.release(mark, older);
        self.savepoint = older;
    }

    /// Bytes of its writes and cached rows, roughly.
    pub fn memory(&self) -> usize {
        self.work.buffer.memory() + self.work.known.memory()
    }

    /// Returns the commit timestamp, or 0 if nothing was written. After an error nothing has
    /// happened, unless its class is Unknown.
    pub fn commit<'a>(
        mut self,
        guards: &'a [Guard],
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            self.lock_writes(bounds).await?;
            self.commit_or_relock(guards, None, bounds)
                .await?
                .timestamp()
        })
    }

    /// As `commit_locked`. After a commit that has failed for lost locks, it takes them again if
    /// that is allowed, and repeats the commit.
    pub fn commit_or_relock<'a>(
        mut self,
        guards: &'a [Guard],
        record: Option<Recorded>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Ended>> {
        Box::pin(async move {
            loop {
                let ended =
                    self.manager
                        .commit(&self.holds, &self.work, guards, record.clone(), bounds);
                match ended.await {
                    Err(error) if error.is_retry(sqlstate::SERIALIZATION_FAILURE) => {
                        if !self.relock(bounds).await {
                            return Err(error);
                        }
                    }
                    ended => return ended,
                }
                self.lock_writes(bounds).await?;
            }
        })
    }

    /// The rest of `commit` after `lock_writes`. It can store the response to a request (I11).
    pub async fn commit_locked(self, record: Option<Recorded>, bounds: &Bounds) -> Result<Ended> {
        self.manager
            .commit(&self.holds, &self.work, &[], record, bounds)
            .await
    }

    /// Locks the keys that were written without a lock, such as index entries. A commit does not
    /// wait for other transactions, so it would fail on the range lock of a concurrent scan. At
    /// SERIALIZABLE it then validates the pushed scans.
    pub fn lock_writes<'a>(&'a mut self, bounds: &'a Bounds) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            while let Err(error) = self.try_lock_writes(bounds).await {
                if !self.holds.lost.get() || !self.relock(bounds).await {
                    return Err(error);
                }
            }
            if self.work.known.has_pushed_scans() {
                // An outdated scan stays in the read set, so the commit fails.
                self.manager
                    .validate_scans(&mut self.holds, &mut self.work, bounds)
                    .await?;
            }
            Ok(())
        })
    }

    async fn try_lock_writes(&mut self, bounds: &Bounds) -> Result<()> {
        let mut unlocked: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
        for (key, written) in self.work.direct_writes(self.work.needs_staging())? {
            if !self.work.owned.contains(&key)
                && !kernel_base::journal::is_journal_key(&key)
                && !self.work.known.holds_exclusively(written.group, &key)
            {
                unlocked.entry(written.group).or_default().push(key);
            }
        }
        if unlocked.is_empty() {
            return Ok(());
        }
        let need = |(group, keys)| Need::Lock {
            group,
            keys,
            lock: RowLock {
                mode: LockMode::Update,
                wait: WaitPolicy::Wait,
            },
            checked: false,
        };
        let needs: Vec<Need> = unlocked.into_iter().map(need).collect();
        let fetched = self
            .manager
            .fetch(&mut self.holds, &View::Latest, &[], &needs, bounds);
        let fetched = Box::pin(fetched).await?;
        fetched.iter().try_for_each(|got| got.granted())
    }
}
