//! Memory that the connections of a node have together: one budget for their requests, one for what they keep.
//!
//! A message takes its share when its length is known, before its bytes are waited for, and gives it back when it is answered.
//! What holds: all messages together take `max` bytes, and each connection may take [`FREE_BYTES`] beyond that, so that a node without
//! room can still be looked at and administered. Whoever finds no room is told *busy*, and what he sends is read and thrown away.
//!
//! Prepared statements take theirs for as long as they are kept. So do portals that outlive their message (their parameters, and the
//! rest of a result that a client fetches in parts), and explicit transactions for what they have
//! written and must remember.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kernel_base::error::{Error, Result};

/// Of each connection, whatever the others take: statements of people and of tools.
const FREE_BYTES: usize = 64 << 10;

/// See the module's description. Shared with whoever shows it.
#[derive(Debug)]
pub struct Budget {
    max: usize,
    used: AtomicUsize,
    /// Fails if the node as a whole has no room for so many more bytes.
    check_node: fn(usize) -> Result<()>,
}

impl Budget {
    pub fn new(max: usize) -> Arc<Self> {
        Self::within(max, |_| Ok(()))
    }

    /// A part of the node's memory.
    pub fn within(max: usize, check_node: fn(usize) -> Result<()>) -> Arc<Self> {
        let used = AtomicUsize::new(0);
        Arc::new(Self {
            max,
            used,
            check_node,
        })
    }

    /// Bytes of requests that arrive or are not answered.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

/// What one connection has taken; given back with it.
pub struct Share {
    budget: Arc<Budget>,
    used: Cell<usize>,
}

impl Share {
    pub fn of(budget: &Arc<Budget>) -> Self {
        let used = Cell::new(0);
        let budget = Arc::clone(budget);
        Self { budget, used }
    }

    pub fn has_room(&self, bytes: usize) -> bool {
        let own = self.used.get() + bytes;
        own <= FREE_BYTES
            || self.budget.used() + bytes <= self.budget.max
                && (self.budget.check_node)(bytes).is_ok()
    }

    /// For a message of `bytes` that finds no room.
    pub fn busy(&self, bytes: usize) -> Error {
        if let Err(error) = (self.budget.check_node)(bytes) {
            return error;
        }
        let max = self.budget.max;
        let message = format!(
            "busy: no memory for a message of {bytes} bytes; requests in progress may use {max} bytes per node"
        );
        Error::retry(sqlstate::OUT_OF_MEMORY, message)
            .hint("try again later, or raise request_bytes_max")
    }

    /// Another share of the same budget, with 64 KiB of its own.
    pub fn another(&self) -> Rc<Self> {
        Rc::new(Self::of(&self.budget))
    }

    /// Takes `bytes` for something that is kept. 53200 if there is no room now, 54000 if there never is.
    pub fn hold(self: &Rc<Self>, bytes: usize) -> Result<Held> {
        let share = Rc::clone(self);
        let mut held = Held { share, bytes: 0 };
        held.resize(bytes)?;
        Ok(held)
    }

    fn full(&self, bytes: usize) -> Error {
        let max = self.budget.max;
        let what = "prepared statements, transaction blocks and results that are fetched in parts";
        if bytes > max {
            let message = format!("one client needs {bytes} bytes; the limit is {max} for {what}");
            return Error::limit_exceeded(message)
                .hint("write or fetch less at once, or raise kept_bytes_max");
        }
        if let Err(error) = (self.budget.check_node)(bytes) {
            return error;
        }
        let message =
            format!("busy: no memory for another {bytes} bytes; the limit is {max} for {what}");
        Error::retry(sqlstate::OUT_OF_MEMORY, message).hint(
            "end transactions, close portals and DEALLOCATE statements that are not needed, or raise kept_bytes_max",
        )
    }

    pub fn take(&self, bytes: usize) {
        self.used.set(self.used.get() + bytes);
        self.budget.used.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn give_back(&self, bytes: usize) {
        self.used.set(self.used.get() - bytes);
        self.budget.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Memory taken by `Share::hold`; given back with it.
pub struct Held {
    share: Rc<Share>,
    bytes: usize,
}

impl Held {
    /// Takes more, or gives some back. On an error it is as before.
    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        match bytes.checked_sub(self.bytes) {
            Some(more) if more > 0 && !self.share.has_room(more) => {
                return Err(self.share.full(bytes));
            }
            Some(more) => self.share.take(more),
            None => self.share.give_back(self.bytes - bytes),
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.share.give_back(self.bytes);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.give_back(self.used.get());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_kept_has_a_bound_and_each_connection_a_little_beyond_it() {
        let budget = Budget::new(FREE_BYTES);
        let [greedy, modest] = [(); 2].map(|()| Rc::new(Share::of(&budget)));
        let held = greedy.hold(FREE_BYTES).unwrap();
        let refused = greedy.hold(1).err().unwrap();
        assert_eq!(refused.sqlstate(), "53200");
        let _little = modest.hold(FREE_BYTES).unwrap();
        assert!(modest.hold(1).is_err());
        drop(held);
        assert!(greedy.hold(1).is_ok());
        assert_eq!(budget.used(), FREE_BYTES);
    }
}
