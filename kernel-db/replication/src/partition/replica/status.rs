//! What a replica reports about itself.

use raft::StateRole;

use super::{FollowerStatus, Replica, ReplicaStatus, Role, nodes_of};
use crate::partition::executor::Executor;
use kernel_storage::StateStore;

impl<S: StateStore> Replica<S> {
    pub fn status(&self) -> ReplicaStatus {
        let view = self.driver.view();
        let followers = match view.role {
            StateRole::Leader => self.driver.members(),
            _ => Vec::new(),
        };
        ReplicaStatus {
            group: self.config.group,
            node: self.config.node,
            role: match view.role {
                StateRole::Leader => Role::Leader,
                StateRole::Follower => Role::Follower,
                StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
            },
            open: self.executor.is_some(),
            term: view.term,
            leader: view.leader,
            commit: view.commit,
            applied: self.applied,
            durable: self.durable,
            first_index: view.first,
            last_index: view.last,
            log_bytes: view.log_bytes,
            last_ts: self.executor.as_ref().map_or(0, Executor::committed_ts),
            followers: followers
                .into_iter()
                .map(|member| FollowerStatus {
                    node: member.node,
                    match_index: member.matched,
                    lag: view.last.saturating_sub(member.matched),
                    active: member.active,
                    snapshot: member.snapshot,
                })
                .collect(),
            voters: nodes_of(&self.driver.conf().voters),
            learners: nodes_of(&self.driver.conf().learners),
            joint: !self.driver.conf().voters_outgoing.is_empty(),
            changing: self.driver.is_changing(),
            overlay_bytes: self
                .executor
                .as_ref()
                .map_or(0, |e| e.overlay_stats().bytes),
            reply_bytes: self.executor.as_ref().map_or(0, |e| e.sessions().bytes()),
            batches_in_flight: self.executor.as_ref().map_or(0, Executor::in_flight),
            sessions: self.executor.as_ref().map_or(0, |e| e.sessions().len()),
            rolls_back: self.executor.as_ref().is_some_and(Executor::rolls_back),
            requests: self.executor.as_ref().map_or(0, Executor::requests),
        }
    }
}
