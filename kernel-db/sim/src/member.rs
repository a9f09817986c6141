//! One simulated node: its stores, its replica, and the I/O layer's work around it.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::log::{self, Log};
use kernel_base::error::{Error, Result};
use kernel_replication::partition::apply::{self, AppliedReport, ApplyJob};
use kernel_replication::partition::apply_queue::{ApplyQueue, Step};
use kernel_replication::partition::{
    Durability, Input, LastLeader, Now, Output, Replica, ReplicaConfig,
};
use kernel_storage::memory::MemState;
use kernel_storage::{Checkpoint, LogStore, LogWrite, StateStore};

/// A write that was asked for and is not done.
pub struct WaitingWrite {
    pub token: u64,
    pub write: LogWrite,
    pub sync: bool,
}

pub struct Member {
    config: ReplicaConfig,
    store: Arc<MemState>,
    log: Arc<Log>,
    replica: Option<Replica<MemState>>,
    pub writes: VecDeque<WaitingWrite>,
    /// The jobs of the apply thread.
    pub applies: VecDeque<ApplyJob>,
    /// The entries that wait for the event loop.
    pub unapplied: ApplyQueue,
}

impl Member {
    pub fn new(config: ReplicaConfig) -> Result<Self> {
        Self::on(config, log::new_log(false, Default::default())?)
    }

    /// With a log that it shares with other groups.
    pub fn on(config: ReplicaConfig, log: Arc<Log>) -> Result<Self> {
        let mut member = Self {
            unapplied: ApplyQueue::new(config.injected),
            config,
            store: Arc::new(MemState::new()),
            log,
            replica: None,
            writes: VecDeque::new(),
            applies: VecDeque::new(),
        };
        member.start()?;
        Ok(member)
    }

    pub fn start(&mut self) -> Result<()> {
        let replica = Replica::new(self.config.clone(), self.store.clone(), self.log.clone())?;
        self.replica = Some(replica);
        Ok(())
    }

    pub fn replica(&self) -> Option<&Replica<MemState>> {
        self.replica.as_ref()
    }

    /// Requests that wait for a change here, with the rows that they have read.
    #[cfg(feature = "injected-bugs")]
    pub fn parked(&mut self) -> Vec<kernel_replication::partition::waits::Parked> {
        self.replica.as_mut().map_or_else(Vec::new, Replica::parked)
    }

    /// Takes the replica out, for calls in place. It must be put back before the next input.
    pub fn lend(&mut self) -> Option<Replica<MemState>> {
        self.replica.take()
    }

    pub fn put_back(&mut self, replica: Replica<MemState>) {
        self.replica = Some(replica);
    }

    pub fn is_up(&self) -> bool {
        self.replica.is_some()
    }

    pub fn store(&self) -> &MemState {
        &self.store
    }

    /// The state store, for a reader that outlives the call.
    pub fn shared_state(&self) -> Arc<MemState> {
        Arc::clone(&self.store)
    }

    pub fn state(&self) -> &MemState {
        &self.store
    }

    /// Gives an input; writes, applies and truncations are queued or done here, other outputs are returned.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) -> Result<()> {
        match &mut self.replica {
            Some(replica) => replica.step(now, input, out),
            None => Ok(()),
        }
    }

    /// The oldest write reaches the log.
    pub fn do_write(&mut self) -> Result<Option<u64>> {
        let Some(WaitingWrite { token, write, sync }) = self.writes.pop_front() else {
            return Ok(None);
        };
        self.log.append(vec![write], sync)?;
        Ok(Some(token))
    }

    /// The oldest apply job reaches the state.
    pub fn do_apply(&mut self) -> Result<Option<AppliedReport>> {
        let Some(job) = self.applies.pop_front() else {
            return Ok(None);
        };
        let report = apply::run(&*self.store, job)?;
        self.unapplied.reported(report);
        Ok(Some(report))
    }

    /// The event loop takes a step of apply, if it may.
    pub fn apply_in_gap(&mut self) -> Result<Step> {
        if !self.unapplied.can_step(0) {
            return Ok(Step::default());
        }
        self.unapplied.step(&*self.store)
    }

    pub fn truncate(&mut self, index: u64) -> Result<()> {
        self.log.truncate(self.config.group, index)?;
        self.log.remove_unused()
    }

    /// As the I/O layer makes one, but at once.
    pub fn checkpoint(&self, members: &bytes::Bytes) -> Result<Checkpoint> {
        self.store.checkpoint(members)
    }

    /// Makes the state durable; with durability memory the log may not be, up to there.
    pub fn flush(&mut self) -> Result<AppliedReport> {
        self.store.flush()?;
        Ok(AppliedReport {
            index: self.store.meta().applied_index,
            durable: self.store.durable_index(),
            floor: 0,
        })
    }

    /// The process dies, and with `machine` the operating system: of what was not synced, only some is left.
    pub fn crash(&mut self, machine: bool, seed: u64) -> Result<()> {
        if !self.is_up() {
            return Err(Error::internal("a member that is down cannot crash"));
        }
        // The log writer may have got any part of its work done.
        let writes = std::mem::take(&mut self.writes);
        let reached = seed as usize % (writes.len() + 1);
        for waiting in writes.into_iter().take(reached) {
            self.log.append(vec![waiting.write], false)?;
        }
        let fsync = self.config.durability == Durability::Fsync;
        if machine || fsync {
            log::crash(&self.log, seed >> 8)?;
        }
        self.stop(machine && !fsync);
        Ok(())
    }

    /// As the I/O layer drops a replica and makes another, which is a member of nothing. Term and
    /// vote were promised.
    pub fn leave(&mut self) -> Result<()> {
        let Some(replica) = self.replica.take() else {
            return Ok(());
        };
        let mut hard_state = raft::eraftpb::HardState::default();
        (hard_state.term, hard_state.vote) = (replica.status().term, replica.vote());
        let write = LogWrite {
            group: self.config.group,
            entries: Vec::new(),
            hard_state: Some(hard_state),
            reset: true,
            member: Some(kernel_replication::raft::member_id::dropped(
                replica.member(),
            )),
        };
        self.log.append(vec![write], true)?;
        self.store = Arc::new(MemState::new());
        self.applies.clear();
        self.unapplied = ApplyQueue::new(self.config.injected);
        self.config.voters.clear();
        self.start()
    }

    /// As a clean stop records the leader.
    pub fn remember_leader(&mut self) {
        let status = self.replica.as_ref().map(Replica::status);
        self.config.last_leader = status.and_then(|status| {
            Some(LastLeader {
                term: status.term,
                node: status.leader?,
            })
        });
    }

    /// The replica is gone, and what was not flushed of its state; with `tail_lost` it must not vote before it has caught up.
    pub fn stop(&mut self, tail_lost: bool) {
        if let Some(replica) = self.replica.take() {
            self.config.log_tail_lost = tail_lost || !replica.may_vote();
        }
        self.applies.clear();
        self.unapplied = ApplyQueue::new(self.config.injected);
        self.store.crash();
    }
}
