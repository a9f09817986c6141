//! What a run lacks, and what a fetch returns for it.

use bytes::Bytes;

use super::Snapshot;
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{Counted, LockMode, WaitPolicy};
use crate::txn_manager::counters::CounterRequest;
use crate::txn_manager::store::Row;
use crate::txn_manager::{Far, Source};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::RowLock;

/// Something to fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::txn_manager) enum Need {
    /// Keys to lock; their newest rows come with the locks. `checked`: not if they changed after the snapshot.
    Lock {
        group: u32,
        keys: Vec<Bytes>,
        lock: RowLock,
        checked: bool,
    },
    /// A range of the newest rows, locked if so said.
    Range {
        range: Range,
        limit: usize,
    },
    /// A row without a lock: of a snapshot on another node, or the newest for `View::Latest`.
    Point {
        group: u32,
        key: Bytes,
    },
    /// Chunks that may travel before the commit. Nothing waits for their responses yet.
    SendChunks(Vec<EncodedChunk>),
    /// A snapshot to replace `View::Latest`. With `View::Newest` it ends the attempt.
    Snapshot,
    Counter(CounterRequest),
    /// Where the base of a branch is read, at least in `group`.
    BaseSources {
        branch: Branch,
        group: u32,
    },
    /// Whole rows of a base on another node.
    BaseRange {
        far: Far,
        ts: u64,
        range: Range,
        limit: usize,
    },
    /// The same, but a large row may come as its head.
    Heads(Box<Self>),
}

/// What was asked for.
pub(in crate::txn_manager) enum Got {
    /// As the keys; None: left out because it is locked. True: some changed after the snapshot.
    Locked(Vec<Option<Option<Bytes>>>, bool),
    Sent,
    Rows(Vec<Row>),
    Point(Option<Bytes>),
    Snapshot(Snapshot),
    Counted(Counted),
    /// By stamp and group.
    Sources(Vec<((u64, u32), Source)>),
    /// A lock that somebody else has, and that is not waited for any longer: the body may catch the error.
    Refused(Error),
}

/// A range of one partition and how it is read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::txn_manager) struct Range {
    pub group: u32,
    pub from: Bytes,
    pub to: Bytes,
    pub reverse: bool,
    pub how: How,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::txn_manager) enum How {
    Snapshot,
    /// Under a lock of this mode, if any. True: with `WaitPolicy::Yield`.
    Newest(Option<(LockMode, bool)>),
}

impl Need {
    /// What is fetched, in whatever form.
    pub fn plain(&self) -> &Self {
        match self {
            Self::Heads(need) => need,
            need => need,
        }
    }

    pub fn into_plain(self) -> Self {
        match self {
            Self::Heads(need) => *need,
            need => need,
        }
    }

    /// The keys that it locks; of a range, the first.
    pub fn locked_keys(&self) -> &[Bytes] {
        match self {
            Self::Heads(need) => need.locked_keys(),
            Self::Lock { keys, .. } => keys,
            Self::Range { range, .. } if matches!(range.how, How::Newest(Some(_))) => {
                std::slice::from_ref(&range.from)
            }
            _ => &[],
        }
    }

    /// The group in which it takes locks.
    pub fn locking_group(&self) -> Option<u32> {
        match self {
            _ if self.locked_keys().is_empty() => None,
            Self::Heads(need) => need.locking_group(),
            Self::Lock { group, .. } => Some(*group),
            Self::Range { range, .. } => Some(range.group),
            _ => None,
        }
    }

    /// True if a search of a snapshot needs it to find or to lock its rows.
    pub fn serves_search(&self) -> bool {
        match self.plain() {
            Self::Lock { checked, .. } => *checked,
            Self::Range { range, .. } => range.how == How::Snapshot,
            Self::Counter(_) | Self::SendChunks(_) => false,
            _ => true,
        }
    }

    /// True if one request can serve both.
    pub fn travels_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Heads(need), Self::Heads(other)) => need.travels_with(other),
            (
                Self::Range { range, limit },
                Self::Range {
                    range: next,
                    limit: next_limit,
                },
            ) => {
                matches!(range.how, How::Newest(Some(_)))
                    && (range.group, range.reverse, range.how, limit)
                        == (next.group, next.reverse, next.how, next_limit)
            }
            _ => false,
        }
    }

    pub fn waits_for_keys(&self) -> bool {
        matches!(self.plain(), Self::Lock { lock, .. } if lock.wait == WaitPolicy::Wait)
    }
}

impl Got {
    pub fn granted(&self) -> Result<()> {
        match self {
            Self::Refused(error) => Err(error.clone()),
            _ => Ok(()),
        }
    }
}
