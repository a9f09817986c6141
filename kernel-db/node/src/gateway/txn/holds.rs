//! Which transactions of this gateway hold locks where.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use tokio::time::Instant;

use super::super::Gateway;
use super::fetch::lock_timeout;
use kernel_base::error::{Error, Result};
use kernel_replication::txn::messages::{KeepAlive, Release, TxnId, Work};
use kernel_replication::txn::stays::{Stay, Stays, lost};

/// Leaders drop unprepared locks whose owner says nothing for five times as long.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// Longest pause before another attempt.
const PAUSE_US_MAX: u64 = 16_000;

/// A transaction that ended without commit, and the groups where it may hold locks.
type Released = (TxnId, Vec<u32>);

/// The open transactions of a gateway.
pub(in super::super) struct Registry {
    node: u64,
    open: RefCell<HashMap<TxnId, Stays>>,
    last_start: Cell<u64>,
    last_number: Cell<u64>,
    released: UnboundedSender<Released>,
}

/// Locks of one transaction; dropping it gives them back.
pub(super) struct Holds {
    pub id: TxnId,
    registry: Rc<Registry>,
    /// The first error of a fetch: the transaction cannot commit, whatever its body made of it.
    pub failure: Option<Error>,
    /// How long it waits for one lock.
    pub lock_wait: Option<Duration>,
    /// Some of its locks are gone: no other attempt under it can end well.
    pub lost: Cell<bool>,
}

impl Registry {
    pub fn new(node: u64) -> (Rc<Self>, UnboundedReceiver<Released>) {
        let (released, receiver) = unbounded_channel();
        let registry = Self {
            node,
            open: RefCell::default(),
            last_start: Cell::new(0),
            // Partitions remember transactions of this node from before it was started, of which some have the same start.
            last_number: Cell::new(now_us()),
            released,
        };
        (Rc::new(registry), receiver)
    }

    /// When a transaction that begins now begins: microseconds, never the same twice.
    pub(super) fn start(&self) -> u64 {
        self.last_start.set(now_us().max(self.last_start.get() + 1));
        self.last_start.get()
    }

    /// A new attempt of a transaction that began at `start`.
    pub(super) fn open(self: &Rc<Self>, start: u64) -> Holds {
        self.last_number.set(self.last_number.get() + 1);
        let id = TxnId {
            start,
            node: self.node,
            number: self.last_number.get(),
        };
        Holds {
            id,
            registry: Rc::clone(self),
            failure: None,
            lock_wait: None,
            lost: Cell::new(false),
        }
    }

    /// In place of `given_up`, as old and as patient as that.
    pub(super) fn open_again(self: &Rc<Self>, given_up: &Holds) -> Holds {
        let mut holds = self.open(given_up.id.start);
        holds.lock_wait = given_up.lock_wait;
        holds
    }
}

/// Refusals by wait-die of one who then gives back all its locks: to its client it stands in line like anybody.
#[derive(Default)]
pub(super) struct Refused {
    times: u32,
    since: Option<Instant>,
}

impl Refused {
    /// Before another attempt; 55P03 if that goes on for longer than the client wants to wait for a lock. The pause is drawn, so that
    /// those who met do not meet again.
    pub async fn wait(&mut self, lock_wait: Option<Duration>) -> Result<()> {
        let since = *self.since.get_or_insert_with(Instant::now);
        if lock_wait.is_some_and(|wait| since.elapsed() >= wait) {
            return Err(lock_timeout());
        }
        let most = (1000 << self.times.min(4)).min(PAUSE_US_MAX);
        self.times += 1;
        tokio::time::sleep(Duration::from_micros(rand::random_range(0..most))).await;
        Ok(())
    }
}

/// The wall clock, in microseconds since the epoch.
pub(super) fn now_us() -> u64 {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH);
    wall.map_or(0, |d| d.as_micros() as u64)
}

