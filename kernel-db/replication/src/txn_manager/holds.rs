//! Which transactions of this gateway hold locks where.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};

use super::TxnManager;
use super::large::{SentChunks, WholeTables};
use crate::txn::lock_epochs::{LockEpoch, LockEpochs, lost};
use crate::txn::messages::{KeepAlive, KeptLeases, Part, Release, Requester, TxnId, Work};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::Injection;
use kernel_base::lock_timeout::LockTimeout;

/// Leaders drop unprepared locks whose owner says nothing for five times as long.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// A message that a destructor wants sent to a group.
type Cleanup = (u32, Work);

/// [`super::Env::send_at_once`].
type SendAtOnce = Box<dyn Fn(u32, Work) -> Option<Work>>;

/// The bits of a number from here on hold the event loop. The time in microseconds stays below.
const EVENT_LOOP_SHIFT: u32 = 56;

/// The open transactions of a gateway.
pub(super) struct Registry {
    node: u64,
    injected: Injection,
    open: RefCell<BTreeMap<TxnId, LockEpochs>>,
    last_start: Cell<u64>,
    last_number: Cell<u64>,
    at_once: SendAtOnce,
    cleanups: UnboundedSender<Cleanup>,
}

/// The locks of one attempt of a transaction. Dropping it releases them.
pub(super) struct Holds {
    pub id: TxnId,
    registry: Rc<Registry>,
    /// What its lock requests say about it.
    pub requester: Requester,
    pub chunks: RefCell<SentChunks>,
    pub whole_tables: RefCell<WholeTables>,
    pub kept_leases: Option<Box<KeptLeases>>,
    /// The `lock_timeout` of the last statement, if it has run on a thread.
    pub lock_timeout: Option<LockTimeout>,
    /// The first error of a fetch: the statement has failed, whatever its body made of the error.
    pub failure: Option<Error>,
    /// `failure` only says that a locked row is newer than the snapshot.
    pub is_stale: bool,
    /// Some of its locks are gone, so it cannot commit.
    pub lost: Cell<bool>,
    /// A lock was granted whose last holder may still be committing.
    pub is_early: Cell<bool>,
    /// The tables whose shared table lock it holds, each with the subtransaction that took it.
    tables: RefCell<BTreeMap<u32, u32>>,
    /// By group, the last subtransaction that has asked for a lock there. Empty without savepoints.
    askers: RefCell<BTreeMap<u32, u32>>,
    /// The highest schema version that a leader has reported to it.
    pub schema_version: Cell<u64>,
}

impl Registry {
    pub fn new(
        (node, event_loop): (u64, u8),
        wall_us: u64,
        injected: Injection,
        at_once: SendAtOnce,
    ) -> (Rc<Self>, UnboundedReceiver<Cleanup>) {
        let (cleanups, receiver) = unbounded();
        let registry = Self {
            node,
            injected,
            open: RefCell::default(),
            last_start: Cell::new(0),
            // Partitions remember this node's transactions from before its restart.
            last_number: Cell::new(u64::from(event_loop) << EVENT_LOOP_SHIFT | wall_us),
            at_once,
            cleanups,
        };
        (Rc::new(registry), receiver)
    }

    /// A number for a transaction or a request.
    pub fn number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }

    /// A new attempt of a transaction that began at `start`.
    pub fn open(self: &Rc<Self>, start: u64, requester: Requester) -> Holds {
        Holds {
            id: TxnId {
                start,
                node: self.node,
                number: self.number(),
            },
            registry: Rc::clone(self),
            requester,
            chunks: RefCell::default(),
            whole_tables: RefCell::default(),
            kept_leases: None,
            lock_timeout: None,
            failure: None,
            is_stale: false,
            lost: Cell::new(false),
            is_early: Cell::new(false),
            tables: RefCell::default(),
            askers: RefCell::default(),
            schema_version: Cell::new(0),
        }
    }

    /// Sends `work` soon. If the gateway is gone, the node is stopping and its locks expire.
    pub fn clean_up(&self, group: u32, work: Work) {
        if let Some(work) = (self.at_once)(group, work) {
            let _ = self.cleanups.unbounded_send((group, work));
        }
    }
}

