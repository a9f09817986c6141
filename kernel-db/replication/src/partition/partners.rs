//! The newest two-phase commit that a group has shared with each other group.
//!
//! Only the recovery from a lost majority uses these marks. They outlive the log, and tell an idle
//! replica from one that has missed a transaction. A mark travels in the entry of its decision or
//! resolution, and bypasses the overlay.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use kernel_base::error::Result;
use kernel_storage::{Op, StateStore};

use super::records::PARTNERS_PREFIX;

/// Another group, by its role in the shared transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Partner {
    Coordinator(u32),
    Participant(u32),
}

/// Commit timestamps. 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    pub newest: u64,
    /// The value of `newest` before the entry that wrote this mark.
    pub previous: u64,
}

/// None for any other row.
pub fn decode(key: &[u8], mut value: &[u8]) -> Option<(Partner, Mark)> {
    let mut key = key.strip_prefix(PARTNERS_PREFIX)?;
    let partner = match (key.try_get_u8().ok()?, key.try_get_u32().ok()?) {
        (0, group) => Partner::Coordinator(group),
        (_, group) => Partner::Participant(group),
    };
    let (newest, previous) = (value.try_get_u64().ok()?, value.try_get_u64().ok()?);
    Some((partner, Mark { newest, previous }))
}

fn encode(partner: Partner, mark: Mark) -> Op {
    let (role, group) = match partner {
        Partner::Coordinator(group) => (0, group),
        Partner::Participant(group) => (1, group),
    };
    let key = [PARTNERS_PREFIX, &[role], &group.to_be_bytes()].concat();
    let value = [mark.newest, mark.previous].map(u64::to_be_bytes);
    Op::Put {
        key: key.into(),
        value: Bytes::copy_from_slice(value.as_flattened()),
        fresh: false,
    }
}

/// The newest commit timestamp of each partner.
pub fn load<S: StateStore>(store: &S) -> Result<BTreeMap<Partner, u64>> {
    let (end, mut rows) = ([PARTNERS_PREFIX, &[u8::MAX]].concat(), Vec::new());
    store.scan(PARTNERS_PREFIX, &end, false, usize::MAX, &mut rows)?;
    let marks = rows.iter().filter_map(|(key, row)| decode(key, &row.value));
    Ok(marks
        .map(|(partner, mark)| (partner, mark.newest))
        .collect())
}

/// A leader's marks.
pub(super) struct Partners {
    logged: BTreeMap<Partner, u64>,
    /// The commits of the open batch. None stands for the batch's own timestamp.
    open: Vec<(Partner, Option<u64>)>,
}

impl Partners {
    pub fn load<S: StateStore>(store: &S) -> Result<Self> {
        Ok(Self {
            logged: load(store)?,
            open: Vec::new(),
        })
    }

    /// The open batch decides to commit.
    pub fn decided(&mut self, participants: &[u32]) {
        self.open.extend(
            participants
                .iter()
                .map(|group| (Partner::Participant(*group), None)),
        );
    }

    /// The open batch commits a prepared part, or one step of it.
    pub fn resolved(&mut self, coordinator: u32, commit_ts: u64) {
        self.open
            .push((Partner::Coordinator(coordinator), Some(commit_ts)));
    }

    /// Adds the marks that have risen to `ops`, which become the entry of `ts`.
    pub fn seal(&mut self, ts: u64, ops: &mut Vec<Op>) {
        self.open.sort_unstable();
        // A partner's newest commit comes first, so its key is written once.
        while let Some((partner, commit_ts)) = self.open.pop() {
            let (newest, logged) = (
                commit_ts.unwrap_or(ts),
                self.logged.entry(partner).or_default(),
            );
            if newest > *logged {
                let previous = std::mem::replace(logged, newest);
                ops.push(encode(partner, Mark { newest, previous }));
            }
        }
    }
}
