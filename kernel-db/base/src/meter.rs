//! The meter of the statement that runs on this thread.
//!
//! The node measures the memory that a statement holds and the processor time that it takes. The
//! layers below it only announce large allocations: `repeat('x', 60000000)` calls [`reserve`] with
//! 60 MB first. The meter then returns, fails with 53200, or waits for the role's turn at a
//! processor. Small allocations need no call, because the step budget makes one every few thousand
//! steps.
//!
//! A refusal is final: [`run`] returns it even if the statement's code has ignored the error. Code
//! whose result outlives the statement must therefore run [`unmetered`], or must pass errors on.
//!
//! A thread without a meter is never refused. The simulator has none, and neither has a partition
//! while it runs a transaction, whose steps are bounded.

use std::cell::RefCell;
use std::sync::Arc;

use crate::error::Result;

/// Smaller allocations need not be announced.
pub const ANNOUNCED_BYTES_MIN: usize = 1 << 20;

/// The resources of one statement, which may run on several threads.
pub trait Meter: Send + Sync {
    /// The calling thread starts to work for the statement.
    fn enter(&self);
    /// The calling thread stops. Fails if the statement was ever refused.
    fn leave(&self) -> Result<()>;
    /// See [`reserve`].
    fn reserve(&self, bytes: usize) -> Result<()>;
    /// See [`hand_over`].
    fn hand_over(&self, _bytes: usize) {}
    /// The bytes above which one sort, grouping or join must spill. It never changes.
    fn spill_bytes(&self) -> u64 {
        u64::MAX
    }
    /// The oid of the role that pays.
    fn account(&self) -> u32;
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Meter>>> = const { RefCell::new(None) };
}

/// Restores the earlier meter, also after a panic.
struct Outer(Option<Arc<dyn Meter>>);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// This thread's meter, for the threads that help it.
pub fn current() -> Option<Arc<dyn Meter>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Runs `work` under a meter.
pub fn run<T>(meter: Option<&Arc<dyn Meter>>, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let _outer = Outer(CURRENT.replace(meter.cloned()));
    meter.inspect(|meter| meter.enter());
    let result = work();
    meter.map_or(Ok(()), |meter| meter.leave()).and(result)
}

/// Runs `work` without refusals. What it allocates still counts.
pub fn unmetered<T>(work: impl FnOnce() -> T) -> T {
    let _outer = Outer(CURRENT.take());
    work()
}

/// Announces that the statement may allocate `bytes` more before its next call.
pub fn reserve(bytes: usize) -> Result<()> {
    CURRENT.with_borrow(|meter| meter.as_ref().map_or(Ok(()), |meter| meter.reserve(bytes)))
}

/// As [`reserve`], but free of cost below [`ANNOUNCED_BYTES_MIN`].
#[inline]
pub fn reserve_large(bytes: usize) -> Result<()> {
    if bytes < ANNOUNCED_BYTES_MIN {
        return Ok(());
    }
    reserve(bytes)
}

/// Reports that a cache or another thread now owns up to `bytes` of the statement's memory.
pub fn hand_over(bytes: usize) {
    current().inspect(|meter| meter.hand_over(bytes));
}

/// See [`Meter::spill_bytes`].
pub fn spill_bytes() -> u64 {
    CURRENT.with_borrow(|meter| meter.as_ref().map_or(u64::MAX, |meter| meter.spill_bytes()))
}
