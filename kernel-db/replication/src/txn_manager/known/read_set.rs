//! The keys and ranges that a SERIALIZABLE transaction has read, for validation at commit.

use bytes::Bytes;
use kernel_base::transaction::Scan;

use super::{KEPT_OVERHEAD, Known};
use crate::txn::messages::Span;
use crate::txn_manager::store::Row;

impl Known {
    pub(super) fn look_at(&mut self, group: u32, span: Span) {
        let bytes = KEPT_OVERHEAD + span.from.len() + span.to.len();
        if self.spans.entry(group).or_default().insert(span) {
            self.kept += bytes;
            self.limit_read_set();
        }
    }

    /// Bounds the read set of a SERIALIZABLE transaction. It replaces the spans of each table and
    /// index by one range around them, which can only add conflicts.
    fn limit_read_set(&mut self) {
        self.escalation.new_spans += 1;
        if self.escalation.new_spans <= self.limits.locks / 4 {
            return;
        }
        self.escalation.new_spans = 0;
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