impl Holds {
    /// How long a lock request may wait, given the session's `lock_timeout`.
    pub fn lock_wait(&self, of_session: Option<Duration>) -> Option<Duration> {
        let timeout = self.lock_timeout.as_ref();
        timeout.map_or(of_session, |timeout| timeout.or(of_session))
    }

    /// True if it has sent a lock request to `group`, granted or not.
    pub fn has_asked(&self, group: u32) -> bool {
        self.epochs(|epochs| epochs.groups().any(|other| other == group))
    }

    fn update<T>(&self, change: impl FnOnce(&mut LockEpochs) -> T) -> T {
        let mut open = self.registry.open.borrow_mut();
        let new = || LockEpochs::with(self.registry.injected);
        change(open.entry(self.id).or_insert_with(new))
    }

    /// A lock is being requested: it may be held from now on.
    pub fn ask(&self, group: u32) {
        self.update(|epochs| epochs.ask(group));
        if self.requester.subtransaction > 0 {
            self.askers
                .borrow_mut()
                .insert(group, self.requester.subtransaction);
        }
    }

    /// Forgets the table locks from subtransaction `first` on. Returns the groups that may have
    /// granted any lock since.
    pub fn forget_since(&self, first: u32) -> Vec<u32> {
        self.tables.borrow_mut().retain(|_, taker| *taker < first);
        let askers = self.askers.borrow();
        askers
            .iter()
            .filter(|(_, last)| **last >= first)
            .map(|(group, _)| *group)
            .collect()
    }

    /// The only request to `group` has turned out to need no lock.
    pub fn unask(&self, group: u32) {
        self.update(|epochs| epochs.unask(group));
    }

    /// Locks were granted. 40001 if earlier ones are of another lock epoch, and so are lost.
    pub fn given(&self, group: u32, epoch: LockEpoch) -> Result<()> {
        self.is_early.set(true);
        let given = self.update(|epochs| epochs.given(group, epoch));
        given.inspect_err(|_| self.lost.set(true))
    }

    /// Forgets in which epochs its locks were granted, so that another leader may grant them.
    pub fn forget_epochs(&self) {
        self.take_epochs();
        self.lost.set(false);
    }

    pub fn lose(&self) -> Error {
        self.lost.set(true);
        lost()
    }

    /// What `of` finds in what is known of its locks.
    pub fn epochs<T>(&self, of: impl FnOnce(&LockEpochs) -> T) -> T {
        let open = self.registry.open.borrow();
        match open.get(&self.id) {
            Some(epochs) => of(epochs),
            None => of(&LockEpochs::default()),
        }
    }

    /// A part without reads and writes.
    pub fn new_part(&self) -> Part {
        Part {
            txn: self.id,
            kept: self.kept_leases.clone(),
            ..Part::default()
        }
    }

    /// Gives each group that has granted locks a part, which commits only if they are still there.
    pub fn stamp(&self, parts: &mut BTreeMap<u32, Part>) {
        self.epochs(|epochs| epochs.stamp(parts, || self.new_part()));
    }

    /// True if it may hold locks: some were requested.
    pub fn has_any(&self) -> bool {
        self.epochs(|epochs| !epochs.is_empty())
    }

    /// The tables whose shared table lock it holds.
    pub fn tables(&self) -> Vec<u32> {
        self.tables.borrow().keys().copied().collect()
    }

    pub fn has_table(&self, table: u32) -> bool {
        self.tables.borrow().contains_key(&table)
    }

