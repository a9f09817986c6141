//! Picks the entries of a part that the index lacks, and that are still right.

use std::collections::VecDeque;

use bytes::Bytes;

use super::sort::slot_in;
use super::{Backfill, Part, SortedEntry, duplicate, stored_row};
use crate::catalog::Index;
use crate::exec::entries::Entry;
use crate::exec::{ExecCtx, keys};
use crate::plan::RowRules;
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Scan, Slot, Store, TxnEnv};

/// Stored entries or rows that are read together.
const READ_ROWS: usize = 1024;

impl Backfill {
    /// Passes the key and the value of each such entry to `send`. `store` is a snapshot that was
    /// taken under the lock on the part's range. Only the entries at the `doubtful` positions are
    /// compared with their rows. 23505 if a writer has taken the unique values of an entry.
    pub fn select(
        &self,
        part: &Part,
        doubtful: &[usize],
        store: &mut dyn Store,
        env: &mut TxnEnv,
        send: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        self.run(store, env, |rules, index, ctx| {
            let obsolete = obsolete(rules, index, part, doubtful, ctx)?;
            let mut stored = StoredKeys::of(part);
            for position in 0..part.entry_count() {
                if obsolete.binary_search(&position).is_ok() {
                    continue;
                }
                let entry = part.entry(position);
                match stored.first_from(entry.claim(), ctx.store)? {
                    // A writer or an earlier builder has stored it.
                    Some(key) if key == entry.key => {}
                    Some(key) if entry.is_exclusive && key.starts_with(entry.claim()) => {
                        return duplicate(rules, index, &entry, ctx);
                    }
                    _ => send(entry.key, entry.value),
                }
            }
            Ok(())
        })
    }
}

/// Those of the `doubtful` entries that their rows no longer have. A change of another column
/// leaves an entry right, and its writer has not stored it.
fn obsolete(
    rules: &RowRules,
    index: &Index,
    part: &Part,
    doubtful: &[usize],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<usize>> {
    let with_slot = |position: &usize| {
        let key = part.entry(*position).row_key(rules.table.id);
        let slot = keys::slot_of_key(&rules.table, &key);
        (Bytes::from(key), slot)
    };
    let mut obsolete = Vec::new();
    for positions in doubtful.chunks(READ_ROWS) {
        let rows = Vec::from_iter(positions.iter().map(with_slot));
        ctx.store.announce(Purpose::Look, &rows, &[])?;
        for position in positions {
            if !is_current(rules, index, &part.entry(*position), ctx)? {
                obsolete.push(*position);
            }
        }
    }
    Ok(obsolete)
}

fn is_current(
    rules: &RowRules,
    index: &Index,
    entry: &SortedEntry<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    let Some(stored) = stored_row(rules, entry, ctx)? else {
        return Ok(false);
    };
    let current = Entry::all(rules, index, &rules.decode(&stored)?, ctx)?;
    Ok(current.iter().any(|other| other.key[..] == *entry.key))
}

/// Walks forward through the keys that the index has in the range of a part.
struct StoredKeys {
    end: Vec<u8>,
    slot: Option<Slot>,
    page: VecDeque<(Bytes, Bytes)>,
    is_last_page: bool,
}

impl StoredKeys {
    fn of(part: &Part) -> Self {
        Self {
            end: part.range().1,
            slot: slot_in(part.group),
            page: VecDeque::new(),
            is_last_page: false,
        }
    }

    /// The first key at or above `from`, which must not be below that of the last call.
    fn first_from(&mut self, from: &[u8], store: &mut dyn Store) -> Result<Option<&[u8]>> {
        while self.page.front().is_some_and(|(key, _)| key[..] < *from) {
            self.page.pop_front();
        }
        if self.page.is_empty() && !self.is_last_page {
            let mut page = Vec::new();
            let scan = Scan::forward(from, &self.end, READ_ROWS, self.slot);
            store.scan(scan, &mut page)?;
            self.is_last_page = page.len() < READ_ROWS;
            self.page = page.into();
        }
        Ok(self.page.front().map(|(key, _)| &key[..]))
    }
}
