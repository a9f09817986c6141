//! The log of committed notifications: a ring of rows in one partition.
//!
//! A transaction that notifies locks the head row when it commits, and appends its notifications
//! with its other writes. They therefore exist if and only if it has committed, and are in commit
//! order. A reader remembers a position. It loses nothing through a failover, and it notices when
//! the ring has overtaken it.

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, Result};
use crate::transaction::{Slot, Store};

pub const SLOT: Slot = 0;
/// Entries that the ring retains.
pub const RING: u64 = 1 << 16;
pub const CHANNEL_BYTES_MAX: usize = 63;
/// The SQLSTATE of a reader whose next entry is gone.
pub const OVERTAKEN: &str = sqlstate::SNAPSHOT_TOO_OLD;

/// In the key space of the counters, under the id 0, which no table has.
const HEAD: &[u8] = b"\0\0\0\x01\0\0\0\0\0\0n";
const PAGE_ENTRIES: u64 = 256;
const PAGE_BYTES: usize = 256 << 10;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Notification {
    /// The position in the log, from 1. It is 0 before the commit.
    #[prost(uint64, tag = "1")]
    pub position: u64,
    #[prost(uint32, tag = "2")]
    pub database_id: u32,
    /// The sender's `pg_backend_pid()`.
    #[prost(int32, tag = "3")]
    pub pid: i32,
    #[prost(string, tag = "4")]
    pub channel: String,
    #[prost(string, tag = "5")]
    pub payload: String,
}

/// Consecutive entries of the log.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Page {
    /// The position of the log's last entry.
    #[prost(uint64, tag = "1")]
    pub head: u64,
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Notification>,
}

/// A channel's name, cut as PostgreSQL cuts an identifier.
pub fn truncated_channel(channel: &str) -> &str {
    &channel[..channel.floor_char_boundary(CHANNEL_BYTES_MAX)]
}

impl Notification {
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).map_err(|_| damaged())
    }
}

pub fn head_key() -> Bytes {
    Bytes::from_static(HEAD)
}

fn entry_key(position: u64) -> Bytes {
    [HEAD, &((position % RING) as u32).to_be_bytes()]
        .concat()
        .into()
}

fn position_in(head: Option<&[u8]>) -> Result<u64> {
    let bytes = head.map_or(Ok([0; 8]), <[u8; 8]>::try_from);
    bytes.map(u64::from_be_bytes).map_err(|_| damaged())
}

fn damaged() -> Error {
    Error::new(
        sqlstate::DATA_CORRUPTED,
        "the log of notifications is damaged",
    )
}

/// The rows that append `notifications`, given the newest head row. The caller holds its lock.
pub fn rows_to_append(
    head: Option<&[u8]>,
    notifications: Vec<Notification>,
) -> Result<Vec<(Bytes, Bytes)>> {
    let mut position = position_in(head)?;
    let mut rows = Vec::with_capacity(notifications.len() + 1);
    for mut notification in notifications {
        position += 1;
        notification.position = position;
        rows.push((entry_key(position), notification.encode_to_vec().into()));
    }
    rows.push((head_key(), Bytes::copy_from_slice(&position.to_be_bytes())));
    Ok(rows)
}

pub fn append(store: &mut dyn Store, notifications: Vec<Notification>) -> Result<()> {
    let head = store.get_to_write(HEAD, Some(SLOT))?;
    for (key, value) in rows_to_append(head.as_deref(), notifications)? {
        store.put(&key, value, Some(SLOT))?;
    }
    Ok(())
}

/// Deletes the entries up to the position `last` in one stretch of the ring, which starts at `offset`.
/// Returns the offset of the next stretch that may have any.
pub fn delete_up_to(store: &mut dyn Store, last: u64, offset: u64) -> Result<Option<u64>> {
    let end = offset.saturating_add(PAGE_ENTRIES).min(RING);
    for key in (offset..end).map(entry_key) {
        if let Some(row) = store.get(&key, Some(SLOT))?
            && Notification::decode(row).map_err(|_| damaged())?.position <= last
        {
            store.delete(&key, None)?;
        }
    }
    Ok((end < RING && end <= last).then_some(end))
}

fn not_retained(after: u64) -> Error {
    let message = format!("the notifications after position {after} are not retained");
    Error::new(OVERTAKEN, message)
}

impl Page {
    /// The entries after the position `after`; without one, only the head.
    pub fn read(store: &mut dyn Store, after: Option<u64>) -> Result<Self> {
        let head = position_in(store.get(HEAD, Some(SLOT))?.as_deref())?;
        let after = after.unwrap_or(head);
        if head.checked_sub(after).is_none_or(|behind| behind > RING) {
            return Err(not_retained(after));
        }
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for position in after + 1..=head.min(after + PAGE_ENTRIES) {
            let row = store.get(&entry_key(position), Some(SLOT))?;
            let entry = Notification::decode(row.ok_or_else(|| not_retained(after))?).ok();
            let entry = entry.filter(|entry| entry.position == position);
            let entry = entry.ok_or_else(damaged)?;
            bytes += entry.payload.len();
            entries.push(entry);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(Self { head, entries })
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).map_err(|_| damaged())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::transaction::{RowWrite, Scan, Store};

    #[derive(Default)]
    struct Rows(BTreeMap<Bytes, Bytes>);

    impl Store for Rows {
        fn get(&mut self, key: &[u8], _: Option<Slot>) -> Result<Option<Bytes>> {
            Ok(self.0.get(key).cloned())
        }

        fn scan(&mut self, _: Scan<'_>, _: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
            Err(Error::internal("the log is read by key"))
        }

        fn write(&mut self, key: &[u8], _: Option<Slot>, write: RowWrite) -> Result<()> {
            let entry = write
                .into_value()
                .map(|value| (Bytes::copy_from_slice(key), value));
            self.0.extend(entry);
            Ok(())
        }
    }

    #[test]
    fn the_ring_is_bounded_and_a_reader_notices_what_it_has_missed() {
        let mut rows = Rows::default();
        append(&mut rows, vec![Notification::default(); RING as usize + 2]).unwrap();
        assert_eq!(rows.0.len() as u64, RING + 1);
        assert_eq!(
            Page::read(&mut rows, Some(2)).unwrap().entries[0].position,
            3
        );
        for after in [1, RING + 3] {
            assert_eq!(
                Page::read(&mut rows, Some(after)).unwrap_err().sqlstate(),
                OVERTAKEN
            );
        }
        let newest = Page::read(&mut rows, None).unwrap();
        assert_eq!((newest.head, newest.entries.len()), (RING + 2, 0));
    }
}
