//! The end of a leadership: every waiting request gets its error.

use super::{Executor, refusal};
use crate::partition::batch::Rests;
use crate::partition::replica::Output;
use kernel_base::error::Error;
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    /// I6: leadership is lost. What was proposed may or may not come true; what was not never will.
    pub fn close(mut self, not_leader: &Error, out: &mut Vec<Output>) {
        let unknown = Error::unknown("leadership was lost before the commit was confirmed").hint(
            "the transaction may or may not have committed; a retry with the same session and request number returns its outcome",
        );
        let mut reply = |id, error: &Error| {
            out.push(refusal(id, error.clone()));
        };
        for held in self.in_flight.into_iter().flat_map(|entry| entry.held) {
            let effect = matches!(held.rests, Rests::Effect | Rests::Resolution);
            reply(held.id, if effect { &unknown } else { not_leader });
        }
        for held in self.batch.held {
            reply(held.id, not_leader);
        }
        let parked = self.queues.into_requests().chain(self.waits.all());
        for request in self.queue.into_iter().chain(self.paced).chain(parked) {
            reply(request.id, not_leader);
        }
        out.extend(self.fresh.into_iter().map(|wait| Output::SnapshotTs {
            id: wait.id,
            result: Err(not_leader.clone()),
        }));
        self.reads.refuse(not_leader, out);
        out.extend(
            self.snapshots
                .into_iter()
                .map(|wait| Output::SnapshotReady {
                    id: wait.id,
                    result: Err(not_leader.clone()),
                }),
        );
    }
}
