//! Serves a round of another event loop's short read, from the leaders of this one.

use bytes::Bytes;

use super::overlays::Overlays;
use super::remote::Pages;
use crate::partition::span_read;
use crate::txn::messages::{
    OverlayPage, OverlayRead, OverlayRequest, OverlayResponse, Refusal, Span, user_table_of,
};
use crate::txn_manager::TxnManager;
use kernel_base::index_entry;
use kernel_base::transaction::Scan;

/// A response gets no further rows of index entries once these have so many bytes.
const ENTRY_ROW_BYTES_MAX: usize = 256 << 10;

impl TxnManager {
    /// The node must have observed the request's timestamp.
    pub async fn serve_overlays(&self, request: OverlayRequest) -> OverlayResponse {
        let no_pages = Pages::default();
        let mut overlays = Overlays::new(self, &[], &no_pages, request.ts, request.may_load);
        let pages = request.reads.iter().map(|read| page(&mut overlays, read));
        let refusal = match pages.collect::<Result<Vec<_>, _>>() {
            Ok(mut pages) => {
                add_entry_rows(&mut overlays, &mut pages);
                if self.pass(overlays.confirm()).await {
                    return OverlayResponse {
                        pages,
                        schema_version: overlays.schema_version.unwrap_or(0),
                        ..OverlayResponse::default()
                    };
                }
                Refusal::Busy
            }
            Err(refusal) => refusal,
        };
        self.observe_leaders(&Vec::from_iter(request.reads.iter().map(|read| read.group)));
        OverlayResponse {
            refusal: Some(refusal.into()),
            newest_ts: self.env.seen(),
            ..OverlayResponse::default()
        }
    }
}

fn page(overlays: &mut Overlays<'_>, read: &OverlayRead) -> Result<OverlayPage, Refusal> {
    overlays.accept_heads(read.accepts_heads);
    if read.span.is_key() {
        return row_page(overlays, read.group, read.span.from.clone());
    }
    let scan = Scan {
        from: &read.span.from,
        to: &read.span.to,
        reverse: read.reverse,
        limit: (read.limit as usize).max(1),
        slot: None,
    };
    let mut rows = Vec::new();
    if !overlays.local_rows(read.group, scan, &mut rows)? {
        return Err(Refusal::Busy);
    }
    let span = span_read(&scan, &rows);
    if read.reverse {
        rows.reverse();
    }
    let (keys, values) = rows.into_iter().unzip();
    Ok(OverlayPage {
        group: read.group,
        span,
        keys,
        values,
    })
}

fn row_page(overlays: &mut Overlays<'_>, group: u32, key: Bytes) -> Result<OverlayPage, Refusal> {
    let row = overlays.local_row(group, &key)?.ok_or(Refusal::Busy)?;
    Ok(OverlayPage {
        group,
        span: Span::key(key),
        keys: Vec::new(),
        values: Vec::from_iter(row),
    })
}

/// Adds the rows of the index entries in `pages`. The gateway asks for any that it still needs.
fn add_entry_rows(overlays: &mut Overlays<'_>, pages: &mut Vec<OverlayPage>) {
    overlays.accept_heads(true);
    let mut rows = Vec::new();
    let mut bytes = 0;
    for page in pages.iter() {
        let entries = page.keys.iter().zip(&page.values);
        let entries = entries.filter(|(key, _)| user_table_of(key).is_some());
        for key in entries.filter_map(|(key, value)| index_entry::row_key(key, value)) {
            if bytes > ENTRY_ROW_BYTES_MAX {
                break;
            }
            // The row of a global index is in another partition.
            if let Ok(row) = row_page(overlays, page.group, key.into())
                && let [value] = &row.values[..]
            {
                bytes += value.len();
                rows.push(row);
            }
        }
    }
    pages.append(&mut rows);
}
