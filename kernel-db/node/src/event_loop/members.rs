//! Replicas that come and go while the node runs, changes of members, checkpoints for others.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use tokio::task::JoinHandle;

use super::{EventLoop, Group, Groups, Waiter};
use kernel_base::error::{Error, Result};
use kernel_host::State;
use kernel_host::disk::threads::WriteJob;
use kernel_host::monitor::metrics::Counters;
use kernel_host::tasks::spawn_local;
use kernel_replication::partition::{Input, MemberChange};
use kernel_replication::raft::member_id;
use kernel_storage::{LogWrite, StateStore};

/// A replica that was dropped and is not quite gone.
pub struct Leaving {
    /// The end of its log is written.
    pub(super) persisted: bool,
    /// Until then, and until nobody else has it: its directory tells a start in between to bring that to an end.
    held: Option<Arc<State>>,
    /// Off the event loop: RocksDB wants to flush first, and waits for a second when it cannot, as
    /// its directory has moved.
    closing: Option<JoinHandle<()>>,
}

impl EventLoop {
    /// Makes an empty replica of `group`, which its leader then fills; nothing happens if there is one, or if what is left of
    /// an earlier one still goes.
    pub fn join(&self, group: u32) -> Result<()> {
        if self.group(group).is_some()
            || self.leaving.borrow().contains_key(&group)
            || self.quarantined.borrow().contains_key(&group)
// Creating its files would block the loop.
|| self.disk_watch().is_stalled()
        {
            return Ok(());
        }
        let (replica, store) = (self.opener)(group)?;
        tracing::info!(group, "created a replica");
        let mut groups = Groups::clone(&self.groups());
        groups.insert(group, Rc::new(Group::new(replica, store)));
        *self.groups.borrow_mut() = Rc::new(groups);
        self.announce(group);
        Ok(())
    }

    /// Drops the replica of `group`, which is a member no more: log, state and all.
    pub fn leave(&self, group: u32) {
        let mut groups = Groups::clone(&self.groups());
        let Some(gone) = groups.remove(&group) else {
            return;
        };
        *self.groups.borrow_mut() = Rc::new(groups);
        self.announce(group);
        self.delete(group, &gone);
    }

    /// Deletes the state and the log of a replica that this loop no longer steps.
    pub(super) fn delete(&self, group: u32, gone: &Group) {
        tracing::info!(group, "dropped a replica");
        // The state goes first: one that is there without its log would not open.
        match gone.store.doom() {
            Ok(()) => self.end_log(group, gone),
            Err(error) => tracing::error!(
                group,
                "the dropped replica stays on disk until the next start: {error}"
            ),
        }
        let leaving = Leaving {
            persisted: false,
            held: Some(Arc::clone(&gone.store)),
            closing: None,
        };
        self.leaving.borrow_mut().insert(group, leaving);
    }

    /// Behind everything that it had written. Term and vote stay: they were promised. What is sent to this member is not for
    /// the next one.
    fn end_log(&self, group: u32, gone: &Group) {
        let replica = gone.replica.borrow();
        let mut hard_state = raft::eraftpb::HardState::default();
        (hard_state.term, hard_state.vote) = (replica.status().term, replica.vote());
        self.threads.borrow().write(vec![WriteJob {
            group,
            token: 0,
            write: LogWrite {
                group,
                entries: Vec::new(),
                hard_state: Some(hard_state),
                reset: true,
                member: Some(member_id::dropped(replica.member())),
            },
            // By the log writer, and so behind what it has.
            sync: true,
        }]);
    }

    /// What is left of replicas that were dropped: reports about them that are under way are taken before they are forgotten.
    pub(super) fn forget_left(&self) {
        self.leaving.borrow_mut().retain(|_, leaving| {
            let (closing, persisted) = (leaving.closing.as_ref(), leaving.persisted);
            let closed = closing.is_some_and(JoinHandle::is_finished);
            let last = |store: &mut Arc<State>| persisted && Arc::strong_count(store) == 1;
            if let Some(store) = leaving.held.take_if(last) {
                leaving.closing = Some(tokio::task::spawn_blocking(move || drop(store)));
            }
            !closed
        });
    }

    /// Off the event loop: it reads all of the state once.
    pub(super) fn checkpoint(&self, number: u32, group: &Group, members: Bytes) {
        Counters::add(&self.counters.checkpoints, 1);
        let (store, this) = (Arc::clone(&group.store), Weak::clone(&self.this));
        spawn_local(async move {
            let made = tokio::task::spawn_blocking(move || store.checkpoint(&members)).await;
            let made = made.unwrap_or_else(|e| {
                Err(Error::internal(format!("the checkpoint task failed: {e}")))
            });
            match &made {
                Ok(made) => {
                    tracing::info!(group = number, index = made.index, "created a checkpoint")
                }
                Err(error) => {
                    tracing::error!(group = number, "cannot create a checkpoint: {error}")
                }
            }
            if let Some(event_loop) = this.upgrade() {
                event_loop.send(number, Input::Checkpointed(made));
            }
        });
    }

    /// Every replica here holds what it ever acknowledged. One that knows its leader may still be on the way there.
    pub fn is_complete(&self) -> bool {
        if !self.quarantined.borrow().is_empty() {
            return false;
        }
        let groups = self.groups();
        groups.values().all(|group| {
            let replica = group.replica.borrow();
            let status = replica.status();
            // While a checkpoint is installed the log begins behind that already.
            replica.may_vote() && status.first_index <= status.applied + 1
        })
    }

    /// Makes one change of members on the leader here.
    pub fn change_members(
        &self,
        group: u32,
        version: u64,
        change: MemberChange,
    ) -> oneshot::Receiver<Result<()>> {
        let (sender, receiver) = oneshot::channel();
        let id = self.wait_for(Waiter::Members(sender));
        let input = Input::ChangeMembers {
            id,
            version,
            change,
        };
        self.send(group, input);
        receiver
    }
}
