//! Two-phase commit with one sync, for groups whose only voters are on the gateway's node.
//!
//! All groups of a node share one log, of which a crash keeps a prefix, and an only voter commits
//! whatever it has made durable. So a decision that is written after the prepares is durable only
//! if they are. The gateway therefore need not wait for their sync before it sends the decision.
//!
//! No client waits for a resolution either, in any group. It takes effect in the overlay and releases
//! its locks at once, because its decision is committed already (I12). The I/O layer asks after each
//! input whether it may hold such entries back, so that they share another entry's sync. That ends
//! as soon as a response, a snapshot or a queued request depends on the log. It affects only timing.

use super::Executor;
use super::work::Step;
use crate::partition::batch::{Held, Rests};
use crate::partition::replica::{Now, Output, ReplicaConfig};
use crate::txn::messages::{Commit, Prepare};
use kernel_base::error::{Error, Result};
use kernel_storage::StateStore;

#[derive(Default)]
pub(super) struct Local {
    /// This replica is its group's only voter.
    is_only_voter: bool,
    /// Prepare requests whose responses leave as soon as the log writer has their entry.
    prepares: Vec<u64>,
}

impl<S: StateStore> Executor<S> {
    fn is_local_to(&self, config: &ReplicaConfig, node: u64) -> bool {
        self.local.is_only_voter && node == config.node
    }

    pub(super) fn prepare_request(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        id: u64,
        prepare: &Prepare,
    ) -> Result<Step> {
        let step = self.prepare(config, now, prepare)?;
        if matches!(step, Step::Stamped(_)) && self.is_local_to(config, prepare.local_to) {
            self.local.prepares.push(id);
        }
        Ok(step)
    }

    /// I12: a decision must not become durable without the log that holds its prepares.
    pub(super) fn check_local(&self, config: &ReplicaConfig, commit: &Commit) -> Result<()> {
        if commit.local_to == 0 || self.is_local_to(config, commit.local_to) {
            return Ok(());
        }
        let message =
            "could not serialize access: a partition's replicas changed during the commit";
        Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message)
            .hint("run the transaction again"))
    }

    /// Called when `out` holds the log writes of all proposed entries.
    pub fn written(&mut self, is_only_voter: bool, out: &mut Vec<Output>) {
        self.local.is_only_voter = is_only_voter;
        if self.local.prepares.is_empty() {
            return;
        }
        let mut early = std::mem::take(&mut self.local.prepares);
        for entry in self.in_flight.iter_mut().filter(|_| is_only_voter) {
            for held in entry.held.extract_if(.., |held| early.contains(&held.id)) {
                self.requests -= 1;
                let (id, result, ts) = (held.id, held.result, entry.ts);
                out.push(Output::Reply { id, result, ts });
            }
        }
        early.retain(|id| self.batch.held.iter().any(|held| held.id == *id));
        self.local.prepares = early;
    }

    /// True if the open batch has resolutions, and nothing waits for its entry.
    pub fn batch_may_wait(&self, config: &ReplicaConfig) -> bool {
        !self.batch.held.is_empty() && self.is_unhurried(config)
    }

    /// True if nothing waits for the open batch or for an entry in flight.
    pub fn log_may_wait(&self, config: &ReplicaConfig) -> bool {
        let mut in_flight = self.in_flight.iter().rev();
        in_flight.all(|entry| only_resolutions(&entry.held)) && self.is_unhurried(config)
    }

    fn is_unhurried(&self, config: &ReplicaConfig) -> bool {
        only_resolutions(&self.batch.held)
            && !self.batch.wanted
            && !self.is_full(config)
            && !self.has_queue()
            && self.paced.is_empty()
            && self.reads.is_empty()
            && self.fresh.is_empty()
            && self.snapshots.is_empty()
    }
}

fn only_resolutions(held: &[Held]) -> bool {
    held.iter().all(|held| held.rests == Rests::Resolution)
}
