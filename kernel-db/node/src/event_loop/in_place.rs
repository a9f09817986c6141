//! Lets the gateway call this loop's leaders between two turns (`txn::in_place`).

use super::{EventLoop, Input, Task, Work};
use kernel_replication::txn::in_place::LocalLeader;

/// Behind a longer inbox, a statement waits for its turn.
const INBOX_MAX: usize = 64;

impl EventLoop {
    /// Calls `visit` if the open leader of `group` runs on this loop.
    pub fn with_leader(&self, group: u32, visit: &mut dyn FnMut(&mut dyn LocalLeader)) {
        if let Some(group) = self.groups.borrow().get(&group)
            && let Some(mut leader) = group.replica.borrow_mut().in_place()
        {
            visit(&mut leader);
        }
    }

    /// False if a statement must go behind the requests that wait. A client may have heard of a
    /// release that is still in the inbox, and SKIP LOCKED must not meet those locks. A run that
    /// overtakes a resolution would often meet its locks, and be wasted.
    pub fn may_lock_in_place(&self, group: u32) -> bool {
        if self.loops().count() > 1 {
            self.collect_inputs();
        }
        let releases = |(number, input): &(u32, Input)| {
            let Input::Request(request) = input else {
                return false;
            };
            *number == group
                && matches!(&request.task, Task::Txn(work)
                    if matches!(**work, Work::Release(_) | Work::Withdraw(_) | Work::Settle(_)))
        };
        let inbox = self.inbox.borrow();
        !self.has_backlog() && inbox.len() <= INBOX_MAX && !inbox.iter().any(releases)
    }
}
