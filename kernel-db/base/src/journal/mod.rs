//! The journal: each partition's log of provenance events.
//!
//! A leader collects the records of a batch, and writes them as one **page** of that batch's entry.
//! Events therefore commit with their transactions, and cost one stored row per batch. An event's
//! **position** counts the events of its partition from 1, without holes.
//!
//! Only the SQL layer knows what a record's body means. The journal has a storage id above all
//! tables, so rollbacks, backups and repartitioning leave it alone.

mod command;
mod index;
mod page;
mod reader;
mod shapes;
mod writers;

use bytes::Bytes;

use crate::error::Error;
pub use command::{Acknowledge, Action, Command, Control, Rewrite, RewrittenPage, Trim};
pub use index::{IndexedRecord, Span, TermIndex, TermIndexes};
pub use page::{Entry, Page, PageBuilder, Record};
pub use reader::{Backlog, Limits, Reader, WARNING_PERCENT};
pub use shapes::StoredShapes;
pub use writers::{Writer, Writers};

pub const JOURNAL_ID: u32 = 0x7fff_0001;

/// The letters that follow the storage id and two zero bytes.
const CONTROL: u8 = b'c';
const PAGE: u8 = b'p';
const SHAPE: u8 = b's';
/// Keys with these two letters are never stored. A leader passes their values to its journal.
const INBOX: u8 = b'i';
const COMMAND: u8 = b'x';
const KIND_OFFSET: usize = 6;
const ESSENTIAL_KEY_BYTES: usize = KIND_OFFSET + 1 + 3 * size_of::<u64>();

fn key(kind: u8, numbers: &[u64]) -> Bytes {
    let mut key = JOURNAL_ID.to_be_bytes().to_vec();
    key.extend([0, 0, kind]);
    key.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
    key.into()
}

#[inline]
pub fn is_journal_key(key: &[u8]) -> bool {
    key.first_chunk() == Some(&JOURNAL_ID.to_be_bytes())
}

pub fn is_command_key(key: &[u8]) -> bool {
    is_journal_key(key) && key.get(KIND_OFFSET) == Some(&COMMAND)
}

pub fn is_inbox_key(key: &[u8]) -> bool {
    is_journal_key(key) && key.get(KIND_OFFSET) == Some(&INBOX)
}

/// The key under which a gateway transaction writes a record. No other transaction uses it, so it
/// needs no lock. The key of an essential record has a third number, which older leaders ignore.
pub fn inbox_key(transaction: u64, sequence: u64, is_essential: bool) -> Bytes {
    let numbers = [transaction, sequence, 1];
    key(INBOX, &numbers[..2 + usize::from(is_essential)])
}

/// True if a full journal refuses a write to this key.
pub fn needs_room(key: &[u8]) -> bool {
    let is_essential = || key.len() == ESSENTIAL_KEY_BYTES && key[KIND_OFFSET] == INBOX;
    is_journal_key(key) && !is_essential()
}

pub fn control_key() -> Bytes {
    key(CONTROL, &[])
}

/// The keys of the pages whose last position is in `first..=last`.
pub fn page_range(first: u64, last: u64) -> (Bytes, Bytes) {
    (key(PAGE, &[first]), key(PAGE, &[last.saturating_add(1)]))
}

/// The end of a page. It is the page's key, so a search reads no record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// Of the page's last event.
    pub position: u64,
    /// Of the page's entry.
    pub ts: u64,
    /// The size of this page and of all earlier ones, including those that were removed.
    pub bytes: u64,
}

impl Mark {
    pub fn key(self) -> Bytes {
        key(PAGE, &[self.position, self.ts, self.bytes])
    }

    fn of_key(key: &[u8]) -> Option<Self> {
        let (numbers, _) = key.get(KIND_OFFSET + 1..)?.as_chunks();
        let [position, ts, bytes] = <[[u8; 8]; 3]>::try_from(numbers).ok()?;
        Some(Self {
            position: u64::from_be_bytes(position),
            ts: u64::from_be_bytes(ts),
            bytes: u64::from_be_bytes(bytes),
        })
    }
}

/// XX001.
pub fn damaged() -> Error {
    Error::new(
        sqlstate::DATA_CORRUPTED,
        "a page of provenance events is damaged",
    )
}

/// 40001, for a search that an erasure has overtaken.
pub fn erased() -> Error {
    let message = "provenance events were erased during the search";
    Error::retry(sqlstate::SERIALIZATION_FAILURE, message)
}

/// 53400, for a write to a captured table.
pub fn full() -> Error {
    let message = "the provenance events that wait for a consumer exceed provenance_bytes_max";
    Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message).hint(
        "start or drop the consumer that dbos.provenance_consumers shows behind, or set \
         provenance_when_full = \"gap\" in the nodes' configuration",
    )
}
