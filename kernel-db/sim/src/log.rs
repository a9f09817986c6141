//! A machine's log: the production segment log over a log and segments in memory.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_storage::memory::{LogLoss, MemLog};
use kernel_storage::segments::log::{SegmentLog, SegmentLogOptions};
use kernel_storage::segments::memory::MemSegments;

pub type Log = SegmentLog<MemLog, MemSegments>;

/// With `has_segments`, about half of the entries go to segments, which take a few entries each.
pub fn new_log(has_segments: bool, injected: Injection) -> Result<Arc<Log>> {
    let entry_bytes_min = if has_segments { 100 } else { usize::MAX };
    let options = SegmentLogOptions {
        entry_bytes_min,
        unsynced_entry_bytes_min: entry_bytes_min,
        segment_bytes: 2000,
        injected,
        ..SegmentLogOptions::default()
    };
    let inner = Arc::new(MemLog::new());
    // The inner log syncs the segments that it knows, which would hide this bug.
    let files = if injected.is(InjectedBug::SegmentNotSynced) {
        Arc::default()
    } else {
        Arc::clone(&inner.segments)
    };
    Log::open(inner, files, options).map(Arc::new)
}

/// Loses what was not synced, as [`MemLog::crash`] does, and opens the log again.
pub fn crash(log: &Log, seed: u64) -> Result<LogLoss> {
    let loss = log.inner().crash(seed);
    log.files().crash(0);
    log.reload().map(|()| loss)
}
