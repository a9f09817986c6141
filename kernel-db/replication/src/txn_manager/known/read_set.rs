//! The keys and ranges that a SERIALIZABLE transaction has read, for validation at commit.

use std::collections::BTreeMap;

use bytes::Bytes;
use kernel_base::transaction::Scan;

use super::{KEPT_OVERHEAD, Known};
use crate::txn::messages::Span;
use crate::txn_manager::store::Row;

/// Beyond these bounds, a pushed scan counts as a read of its whole range.
const PUSHED_RANGES_MAX: usize = 1024;
const FRAGMENTS_MAX: usize = 8;

/// The ranges of the read set that only pushed scans have read, with their fragments.
pub type PushedScans = BTreeMap<(u32, Span), Vec<Bytes>>;

impl Known {
    pub(super) fn look_at(&mut self, group: u32, span: Span) {
        if !self.pushed_scans.is_empty() {
            self.pushed_scans.remove(&(group, span.clone()));
        }
        self.add_read(group, span);
    }

    /// As `look_at`, for a scan that has seen only what `fragment` makes of the range.
    pub(super) fn look_through(&mut self, group: u32, range: Span, fragment: &Bytes) {
        let place = (group, range.clone());
        let is_new = !self
            .spans
            .get(&group)
            .is_some_and(|spans| spans.contains(&range));
        match self.pushed_scans.get_mut(&place) {
            Some(fragments) if fragments.contains(fragment) => {}
            Some(fragments) if fragments.len() < FRAGMENTS_MAX => fragments.push(fragment.clone()),
            _ => {
                if !is_new || self.pushed_scans.len() >= PUSHED_RANGES_MAX {
                    return self.look_at(group, range);
                }
                self.pushed_scans.insert(place, vec![fragment.clone()]);
                self.add_read(group, range);
            }
        }
    }

    pub fn has_pushed_scans(&self) -> bool {
        !self.pushed_scans.is_empty()
    }

    /// Their ranges stay in the read set.
    pub fn take_pushed_scans(&mut self) -> PushedScans {
        std::mem::take(&mut self.pushed_scans)
    }

    /// Removes a span from the read set, because a lock keeps it as it was read.
    pub fn forget_read(&mut self, group: u32, span: &Span) {
        if self
            .spans
            .get_mut(&group)
            .is_some_and(|spans| spans.remove(span))
        {
            self.pushed_scans.remove(&(group, span.clone()));
            self.kept = self
                .kept
                .saturating_sub(KEPT_OVERHEAD + span.from.len() + span.to.len());
            self.usage.new_spans = self.usage.new_spans.saturating_sub(1);
        }
    }

    /// A statement that moves to a thread starts over, and may then scan inside the partitions.
    pub fn forget_inline_reads(&mut self) {
        for (group, span) in std::mem::take(&mut self.inline_reads) {
            self.forget_read(group, &span);
        }
    }

    fn add_read(&mut self, group: u32, span: Span) {
        let bytes = KEPT_OVERHEAD + span.from.len() + span.to.len();
        if self.spans.entry(group).or_default().insert(span.clone()) {
            self.kept += bytes;
            if self.ask.is_none() {
                self.inline_reads.push((group, span));
            }
            self.limit_read_set();
        }
    }

    /// Bounds the read set of a SERIALIZABLE transaction. It replaces the spans of each table and
    /// index by one range around them, which can only add conflicts.
    fn limit_read_set(&mut self) {
        self.usage.new_spans += 1;
        if self.usage.new_spans <= self.limits.locks / 4 {
            return;
        }
        self.usage.new_spans = 0;
        self.pushed_scans.clear();
        self.inline_reads.clear();
        let bytes = |span: &Span| KEPT_OVERHEAD + span.from.len() + span.to.len();
        for spans in self.spans.values_mut() {
            let mut merged: Vec<Span> = Vec::new();
            for span in std::mem::take(spans) {
                self.kept = self.kept.saturating_sub(bytes(&span));
                let to = match span.is_key() {
                    true => [&span.from[..], &[0]].concat().into(),
                    false => span.to,
                };
                match merged.last_mut() {
                    Some(last) if last.from.get(..6) == span.from.get(..6) => {
                        last.to = to.max(last.to.clone());
                    }
                    _ => merged.push(Span::range(span.from, to)),
                }
            }
            self.kept += merged.iter().map(bytes).sum::<usize>();
            spans.extend(merged);
        }
    }
}

/// The part of the range that these rows are all of.
pub(super) fn covered(scan: Scan<'_>, rows: &[Row]) -> Span {
    let mut from = Bytes::copy_from_slice(scan.from);
    let mut to = Bytes::copy_from_slice(scan.to);
    if let Some((last, _)) = rows.last().filter(|_| rows.len() >= scan.limit) {
        match scan.reverse {
            true => from = last.clone(),
            false => to = [&last[..], &[0]].concat().into(),
        }
    }
    Span::range(from, to)
}
