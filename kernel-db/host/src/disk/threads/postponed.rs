//! Log writes that wait for the node's next sync, instead of starting one.
//!
//! All event loops share one list. Every other write moves that list to the log writer's queue
//! first, so the log keeps the order in which the loops handed their writes over. A decision
//! therefore still follows its prepares (I12). The loop that postpones a write must call
//! [`Threads::write_postponed`] soon, in case no other write comes.

use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crossbeam::channel::Sender;

use super::{Threads, WriteJob};

/// Each job comes with the index of its event loop. `batches_in_flight_max` bounds a group's jobs.
#[derive(Default)]
pub(super) struct Jobs(Mutex<Vec<(usize, WriteJob)>>);

impl Jobs {
    fn lock(&self) -> MutexGuard<'_, Vec<(usize, WriteJob)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if there were any. The lock keeps another loop's write behind all of them.
    pub(super) fn move_to(&self, queue: &Sender<(usize, WriteJob)>) -> bool {
        let mut jobs = self.lock();
        let has_jobs = !jobs.is_empty();
        for job in jobs.drain(..) {
            // The receiver goes away only after it has reported a fatal error.
            let _ = queue.send(job);
        }
        has_jobs
    }
}

impl Threads {
    /// As `write`, but the log writer gets `jobs` only with the next write of any loop.
    pub fn postpone(&self, jobs: Vec<WriteJob>) {
        self.resume_reports();
        for job in &jobs {
            *self.queued.borrow_mut().entry(job.group).or_default() += 1;
            self.state
                .unwritten
                .fetch_add(job.has_data().into(), Ordering::AcqRel);
        }
        let jobs = jobs.into_iter().map(|job| (self.index, job));
        self.state.postponed.lock().extend(jobs);
    }

    /// True if a job of this loop is still postponed.
    pub fn has_postponed(&self) -> bool {
        let jobs = self.state.postponed.lock();
        jobs.iter().any(|(index, _)| *index == self.index)
    }

    /// Hands all postponed jobs to the log writer.
    pub fn write_postponed(&self) {
        if let Some(writer) = &self.writer
            && let Some(queue) = &writer.queue
            && self.state.postponed.move_to(queue)
        {
            writer.wake();
        }
    }
}
