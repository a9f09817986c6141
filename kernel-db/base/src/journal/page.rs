//! The format of a page. Numbers are little-endian.
//!
//! A page is the number of its shapes (u32), the shapes, and then its records. A **shape** describes
//! a table, and is a length (u32) and bytes. A record is a timestamp (u64), the number of its
//! events (u32), a length (u32) and the body. A shape of eight bytes names a stored one (`shapes.rs`).

use bytes::{Buf, Bytes};

use super::{Mark, damaged};
use crate::error::Result;

/// The first byte of a body that stands for lost events. Their number (u64) follows.
const GAP: u8 = 0;

/// A record that is being added, with the shapes that its body refers to.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// 0 for the timestamp of the page.
    pub ts: u64,
    pub events: u32,
    pub shapes: &'a [Bytes],
    pub body: &'a [u8],
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub ts: u64,
    pub events: u32,
    pub body: Bytes,
}

impl Record {
    /// The time of its events, in the page that ends at `mark`.
    pub fn time_in(&self, mark: Mark) -> i64 {
        let own = Some(self.ts).filter(|ts| (1..mark.ts).contains(ts));
        own.unwrap_or(mark.ts).cast_signed()
    }

    /// The number of lost events, if this record is a gap.
    pub fn lost(&self) -> Option<u64> {
        let count = self.body.strip_prefix(&[GAP])?.first_chunk()?;
        Some(u64::from_le_bytes(*count))
    }
}

#[derive(Debug, Default)]
pub struct PageBuilder {
    shapes: Vec<Bytes>,
    records: Vec<u8>,
    events: u64,
}

impl PageBuilder {
    pub fn push(&mut self, entry: Entry<'_>) {
        self.add_shapes(entry.shapes);
        self.records.extend_from_slice(&entry.ts.to_le_bytes());
        self.records.extend_from_slice(&entry.events.to_le_bytes());
        put_bytes(&mut self.records, entry.body);
        self.events += u64::from(entry.events);
    }

    pub fn push_gap(&mut self, lost: u64) {
        self.push(Entry {
            ts: 0,
            events: 1,
            shapes: &[],
            body: &[&[GAP][..], &lost.to_le_bytes()].concat(),
        });
    }

    /// Moves the records of `other` to the end.
    pub fn append(&mut self, other: &mut Self) {
        self.add_shapes(&other.shapes);
        self.records.extend_from_slice(&other.records);
        self.events += other.events;
        other.clear();
    }

    fn add_shapes(&mut self, shapes: &[Bytes]) {
        for shape in shapes {
            if !self.shapes.contains(shape) {
                self.shapes.push(shape.clone());
            }
        }
    }

    pub(super) fn shapes_mut(&mut self) -> &mut [Bytes] {
        &mut self.shapes
    }

    /// The bytes of the records. It is also the offset of the next one.
    pub fn size(&self) -> usize {
        self.records.len()
    }

    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns to an earlier [`PageBuilder::size`] and [`PageBuilder::events`].
    pub fn truncate(&mut self, size: usize, events: u64) {
        self.records.truncate(size);
        self.events = events;
    }

    pub fn clear(&mut self) {
        self.truncate(0, 0);
        self.shapes.clear();
    }

    /// Sets the timestamp of the record at `offset`.
    pub fn stamp(&mut self, offset: usize, ts: u64) {
        if let Some(field) = self.records.get_mut(offset..offset + size_of::<u64>()) {
            field.copy_from_slice(&ts.to_le_bytes());
        }
    }

    pub fn encode(&self) -> Bytes {
        let shapes: usize = self.shapes.iter().map(|shape| 4 + shape.len()).sum();
        let mut out = Vec::with_capacity(4 + shapes + self.records.len());
        out.extend_from_slice(&(self.shapes.len() as u32).to_le_bytes());
        self.shapes
            .iter()
            .for_each(|shape| put_bytes(&mut out, shape));
        out.extend_from_slice(&self.records);
        out.into()
    }
}

/// An encoded page with the same records, and with what `change` makes of each shape.
pub(super) fn with_shapes(
    mut page: Bytes,
    mut change: impl FnMut(Bytes) -> Result<Bytes>,
) -> Result<Bytes> {
    let count = page.try_get_u32_le().map_err(|_| damaged())?;
    let mut out = count.to_le_bytes().to_vec();
    for _ in 0..count {
        let shape = take_bytes(&mut page).ok_or_else(damaged)?;
        put_bytes(&mut out, &change(shape)?);
    }
    out.extend_from_slice(&page);
    Ok(out.into())
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub shapes: Vec<Bytes>,
    pub records: Vec<Record>,
}

impl Page {
    pub fn decode(bytes: Bytes) -> Result<Self> {
        Self::read(bytes).ok_or_else(damaged)
    }

    fn read(mut rest: Bytes) -> Option<Self> {
        let mut page = Self::default();
        for _ in 0..rest.try_get_u32_le().ok()? {
            page.shapes.push(take_bytes(&mut rest)?);
        }
        while !rest.is_empty() {
            page.records.push(Record {
                ts: rest.try_get_u64_le().ok()?,
                events: rest.try_get_u32_le().ok()?,
                body: take_bytes(&mut rest)?,
            });
        }
        Some(page)
    }

    pub fn events(&self) -> u64 {
        self.records.iter().map(|r| u64::from(r.events)).sum()
    }

    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.records.iter().map(|record| Entry {
            ts: record.ts,
            events: record.events,
            shapes: &self.shapes,
            body: &record.body,
        })
    }
}

fn take_bytes(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32_le().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_holds_each_shape_once_and_refuses_a_cut() {
        let shapes = [Bytes::from_static(b"shape")];
        let entry = |body| Entry {
            ts: 0,
            events: 2,
            shapes: &shapes,
            body,
        };
        let mut builder = PageBuilder::default();
        builder.push(entry(b"one"));
        let (size, events) = (builder.size(), builder.events());
        builder.push(entry(b"undone"));
        builder.truncate(size, events);
        builder.push(entry(b"two"));
        builder.stamp(size, 7);
        builder.push_gap(9);
        let encoded = builder.encode();
        let page = Page::decode(encoded.clone()).unwrap();
        assert_eq!((&page.shapes[..], page.events()), (&shapes[..], 5));
        let records = page.records.iter().map(|r| (r.ts, r.lost()));
        assert!(records.eq([(0, None), (7, None), (0, Some(9))]));
        assert_eq!(page.records[1].body, "two");
        let error = Page::decode(encoded.slice(..encoded.len() - 1)).unwrap_err();
        assert_eq!(error.sqlstate(), "XX001");
    }
}
