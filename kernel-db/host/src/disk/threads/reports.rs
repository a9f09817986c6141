//! Carries the log writer's reports to one event loop, which may ask for them later.
//!
//! A leader commits nothing before a follower has acknowledged it, and that message wakes the loop.
//! The report of the leader's own write therefore needs no wake-up. It waits here until the loop's
//! next turn, which a tick starts at the latest.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc::UnboundedSender;

use super::{Report, Threads, WriteJob};

pub(super) struct Reporter {
    channel: UnboundedSender<Report>,
    /// Some while reports wait: the group and token of each finished job. Reports are sent under
    /// this lock, so that they keep their order.
    deferred: Mutex<Option<Vec<(u32, u64)>>>,
}

impl Reporter {
    pub(super) fn new(channel: UnboundedSender<Report>) -> Self {
        Self {
            channel,
            deferred: Mutex::default(),
        }
    }

    fn deferred(&self) -> MutexGuard<'_, Option<Vec<(u32, u64)>>> {
        self.deferred.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A loop that has stopped takes no report.
    pub(super) fn send(&self, report: Report) {
        let _ = self.channel.send(report);
    }

    pub(super) fn persisted(&self, jobs: Vec<(u32, u64)>) {
        match &mut *self.deferred() {
            Some(waiting) => waiting.extend(jobs),
            None => self.send(Report::Persisted(jobs)),
        }
    }
}

impl Threads {
    /// As `write`, but the log writer's report waits for [`Self::resume_reports`] or the next write.
    /// It does not wait if an earlier job of this loop is unreported.
    pub fn write_deferred(&self, jobs: Vec<WriteJob>) -> Option<Report> {
        if self.queued.borrow().values().any(|count| *count > 0) {
            return self.write(jobs);
        }
        *self.reporter.deferred() = Some(Vec::new());
        self.is_deferring.set(true);
        self.submit(jobs)
    }

    /// Sends the report that waits, and lets later ones pass.
    pub fn resume_reports(&self) {
        if !self.is_deferring.take() {
            return;
        }
        let mut deferred = self.reporter.deferred();
        if let Some(jobs) = deferred.take().filter(|jobs| !jobs.is_empty()) {
            self.reporter.send(Report::Persisted(jobs));
        }
    }
}
