//! Walks the rows of a delta, with a cost that follows their number.

use bytes::Bytes;

use super::{
    Branch, Command, Lane, Space, Writer, damaged, row_of, successor, table_of, trunk_key,
};
use crate::error::Result;
use crate::transaction::{Purpose, Scan, Slot, Store};

const FIRST_PAGE_ROWS: usize = 16;
const PAGE_ROWS_MAX: usize = 2048;
const PAGE_BYTES: usize = 4 << 20;
/// A scan of the base costs about as much as so many lookups.
const SCANNED_KEYS_MIN: usize = 16;

type Row = (Bytes, Bytes);

/// Reads a range in pages of bounded size.
pub struct Pages {
    from: Vec<u8>,
    to: Vec<u8>,
    slot: Option<Slot>,
    limit: usize,
}

impl Pages {
    pub fn new((from, to): (Vec<u8>, Vec<u8>), slot: Option<Slot>) -> Self {
        let limit = FIRST_PAGE_ROWS;
        Self {
            from,
            to,
            slot,
            limit,
        }
    }

    /// The read of the next page.
    pub fn scan(&self) -> Scan<'_> {
        Scan::forward(&self.from, &self.to, self.limit, self.slot)
    }

    /// None at the end of the range.
    pub fn next(&mut self, store: &mut dyn Store) -> Result<Option<Vec<Row>>> {
        self.next_with(|scan, rows| store.scan(scan, rows))
    }

    pub fn next_with(
        &mut self,
        read: impl FnOnce(Scan<'_>, &mut Vec<Row>) -> Result<()>,
    ) -> Result<Option<Vec<Row>>> {
        let mut rows = Vec::new();
        if self.from < self.to {
            read(self.scan(), &mut rows)?;
        }
        let last = rows.last().filter(|_| rows.len() >= self.limit);
        self.from = last.map_or_else(|| self.to.clone(), |(key, _)| successor(key));
        let largest = rows.iter().map(|(_, row)| row.len()).max().unwrap_or(0);
        self.limit = (PAGE_BYTES / (largest + 1)).clamp(1, PAGE_ROWS_MAX.min(4 * self.limit));
        Ok(Some(rows).filter(|rows| !rows.is_empty()))
    }

    /// All rows of a range that is known to be small.
    pub fn collect(mut self, store: &mut dyn Store) -> Result<Vec<Row>> {
        let mut all = Vec::new();
        while let Some(page) = self.next(store)? {
            all.extend(page);
        }
        Ok(all)
    }
}

/// A row that a branch has written.
#[derive(Clone, Debug)]
pub struct Change {
    /// Its key on the trunk.
    pub key: Bytes,
    /// A slot of its partition.
    pub slot: Option<Slot>,
    pub base: Option<Bytes>,
    pub row: Option<Bytes>,
    pub writer: Writer,
}

/// The written rows of a branch, partition by partition, and in each by table and key.
pub struct Changes {
    branch: Branch,
    /// The last one is read first.
    ranges: Vec<Pages>,
    /// Rows of the last range whose base is not read yet.
    waiting: std::vec::IntoIter<Row>,
}

impl Changes {
    pub fn all(branch: Branch) -> Self {
        Self::new(branch, &branch.lanes(), None)
    }

    pub fn of_table(branch: Branch, lane: Lane, table: u32) -> Self {
        Self::new(branch, &[lane], Some(table))
    }

    fn new(branch: Branch, lanes: &[Lane], table: Option<u32>) -> Self {
        let of_lane = |lane: &Lane| {
            let bounds = lane.bounds(Space::Rows, table);
            branch
                .slots()
                .map(move |slot| Pages::new(bounds.clone(), Some(slot)))
        };
        Self {
            branch,
            ranges: lanes.iter().flat_map(of_lane).rev().collect(),
            waiting: Vec::new().into_iter(),
        }
    }

    /// Locks and fetches the first pages of all partitions together.
    pub fn expect(&self, store: &mut dyn Store) -> Result<()> {
        store.announce(
            Purpose::Write,
            &[],
            &Vec::from_iter(self.ranges.iter().map(Pages::scan)),
        )
    }

    /// Some changes of one partition. None after the last. `store` is the trunk's.
    pub fn next(&mut self, store: &mut dyn Store) -> Result<Option<Vec<Change>>> {
        while self.waiting.len() == 0 {
            let Some(pages) = self.ranges.last_mut() else {
                return Ok(None);
            };
            match pages.next(store)? {
                Some(rows) => self.waiting = rows.into_iter(),
                None => drop(self.ranges.pop()),
            }
        }
        let slot = self.ranges.last().and_then(|pages| pages.slot);
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let new_rows = self.new_rows(slot, store)?;
        // A tombstone is small, but its row in the base may be large.
        while bytes < PAGE_BYTES
            && let Some((key, value)) = self.waiting.next()
        {
            // A slice would keep the whole page in memory.
            let key = Bytes::copy_from_slice(&trunk_key(&key));
            let base = if changes.len() < new_rows {
                None
            } else {
                store.get_for(Purpose::Base(self.branch), &key, slot)?
            };
            bytes += base.as_ref().map_or(0, Bytes::len);
            let (writer, row) = (Writer::of(&value).ok_or_else(damaged)?, row_of(value));
            changes.push(Change {
                key,
                slot,
                base,
                row,
                writer,
            });
        }
        Ok(Some(changes))
    }

    /// How many of the first waiting rows are certainly missing in the base.
    fn new_rows(&self, slot: Option<Slot>, store: &mut dyn Store) -> Result<usize> {
        let rows = self.waiting.as_slice();
        let first = trunk_key(&rows[0].0);
        let is_insert = |(key, value): &&Row| {
            Writer::of(value).is_some_and(|writer| writer.command == Command::Insert)
                && table_of(&trunk_key(key)) == table_of(&first)
        };
        let inserts = &rows[..rows.iter().take_while(is_insert).count()];
        if inserts.len() < SCANNED_KEYS_MIN {
            return Ok(0);
        }
        let end = successor(&trunk_key(&inserts[inserts.len() - 1].0));
        let mut found = Vec::new();
        let scan = Scan::forward(&first, &end, 1, slot);
        store.scan_for(Purpose::Base(self.branch), scan, &mut found)?;
        let limit = found.first().map_or(&end[..], |(key, _)| key);
        Ok(inserts.partition_point(|(key, _)| trunk_key(key) < limit))
    }
}
