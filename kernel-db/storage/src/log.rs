//! The log store: Raft entries and hard states of all groups of a node, in one append and one fdatasync.

use std::sync::Arc;

use raft::eraftpb::{Entry, HardState};

use crate::segments::files::DiskSegments;
use kernel_base::error::{Error, Result};

/// What one group wants written.
#[derive(Clone, Debug, Default)]
pub struct LogWrite {
    pub group: u32,
    /// Contiguous; the first may overwrite an earlier suffix, which is then dropped.
    pub entries: Vec<Entry>,
    pub hard_state: Option<HardState>,
    /// Drops everything the group holds first, but for `member`: a checkpoint took its place, and the log goes on behind it.
    pub reset: bool,
    /// Which member of the group this replica is from now on, for `LogStore::member`.
    pub member: Option<u64>,
}

/// The result of [`LogStore::try_append`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Appended {
    Done,
    /// As durable as `Done`. Another thread must call [`LogStore::catch_up`] soon.
    Deferred,
    /// Nothing was written, because the append would have had to wait.
    Refused,
}

/// The log of every group of one node. A group's writes come one after another, from the log writer
/// or from the event loop.
pub trait LogStore: Send + Sync + 'static {
    /// Appends all of `writes` atomically per group; returns after write(2), and after fdatasync if `sync`.
    fn append(&self, writes: Vec<LogWrite>, sync: bool) -> Result<()>;
    /// As `append` without a sync, but it never waits for a sync either. It empties `writes` unless
    /// it refuses them.
    fn try_append(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
        self.append(std::mem::take(writes), false)?;
        Ok(Appended::Done)
    }
    /// Completes the appends that were deferred. It may wait for a sync.
    fn catch_up(&self) -> Result<()> {
        Ok(())
    }
    /// Makes all earlier appends durable. `try_append` continues meanwhile.
    fn sync(&self) -> Result<()> {
        self.append(Vec::new(), true)
    }
    /// As `sync`. No recovery examines the earlier appends again, so their segments may go.
    fn seal(&self) -> Result<()> {
        self.sync()
    }
    /// The segments on the disk that the log syncs before itself, and verifies after a crash.
    fn segments(&self) -> Option<Arc<DiskSegments>> {
        None
    }
    /// First and last index held ((1, 0) when nothing was ever appended) and the last hard state.
    fn load(&self, group: u32) -> Result<(u64, u64, HardState)>;
    /// The newest `LogWrite::member` of the group, if there was any; no reset forgets it.
    fn member(&self, group: u32) -> Result<Option<u64>>;
    /// Entries `low..high`, stopping after `max_bytes` but returning at least one.
    fn entries(&self, group: u32, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>>;
    /// Drops entries before `index`, but never the last one, so that the log knows where it ends (I10 is the caller's to
    /// keep).
    fn truncate(&self, group: u32, index: u64) -> Result<()>;
    /// Removes the segments that a truncation has left unused. It waits for a sync, but appends do not.
    fn remove_unused(&self) -> Result<()> {
        Ok(())
    }
    /// Bytes on disk held by all groups.
    fn size_bytes(&self) -> u64;
    /// Bytes appended since the log was opened, if the store counts them.
    fn appended_bytes(&self) -> u64 {
        0
    }
    /// Returns the disk space of truncated entries and spare files. `live_bytes` is the size of the
    /// entries that all groups still hold. Appends may wait while those are copied, so call it only
    /// while there are few. 53100 if the disk has no room for the copy.
    fn shrink(&self, _live_bytes: u64) -> Result<()> {
        Ok(())
    }
    /// Replaces all files, so that none holds a truncated or overwritten entry. Appends continue
    /// during the copy. `live_bytes` and 53100 are as for `shrink`.
    fn purge(&self, _live_bytes: u64) -> Result<()> {
        Err(Error::internal("this log store cannot be purged"))
    }
    /// Removes files that an earlier process left and that are no longer part of the log. Call it
    /// after the replicas have opened: if one misses entries, these files may be needed for repair.
    fn remove_orphans(&self) -> Result<()> {
        Ok(())
    }
}

/// Entries must follow each other and what the group holds: a hole would be read as corruption after a restart.
pub(super) fn check_contiguous(write: &LogWrite, (first, last): (u64, u64)) -> Result<()> {
    let Some(start) = write.entries.first().map(|entry| entry.index) else {
        return Ok(());
    };
    let follow = write
        .entries
        .windows(2)
        .all(|pair| pair[0].index + 1 == pair[1].index);
    // A log that never held an entry may start anywhere.
    let joins = last == 0 || write.reset || (start >= first && start <= last + 1);
    if follow && joins {
        return Ok(());
    }
    Err(Error::internal(format!(
        "group {}: {} entries from index {start} are not contiguous with the log ({first}..={last})",
        write.group,
        write.entries.len()
    )))
}
