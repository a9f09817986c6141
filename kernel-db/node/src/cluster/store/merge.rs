//! Merges a range from all partitions in key order, and keeps the read-ahead for its next piece.

use std::collections::VecDeque;

use bytes::Bytes;

use super::{ClusterStore, READ_AHEAD_BYTES, Row, rest, rows_within};
use kernel_base::error::Result;
use kernel_base::transaction::{Property, Scan, Store};

/// Rows of one partition read at once for a merged range, once its beginning was not enough.
const READ_AHEAD_ROWS: usize = 4096;
/// Each read of a local partition is this many times as long as the last.
const LOCAL_GROWTH: usize = 4;
/// Ranges whose read-ahead is kept: nested loops read one inside another.
const RANGES_KEPT: usize = 8;

/// Read-ahead of one range over all partitions.
pub(super) struct Merge {
    /// What is still to be read of the range, as the next piece will ask for it.
    from: Bytes,
    to: Bytes,
    reverse: bool,
    accepts_heads: bool,
    parts: Vec<Part>,
}

struct Part {
    group: u32,
    rows: VecDeque<Row>,
    /// Last key read from this partition.
    edge: Option<Bytes>,
    exhausted: bool,
    /// Rows to read at once.
    ahead: usize,
}

impl ClusterStore {
    pub(super) fn merged(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let continues = |m: &Merge| {
            (m.reverse, m.accepts_heads) == (scan.reverse, self.accepts_heads)
                && m.from[..] == *scan.from
                && m.to[..] == *scan.to
        };
        let mut merge = match self
            .kept
            .iter()
            .position(continues)
            .and_then(|i| self.kept.remove(i))
        {
            Some(merge) => merge,
            None => Merge {
                from: Bytes::copy_from_slice(scan.from),
                to: Bytes::copy_from_slice(scan.to),
                reverse: scan.reverse,
                accepts_heads: self.accepts_heads,
                parts: self
                    .sources
                    .keys()
                    .map(|&group| Part {
                        group,
                        rows: VecDeque::new(),
                        edge: None,
                        exhausted: false,
                        ahead: self.first_rows(scan.limit).clamp(1, READ_AHEAD_ROWS),
                    })
                    .collect(),
            },
        };
        let mut last = None;
        for _ in 0..scan.limit {
            self.fill(&mut merge)?;
            let head = |p: &Part| p.rows.front().map(|(key, _)| key.clone());
            let heads = merge
                .parts
                .iter()
                .enumerate()
                .filter_map(|(i, p)| Some((head(p)?, i)));
            let next = if scan.reverse {
                heads.max()
            } else {
                heads.min()
            };
            let Some((_, part)) = next else {
                return Ok(());
            };
            if let Some(row) = merge.parts[part].rows.pop_front() {
                last = Some(row.0.clone());
                out.push(row);
            }
        }
        if let Some(last) = last {
            (merge.from, merge.to) = rest(&merge.from, &merge.to, &last, scan.reverse);
            self.kept.push_back(merge);
            if self.kept.len() > RANGES_KEPT {
                self.kept.pop_front();
            }
        }
        Ok(())
    }

    /// A local partition first gives little more than its share, because asking again is cheap.
    fn first_rows(&self, limit: usize) -> usize {
        if self.has(Property::Prefetches) {
            return limit;
        }
        let share = limit.div_ceil(self.sources.len().max(1));
        share.saturating_add(share / 2 + 1).min(limit)
    }

    /// Reads on in every partition that has nothing waiting.
    fn fill(&mut self, merge: &mut Merge) -> Result<()> {
        for part in &mut merge.parts {
            if part.exhausted || !part.rows.is_empty() {
                continue;
            }
            let (from, to) = match &part.edge {
                Some(edge) => rest(&merge.from, &merge.to, edge, merge.reverse),
                None => (merge.from.clone(), merge.to.clone()),
            };
            let limit = part.ahead;
            let mut rows = Vec::new();
            let scan = Scan {
                from: &from,
                to: &to,
                reverse: merge.reverse,
                limit,
                slot: None,
            };
            self.range(part.group, scan, &mut rows)?;
            part.exhausted = rows.len() < limit;
            part.edge = rows.last().map(|(key, _)| key.clone());
            part.ahead = rows_within(READ_AHEAD_BYTES, &rows).min(READ_AHEAD_ROWS);
            if !self.has(Property::Prefetches) {
                part.ahead = part.ahead.min(limit * LOCAL_GROWTH);
            }
            part.rows = rows.into();
        }
        Ok(())
    }
}
