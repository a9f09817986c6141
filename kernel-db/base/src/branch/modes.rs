//! How a branch treats each table.

use std::collections::BTreeMap;

use super::{Branch, Lane, refused, table_of};
use crate::error::Error;

/// Storage ids below this hold the kernel's counters, sequences and schema versions.
const FIRST_TABLE: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A user's table: the branch sees the base and its own writes, and the merge applies those.
    Plain,
    /// A service's table that is treated like a user's.
    Merged,
    /// As `Merged`, but the merge discards the writes.
    Private,
    /// As `Private`, but the branch begins without rows.
    Empty,
    /// The branch reads the trunk's present rows, and cannot write.
    Live,
    /// The kernel's own keys, which all branches share with the trunk.
    Shared,
}

/// The mode and the name of each service's table, by storage id.
#[derive(Debug, Default)]
pub struct Modes(pub BTreeMap<u32, (Mode, String)>);

impl Mode {
    /// None if the table has no rows in a delta.
    pub fn lane(self, branch: Branch) -> Option<Lane> {
        match self {
            Self::Plain => Some(branch.users_lane()),
            Self::Merged | Self::Private | Self::Empty => Some(branch.services_lane()),
            Self::Live | Self::Shared => None,
        }
    }

    pub fn is_merged(self) -> bool {
        matches!(self, Self::Plain | Self::Merged)
    }
}

impl Modes {
    pub fn of(&self, table: u32) -> Mode {
        if table < FIRST_TABLE {
            return Mode::Shared;
        }
        self.0.get(&table).map_or(Mode::Plain, |(mode, _)| *mode)
    }

    /// The error of a write to a live table.
    pub(super) fn refusal(&self, key: &[u8]) -> Error {
        let name = self.0.get(&table_of(key)).map_or("", |(_, name)| name);
        refused(format!("change or lock rows of {name}"))
    }
}
