//! The node's [meters](kernel_base::meter).
//!
//! A statement holds what its threads have allocated and not freed, and what they have announced.
//! Each reservation adds the change to the role's account, and then checks the role's quota and its
//! share of the node. A thread's announcement lasts until its next one.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::accounts::{self, Account};
use super::{heap, loop_share, memory, processors};
use crate::tasks::spawn_blocking;
use kernel_base::context::Context;
use kernel_base::error::{Error, Restart, Result, caught};
use kernel_base::meter::{self, Meter};
use kernel_base::transaction::Budget;
use kernel_replication::txn_manager::gone;
use kernel_sql::catalog::{Catalog, Role};

/// A smaller statement is never refused, so that every role can still read, cancel and delete.
const FREE_BYTES: i64 = 2 << 20;
/// An announcement that differs less from the last one is not checked again.
const UNCHECKED_BYTES_MAX: i64 = 256 << 10;
/// A sort, grouping or join spills at this fraction of its statement's share.
const SPILL_DIVISOR: i64 = 6;
const SPILL_BYTES_MIN: i64 = 256 << 10;
/// Work that needs more leaves the event loop.
const LOOP_BYTES_MAX: i64 = 16 << 20;

thread_local! {
    /// The thread's balance at its last reservation, and what it has announced then.
    static COUNTED: Cell<(i64, i64)> = const { Cell::new((0, 0)) };
}

/// The meter of a statement on threads. Its role pays until it is dropped.
struct OnThreads {
    account: Arc<Account>,
    holder: Option<Arc<Role>>,
    cancel: Arc<AtomicBool>,
    /// It serves other statements, and so takes its turns before them.
    is_slice: bool,
    held: AtomicI64,
    /// The sum of all changes of `held`, without their signs.
    turnover: AtomicI64,
    spill_bytes: OnceLock<u64>,
    refusal: OnceLock<Error>,
}

/// The meter of a statement of the connection with this context.
pub fn meter(catalog: &Catalog, context: &Context, cancel: Arc<AtomicBool>) -> Arc<dyn Meter> {
    let mut meter = OnThreads::new(context.account(), cancel);
    meter.holder = catalog.quota_holder(context.role_id).cloned();
    Arc::new(meter)
}

/// The meter of a slice in the scan pool.
pub fn slice_meter(account: u32, cancel: Arc<AtomicBool>) -> Arc<dyn Meter> {
    let mut meter = OnThreads::new(account, cancel);
    meter.is_slice = true;
    Arc::new(meter)
}

/// Runs `work` on one of the threads that the meter's role may occupy.
pub async fn on_thread<T: Send + 'static>(
    meter: Arc<dyn Meter>,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let threads = Arc::clone(&accounts::of(meter.account()).threads);
    let permit = threads.acquire_owned().await;
    let run = move || (meter::run(Some(&meter), || caught(work)), permit).0;
    spawn_blocking(run).await.map_err(|_| gone())?
}

/// Charges one run of a gateway's transaction. Its budget tells whether it has a thread. Without
/// one, it fails with `Restart::TooLong` if it `is_large`, or once it parses a long definition.
pub fn charged<T>(
    catalog: Option<&Catalog>,
    context: Option<&Context>,
    (budget, is_large): (Budget, bool),
    run: impl FnOnce(Budget) -> Result<T>,
) -> Result<T> {
    let Some((catalog, context)) = catalog.zip(context) else {
        return run(budget);
    };
    if let Some(cancel) = budget.cancel_flag() {
        let meter = meter(catalog, context, Arc::clone(cancel));
        return meter::run(Some(&meter), || caught(|| run(budget)));
    }
    if is_large {
        return Err(too_large());
    }
    let since = loop_share::times_next(context.account()).then(Instant::now);
    let result = on_loop(|| run(budget));
    if let Some(since) = since {
        loop_share::charge(context.account(), since);
    }
    result
}

impl OnThreads {
    fn new(account: u32, cancel: Arc<AtomicBool>) -> Self {
        Self {
            account: accounts::of(account),
            holder: None,
            cancel,
            is_slice: false,
            held: AtomicI64::new(0),
            turnover: AtomicI64::new(0),
            spill_bytes: OnceLock::new(),
            refusal: OnceLock::new(),
        }
    }

    fn quota(&self) -> Option<(&Role, u64)> {
        let role = self.holder.as_deref()?;
        Some((role, role.quotas.statement_memory?))
    }

    /// Counts the thread's allocations since its last call, and replaces its announcement.
    fn count(&self, announced: i64) {
        let balance = heap::balance();
        let (counted, earlier) = COUNTED.replace((balance, announced));
        memory::PROMISED.fetch_add(announced - earlier, Relaxed);
        self.account.bytes.fetch_add(announced - earlier, Relaxed);
        self.grow(balance - counted);
    }

