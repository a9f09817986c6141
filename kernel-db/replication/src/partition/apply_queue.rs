//! Divides a replica's committed entries between its event loop and the apply thread.
//!
//! The loop applies small entries itself, in short [steps](ApplyQueue::step), when it has nothing
//! else to do. A thread that shares the loop's core would hold it for milliseconds. The thread gets
//! checkpoints, changes of members, large entries, entries that need the disk, and any backlog.
//!
//! Entries must reach the state store in their order (I7). The thread therefore gets all waiting
//! entries with each job, and the loop takes no step until the thread has reported that job.

use raft::eraftpb::{Entry, EntryType};

use super::apply::{AppliedReport, ApplyJob, decode_plain};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_storage::StateStore;

/// A step ends with the entry that brings it to this size. It then takes about 30 µs.
pub const STEP_BYTES: usize = 2 << 10;
/// A larger entry would hold the loop for too long.
const ENTRY_BYTES_MAX: usize = 4 * STEP_BYTES;
/// What an entry costs beside its data.
const ENTRY_OVERHEAD: usize = 64;

/// The committed entries of one replica that wait for its event loop.
#[derive(Default)]
pub struct ApplyQueue {
    group: u32,
    entries: Vec<Entry>,
    bytes: usize,
    /// The last index that the thread has been given and has not reported.
    at_thread: Option<u64>,
    injected: Injection,
}

/// The result of [`ApplyQueue::step`].
#[derive(Default)]
pub struct Step {
    pub report: Option<AppliedReport>,
    /// The remaining entries, if the next one needs the disk.
    pub for_thread: Option<ApplyJob>,
}

fn size_of_entry(entry: &Entry) -> usize {
    entry.data.len() + ENTRY_OVERHEAD
}

impl ApplyQueue {
    pub fn new(injected: Injection) -> Self {
        Self {
            injected,
            ..Self::default()
        }
    }

    /// The size of the waiting entries.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// True until the thread has reported all of its jobs.
    pub fn is_at_thread(&self) -> bool {
        self.at_thread.is_some()
    }

    /// True if the loop may take a step, and more than `bytes` wait.
    pub fn can_step(&self, bytes: usize) -> bool {
        self.bytes > bytes
            && (!self.is_at_thread() || self.injected.is(InjectedBug::ApplyOvertakes))
    }

    /// Takes the replica's next job. Returns a job if the thread must get one.
    pub fn push(&mut self, mut job: ApplyJob) -> Option<ApplyJob> {
        self.group = job.group;
        let is_small = |entry: &Entry| {
            entry.get_entry_type() == EntryType::EntryNormal && entry.data.len() <= ENTRY_BYTES_MAX
        };
        if job.install.is_none() && job.entries.iter().all(is_small) {
            self.bytes += job.entries.iter().map(size_of_entry).sum::<usize>();
            self.entries.append(&mut job.entries);
            return None;
        }
        if let Some(mut earlier) = self.hand_over() {
            earlier.merge(job);
            job = earlier;
        }
        let last = job.entries.last().map(|entry| entry.index);
        self.at_thread = last.or(job.install.as_ref().map(|checkpoint| checkpoint.index));
        Some(job)
    }

    /// Takes all waiting entries, for the thread.
    pub fn hand_over(&mut self) -> Option<ApplyJob> {
        self.at_thread = Some(self.entries.last()?.index);
        self.bytes = 0;
        Some(ApplyJob {
            group: self.group,
            entries: std::mem::take(&mut self.entries),
            ..ApplyJob::default()
        })
    }

    /// Takes a report of the thread.
    pub fn reported(&mut self, report: AppliedReport) {
        self.at_thread.take_if(|last| *last <= report.index);
    }

