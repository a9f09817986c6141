//! The stream of changes that a continuous backup reads from the nodes.
//!
//! Each group has its own stream, in the order of its log. All replicas of a group produce the same
//! changes, so a [`Position`] is valid on any of them. A change is encoded as a [`Record`] whose slot
//! holds its kind. A stamp applies to the changes that follow it.

use kernel_base::error::{Error, Result};
use serde::{Deserialize, Serialize};

use super::{Record, Records};

const STAMP: u16 = 0;
const PUT: u16 = 1;
const DELETE: u16 = 2;
const DELETE_RANGE: u16 = 3;
const PURGE: u16 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    /// The commit stamp of the next changes. Stamps of different keys are not in order.
    Stamp(u64),
    Put {
        key: &'a [u8],
        value: &'a [u8],
    },
    Delete {
        key: &'a [u8],
    },
    /// `to` is exclusive.
    DeleteRange {
        from: &'a [u8],
        to: &'a [u8],
    },
    /// A purge is running, so there may be a new erasure.
    Purge,
}

impl<'a> Change<'a> {
    #[inline]
    pub fn append_to(self, out: &mut Vec<u8>) {
        let mut append =
            |slot, key: &[u8], value: &[u8]| Record { slot, key, value }.append_to(out);
        match self {
            Self::Stamp(ts) => append(STAMP, &ts.to_be_bytes(), &[]),
            Self::Put { key, value } => append(PUT, key, value),
            Self::Delete { key } => append(DELETE, key, &[]),
            Self::DeleteRange { from, to } => append(DELETE_RANGE, from, to),
            Self::Purge => append(PURGE, &[], &[]),
        }
    }

    pub fn decode_all(bytes: &'a [u8]) -> impl Iterator<Item = Result<Self>> {
        let invalid = || {
            Error::new(
                sqlstate::INVALID_BINARY_REPRESENTATION,
                "a change is malformed",
            )
        };
        Records(bytes).map(move |record| {
            let Record { slot, key, value } = record?;
            Ok(match slot {
                STAMP => Self::Stamp(u64::from_be_bytes(key.try_into().map_err(|_| invalid())?)),
                PUT => Self::Put { key, value },
                DELETE => Self::Delete { key },
                DELETE_RANGE => Self::DeleteRange {
                    from: key,
                    to: value,
                },
                PURGE => Self::Purge,
                _ => return Err(invalid()),
            })
        })
    }
}

/// The place after an entry of a group's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub index: u64,
    /// The highest commit stamp so far. It tells this log from another one with the same index.
    pub ts: u64,
}

/// Makes a node buffer its changes for a reader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Subscription {
    pub reader: String,
    /// By group, the last entry that the reader no longer needs.
    pub stored: Vec<u64>,
}

/// The part of a group's stream that one node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Buffered {
    pub node: u64,
    pub group: u32,
    pub start: Position,
    pub end: Position,
}

/// The cluster's response to a [`Subscription`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Buffers {
    pub all: Vec<Buffered>,
    /// False if a node has not responded.
    pub is_complete: bool,
    /// The storage ids of the tables whose rows the reader must not store.
    #[serde(default)]
    pub unstored: Vec<u32>,
}

/// Every change up to `stamp` is in the entries up to `indexes`, which has one for each group.
#[derive(Debug, Serialize, Deserialize)]
pub struct Cut {
    pub stamp: i64,
    pub indexes: Vec<u64>,
}

/// Asks a node for the changes that follow a position.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ChangeRequest {
    pub node: u64,
    pub group: u32,
    pub after: Position,
    /// The bytes of the next entry that this node has sent already.
    pub offset: usize,
}
