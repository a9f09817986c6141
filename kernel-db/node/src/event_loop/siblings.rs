//! Replicas on the node's other event loops.
//!
//! A gateway submits to any replica of its node through its own [`EventLoop`]. A request for
//! another loop's group goes to that loop's mailbox, with the sender in the high bits of its id.
//! The owner returns the responses at the end of its turn.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;

use super::EventLoop;
use super::loops::Loops;
use kernel_base::error::Result;
use kernel_host::State;
use kernel_replication::partition::{Input, Request, RoleChange};

/// The bits of a request id from here on hold the index of the sending loop plus one. They are zero
/// in a loop's own requests.
const SENDER_SHIFT: u32 = 56;

type Response = (u64, Result<Bytes>);

pub struct Siblings {
    loops: Arc<Loops>,
    index: usize,
    is_alone: bool,
    /// The other loops' replicas, as they were last announced. A stale role costs a retry, because
    /// the replica itself refuses requests unless it leads.
    replicas: RefCell<BTreeMap<u32, (Arc<State>, RoleChange)>>,
    /// This turn's responses, by the loop that waits for them.
    responses: RefCell<BTreeMap<usize, Vec<Response>>>,
    /// What the jobs of other loops may ask for.
    parts: RefCell<Vec<Weak<dyn Any>>>,
}

impl Siblings {
    pub fn new(loops: Arc<Loops>, index: usize) -> Self {
        Self {
            is_alone: loops.count() == 1,
            loops,
            index,
            replicas: RefCell::default(),
            responses: RefCell::default(),
            parts: RefCell::default(),
        }
    }

    pub(super) fn role(&self, group: u32) -> Option<RoleChange> {
        self.replicas.borrow().get(&group).map(|(_, role)| *role)
    }

    pub(super) fn is_foreign(id: u64) -> bool {
        id >> SENDER_SHIFT != 0
    }

    /// Holds the response to another loop's request until `send_responses`.
    pub(super) fn respond(&self, id: u64, result: Result<Bytes>) {
        let sender = (id >> SENDER_SHIFT) as usize - 1;
        let response = (id & ((1 << SENDER_SHIFT) - 1), result);
        let mut responses = self.responses.borrow_mut();
        responses.entry(sender).or_default().push(response);
    }

    /// I12: the log writer must have the turn's writes by now. A prepare may be acknowledged before
    /// its sync, and its decision must not reach the log first from another loop.
    pub(super) fn send_responses(&self) {
        if self.responses.borrow().is_empty() {
            return;
        }
        for (sender, responses) in self.responses.take() {
            self.loops.post(sender, |event_loop: Rc<EventLoop>| {
                for (id, result) in responses {
                    event_loop.reply(id, result);
                }
            });
        }
    }
}

impl EventLoop {
    pub fn loops(&self) -> &Arc<Loops> {
        &self.siblings.loops
    }

    /// Offers a part of this loop to the jobs of other loops.
    pub fn attach<P: 'static>(&self, part: &Rc<P>) {
        let part = Rc::downgrade(part);
        self.siblings.parts.borrow_mut().push(part);
    }

    /// The attached part of type `P`.
    pub fn part<P: 'static>(&self) -> Option<Rc<P>> {
        let parts = self.siblings.parts.borrow();
        let found = parts
            .iter()
            .find_map(|part| part.upgrade()?.downcast().ok());
        debug_assert!(found.is_some(), "a job names a part that is not attached");
        found
    }

    /// Which of the node's loops this is.
    pub fn index(&self) -> usize {
        self.siblings.index
    }

    /// True if a replica of `group` on this node runs on this loop.
    pub fn owns(&self, group: u32) -> bool {
        self.loops().owner(group) == self.index()
    }

    /// True if the open leader of `group` runs on this loop.
    pub fn leads(&self, group: u32) -> bool {
        self.group(group).is_some_and(|g| g.role.get().open)
    }

    /// The state store of this node's replica of `group`, on whichever loop it runs.
    pub fn store(&self, group: u32) -> Option<Arc<State>> {
        match self.group(group) {
            Some(group) => Some(Arc::clone(&group.store)),
            None => Some(Arc::clone(&self.siblings.replicas.borrow().get(&group)?.0)),
        }
    }

    fn other_loops(&self) -> impl Iterator<Item = usize> + use<> {
        let own = self.index();
        (0..self.loops().count()).filter(move |index| *index != own)
    }

    /// Runs `job` on every other loop.
    pub fn tell_others<P: 'static>(&self, job: impl FnOnce(Rc<P>) + Clone + Send + 'static) {
        for index in self.other_loops() {
            self.loops().post(index, job.clone());
        }
    }

    /// Runs `work` on every other loop, and returns the results.
    pub async fn ask_others<P: 'static, W, F>(&self, work: W) -> Vec<F::Output>
    where
        W: FnOnce(Rc<P>) -> F + Clone + Send + 'static,
        F: Future<Output: Send> + 'static,
    {
        self.loops().ask_each(self.other_loops(), work).await
    }

    /// Sends `input` to the loop of `group`, or returns it if that is this loop.
    #[inline]
    pub(super) fn route(&self, group: u32, mut input: Input) -> Option<Input> {
        if self.siblings.is_alone {
            return Some(input);
        }
        if self.owns(group) {
            // Earlier inputs go first. A lock that another loop released before it answered its
            // client is then free for a request that this answer caused.
            self.collect_inputs();
            return Some(input);
        }
        if let Input::Request(Request { id, .. }) | Input::Resume { id } = &mut input {
            debug_assert!(!Siblings::is_foreign(*id));
            *id |= (self.index() as u64 + 1) << SENDER_SHIFT;
        }
        self.loops().send(group, input);
        None
    }

    /// Moves the inputs from other loops into the inbox.
    pub fn collect_inputs(&self) {
        if self
            .loops()
            .take_inputs(self.index(), &mut self.inbox.borrow_mut())
        {
            self.wake.notify_one();
        }
    }

    /// Tells the other loops that the replica of `group` has come, gone or changed its role.
    pub fn announce(&self, group: u32) {
        let replica = (self.group(group)).map(|g| (Arc::clone(&g.store), g.role.get()));
        self.tell_others(move |event_loop: Rc<EventLoop>| {
            let mut replicas = event_loop.siblings.replicas.borrow_mut();
            match replica {
                Some((store, role)) => {
                    event_loop.peers.set_leader(group, role.leader);
                    replicas.insert(group, (store, role));
                }
                None => drop(replicas.remove(&group)),
            }
        });
    }
}
