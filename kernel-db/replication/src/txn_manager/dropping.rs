//! Frees the state of a large transaction outside the event loop.
//!
//! A write buffer and a read cache can each hold 100,000 small allocations. Freeing them takes about
//! 100 ms of processor time. On a busy machine, an event loop that did so would miss its heartbeats,
//! and its groups would elect other leaders. The thread has no other effect, so it does not come from
//! the [`Env`](super::Env).

/// An event loop frees this many entries itself, in a few milliseconds.
pub(super) const INLINE_ENTRIES_MAX: usize = 8192;

/// Drops `value` on a new thread, or here if no thread can be started.
pub fn drop_on_thread<T: Send + 'static>(value: T) {
    let thread = std::thread::Builder::new().name("drop".into());
    let _ = thread.spawn(move || drop(value));
}

/// True if `use_and_drop` frees the value that it is given on its own thread.
#[cfg(test)]
pub(super) fn frees_inline(use_and_drop: impl FnOnce(bytes::Bytes)) -> bool {
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{ThreadId, current};

    struct Probe(Sender<ThreadId>);

    impl AsRef<[u8]> for Probe {
        fn as_ref(&self) -> &[u8] {
            b"value"
        }
    }

    impl Drop for Probe {
        fn drop(&mut self) {
            self.0.send(current().id()).unwrap();
        }
    }

    let (sender, freed_by) = channel();
    use_and_drop(bytes::Bytes::from_owner(Probe(sender)));
    freed_by.recv().unwrap() == current().id()
}
