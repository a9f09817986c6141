//! What readers over several partitions ask for: a fresh timestamp, and the promise that the past up to one is complete.
//! Also the floor, up to which the leader promises its followers that all members hold the log.

use super::Executor;
use crate::partition::reads::Answer;
use crate::partition::replica::{Now, Output, ReplicaConfig};
use crate::txn::LargeCommits;
use kernel_base::error::Error;
use kernel_storage::StateStore;

/// A promise that was asked for and cannot be given yet.
pub(super) struct SnapshotWait {
    pub(super) id: u64,
    ts: u64,
    /// Entries up to here may hold commits at or below `ts`.
    index: u64,
    large: LargeCommits,
}

/// A request for the newest timestamp that waits for older prepares and claims.
pub(super) struct FreshWait {
    pub(super) id: u64,
    prepare: u64,
    claim: u64,
    branch: Option<u32>,
    large: LargeCommits,
}

impl<S: StateStore> Executor<S> {
    /// Asks for the newest timestamp. What is prepared now may be committed and told elsewhere already: it is settled first,
    /// so that the timestamp is above it. So are the changes that clients hold back under claims.
    pub fn snapshot_ts(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        id: u64,
        large: LargeCommits,
        branch: Option<u32>,
        out: &mut Vec<Output>,
    ) {
        if self.fresh.len() >= config.queue_max {
            let error = Error::busy(
                "too many reads are waiting for prepared transactions to finish (queue_max)",
            );
            out.push(Output::SnapshotTs {
                id,
                result: Err(error),
            });
            return;
        }
        let claim = self.leases.claims_for(branch).max().unwrap_or(0);
        let prepare = self.doubt.newest();
        self.fresh.push(FreshWait {
            id,
            prepare,
            claim,
            branch,
            large,
        });
        if claim > 0 {
            self.overlay.written.extend(self.leases.want_claims(branch));
            self.wake(config, now);
        }
        self.release_fresh();
    }

    pub(super) fn release_fresh(&mut self) {
        // Each kind of request waits for all prepares that an earlier one of its kind waits for.
        let (mut is_stuck, commit) = ([false; 2], self.committed_index);
        self.fresh.retain(|wait| {
            let is_stuck = &mut is_stuck[wait.large as usize];
            *is_stuck = *is_stuck
                || !self
                    .doubt
                    .is_settled_up_to(wait.prepare, commit, wait.large);
            let mut claims = self.leases.claims_for(wait.branch);
            let waits = *is_stuck || claims.any(|claim| claim <= wait.claim);
            if !waits {
                self.reads.push(Answer::SnapshotTs { id: wait.id });
            }
            waits
        });
    }

    /// Asks for the promise that everything at or below `ts` is applied and nothing more will be committed there.
    pub fn snapshot_at(&mut self, id: u64, ts: u64, large: LargeCommits, last_index: u64) {
        self.clock.follow(ts);
        // The open batch has no timestamp yet: it will be above `ts`.
        if self.ceiling_proposed < ts {
            self.batch.wanted = true;
        }
        self.snapshots.push(SnapshotWait {
            id,
            ts,
            index: last_index,
            large,
        });
    }

    pub fn answer_snapshots(&mut self, applied: u64, out: &mut Vec<Output>) {
        let (ceiling, doubt) = (self.ceiling_committed, &self.doubt);
        self.snapshots.retain(|wait| {
            // I13: the promise must outlive this leader, so the ceiling over it must be committed. I12: what is prepared
            // below it may have been committed below it.
            if wait.ts > ceiling || wait.index > applied {
                return true;
            }
            if !doubt.is_settled_at(wait.ts, applied, wait.large) {
                return true;
            }
            out.push(Output::SnapshotReady {
                id: wait.id,
                result: Ok(()),
            });
            false
        });
    }

    /// Asks for an entry that tells the floor, if that has moved since the last one.
    pub fn tell_floor(&mut self, floor: u64) {
        if floor > self.floor_told && self.in_flight.is_empty() {
            self.batch.wanted = true;
        }
    }
}
