//! The choices that a statement makes and the catalogue stores. The names of the variants are part
//! of the stored format.

use serde::{Deserialize, Serialize};

/// GENERATED ... AS IDENTITY.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    Always,
    ByDefault,
}

/// What happens to a temporary table at the end of each transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnCommit {
    #[default]
    PreserveRows,
    DeleteRows,
    Drop,
}

/// What happens to referencing rows when the referenced key is deleted or updated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferentialAction {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

/// When a constraint is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferral {
    #[default]
    NotDeferrable,
    InitiallyImmediate,
    InitiallyDeferred,
}

impl Deferral {
    pub fn is_not_deferrable(&self) -> bool {
        *self == Self::NotDeferrable
    }
}

/// The access method that an index was declared with. B-tree and hash indexes have the same
/// ordered entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexMethod {
    #[default]
    Btree,
    Hash,
    Gin,
    /// It has no entries, and no query uses it.
    Brin,
}

impl IndexMethod {
    pub fn name(self) -> &'static str {
        match self {
            Self::Btree => "btree",
            Self::Hash => "hash",
            Self::Gin => "gin",
            Self::Brin => "brin",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TriggerEvent {
    Insert,
    Delete,
    Update,
    Truncate,
}

impl TriggerEvent {
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Delete => "DELETE",
            Self::Update => "UPDATE",
            Self::Truncate => "TRUNCATE",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

/// What ENABLE TRIGGER or DISABLE TRIGGER has chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerState {
    #[default]
    Enabled,
    Always,
    Replica,
    Disabled,
}

impl TriggerState {
    pub fn is_default(&self) -> bool {
        *self == Self::Enabled
    }

    pub fn fires(self, is_replica: bool) -> bool {
        match self {
            Self::Enabled => !is_replica,
            Self::Replica => is_replica,
            Self::Always => true,
            Self::Disabled => false,
        }
    }

    /// `pg_trigger.tgenabled`.
    pub fn code(self) -> &'static str {
        match self {
            Self::Enabled => "O",
            Self::Always => "A",
            Self::Replica => "R",
            Self::Disabled => "D",
        }
    }
}
