//! Confirms what the gateway has got from leaders in place (`txn::in_place`).

use std::sync::Arc;

use futures::future::join_all;

use super::{Task, TxnManager};
use crate::partition::Now;
use crate::txn::in_place::{LocalLeader, Tenure};
use crate::txn::messages::{Answer, KeepAlive, TxnId, Work};
use crate::txn::shipping::{Leader, Progress, ShippedStatement};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;

/// The calls of one run to one leader.
#[derive(Clone, Copy)]
pub(super) struct Visit {
    pub group: u32,
    pub saw_uncommitted: bool,
}

/// An empty request, which a leader answers when it is certain of all that it has shown.
pub(super) struct Barrier {
    group: u32,
    tenure: Tenure,
    response: Task<Result<Answer>>,
}

/// Its response needs the lease, but waits for no write.
#[derive(Debug)]
struct EmptyStatement;

impl ShippedStatement for EmptyStatement {
    fn txn(&self) -> TxnId {
        TxnId::default()
    }

    fn run(&self, _leader: &mut dyn Leader) -> Result<Progress> {
        Ok(Progress::Ended)
    }
}

impl TxnManager {
    /// None unless the open leader of `group` is on this event loop.
    #[inline]
    pub(super) fn at_leader<T>(
        &self,
        group: u32,
        mut call: impl FnMut(&mut dyn LocalLeader) -> T,
    ) -> Option<T> {
        let mut result = None;
        let mut visit = |leader: &mut dyn LocalLeader| result = Some(call(leader));
        self.env.with_leader(group, &mut visit);
        result
    }

    /// Puts the visit's result at `ts`, which this node must have seen. Returns the barrier that the
    /// result must wait for, if any. Nothing may have been awaited since the visit.
    pub(super) fn confirm(&self, visit: Visit, now: Now, ts: u64) -> Option<Barrier> {
        let group = visit.group;
        let confirm = |leader: &mut dyn LocalLeader| (leader.confirm(now, ts), leader.tenure());
        let (confirmation, tenure) = self
            .at_leader(group, confirm)
            .expect("a leader stays until the event loop's next turn");
        let is_certain = confirmation.is_certain && !visit.saw_uncommitted
            || self.config.injected.is(InjectedBug::InPlaceUnconfirmed);
        if is_certain && !confirmation.needs_turn {
            return None;
        }
        let response = if visit.saw_uncommitted {
            self.env.call(group, Work::KeepAlive(KeepAlive::default()))
        } else {
            self.env.ship(group, Arc::new(EmptyStatement))
        };
        (!is_certain).then_some(Barrier {
            group,
            tenure,
            response,
        })
    }

    /// False if a leader has gone, and with it perhaps what it has shown.
    pub(super) async fn pass(&self, barriers: Vec<Barrier>) -> bool {
        let pass = async |barrier: Barrier| {
            barrier.response.await.is_ok()
                && self.at_leader(barrier.group, |leader| leader.tenure()) == Some(barrier.tenure)
        };
        let passed = join_all(barriers.into_iter().map(pass)).await;
        !passed.contains(&false)
    }
}
