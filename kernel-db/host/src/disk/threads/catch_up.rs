//! Applies the entries that have waited for a spill, in slices with pauses between them.
//!
//! A spill that pauses takes a few hundred milliseconds. Applied at once, the entries of that time
//! would keep an event loop from its core for as long as the pauses have spared it.

use crate::State;
use kernel_base::error::Result;
use kernel_replication::partition::apply::{self, AppliedReport, ApplyJob};

/// A slice takes about 200 µs.
const SLICE_ENTRIES: usize = 48;
/// More data than this is a sign of high load, under which apply must keep up.
const PACED_BYTES_MAX: usize = 1 << 20;

/// As [`apply::run`].
pub(super) fn run(store: &State, mut job: ApplyJob) -> Result<AppliedReport> {
    let bytes: usize = job.entries.iter().map(|entry| entry.data.len()).sum();
    if job.install.is_some() || !job.members.is_empty() || bytes > PACED_BYTES_MAX {
        return apply::run(store, job);
    }
    let mut entries = std::mem::take(&mut job.entries).into_iter();
    let mut floor = 0;
    while entries.len() > SLICE_ENTRIES && store.pause_in_catch_up() {
        let slice = ApplyJob {
            entries: entries.by_ref().take(SLICE_ENTRIES).collect(),
            ..job.clone()
        };
        floor = floor.max(apply::run(store, slice)?.floor);
    }
    job.entries = entries.collect();
    let mut report = apply::run(store, job)?;
    report.floor = report.floor.max(floor);
    Ok(report)
}

#[cfg(test)]
mod tests {
    use kernel_storage::StateStore;
    use kernel_storage::format::Identity;
    use kernel_storage::rocks::RocksShared;
    use raft::eraftpb::Entry;

    use super::*;

    #[test]
    fn only_the_entries_after_a_spill_are_applied_with_pauses() {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(8 << 20, 8 << 20).with_pauses(|| false);
        let identity = Identity {
            cluster: 1,
            number: 1,
        };
        let store = State::open(dir.path(), &shared, identity).unwrap();
        let pauses_of_a_job = || {
            let first = store.meta().applied_index + 1;
            let last = first + 4 * SLICE_ENTRIES as u64;
            let entry = |index| Entry {
                index,
                term: 1,
                ..Entry::default()
            };
            let job = ApplyJob {
                entries: (first..=last).map(entry).collect(),
                ..ApplyJob::default()
            };
            let before = shared.pauses();
            assert_eq!(run(&store, job).unwrap().index, last);
            assert_eq!(store.meta().applied_index, last);
            shared.pauses() - before
        };
        assert_eq!(pauses_of_a_job(), 0);
        // The pauses end soon after the spill, so a slow attempt proves nothing.
        assert!((0..100).any(|_| {
            store.flush_with_pauses().unwrap();
            pauses_of_a_job() == 4
        }));
    }
}
