//! The rows that other event loops have sent for one short read, all at its timestamp.

use bytes::Bytes;
use foldhash::HashMap;

use crate::txn::messages::{OverlayPage, OverlayResponse, Refusal, Span};
use crate::txn_manager::store::Row;
use kernel_base::head::is_head;
use kernel_base::transaction::Scan;

#[derive(Default)]
pub(super) struct Pages {
    rows: HashMap<(u32, Bytes), Option<Bytes>>,
    ranges: Vec<OverlayPage>,
    /// None until a response has come.
    pub schema_version: Option<u64>,
}

impl Pages {
    pub fn add(&mut self, response: OverlayResponse) -> Result<(), Refusal> {
        self.schema_version = self.schema_version.max(Some(response.schema_version));
        for mut page in response.pages {
            if page.span.is_key() {
                self.rows
                    .insert((page.group, page.span.from), page.values.pop());
            } else if page.keys.len() == page.values.len() {
                self.ranges.push(page);
            } else {
                return Err(Refusal::Unsuited);
            }
        }
        Ok(())
    }

    /// The outer None: the row is not known.
    pub fn row(&self, group: u32, key: &Bytes, accepts_heads: bool) -> Option<Option<Bytes>> {
        let row = self.rows.get(&(group, key.clone()))?;
        (accepts_heads || !row.as_deref().is_some_and(is_head)).then(|| row.clone())
    }

    /// Appends the first rows of the scan. Returns the rest of its range if that is needed and not
    /// known.
    pub fn rows(
        &self,
        group: u32,
        scan: Scan<'_>,
        accepts_heads: bool,
        out: &mut Vec<Row>,
    ) -> Option<Span> {
        let end = out.len().saturating_add(scan.limit);
        let mut from = scan.from;
        let mut to = scan.to;
        while out.len() < end && from < to {
            let has_start = |span: &Span| {
                if scan.reverse {
                    span.from[..] < *to && *to <= span.to[..]
                } else {
                    span.contains(from)
                }
            };
            let serves = |page: &&OverlayPage| {
                page.group == group
                    && has_start(&page.span)
                    && (accepts_heads || !page.values.iter().any(|value| is_head(value)))
            };
            let Some(page) = self.ranges.iter().rfind(serves) else {
                let [from, to] = [from, to].map(Bytes::copy_from_slice);
                return Some(Span::range(from, to));
            };
            let position = |bound: &[u8]| page.keys.partition_point(|key| key[..] < *bound);
            let rows = (position(from)..position(to))
                .map(|at| (page.keys[at].clone(), page.values[at].clone()));
            let wanted = end - out.len();
            if scan.reverse {
                out.extend(rows.rev().take(wanted));
                to = &page.span.from;
            } else {
                out.extend(rows.take(wanted));
                from = &page.span.to;
            }
        }
        None
    }
}
