//! What a transaction sees of its partition, and what the partition sees of a transaction.

mod look_ahead;
mod split_row;
mod store;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::context::{CONFINED, Context};
use crate::error::{Error, Restart, Result};
use crate::lock_timeout::LockTimeout;
use crate::overtime::Overtime;
pub use look_ahead::LookAhead;
pub use split_row::SplitRow;
pub use store::{
    Dropped, NewKey, Property, Purpose, RowLock, RowWrite, Scan, SlotKey, Store, StoreKind,
    StoreMode,
};
pub(crate) use store::{no_branches, read_only};

/// Number of slots that partition keys are spread over; partitions own slots.
pub const SLOTS: u16 = 1024;

/// A partition key's slot: integers take `value mod 1024`, other types are hashed.
pub type Slot = u16;

/// The longest lease in microseconds.
pub const LEASE_US_MAX: u64 = 10_000_000;
/// The length of a claim in microseconds.
pub const CLAIM_US: u64 = 1_000_000;

/// The steps of a short run, which may read several partitions on an event loop.
pub const SHORT_STEPS_MAX: u64 = 2048;

/// Steps between two looks at the cancel flag.
const CANCEL_STEPS: u64 = 4096;
/// The seconds that a statement can earn with its steps: one for every [`CANCEL_STEPS`].
const EARNED_S_MAX: u16 = 3600;

/// Counted steps of a transaction, so that a body that takes long cannot depose the leader: every row visited or written
/// and every procedure statement is a step.
#[derive(Clone, Debug)]
pub struct Budget {
    left: u64,
    limit: u64,
    /// Steps given out so far: those in `left` are not used yet.
    given: u64,
    /// Off the event loop: as many steps as it takes, until this is set.
    cancel: Option<Arc<AtomicBool>>,
    /// Bytes of one statement's result, or of what a function returns.
    result_bytes_max: u64,
    /// Present on the thread of a statement that may wait for locks.
    lock_timeout: Option<LockTimeout>,
    has_set_lock_timeout: bool,
    overtime: Overtime,
    /// The seconds that the steps may still earn.
    earnable_s: u16,
    is_earning: bool,
}

/// Unless it is configured.
const RESULT_BYTES_MAX: u64 = 256 << 20;

impl Budget {
    pub fn new(limit: u64) -> Self {
        Self {
            left: limit,
            limit,
            given: limit,
            cancel: None,
            result_bytes_max: RESULT_BYTES_MAX,
            lock_timeout: None,
            has_set_lock_timeout: false,
            overtime: Overtime::default(),
            earnable_s: EARNED_S_MAX,
            is_earning: false,
        }
    }

    /// No bound but a cancel.
    pub fn until(cancel: Arc<AtomicBool>) -> Self {
        Self {
            left: 0,
            limit: u64::MAX,
            given: 0,
            cancel: Some(cancel),
            result_bytes_max: RESULT_BYTES_MAX,
            lock_timeout: None,
            has_set_lock_timeout: false,
            overtime: Overtime::default(),
            earnable_s: EARNED_S_MAX,
            is_earning: false,
        }
    }

    /// With another bound of results.
    pub fn with_results(self, result_bytes_max: u64) -> Self {
        Self {
            result_bytes_max,
            ..self
        }
    }

    #[must_use]
    pub fn with_lock_timeout(mut self, timeout: LockTimeout) -> Self {
        self.lock_timeout = Some(timeout);
        self
    }

    #[must_use]
    pub fn with_overtime(self, overtime: Overtime) -> Self {
        Self { overtime, ..self }
    }

    /// From now on each step postpones the node's statement timeout. This is for work whose size
    /// the client cannot choose.
    pub fn earn_time(&mut self) {
        self.is_earning = true;
    }

    /// Bounds each further wait for a lock, until [`Self::restore_lock_timeout`].
    pub fn limit_lock_waits(&self, limit: Duration) {
        if let Some(timeout) = &self.lock_timeout {
            timeout.set(limit);
        }
    }

    /// Applies the `lock_timeout` of `context` to the statement's further waits. Only a thread at
    /// the gateway can do that, so a transaction that `takes_locks` leaves the event loop. A
    /// partition sends one there only if it meets a lock.
    pub fn follow_lock_timeout(
        &mut self,
        context: Option<&Context>,
        takes_locks: bool,
    ) -> Result<()> {
        if takes_locks {
            self.leave_event_loop()?;
        }
        self.has_set_lock_timeout = true;
        self.restore_lock_timeout(context);
        Ok(())
    }

