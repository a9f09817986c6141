//! The keys and values of a delta.
//!
//! A key is a [`Lane`] (u32), a [`Space`] (u16) and the key on the trunk. A value is the row, and
//! then its [`Writer`]. A tombstone has only the writer, and exists only where the base has a row.
//! The writer comes last, so that the [head](crate::head) of a large value is that of its row.

use std::ops::Range;

use bytes::Bytes;

use super::registry::REGISTRY_ID;
use super::{Branch, table_of};
use crate::head::is_head;

const FIRST_LANE: u32 = 0x7fff_1000;
const PREFIX_BYTES: usize = 6;
const WRITER_BYTES: usize = 6;
const DELETED: u8 = 1;
const LENT: u8 = 2;

/// A storage id of a delta. A table lock covers a whole lane, so the services have their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lane(pub u32);

/// A part of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    Rows,
    IndexEntries,
    /// Only in the services' lane: see [`super::reads`].
    Reads,
    /// Only in the services' lane: the notifications that the merge sends.
    /// It sends them in the order of their keys.
    Notifications,
    /// Only in the services' lane: the storage ids of the tables that the branch has truncated.
    Truncations,
    /// Only in the services' lane, during a rebase: the branch whose changes this one has taken.
    Origin,
}

/// True for the keys of the registry and of all deltas.
pub fn is_branch_key(key: &[u8]) -> bool {
    table_of(key) == REGISTRY_ID || Lane::ALL.contains(&table_of(key))
}

/// Reverses [`Lane::key`].
pub fn trunk_key(key: &Bytes) -> Bytes {
    key.slice(PREFIX_BYTES.min(key.len())..)
}

/// As [`trunk_key`], without a new reference to the key's memory.
pub(super) fn strip_lane(key: &mut Bytes) {
    bytes::Buf::advance(key, PREFIX_BYTES.min(key.len()));
}

impl Branch {
    pub fn users_lane(self) -> Lane {
        Lane(FIRST_LANE + 2 * self.number)
    }

    pub fn services_lane(self) -> Lane {
        Lane(self.users_lane().0 + 1)
    }

    pub fn lanes(self) -> [Lane; 2] {
        [self.users_lane(), self.services_lane()]
    }
}

impl Space {
    fn of(key: &[u8]) -> Self {
        match key.get(4..6) {
            None | Some([0, 0]) => Self::Rows,
            Some(_) => Self::IndexEntries,
        }
    }
}

impl Lane {
    /// The storage ids that lanes may have.
    pub const ALL: Range<u32> = FIRST_LANE..0x7fff_f000;

    /// The number of its branch. None if this is the storage id of a table.
    pub fn branch_number(self) -> Option<u32> {
        Self::ALL
            .contains(&self.0)
            .then(|| (self.0 - FIRST_LANE) / 2)
    }

    pub fn key_in(self, space: Space, key: &[u8]) -> Vec<u8> {
        [&self.0.to_be_bytes()[..], &[0, space as u8], key].concat()
    }

    /// The place of a row or an index entry.
    pub fn key(self, key: &[u8]) -> Vec<u8> {
        self.key_in(Space::of(key), key)
    }

    /// The place of a range within one index.
    pub fn range(self, from: &[u8], to: &[u8]) -> (Vec<u8>, Vec<u8>) {
        (self.key(from), self.key_in(Space::of(from), to))
    }

    /// The bounds of one table's keys in a space, or of all its keys.
    pub fn bounds(self, space: Space, table: Option<u32>) -> (Vec<u8>, Vec<u8>) {
        let start = |table: u32| self.key_in(space, &table.to_be_bytes());
        let (first, end) = table.map_or((0, u32::MAX), |id| (id, id + 1));
        (start(first), start(end))
    }
}

/// The kind of statement that has written a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Command {
    #[default]
    Insert,
    Update,
    Delete,
    Truncate,
}

/// With which rights a row was last written. The merge checks that they still hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Writer {
    /// 0 for a write that needs no privilege, such as the action of a foreign key.
    pub role: u32,
    pub command: Command,
    /// The role is the owner of a view or of a SECURITY DEFINER function.
    pub is_lent: bool,
}

impl Writer {
    /// The value of a delta row. None makes a tombstone.
    pub fn sign(self, row: Option<&[u8]>) -> Bytes {
        let flags = u8::from(row.is_none()) * DELETED + u8::from(self.is_lent) * LENT;
        let (role, rest) = (self.role.to_be_bytes(), [self.command as u8, flags]);
        [row.unwrap_or_default(), &role, &rest].concat().into()
    }

    /// The writer of a whole value.
    pub fn of(value: &[u8]) -> Option<Self> {
        use Command::{Delete, Insert, Truncate, Update};
        let [role @ .., command, flags] = *value.last_chunk::<WRITER_BYTES>()?;
        Some(Self {
            role: u32::from_be_bytes(role),
            command: *[Insert, Update, Delete, Truncate].get(usize::from(command))?,
            is_lent: flags & LENT != 0,
        })
    }
}

/// The row in the value of a delta row, or its head. None for a tombstone.
pub fn row_of(mut value: Bytes) -> Option<Bytes> {
    if is_head(&value) {
        return Some(value);
    }
    let is_present = value.last()? & DELETED == 0;
    value.truncate(value.len().saturating_sub(WRITER_BYTES));
    is_present.then_some(value)
}