    /// Those of `tables` whose table lock it does not hold yet, each once.
    pub fn unlocked_tables(&self, tables: impl Iterator<Item = u32>) -> Vec<u32> {
        let held = self.tables.borrow();
        let missing: BTreeSet<u32> = tables.filter(|table| !held.contains_key(table)).collect();
        missing.into_iter().collect()
    }

    /// Notes what a leader's response says besides its rows.
    pub fn note(&self, locked_tables: &[u32], schema_version: u64) {
        for table in locked_tables {
            self.tables
                .borrow_mut()
                .entry(*table)
                .or_insert(self.requester.subtransaction);
        }
        self.schema_version
            .set(self.schema_version.get().max(schema_version));
    }

    /// Two-phase commit ends the granted locks from here on. A request that was given up may have
    /// got a lock elsewhere, which is released.
    pub fn forget(&self) {
        for group in self.take_epochs().without() {
            self.registry.clean_up(group, self.release());
        }
    }

    fn take_epochs(&self) -> LockEpochs {
        let epochs = self.registry.open.borrow_mut().remove(&self.id);
        epochs.unwrap_or_default()
    }

    fn release(&self) -> Work {
        Work::Release(Release { txn: self.id })
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        for group in self.take_epochs().groups() {
            self.registry.clean_up(group, self.release());
        }
    }
}

impl TxnManager {
    /// The first attempt of a transaction that begins now.
    pub(super) fn open(&self, requester: Requester) -> Holds {
        let last = &self.registry.last_start;
        last.set(self.env.wall_us().max(last.get() + 1));
        self.registry.open(last.get(), requester)
    }

    /// Starts another attempt of the same age. The releases leave before its first request, so it
    /// does not meet its own old locks.
    pub(super) fn reopen(&self, holds: &mut Holds) {
        for group in holds.take_epochs().groups() {
            self.send(group, holds.release());
        }
        *holds = self.registry.open(holds.id.start, holds.requester);
    }

    /// If a message is lost, the locks expire.
    pub(super) async fn serve_cleanups(self: Rc<Self>, mut cleanups: UnboundedReceiver<Cleanup>) {
        while let Some((group, work)) = cleanups.next().await {
            self.send(group, work);
        }
    }

    /// Tells the leaders that the owners of locks are alive. Lost locks are found at commit.
    pub(super) async fn keep_locks(self: Rc<Self>) {
        loop {
            self.env.rest(KEEP_ALIVE).await;
            let mut by_group: BTreeMap<u32, Vec<TxnId>> = BTreeMap::new();
            for (txn, epochs) in &*self.registry.open.borrow() {
                for group in epochs.groups() {
                    by_group.entry(group).or_default().push(*txn);
                }
            }
            for (group, txns) in by_group {
                self.send(group, Work::KeepAlive(KeepAlive { txns }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(wall_us: u64) -> Holds {
        holds_on(0, wall_us)
    }

    fn holds_on(event_loop: u8, wall_us: u64) -> Holds {
        let later = Box::new(|_, work| Some(work));
        let (registry, _cleanups) =
            Registry::new((1, event_loop), wall_us, Injection::default(), later);
        registry.open(TxnId::OLDEST, Requester::default())
    }

    #[test]
    fn locks_of_two_epochs_do_not_go_together() {
        let holds = holds(0);
        holds.given(1, (3, 7)).unwrap();
        holds.given(1, (3, 7)).unwrap();
        holds.given(2, (3, 8)).unwrap();
        // The leader dropped what it held, and gave it a lock again.
        let error = holds.given(1, (3, 9)).unwrap_err();
        assert_eq!(error.sqlstate(), "40001");
    }

    #[test]
    fn transactions_of_a_node_that_was_restarted_have_other_names() {
        assert_ne!(holds(1_000).id, holds(2_000).id);
    }

    #[test]
    fn transactions_of_two_event_loops_have_different_ids() {
        assert_ne!(holds_on(0, 1_000).id, holds_on(1, 1_000).id);
    }
}