    /// A statement also frees memory of other threads, but never holds less than nothing.
    fn grow(&self, bytes: i64) {
        let grown = |held: i64| (held + bytes).max(0);
        let (Ok(held) | Err(held)) = self
            .held
            .try_update(Relaxed, Relaxed, |held| Some(grown(held)));
        self.account.bytes.fetch_add(grown(held) - held, Relaxed);
        self.turnover.fetch_add(bytes.abs(), Relaxed);
    }

    fn check(&self, announced: i64) -> Result<()> {
        self.verdict()?;
        if self.cancel.load(Relaxed) {
            return Err(Error::cancelled());
        }
        let of_role = self.account.bytes.load(Relaxed);
        if let Some((role, limit)) = self.quota()
            && of_role > limit as i64
            && self.held.load(Relaxed) + announced > FREE_BYTES
        {
            let remedy = "send smaller or fewer statements";
            return Err(role.over_quota(
                sqlstate::OUT_OF_MEMORY,
                ("statement_memory", limit),
                remedy,
            ));
        }
        if self.turnover.load(Relaxed) + announced > FREE_BYTES {
            memory::check_share(of_role)?;
        }
        Ok(())
    }

    fn verdict(&self) -> Result<()> {
        self.refusal.get().cloned().map_or(Ok(()), Err)
    }
}

impl Meter for OnThreads {
    fn enter(&self) {
        COUNTED.set((heap::balance(), 0));
        self.account.running_threads.fetch_add(1, Relaxed);
    }

    fn leave(&self) -> Result<()> {
        self.count(0);
        self.account.running_threads.fetch_sub(1, Relaxed);
        processors::end_turn();
        self.verdict()
    }

    fn reserve(&self, bytes: usize) -> Result<()> {
        let (bytes, (counted, announced)) = (bytes.min(1 << 48) as i64, COUNTED.get());
        let change = (heap::balance() - counted).abs() + (bytes - announced).abs();
        if bytes > 0 && change <= UNCHECKED_BYTES_MAX {
            return self.verdict();
        }
        processors::await_turn(self.account.role, self.is_slice, &self.cancel);
        self.count(bytes);
        self.check(bytes).map_err(|error| {
            self.count(0);
            self.refusal.get_or_init(|| error).clone()
        })
    }

    fn hand_over(&self, bytes: usize) {
        self.count(0);
        self.grow(-(bytes as i64));
    }

    fn spill_bytes(&self) -> u64 {
        *self.spill_bytes.get_or_init(|| {
            let quota = self.quota().map_or(i64::MAX, |(_, limit)| limit as i64);
            let of_role = memory::share_of_role(self.account.bytes.load(Relaxed)).min(quota);
            let share = of_role / self.account.running_threads.load(Relaxed).max(1);
            (share / SPILL_DIVISOR).max(SPILL_BYTES_MIN) as u64
        })
    }

    fn account(&self) -> u32 {
        self.account.role
    }
}

impl Drop for OnThreads {
    fn drop(&mut self) {
        self.account.bytes.fetch_sub(*self.held.get_mut(), Relaxed);
    }
}

fn too_large() -> Error {
    Error::restart(
        Restart::TooLong,
        "the statement is too large for the event loop",
    )
}

/// The meter of a gateway's work on its event loop.
struct OnLoop {
    first_balance: i64,
    is_exceeded: AtomicBool,
}

/// Runs `plan` here. `Restart::TooLong` if it turns out to be large, as on a view with a long
/// definition.
pub fn on_loop<T>(plan: impl FnOnce() -> Result<T>) -> Result<T> {
    let meter: Arc<dyn Meter> = Arc::new(OnLoop {
        first_balance: heap::balance(),
        is_exceeded: AtomicBool::new(false),
    });
    meter::run(Some(&meter), plan)
}

/// The result of `make`, and the bytes that this has left allocated.
pub fn weighed<T>(make: impl FnOnce() -> T) -> (T, usize) {
    let before = heap::balance();
    let made = make();
    (made, (heap::balance() - before).max(0) as usize)
}

impl Meter for OnLoop {
    fn enter(&self) {}

    fn leave(&self) -> Result<()> {
        if self.is_exceeded.load(Relaxed) {
            return Err(too_large());
        }
        Ok(())
    }

    fn reserve(&self, bytes: usize) -> Result<()> {
        let needed = heap::balance() - self.first_balance + bytes as i64;
        self.is_exceeded.fetch_or(needed > LOOP_BYTES_MAX, Relaxed);
        self.leave()
    }

    fn account(&self) -> u32 {
        0
    }
}
