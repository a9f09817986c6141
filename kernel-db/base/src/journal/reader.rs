//! Reads the applied pages of one partition, and decides which of them to remove.

use std::collections::HashMap;

use bytes::Bytes;

use super::{Control, Mark, Trim, control_key, damaged, page_range};
use crate::error::Result;
use crate::transaction::{Scan, Slot, Store};

/// Range deletions are slow, so each one removes at least this share of a limit.
const TRIM_SHARE: u64 = 8;

/// `store` must not be a leader's overlay, which has no pages.
pub struct Reader<'a> {
    pub store: &'a mut dyn Store,
    pub partition: u32,
}

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub retention_us: u64,
    pub bytes_max: u64,
    /// Above `bytes_max`, pages are removed even if a consumer needs them.
    pub allows_gaps: bool,
}

/// A consumer that holds back this share of [`Limits::bytes_max`] causes a warning.
pub const WARNING_PERCENT: u64 = 50;

/// The events that a consumer has not acknowledged.
pub struct Backlog {
    pub consumer: String,
    /// The last position that it has acknowledged.
    pub position: u64,
    /// The size of the pages that it needs.
    pub bytes: u64,
}

impl Backlog {
    pub fn percent_of(&self, bytes_max: u64) -> u64 {
        self.bytes.saturating_mul(100) / bytes_max.max(1)
    }
}

impl Reader<'_> {
    /// Partition p owns the slot p.
    pub(super) fn slot(&self) -> Option<Slot> {
        Slot::try_from(self.partition).ok()
    }

    pub fn control(&mut self) -> Result<Control> {
        let slot = self.slot();
        Control::from_bytes(self.store.get(&control_key(), slot)?.unwrap_or_default())
    }

    /// The end of the last page, also if that was removed.
    pub fn head(&mut self, control: &Control) -> Result<Mark> {
        let trimmed = Mark {
            position: control.trimmed_position,
            ts: 0,
            bytes: control.trimmed_bytes,
        };
        let mut last = self.scan((control.trimmed_position, u64::MAX), true, 1)?;
        Ok(last.pop().map_or(trimmed, |(mark, _)| mark))
    }

    /// Up to `limit` pages, from the one that has the first event after `position`.
    pub fn pages_after(&mut self, position: u64, limit: usize) -> Result<Vec<(Mark, Bytes)>> {
        self.pages_within(position, u64::MAX, limit)
    }

    /// As [`Reader::pages_after`], up to the page that ends at `last`.
    pub fn pages_within(
        &mut self,
        position: u64,
        last: u64,
        limit: usize,
    ) -> Result<Vec<(Mark, Bytes)>> {
        let (mut pages, mut shapes) = (self.scan((position, last), false, limit)?, HashMap::new());
        for (_, page) in &mut pages {
            *page = self.expand(std::mem::take(page), &mut shapes)?;
        }
        Ok(pages)
    }

    /// The page that has the first event after `position`, as it is stored.
    fn next_page(&mut self, position: u64) -> Result<Option<(Mark, Bytes)>> {
        Ok(self.scan((position, u64::MAX), false, 1)?.pop())
    }

    fn scan(
        &mut self,
        (after, last): (u64, u64),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Mark, Bytes)>> {
        let (from, to) = page_range(after.saturating_add(1), last);
        let scan = Scan {
            from: &from,
            to: &to,
            reverse,
            limit,
            slot: self.slot(),
        };
        let mut rows = Vec::new();
        self.store.scan(scan, &mut rows)?;
        let page = |(key, value): (Bytes, Bytes)| Some((Mark::of_key(&key)?, value));
        let pages: Option<Vec<_>> = rows.into_iter().map(page).collect();
        pages.ok_or_else(damaged)
    }

    /// The last page for which `holds` is true. It must be true for all pages before that one.
    pub fn last_page_where(
        &mut self,
        control: &Control,
        holds: impl Fn(Mark) -> bool,
    ) -> Result<Option<Mark>> {
        let (mut low, mut high) = (control.trimmed_position, self.head(control)?.position);
        // The first probe is the oldest page, which usually decides.
        let (mut found, mut probe) = (None, low);
        while low < high {
            match self.next_page(probe)? {
                Some((mark, _)) if holds(mark) => (found, low) = (Some(mark), mark.position),
                _ => high = probe,
            }
            probe = low.midpoint(high);
        }
        Ok(found)
    }

    /// The backlog of each consumer, by name.
    pub fn backlogs(&mut self) -> Result<Vec<Backlog>> {
        let (control, mut backlogs) = (self.control()?, Vec::new());
        if control.consumers.is_empty() {
            return Ok(backlogs);
        }
        let head = self.head(&control)?;
        for (consumer, position) in control.consumers {
            let first = self.next_page(position)?;
            let bytes = first.map_or(0, |(mark, page)| {
                head.bytes.saturating_sub(mark.bytes) + page.len() as u64
            });
            backlogs.push(Backlog {
                consumer,
                position,
                bytes,
            });
        }
        Ok(backlogs)
    }

    /// The command that brings the journal within its limits. None if nothing must change.
    pub fn plan_trim(&mut self, limits: Limits, wall_us: u64) -> Result<Option<Trim>> {
        let control = self.control()?;
        let Some((oldest, _)) = self.next_page(control.trimmed_position)? else {
            return Ok(None);
        };
        let (head, acknowledged) = (self.head(&control)?, control.acknowledged());
        let is_over = |trimmed: u64| head.bytes.saturating_sub(trimmed) > limits.bytes_max;
        let too_large = is_over(control.trimmed_bytes);
        let expiry_ts = wall_us.saturating_sub(limits.retention_us);
        let too_old = oldest.ts < expiry_ts.saturating_sub(limits.retention_us / TRIM_SHARE);
        let mut last = None;
        if too_large || too_old {
            let excess =
                (head.bytes + limits.bytes_max / TRIM_SHARE).saturating_sub(limits.bytes_max);
            let covers_excess = self.last_page_where(&control, |mark| mark.bytes < excess)?;
            // The page in which the excess ends goes too.
            let after = covers_excess.map_or(control.trimmed_position, |mark| mark.position);
            let next = self.next_page(after)?.filter(|_| too_large);
            let surplus = next.map_or(0, |(mark, _)| mark.position);
            last = self.last_page_where(&control, |mark| {
                let is_surplus = mark.position <= surplus;
                let is_needed = mark.position > acknowledged;
                (is_surplus && limits.allows_gaps)
                    || !is_needed && (is_surplus || mark.ts < expiry_ts)
            })?;
        }
        let trim = Trim {
            position: last.map_or(control.trimmed_position, |mark| mark.position),
            bytes: last.map_or(control.trimmed_bytes, |mark| mark.bytes),
            ts: last.map_or(control.trimmed_ts, |mark| mark.ts),
            is_full: is_over(last.map_or(control.trimmed_bytes, |mark| mark.bytes)),
            writers: None,
        };
        Ok((last.is_some() || trim.is_full != control.is_full).then_some(trim))
    }
}