    /// Applies the oldest entries, if that needs neither the disk nor a lock that another thread holds.
    pub fn step(&mut self, store: &impl StateStore) -> Result<Step> {
        let mut decoded = Vec::with_capacity(self.entries.len().min(STEP_BYTES / ENTRY_OVERHEAD));
        let mut floor = 0;
        let mut bytes = 0;
        let mut is_refused = false;
        for entry in &self.entries {
            let Some((plain, entry_floor)) = decode_plain(entry) else {
                is_refused = true;
                break;
            };
            decoded.push(plain);
            floor = floor.max(entry_floor);
            bytes += size_of_entry(entry);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        // I7: a replica that skips an entry is no replica.
        let applied_index = store.meta().applied_index;
        if let Some(first) = decoded.first().filter(|e| e.index > applied_index + 1) {
            let message = format!("log entry {} would follow {applied_index}", first.index);
            return Err(Error::internal(message));
        }
        let applied = store.apply_in_memory(&decoded);
        let mut step = Step::default();
        for entry in self.entries.drain(..applied.entries) {
            self.bytes -= size_of_entry(&entry);
            step.report = Some(AppliedReport {
                index: entry.index,
                durable: applied.durable_index,
                floor,
            });
        }
        if is_refused || applied.entries < decoded.len() {
            step.for_thread = self.hand_over();
        }
        Ok(step)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::super::apply::{self, payload};
    use super::*;
    use kernel_storage::memory::MemState;

    fn job(index: u64, payload: &payload::LogPayload) -> ApplyJob {
        let entry = Entry {
            index,
            term: 1,
            data: payload.encode_to_vec().into(),
            ..Entry::default()
        };
        ApplyJob {
            entries: vec![entry],
            ..ApplyJob::default()
        }
    }

    fn put(index: u64, value_bytes: usize) -> ApplyJob {
        let put = payload::Put {
            key: index.to_be_bytes().to_vec().into(),
            value: vec![7; value_bytes].into(),
            fresh: true,
        };
        let kind = Some(payload::op::Kind::Put(put));
        let payload = payload::LogPayload {
            ts: index,
            ops: vec![payload::Op { kind }],
            ..payload::LogPayload::default()
        };
        job(index, &payload)
    }

    #[test]
    fn a_step_ends_at_its_size() {
        let store = MemState::new();
        let mut queue = ApplyQueue::default();
        for index in 1..=5 {
            assert!(queue.push(put(index, STEP_BYTES / 2)).is_none());
        }
        let mut reported = Vec::new();
        while queue.can_step(0) {
            reported.push(queue.step(&store).unwrap().report.unwrap().index);
        }
        assert_eq!(reported, [2, 4, 5]);
        assert_eq!(store.meta().applied_index, 5);
    }

    #[test]
    fn i7_a_large_entry_takes_earlier_ones_along_and_later_ones_wait_for_it() {
        let store = MemState::new();
        let mut queue = ApplyQueue::default();
        queue.push(put(1, 10));
        let large = queue.push(put(2, ENTRY_BYTES_MAX)).unwrap();
        assert_eq!(large.entries.len(), 2);
        queue.push(put(3, 10));
        assert!(!queue.can_step(0));
        assert!(queue.step(&store).is_err());
        queue.reported(apply::run(&store, large).unwrap());
        assert!(queue.can_step(0));
        assert_eq!(queue.step(&store).unwrap().report.unwrap().index, 3);
    }

    #[test]
    fn an_entry_that_needs_stored_rows_goes_to_the_thread_with_all_behind_it() {
        let store = MemState::new();
        let mut queue = ApplyQueue::default();
        let patch = payload::LogPayload {
            patched: vec![payload::Patched::default()],
            ..payload::LogPayload::default()
        };
        for job in [put(1, 10), job(2, &patch), put(3, 10)] {
            assert!(queue.push(job).is_none());
        }
        let step = queue.step(&store).unwrap();
        assert_eq!(step.report.unwrap().index, 1);
        assert_eq!(step.for_thread.unwrap().entries.len(), 2);
        assert!(queue.is_at_thread() && queue.bytes() == 0);
    }
}