    /// True if the run has set a `lock_timeout` of its own.
    pub fn has_set_lock_timeout(&self) -> bool {
        self.has_set_lock_timeout
    }

    /// As [`Self::follow_lock_timeout`], where earlier settings return.
    pub fn restore_lock_timeout(&self, context: Option<&Context>) {
        if let Some(timeout) = &self.lock_timeout {
            let setting = context.and_then(|context| context.setting("lock_timeout"));
            let ms = setting.and_then(|ms| ms.parse().ok()).unwrap_or(0);
            timeout.set(Duration::from_millis(ms));
        }
    }

    /// Leaves at most `steps` to work on an event loop.
    pub fn shorten(&mut self, steps: u64) {
        if self.cancel.is_none() {
            let taken = self.left.saturating_sub(steps);
            self.left -= taken;
            self.given -= taken;
        }
    }

    /// Steps used so far.
    pub fn used(&self) -> u64 {
        self.given - self.left
    }

    /// Bytes that a result, or what a part of a query keeps in memory, may have.
    pub fn result_bytes_max(&self) -> u64 {
        self.result_bytes_max
    }

    /// Bytes that a part of a query keeps in memory before it spills to disk.
    pub fn spill_bytes(&self) -> u64 {
        self.result_bytes_max.min(crate::meter::spill_bytes())
    }

    /// None on an event loop.
    pub fn cancel_flag(&self) -> Option<&Arc<AtomicBool>> {
        self.cancel.as_ref()
    }

    /// 54000 if a result has more than `bytes` in all.
    #[inline]
    pub fn check_result(&self, bytes: u64) -> Result<()> {
        if bytes <= self.result_bytes_max {
            return Ok(());
        }
        let bytes = self.result_bytes_max;
        Err(
            Error::limit_exceeded(format!("a result of more than {bytes} bytes")).hint(
                "narrow the WHERE clause, or raise result_bytes_max in the node's configuration",
            ),
        )
    }

    /// Uses `n` steps; `Restart::TooLong` when none are left, 57014 when cancelled.
    #[inline]
    pub fn step(&mut self, n: u64) -> Result<()> {
        if self.left < n {
            return self.refill(n);
        }
        self.left -= n;
        Ok(())
    }

    /// The cancel flag of work that has a thread of its own, and so may block. Work on an event
    /// loop gets `Restart::TooLong`, which makes the gateway run it again on a thread.
    pub fn leave_event_loop(&mut self) -> Result<&AtomicBool> {
        if self.cancel.is_none() {
            self.refill(u64::MAX)?;
        }
        let cancel = self.cancel.as_deref();
        cancel.ok_or_else(|| Error::internal("a budget without a cancel flag was refilled"))
    }

    #[cold]
    fn refill(&mut self, n: u64) -> Result<()> {
        match &self.cancel {
            Some(cancel) if cancel.load(Ordering::Relaxed) => Err(Error::cancelled()),
            Some(_) => {
                crate::meter::reserve(0)?;
                if self.is_earning && self.earnable_s > 0 {
                    self.earnable_s -= 1;
                    self.overtime.earn(Duration::from_secs(1));
                }
                let next = n.max(CANCEL_STEPS);
                self.given += next - self.left;
                self.left = next - n;
                Ok(())
            }
            None => {
                // Work that is paid for afterwards is done by now: others have their turn next.
                self.left = 0;
                let message = format!(
                    "more than {} steps on the partition's event loop",
                    self.limit
                );
                Err(Error::restart(Restart::TooLong, message).hint(
                    "split the work into smaller transactions, or raise run_limit_steps in the node's configuration",
                ))
            }
        }
    }
}

/// What a transaction may know of its surroundings; with it and the store it must be deterministic.
#[derive(Clone, Debug)]
pub struct TxnEnv {
    /// now() in microseconds since the epoch.
    pub wall_us: i64,
    pub random: crate::random::Random,
    /// This partition's number from 0 and how many there are (for sequences).
    pub partition: u32,
    pub partitions: u32,
    pub budget: Budget,
    /// None where nobody can wait: in explicit transactions, and in snapshot reads.
    pub wait: Option<Wait>,
    /// None in explicit transactions and snapshot reads. Only a partition's leader answers.
    pub lease: Option<Lease>,
    pub clock: crate::clock::Clock,
    /// None for work that no connection has requested.
    pub context: Option<Arc<Context>>,
}

/// The user of work that no connection has requested.
pub const DEFAULT_USER: &str = "dbos";

