//! Logs a change of a large row as a [`Patch`], so that a small write costs its size.
//!
//! The leader compares each large value with the version that it replaces. Apply reverses that with
//! the state store's current row, which is the same on every replica (I3, I7). A prepared record can
//! hold patches too, because its locks keep the rows as they are until the resolution (I12).

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;

use super::apply::payload::Patched;
use super::overlay::Overlay;
use super::records::PreparedRecord;
use crate::txn::messages::{Write, user_table_of};
use kernel_base::error::{Error, Result};
use kernel_base::journal::{is_inbox_key, is_journal_key};
use kernel_storage::{Op, Patch, StateStore};

/// The patch that turns `old` into `new`, if the key is a table's and that saves enough.
pub(super) fn between(key: &[u8], old: &[u8], new: &Bytes) -> Option<Patch> {
    is_patchable(key, new).then(|| Patch::between(old, new))?
}

fn is_patchable(key: &[u8], new: &[u8]) -> bool {
    Patch::may_shorten(new) && user_table_of(key).is_some() && !is_journal_key(key)
}

/// Takes the writes that have one of `patches` out of `ops`.
pub(super) fn take(ops: &mut Vec<Op>, mut patches: HashMap<Bytes, Patch>) -> Vec<Patched> {
    let mut taken = Vec::new();
    if !patches.is_empty() {
        ops.retain(|op| {
            let Op::Put { key, .. } = op else {
                return true;
            };
            let patched = patches.remove_entry(key).map(|(key, patch)| Patched {
                key,
                patch: patch.encode_to_vec().into(),
            });
            patched.map(|patched| taken.push(patched)).is_none()
        });
    }
    taken
}

pub(super) fn decode(bytes: Bytes) -> Result<Patch> {
    Patch::decode(bytes).map_err(|error| Error::internal(format!("a patch is damaged: {error}")))
}

/// The new value of a row whose value is `old`.
pub(super) fn apply(patch: &Patch, old: Option<Bytes>) -> Result<Bytes> {
    patch.apply(&old.ok_or_else(|| Error::internal("a patch changes a row that does not exist"))?)
}

impl PreparedRecord {
    /// Replaces values by patches where that pays, and the shapes of events by their ids. A row that
    /// is not in memory gets no patch, because the transaction has not needed its old value.
    pub(super) fn shorten<S: StateStore>(&mut self, overlay: &Overlay<S>) -> Result<()> {
        for (place, Write { key, value }) in (0..).zip(&mut self.writes) {
            let Some(new) = value else {
                continue;
            };
            if is_inbox_key(key) {
                *new = overlay.journal.shapes.abridge(new.clone())?;
            } else if is_patchable(key, new)
                && let Some(patch) =
                    (overlay.resident(key)).and_then(|old| Patch::between(old, new))
            {
                *new = patch.encode_to_vec().into();
                self.patched.push(place);
            }
        }
        Ok(())
    }

    /// The patch of a write, if it has one in place of its value.
    pub(super) fn patch_at(&self, place: u32) -> Result<Option<Patch>> {
        let write = self.writes.get(place as usize);
        let write = write.filter(|_| self.patched.binary_search(&place).is_ok());
        let bytes = write.and_then(|write| write.value.clone());
        bytes.map(decode).transpose()
    }
}
