//! Reads of ranges: a merge of the base's rows with the delta's, page by page.

use std::sync::Arc;

use bytes::Bytes;

use super::BranchStore;
use crate::branch::delta::strip_lane;
use crate::branch::{Branch, Lane, Mode, row_of, successor};
use crate::error::{Error, Restart, Result};
use crate::pushdown::{Pushdown, Quota, Replica, Request, Slices};
use crate::transaction::{Property, Purpose, Scan, Slot, StoreKind};

/// Pages grow up to this size while tombstones hide their rows.
const PAGE_ROWS_MAX: usize = 256;
/// The pages of one scan on a partition's event loop.
const INLINE_PAGES_MAX: usize = 24;

type Row = (Bytes, Bytes);
type Bounds = (Vec<u8>, Vec<u8>);

/// Narrows `bounds` to the keys that `rows` are all of. A full page ends with its last row.
fn narrow(bounds: &mut Bounds, rows: &[Row], scan: Scan<'_>) {
    match rows.last().filter(|_| rows.len() >= scan.limit) {
        Some((last, _)) if scan.reverse && last[..] > bounds.0[..] => bounds.0 = last.to_vec(),
        Some((last, _)) if !scan.reverse && last[..] < bounds.1[..] => bounds.1 = successor(last),
        _ => {}
    }
}

impl BranchStore<'_> {
    /// `locks`: the range is about to be written into.
    pub(super) fn scan_both(
        &mut self,
        lane: Lane,
        scan: Scan<'_>,
        locks: bool,
        out: &mut Vec<Row>,
    ) -> Result<()> {
        let (start, end) = (out.len(), out.len().saturating_add(scan.limit));
        let mut whole = (scan.from.to_vec(), scan.to.to_vec());
        let (mut rest, mut limit, mut pages) = (whole.clone(), scan.limit, 0);
        while out.len() < end && rest.0 < rest.1 {
            pages += 1;
            if pages > INLINE_PAGES_MAX && self.trunk.kind() == StoreKind::Overlay {
                return Err(Error::restart(
                    Restart::TooLong,
                    "the scan meets many deleted rows",
                ));
            }
            let (from, to) = (&rest.0[..], &rest.1[..]);
            let covered = self.page(
                lane,
                Scan {
                    from,
                    to,
                    limit,
                    ..scan
                },
                locks,
                out,
            )?;
            if scan.reverse {
                rest.1 = covered.0;
            } else {
                rest.0 = covered.1;
            }
            limit = limit.max(PAGE_ROWS_MAX.min(limit.saturating_mul(2)));
        }
        out.truncate(end);
        narrow(&mut whole, &out[start..], scan);
        // The merge repeats a check of uniqueness that has found nothing.
        if pages > 0 && (!locks || out.len() > start) {
            self.note_read(&whole.0, &whole.1);
        }
        Ok(())
    }

    /// Appends the first rows of a range, and returns the part that they are all of.
    fn page(
        &mut self,
        lane: Lane,
        scan: Scan<'_>,
        locks: bool,
        out: &mut Vec<Row>,
    ) -> Result<Bounds> {
        let (mut base, mut own) = (self.base_rows(scan)?, Vec::new());
        let mut covered = (scan.from.to_vec(), scan.to.to_vec());
        narrow(&mut covered, &base, scan);
        // A lease may cover a scan's whole range. A lock should cover only what is read.
        let (from, to) = &match self.trunk.kind() {
            StoreKind::Overlay => lane.range(scan.from, scan.to),
            StoreKind::Transaction | StoreKind::Plain => lane.range(&covered.0, &covered.1),
        };
        if locks {
            self.trunk
                .scan_for(Purpose::Write, Scan { from, to, ..scan }, &mut own)?;
        } else {
            self.trunk.scan(Scan { from, to, ..scan }, &mut own)?;
        }
        own.iter_mut().for_each(|(key, _)| strip_lane(key));
        narrow(&mut covered, &own, scan);
        let is_covered = |(key, _): &Row| covered.0[..] <= key[..] && key[..] < covered.1[..];
        for rows in [&mut base, &mut own] {
            rows.truncate(rows.partition_point(is_covered));
        }
        out.reserve(base.len().max(own.len()));
        if self.trunk.has(Property::ReadsApart) {
            self.unlocked
                .extend(base.iter().map(|(key, _)| key.clone()));
        }
        let mut base = base.into_iter();
        for (key, value) in own {
            while let Some(order) = base.as_slice().first().map(|row| row.0.cmp(&key)) {
                if order.is_eq() {
                    base.next();
                }
                if order.is_eq() || order.is_gt() != scan.reverse {
                    break;
                }
                out.extend(base.next());
            }
            if !self.unlocked.is_empty() {
                self.unlocked.remove(&key);
            }
            out.extend(row_of(value).map(|row| (key, row)));
        }
        out.extend(base);
        Ok(covered)
    }

    pub(super) fn base_rows(&mut self, scan: Scan<'_>) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        self.has_read = true;
        match self.mode(scan.from) {
            Mode::Empty => {}
            _ if self.reads_present => self.on_trunk(|trunk| trunk.scan(scan, &mut rows))?,
            _ => self
                .trunk
                .scan_for(Purpose::Base(self.branch), scan, &mut rows)?,
        }
        Ok(rows)
    }
}

/// The partitions lay the delta over the base themselves.
impl Pushdown for BranchStore<'_> {
    fn start(&mut self, request: Request) -> Result<Vec<Box<dyn Slices>>> {
        self.has_read = true;
        self.note_read(&request.from, &request.to);
        let is_plain = self.mode(&request.from) == Mode::Plain;
        let scans = self.trunk.pushdown().filter(|_| is_plain);
        let refusal = || Error::internal("this scan of a branch cannot be pushed down");
        scans.ok_or_else(refusal)?.start(request)
    }

    fn replicas(&mut self, slot: Option<Slot>) -> Vec<(u32, Option<Arc<dyn Replica>>)> {
        self.trunk
            .pushdown()
            .map_or_else(Vec::new, |scans| scans.replicas(slot))
    }

    fn await_replicas(&mut self, rows: u64) {
        if let Some(scans) = self.trunk.pushdown() {
            scans.await_replicas(rows);
        }
    }

    fn quota(&mut self) -> Arc<Quota> {
        self.trunk
            .pushdown()
            .map_or_else(|| Arc::new(Quota::new(0)), Pushdown::quota)
    }

    fn enter_branch(&mut self, _: Branch) {}
}