impl TxnEnv {
    /// The name that `session_user` returns.
    pub fn user(&self) -> &str {
        self.context.as_ref().map_or(DEFAULT_USER, |c| &c.user)
    }

    /// 42501 for a connection that must stay within its database. `what` completes "cannot ...".
    pub fn require_unconfined(&self, what: &str) -> Result<()> {
        let context = self.context.as_ref();
        if context.is_none_or(|context| context.setting(CONFINED).is_none()) {
            return Ok(());
        }
        let message = format!("a confined connection cannot {what}");
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    }
}

/// Read leases (see `leases.rs`): a transaction asks, is undone, and runs again with the answer.
#[derive(Clone, Debug, Default)]
pub struct Lease {
    pub asked: Option<LeaseAsk>,
    /// Number of the lease.
    pub answer: Option<i64>,
    pub lists: Option<Box<LeaseLists>>,
}

/// The numbers of leases that a transaction names, or is told.
#[derive(Clone, Debug, Default)]
pub struct LeaseLists {
    /// For [`LeaseAsk::Renewal`].
    pub named: Vec<i64>,
    /// Its answer.
    pub renewed: Vec<i64>,
    /// A holder, and those of its leases that this transaction passes.
    pub kept: (i64, Vec<i64>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAsk {
    /// `holder` wants to keep what the transaction has read for `length_us`.
    Reads { holder: i64, length_us: u64 },
    /// As `Reads`, with the whole range of each scan.
    Ranges { holder: i64, length_us: u64 },
    /// `holder` extends the named leases. The length 0 gives them back.
    Renewal { holder: i64, length_us: u64 },
    /// `holder` wants to keep readers out of the ranges that its lease has in a table. With
    /// `is_local`, a claim in a branch lets readers elsewhere take their snapshots.
    Claim {
        holder: i64,
        lease: i64,
        table: u32,
        is_local: bool,
    },
    /// `holder` gives a lease back, and asks for one that is wanted back, until it has waited for `until_us`.
    Recalls {
        holder: i64,
        returned: i64,
        until_us: u64,
    },
}

/// Waiting for a change of what a transaction has read: it is undone, parked outside of the executor, and run again from
/// the start when one of these rows, or a row that it found absent, is written.
#[derive(Clone, Debug, Default)]
pub struct Wait {
    /// How long the request has waited so far, in microseconds.
    pub waited_us: u64,
    /// Set by a transaction that wants to wait until it has waited so long.
    pub until_us: Option<u64>,
    /// Set by a transaction that waits in a line.
    pub line: Option<Line>,
}

/// A line of interchangeable waiters. A change wakes only the first, and the next one runs when the
/// first has stopped waiting.
#[derive(Clone, Debug)]
pub struct Line {
    pub name: Bytes,
    /// The first waiter also runs again when it has waited this long in all.
    pub wake_us: u64,
}

impl Wait {
    /// For a request that has waited `waited_us` microseconds so far.
    pub fn after(waited_us: u64) -> Self {
        Self {
            waited_us,
            ..Self::default()
        }
    }

    /// Waits until `until_us` microseconds are over: an error that ends the run, whatever the transaction makes of it. False
    /// once they are.
    pub fn until(&mut self, until_us: u64) -> Result<bool> {
        if self.waited_us >= until_us {
            return Ok(false);
        }
        self.until_us = Some(until_us);
        Err(Error::restart(
            Restart::Waits,
            "the transaction waits for a change of what it has read",
        ))
    }
}

/// A unit of work that runs whole or not at all on one partition. On `Err` the partition undoes every write.
pub trait Transaction: Send + Sync {
    /// Runs to the end and returns the encoded reply, which is kept for its session and sent once the writes are committed.
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes>;
    /// True if `run` never writes.
    fn read_only(&self) -> bool {
        false
    }
    /// What is stored with the response if the request has an id (I11).
    fn fingerprint(&self) -> Option<crate::fingerprint::Fingerprint> {
        None
    }
    /// True if a client waits for the reply, and not the node itself.
    fn is_for_client(&self) -> bool {
        false
    }
    /// True if it probably waits for a change: what it reads is noted in its first run already, which saves one.
    fn may_wait(&self) -> bool {
        false
    }
    /// The [`Context::account`] of its client.
    fn account(&self) -> Option<u32> {
        None
    }
    /// The [`Context::pid`] of its client, or 0.
    fn pid(&self) -> i32 {
        0
    }
    /// Short text for dbos.statements and traces.
    fn label(&self) -> &str {
        ""
    }
}
