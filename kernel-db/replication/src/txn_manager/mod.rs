//! The gateway's half of explicit and multi-partition transactions. `txn::messages` describes what
//! it asks of the partitions.
//!
//! A transaction runs a [`Body`] over a write buffer and a read cache (`store`, `known`). When the
//! body needs a row that is not cached, `drive` fetches it and runs the body again.
//!
//! * An implicit transaction reads under locks, or a snapshot if it scans many rows. It is repeated
//!   after a conflict (`implicit`).
//! * An [`Explicit`] transaction reads snapshots, and locks what it writes.
//!   A statement of one partition runs at its leader (`shipping`).
//! * A short read takes its rows from the leaders' overlays (`short_read`).
//! * Both commit in one step in one partition, or by two-phase commit in several (`commit`).
//! * A large transaction spills its `buffer`, and commits in chunks (`large`).
//! * Lock requests wait in the leaders' queues, and `deadlock` breaks the cycles among them.
//!
//! Locks are released however a transaction ends, also when it is dropped. All time, randomness,
//! threads and messages come from an [`Env`], so a node and the simulator run the same code.

mod buffer;
mod claim;
mod commit;
mod counters;
mod deadlock;
mod drive;
mod dropping;
mod env;
mod explicit;
mod fetch;
mod fetch_ranges;
mod holds;
mod implicit;
mod in_place;
mod known;
mod large;
mod owned;
mod recovery;
mod rollback;
mod runs;
mod scan_validation;
mod schema;
mod shipping;
mod short_read;
mod slot_copy;
mod snapshot;
mod sorted_load;
mod store;
#[cfg(test)]
mod store_tests;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Instant;

pub use claim::Claim;
pub use commit::Recorded;
pub use deadlock::LockInfo;
pub use drive::{Body, Bounds, Job};
pub use dropping::drop_on_thread;
pub use env::{Env, Host, Task};
pub use explicit::{Explicit, Isolation};
pub use implicit::{Finished, Implicit, Respond, SchemaCheck};
pub use kernel_base::overtime::Overtime;
pub use owned::Owned;
pub use recovery::RecoveryTask;
pub use rollback::{Rollback, RollbackEvent, RollbackSchema, RollbackScope};
pub use shipping::{Received, declined};
pub use short_read::{Pinned, ShortRead, ShortResult};
pub use slot_copy::{Copied, SlotCopy};
pub use snapshot::{
    Far, Fresh, OpenSnapshot, Page, PageRequest, SnapshotScans, Source, has_base, rest,
};
pub use sorted_load::SortedLoad;

use futures::future::LocalBoxFuture;

use crate::txn::messages::{Answer, TxnId, Work};
use kernel_base::error::{Class, Error, Result};
use kernel_base::injected_bugs::Injection;
use kernel_base::transaction::Slot;

/// The settings of a gateway's transactions.
#[derive(Clone, Debug)]
pub struct Config {
    pub node: u64,
    /// Distinguishes the gateways of one node.
    pub event_loop: u8,
    /// Partition p is group p + 1.
    pub partitions: u32,
    /// All groups in which a transaction may take locks.
    pub groups: RangeInclusive<u32>,
    /// Steps of one run on the event loop. A longer run moves to a thread.
    pub run_limit_steps: u64,
    pub write_set_bytes_max: usize,
    pub transaction_bytes_max: u64,
    pub limits: Limits,
    pub injected: Injection,
}

/// Bounds of one statement's reads.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub rows: u64,
    pub bytes: u64,
    /// Rows that may be locked in one partition.
    pub locks: usize,
}

/// Gives the slot that has all keys of a storage id. None if they are spread.
type HomeOf = Box<dyn Fn(u32) -> Option<Slot>>;

/// Runs the transactions of one gateway.
pub struct TxnManager {
    env: Rc<dyn Env>,
    config: Config,
    /// `config.partitions`, until the cluster is repartitioned.
    partitions: Cell<u32>,
    home_of: RefCell<HomeOf>,
    registry: Rc<holds::Registry>,
    detector: deadlock::Detector,
    /// Transactions that all participants have resolved, by coordinator.
    resolved: RefCell<BTreeMap<u32, Vec<TxnId>>>,
}

