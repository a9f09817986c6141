//! The open requests of the event loop, by request id.
//!
//! Ids are sequential and most requests end soon, so a request takes the slot `id % SLOTS`. One
//! that is still open when its slot is needed again moves to a map.

use std::collections::HashMap;
use std::rc::Rc;

use bytes::Bytes;
use futures::channel::oneshot;

use super::streams::Stream;
use super::{EventLoop, Siblings};
use kernel_base::error::{Error, Result};
use kernel_host::monitor::metrics::Counters;
use kernel_replication::partition::{Input, Request};

const SLOTS: usize = 4096;

/// Receives the replies to many requests, without a channel for each.
pub trait ReplySink {
    /// Called during the event loop's turn, with the tag that the request was submitted with.
    fn deliver(self: Rc<Self>, tag: u64, reply: Result<Bytes>);
}

pub(super) enum Waiter {
    Reply(oneshot::Sender<Result<Bytes>>),
    Sink(Rc<dyn ReplySink>, u64),
    Ts(oneshot::Sender<Result<u64>>),
    Ready(oneshot::Sender<Result<()>>),
    Members(oneshot::Sender<Result<()>>),
}

pub(super) struct Waiters<T = Waiter> {
    slots: Vec<Option<(u64, T)>>,
    displaced: HashMap<u64, T>,
    len: usize,
}

impl<T> Default for Waiters<T> {
    fn default() -> Self {
        Self {
            slots: std::iter::repeat_with(|| None).take(SLOTS).collect(),
            displaced: HashMap::new(),
            len: 0,
        }
    }
}

impl<T> Waiters<T> {
    pub fn len(&self) -> usize {
        self.len
    }

    /// `id` must not be in use.
    pub fn insert(&mut self, id: u64, waiter: T) {
        self.len += 1;
        if let Some((id, waiter)) = self.slots[id as usize % SLOTS].replace((id, waiter)) {
            self.displaced.insert(id, waiter);
        }
    }

    pub fn remove(&mut self, id: &u64) -> Option<T> {
        let slot = &mut self.slots[*id as usize % SLOTS];
        let waiter = match slot.take_if(|(own, _)| own == id) {
            Some((_, waiter)) => waiter,
            None if self.displaced.is_empty() => return None,
            None => self.displaced.remove(id)?,
        };
        self.len -= 1;
        Some(waiter)
    }
}

impl EventLoop {
    /// Submits the request that `request` builds from its id and the highest timestamp seen here.
    /// The reply goes to `sink`.
    #[inline(always)]
    pub fn submit_to(
        &self,
        sink: Rc<dyn ReplySink>,
        tag: u64,
        group: u32,
        request: impl FnOnce(u64, u64) -> Request,
    ) {
        let id = self.wait_for(Waiter::Sink(sink, tag));
        Counters::add(&self.counters.requests, 1);
        self.send(group, Input::Request(request(id, self.clock.seen())));
    }

    /// As `submit_to`, for a request with many replies.
    pub fn submit_stream(
        &self,
        stream: Stream,
        group: u32,
        request: impl FnOnce(u64, u64) -> Request,
    ) {
        let id = self.next_id.replace(self.next_id.get() + 1);
        self.streams.insert(id, stream);
        Counters::add(&self.counters.requests, 1);
        self.send(group, Input::Request(request(id, self.clock.seen())));
    }

    /// Answers what was sent to a group that has no replica here.
    pub(super) fn refuse(&self, input: Input) {
        let id = match input {
            Input::Request(request) => request.id,
            Input::SnapshotTs { id, .. }
            | Input::SnapshotAt { id, .. }
            | Input::ChangeMembers { id, .. } => id,
            _ => return,
        };
        let error = Error::retry(
            sqlstate::NOT_LEADER,
            "not leader: no replica of this partition is here",
        );
        if Siblings::is_foreign(id) {
            return self.siblings.respond(id, Err(error));
        }
        let waiter = self.waiting.borrow_mut().remove(&id);
        match waiter {
            Some(Waiter::Reply(sender)) => drop(sender.send(Err(error))),
            Some(Waiter::Sink(sink, tag)) => sink.deliver(tag, Err(error)),
            Some(Waiter::Ts(sender)) => drop(sender.send(Err(error))),
            Some(Waiter::Members(sender)) => drop(sender.send(Err(error))),
            Some(Waiter::Ready(sender)) => {
                self.snapshots.set(self.snapshots.get() - 1);
                drop(sender.send(Err(error)));
            }
            None => self.streams.deliver(id, Err(error)),
        }
    }

    pub(super) fn wait_for(&self, waiter: Waiter) -> u64 {
        let id = self.next_id.get();
        self.next_id.set(id + 1);
        self.waiting.borrow_mut().insert(id, waiter);
        id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_request_survives_the_reuse_of_its_slot() {
        let mut waiters = Waiters::default();
        waiters.insert(0, 0);
        for id in 1..3 * SLOTS as u64 {
            waiters.insert(id, id);
            assert_eq!(waiters.len(), 2);
            assert_eq!(waiters.remove(&id), Some(id));
            assert_eq!(waiters.remove(&id), None);
        }
        assert_eq!(waiters.remove(&0), Some(0));
        assert_eq!(waiters.len(), 0);
    }
}
