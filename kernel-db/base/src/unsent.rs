//! Memory of results that wait for their clients: one bound for all clients of a node.
//!
//! A result takes its share when it is made, before its transaction is committed: whoever finds no room is told *busy* (53200), and
//! nothing was done. The share is given back when the client has the result, or is gone. What holds: those that are counted take `max`
//! bytes and a quarter more, or a quarter and one result, however large it is: who is alone may have any. Beyond that are those
//! of transactions that may be committed already (`arrived`), and what a result grows by when it is written out for its client (`count`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::error::{Error, Result};

/// Smaller results are not counted: most are, and would pay for it.
const COUNTED_BYTES_MIN: usize = 4 << 10;
/// The quarter beyond the bound is for smaller results, which pass while somebody else's large ones have all the room.
const LARGE_BYTES_MIN: usize = 64 << 10;

/// See the module's description.
#[derive(Debug)]
pub struct Unsent {
    max: usize,
    used: AtomicUsize,
}

impl Unsent {
    pub fn new(max: usize) -> Arc<Self> {
        let used = AtomicUsize::new(0);
        Arc::new(Self { max, used })
    }

    /// Bytes of results that no client has yet.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// True if a result of so many bytes is counted.
    pub fn counts(bytes: usize) -> bool {
        bytes >= COUNTED_BYTES_MIN
    }

    /// Takes memory for a result; nothing for a small one. 53200 if there is no room.
    pub fn take(self: &Arc<Self>, bytes: usize) -> Result<Option<Taken>> {
        let taken = self.count(bytes);
        // With this one, and whatever other threads have taken meanwhile.
        match taken.is_none() || self.has_room(self.used(), bytes) {
            true => Ok(taken),
            false => Err(self.busy(bytes)),
        }
    }

    /// As `take`, for what must not be refused any more.
    pub fn count(self: &Arc<Self>, bytes: usize) -> Option<Taken> {
        Self::counts(bytes).then(|| {
            self.used.fetch_add(bytes, Ordering::Relaxed);
            let unsent = Arc::clone(self);
            Taken { unsent, bytes }
        })
    }

    /// The reply of a transaction that is not committed, or an error with the results before it, which go if there is no room.
    pub fn admit(self: &Arc<Self>, reply: Result<Bytes>) -> Result<Bytes> {
        match reply {
            Ok(reply) => Ok(keep(self.take(reply.len())?, reply)),
            Err(error) => Err(self.told(error)),
        }
    }

    /// The reply of a transaction that may be committed.
    pub fn arrived(self: &Arc<Self>, reply: Bytes) -> Bytes {
        keep(self.count(reply.len()), reply)
    }

    /// An error; without the results before it if there is no room for them.
    pub fn told(self: &Arc<Self>, error: Error) -> Error {
        let Some(before) = error.before().cloned() else {
            return error;
        };
        let taken = self.take(before.len());
        error.after(taken.map_or_else(|_| Bytes::new(), |taken| keep(taken, before)))
    }

    /// `used`: with these `bytes`.
    fn has_room(&self, used: usize, bytes: usize) -> bool {
        let quarter = self.max / 4;
        let most = match bytes < LARGE_BYTES_MIN {
            true => self.max + quarter,
            false => self.max,
        };
        used <= most || used.saturating_sub(bytes) <= quarter
    }

    fn busy(&self, bytes: usize) -> Error {
        let max = self.max;
        let message = format!(
            "busy: no memory for a result of {bytes} bytes beside those that clients have not read; the bound is {max} bytes per node"
        );
        Error::retry(sqlstate::OUT_OF_MEMORY, message)
            .hint("read results before asking for more, try again later, or raise unsent_bytes_max")
    }
}

/// Memory of one result; given back with it.
pub struct Taken {
    unsent: Arc<Unsent>,
    bytes: usize,
}

impl Taken {
    /// `reply`, whose last copy gives this back.
    pub fn with(self, reply: Bytes) -> Bytes {
        Bytes::from_owner(Counted {
            reply,
            _taken: self,
        })
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.unsent.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

struct Counted {
    reply: Bytes,
    _taken: Taken,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.reply
    }
}

fn keep(taken: Option<Taken>, reply: Bytes) -> Bytes {
    match taken {
        Some(taken) => taken.with(reply),
        None => reply,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: usize = 1 << 20;

    fn reply(bytes: usize) -> Result<Bytes> {
        Ok(vec![b'x'; bytes].into())
    }

    #[test]
    fn large_results_end_at_the_bound_and_small_ones_a_quarter_later() {
        let unsent = Unsent::new(MAX);
        let half = unsent.admit(reply(MAX / 2)).unwrap();
        let copy = half.slice(1..2);
        let _other = unsent.admit(reply(MAX / 2)).unwrap();
        let refused = unsent.admit(reply(LARGE_BYTES_MIN)).unwrap_err();
        assert_eq!(refused.sqlstate(), "53200");
        assert_eq!(unsent.used(), MAX, "nothing is kept of what was refused");
        let small: Vec<Bytes> = (0..100)
            .map_while(|_| unsent.admit(reply(LARGE_BYTES_MIN / 2)).ok())
            .collect();
        assert_eq!(small.len(), 8);
        assert!(unsent.admit(reply(COUNTED_BYTES_MIN - 1)).is_ok());
        drop((half, small));
        assert_eq!(unsent.used(), MAX, "a part of it is in use");
        drop(copy);
        assert_eq!(unsent.used(), MAX / 2);
    }

    #[test]
    fn who_is_alone_may_have_any_result() {
        let unsent = Unsent::new(MAX);
        let _little = unsent.admit(reply(MAX / 4)).unwrap();
        let all = unsent.admit(reply(10 * MAX)).unwrap();
        assert!(unsent.admit(reply(MAX)).is_err());
        assert_eq!(all.len(), 10 * MAX);
        // What is committed is told, whatever it takes.
        assert_eq!(unsent.arrived(reply(MAX).unwrap()).len(), MAX);
    }

    #[test]
    fn an_error_passes_without_the_results_before_it() {
        let unsent = Unsent::new(MAX);
        let error = || Error::new("22012", "division by zero").after(reply(MAX).unwrap());
        let first = unsent.told(error());
        let second = unsent.told(error());
        assert_eq!(first.before().map(Bytes::len), Some(MAX));
        assert_eq!(second.before().map(Bytes::len), Some(0));
        drop(first);
        assert_eq!(unsent.used(), 0);
    }
}
