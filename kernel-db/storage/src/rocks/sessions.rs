//! The newest request of each session, in a key space of its own: a replica that begins to lead reads these, not up to 1,024 replies of
//! each of up to `sessions_max` sessions, for which its followers would not wait.
//!
//! What holds: the space is complete up to the index under [`NEWEST`] itself. A program that does not know the space leaves that index
//! behind the applied one, and the space is built anew at the next opening.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use rocksdb::{DB, WriteBatch};

use super::keys::{NEWEST, SESSION, be_u64, be_u128, newest_key, rocks_error};
use super::rows::each;
use super::write::write;
use kernel_base::error::Result;

/// By session.
pub(crate) type Newest = BTreeMap<u128, u64>;

/// Notes a request, which may be older than others of its session.
pub(crate) fn note(newest: &mut Newest, session: u128, number: u64) {
    let known = newest.entry(session).or_default();
    *known = number.max(*known);
}

/// As `note`, of a session that RocksDB may know newer requests of.
pub(crate) fn note_stored(db: &DB, newest: &mut Newest, session: u128, number: u64) -> Result<()> {
    if let Entry::Vacant(unknown) = newest.entry(session) {
        let stored = db.get(newest_key(session)).map_err(rocks_error)?;
        unknown.insert(match stored {
            Some(bytes) => be_u64(&bytes, 0)?,
            None => 0,
        });
    }
    note(newest, session, number);
    Ok(())
}

pub(crate) fn read_newest(db: &DB) -> Result<Newest> {
    let mut newest = Newest::new();
    each(db, NEWEST[0], |key, value| {
        if key != NEWEST {
            newest.insert(be_u128(key, 1)?, be_u64(value, 0)?);
        }
        Ok(())
    })?;
    Ok(newest)
}

/// Builds the space anew if it lacks what was applied last.
pub(crate) fn complete_newest(db: &DB, applied_index: u64) -> Result<()> {
    let known_to = db.get(NEWEST).map_err(rocks_error)?;
    let complete = |bytes| bytes == applied_index.to_be_bytes();
    if applied_index == 0 || known_to.is_some_and(complete) {
        return Ok(());
    }
    let mut newest = Newest::new();
    each(db, SESSION, |key, value| {
        note(&mut newest, be_u128(key, 1)?, be_u64(value, 0)?);
        Ok(())
    })?;
    let mut batch = WriteBatch::default();
    batch.delete_range(NEWEST, &[NEWEST[0] + 1]);
    batch.put(NEWEST, applied_index.to_be_bytes());
    for (session, number) in newest {
        batch.put(newest_key(session), number.to_be_bytes());
    }
    write(db, batch)?;
    // Before a file can bring a later index.
    db.flush().map_err(rocks_error)
}
