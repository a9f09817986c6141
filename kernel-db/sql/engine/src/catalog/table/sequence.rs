//! Sequences.

use serde::{Deserialize, Serialize};

use crate::DataType;
use crate::catalog::Meta;
use crate::catalog::upgrade::Stripes;
use kernel_base::transaction::Slot;

/// The type in `CREATE SEQUENCE ... AS type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SequenceType {
    Int2,
    Int4,
    #[default]
    Int8,
}

impl SequenceType {
    pub fn of(data_type: DataType) -> Option<Self> {
        let all = [Self::Int2, Self::Int4, Self::Int8];
        all.into_iter().find(|t| t.data_type() == data_type)
    }

    pub fn data_type(self) -> DataType {
        match self {
            Self::Int2 => DataType::Int2,
            Self::Int4 => DataType::Int4,
            Self::Int8 => DataType::Int8,
        }
    }

    /// The least and the greatest value of the type.
    pub fn range(self) -> (i64, i64) {
        match self {
            Self::Int2 => (i16::MIN.into(), i16::MAX.into()),
            Self::Int4 => (i32::MIN.into(), i32::MAX.into()),
            Self::Int8 => (i64::MIN, i64::MAX),
        }
    }
}

/// A sequence. `exec/sequences.rs` keeps its state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sequence {
    pub meta: Meta,
    /// Names the sequence's counters. A restart assigns a new id; see [`Sequence::object_id`].
    pub id: u32,
    /// The home of its database. Read it through [`Sequence::slot`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Slot>,
    pub name: String,
    pub start: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    /// Name of the owning table, which is in the sequence's schema.
    pub owner: Option<String>,
    /// Number of the owning column.
    pub owner_column: Option<u16>,
    pub value_type: SequenceType,
    pub cycle: bool,
    /// The CACHE option, if it was given.
    pub cache: Option<i64>,
    /// The first value after the last restart, if that is not `start`.
    pub restart: Option<i64>,
    #[serde(flatten)]
    pub stripes: Stripes,
}

impl Sequence {
    /// The slot of its row.
    pub fn slot(&self) -> Slot {
        self.home.unwrap_or(0)
    }

    /// The id that stays the same for the life of the sequence.
    pub fn object_id(&self) -> u32 {
        self.meta.oid
    }
}
