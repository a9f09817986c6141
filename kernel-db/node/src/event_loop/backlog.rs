//! The requests that wait for a later turn of the event loop.
//!
//! Each role has a lane, and the lanes take turns. Adding or taking a request costs the same
//! however many wait, so a long backlog does not slow the turns that shorten it.
//!
//! The backlog refuses nothing itself: a replica must see the requests of a connection in their
//! order. Each request leaves with the number of its role's requests that wait behind it for the
//! same group, and the replica counts those against `queue_max`. A role that floods a partition
//! thus loses its own oldest requests, and no other role's.

use std::collections::BTreeMap;

use super::{Request, Task};
use kernel_host::resources::RoundRobin;

/// The lane of the requests that are no client's single-partition transaction.
const NO_ROLE: u32 = u32::MAX;

/// The role of a client's single-partition transaction.
pub(super) fn account_of(request: &Request) -> Option<u32> {
    match &request.task {
        Task::Run(txn) => txn.account(),
        _ => None,
    }
}

/// A request whose turn has come.
pub(super) struct Next {
    pub group: u32,
    pub request: Request,
    /// Its role's requests for this group that still wait.
    pub behind: usize,
}

#[derive(Default)]
pub(super) struct Backlog {
    lanes: RoundRobin<(u32, Request)>,
    /// By lane and group. No count is 0.
    counts: BTreeMap<(u32, u32), usize>,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// True if earlier requests of this account wait.
    pub fn holds(&self, account: Option<u32>) -> bool {
        let lane = account.unwrap_or(NO_ROLE);
        !self.is_empty() && (self.counts.range((lane, 0)..=(lane, u32::MAX)).next()).is_some()
    }

    pub fn push(&mut self, group: u32, request: Request) {
        let lane = account_of(&request).unwrap_or(NO_ROLE);
        *self.counts.entry((lane, group)).or_default() += 1;
        self.lanes.push(lane, (group, request));
    }

    /// The oldest request of the next role that is not paused.
    pub fn pop(&mut self, is_paused: impl Fn(u32) -> bool) -> Option<Next> {
        let is_ready = |lane| lane == NO_ROLE || !is_paused(lane);
        let (group, request) = self.lanes.pop_where(is_ready)?;
        let key = (account_of(&request).unwrap_or(NO_ROLE), group);
        let behind = self.counts.remove(&key).map_or(0, |count| count - 1);
        if behind > 0 {
            self.counts.insert(key, behind);
        }
        Some(Next {
            group,
            request,
            behind,
        })
    }
}