impl TxnManager {
    /// Spawns the tasks that renew and release locks.
    pub fn start(env: Rc<dyn Env>, config: Config) -> Rc<Self> {
        let sender = Rc::clone(&env);
        let at_once = move |group, work| sender.send_at_once(group, work);
        let (registry, cleanups) = holds::Registry::new(
            (config.node, config.event_loop),
            env.wall_us(),
            config.injected,
            Box::new(at_once),
        );
        let manager = Rc::new(Self {
            env,
            partitions: Cell::new(config.partitions),
            home_of: RefCell::new(Box::new(|_| None)),
            config,
            registry,
            detector: deadlock::Detector::default(),
            resolved: RefCell::default(),
        });
        manager.spawn(Rc::clone(&manager).serve_cleanups(cleanups));
        manager.spawn(Rc::clone(&manager).keep_locks());
        manager
    }

    /// Routes by this number from now on. The caller must repeat or abort what began before.
    pub fn set_partitions(&self, partitions: u32) {
        self.partitions.set(partitions);
    }

    /// The lock of a table with a home exists only there. A storage id must keep its home.
    pub fn set_homes(&self, home_of: HomeOf) {
        *self.home_of.borrow_mut() = home_of;
    }

    /// Sorts tables by the group of their home. The spread ones come first.
    fn by_home(&self, tables: &[u32]) -> BTreeMap<Option<u32>, Vec<u32>> {
        let home_of = self.home_of.borrow();
        let mut sorted: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for &table in tables {
            let group = home_of(table).map(|slot| u32::from(slot) % self.partitions() + 1);
            sorted.entry(group).or_default().push(table);
        }
        sorted
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    fn partitions(&self) -> u32 {
        self.partitions.get()
    }

    /// All groups in which a transaction may wait for a lock.
    fn groups(&self) -> RangeInclusive<u32> {
        *self.config.groups.start()..=self.partitions().max(*self.config.groups.end())
    }

    /// Repeats `work` until the group's leader has done it, an error rules that out, or time is up.
    pub fn call_until(
        &self,
        group: u32,
        work: Work,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Answer>> {
        Box::pin(async move {
            loop {
                match self.env.call(group, work.clone()).await {
                    Err(error) if may_ask_again(&error, &work) && self.now() < deadline => {
                        self.env.pause(group, &error).await;
                    }
                    result => return result,
                }
            }
        })
    }
}

/// True if nothing happened, and another node or the same one a little later may do the work.
pub fn is_routing(error: &Error) -> bool {
    error.class() == Class::Retry
        && matches!(
            error.sqlstate(),
            sqlstate::NOT_LEADER
                | sqlstate::CANNOT_CONNECT_NOW
                | sqlstate::CONNECTION_FAILURE
                | sqlstate::PROTOCOL_VIOLATION
        )
}

/// True if a later attempt may succeed, and an earlier one that arrived does no harm.
fn may_ask_again(error: &Error, work: &Work) -> bool {
    is_routing(error) || (error.class() == Class::Unknown && work.may_repeat())
}

/// True for a conflict that another attempt of the transaction may not meet.
pub fn may_pass(error: &Error) -> bool {
    error.class() == Class::Retry
        && matches!(
            error.sqlstate(),
            sqlstate::SERIALIZATION_FAILURE | sqlstate::DEADLOCK_DETECTED
        )
}

pub fn lock_timeout() -> Error {
    Error::retry(
        sqlstate::LOCK_NOT_AVAILABLE,
        "canceling statement due to lock timeout",
    )
}

/// The event loop has dropped a request.
pub fn gone() -> Error {
    Error::unknown("the node is stopping")
}

fn unexpected(group: u32) -> Error {
    Error::internal(format!("group {group} sent an unexpected response"))
}