impl Holds {
    /// A lock is being asked for: it may be there from now on.
    pub fn ask(&self, group: u32) {
        let mut open = self.registry.open.borrow_mut();
        open.entry(self.id).or_default().ask(group);
    }

    /// Locks were given; 40001 if some were given in another stay, because those are lost.
    pub fn given(&self, group: u32, stay: Stay) -> Result<()> {
        let mut open = self.registry.open.borrow_mut();
        let given = open.entry(self.id).or_default().given(group, stay);
        given.inspect_err(|_| self.lost.set(true))
    }

    pub fn lose(&self) -> Error {
        self.lost.set(true);
        lost()
    }

    /// What `of` finds in what is known of its locks.
    pub fn stays<T>(&self, of: impl FnOnce(&Stays) -> T) -> T {
        let open = self.registry.open.borrow();
        match open.get(&self.id) {
            Some(stays) => of(stays),
            None => of(&Stays::default()),
        }
    }

    /// True if it may hold locks: some were asked for.
    pub fn has_any(&self) -> bool {
        self.stays(|stays| !stays.is_empty())
    }

    /// The locks that were given are somebody else's to end: of two-phase commit. What was asked for and given up here may
    /// still wait at its leader.
    pub fn forget(&self) {
        let stays = self.registry.open.borrow_mut().remove(&self.id);
        let asked: Vec<u32> = stays.iter().flat_map(Stays::without).collect();
        if !asked.is_empty() {
            let _ = self.registry.released.send((self.id, asked));
        }
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        let stays = self.registry.open.borrow_mut().remove(&self.id);
        if let Some(stays) = stays.filter(|stays| !stays.is_empty()) {
            let groups = stays.groups().collect();
            // Without a gateway the node is stopping, and the locks run out.
            let _ = self.registry.released.send((self.id, groups));
        }
    }
}

impl Gateway {
    /// Gives back locks of transactions that ended without commit.
    pub(in super::super) async fn serve_releases(
        self: Rc<Self>,
        mut released: UnboundedReceiver<Released>,
    ) {
        while let Some((txn, groups)) = released.recv().await {
            for group in groups {
                let answer = self.transact(group, Work::Release(Release { txn }));
                // If it does not arrive the locks run out.
                tokio::task::spawn_local(async move { drop(answer.await) });
            }
        }
    }

    /// Tells leaders that the owners of locks live.
    pub(in super::super) async fn keep_locks(self: Rc<Self>) {
        loop {
            tokio::time::sleep(KEEP_ALIVE).await;
            let mut by_group: BTreeMap<u32, Vec<TxnId>> = BTreeMap::new();
            for (txn, stays) in &*self.registry.open.borrow() {
                for group in stays.groups() {
                    by_group.entry(group).or_default().push(*txn);
                }
            }
            for (group, txns) in by_group {
                // Lost locks are found at commit.
                let answer = self.transact(group, Work::KeepAlive(KeepAlive { txns }));
                tokio::task::spawn_local(async move { drop(answer.await) });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_of_two_stays_do_not_go_together() {
        let (registry, _released) = Registry::new(1);
        let holds = registry.open(registry.start());
        holds.given(1, (3, 7)).unwrap();
        holds.given(1, (3, 7)).unwrap();
        holds.given(2, (3, 8)).unwrap();
        // The leader dropped what it held, and gave it a lock again.
        let error = holds.given(1, (3, 9)).unwrap_err();
        assert_eq!(error.sqlstate(), "40001");
    }

    #[test]
    fn transactions_of_a_node_that_was_restarted_have_other_names() {
        let names: Vec<TxnId> = (0..2)
            .map(|_| {
                let (registry, _released) = Registry::new(1);
                // Transactions are numbered from the time on, in µs: no node starts twice within one.
                std::thread::sleep(Duration::from_micros(10));
                registry.open(TxnId::OLDEST).id
            })
            .collect();
        assert_ne!(names[0], names[1]);
    }
}
