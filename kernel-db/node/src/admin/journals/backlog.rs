//! Reports in `dbos.events` when a consumer of provenance events falls behind, and when it recovers.

use std::collections::HashMap;

use super::Journals;
use kernel_base::journal::{Backlog, Reader, WARNING_PERCENT};
use kernel_host::monitor::{Event, EventKind};
use kernel_host::tasks::spawn_blocking;
use kernel_replication::partition::AppliedRows;

/// By group, the last level that this event loop has reported: 1 for a warning, 2 for the bound.
pub(super) type Warnings = HashMap<u32, u8>;

impl Journals {
    /// `reported` is the level that was last reported for `group`.
    pub(super) async fn check_backlogs(&self, group: u32, reported: &mut u8) {
        let Some(state) = self.cluster.event_loop.store(group) else {
            return;
        };
        let read = move || {
            let mut reader = Reader {
                store: &mut AppliedRows(&*state),
                partition: group - 1,
            };
            reader.backlogs()
        };
        if let Ok(Ok(backlogs)) = spawn_blocking(read).await {
            self.report_backlog(group - 1, &backlogs, reported);
        }
    }

    fn report_backlog(&self, partition: u32, backlogs: &[Backlog], reported: &mut u8) {
        let slowest = backlogs.iter().max_by_key(|backlog| backlog.bytes);
        let percent = slowest.map_or(0, |own| {
            own.percent_of(self.cluster.config.provenance_bytes_max)
        });
        // The gap between the two limits keeps a backlog near one of them from flooding the events.
        let level = u8::from(percent >= WARNING_PERCENT) + u8::from(percent >= 100);
        let (kind, detail) = match slowest {
            Some(Backlog { consumer, .. }) if level > *reported => (
                EventKind::ConsumerBehind,
                format!("the consumer {consumer} holds back {percent} % of provenance_bytes_max"),
            ),
            _ if *reported > 0 && percent < WARNING_PERCENT / 2 => (
                EventKind::ConsumersCaughtUp,
                "no consumer of provenance events is behind".to_owned(),
            ),
            _ => return,
        };
        *reported = level;
        self.cluster.event_loop.loops().node.history.record(Event {
            partition: Some(partition),
            ..Event::now(kind, self.cluster.config.node_id, &detail)
        });
    }
}
