//! Serves a gateway's reads of the newest rows, usually under a lock.

use bytes::Bytes;

use super::Executor;
use super::chunks::read_on_snapshot;
use super::queueing::wait_aside;
use super::vacancy::Gaps;
use super::work::Step;
use crate::partition::overlay::view::span_read;
use crate::partition::replica::{Now, ReplicaConfig};
use crate::partition::{Scan, Store};
use crate::txn::messages::{Answer, Read, Rows, Span, WaitPolicy};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::StoreMode;
use kernel_storage::StateStore;

/// Rows and bytes of one answer: the event loop is not held longer, and a frame between nodes is
/// not filled.
const PAGE_ROWS_MAX: usize = 4096;
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The rows of one or more ranges.
#[derive(Default)]
struct Page {
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
    /// For each range, the part that was read.
    spans: Vec<Span>,
    /// As `Rows::more` and `Rows::further`.
    more: bool,
    further: Vec<u32>,
}

impl<S: StateStore> Executor<S> {
    pub(super) fn read(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        id: u64,
        read: &Read,
    ) -> Result<Step> {
        let txn = read.txn;
        if read.wait() == WaitPolicy::SkipLocked {
            return Err(Error::unsupported("SKIP LOCKED for a range"));
        }
        let mode = read.mode.map(|_| read.mode());
        if mode.is_some() {
            self.check_unprepared(txn)?;
        }
        let mut asker = self.asker(now, id, txn, read.requester);
        asker.kept = self.passed(read.kept.as_deref());
        if let Some(wait) = self.lock_tables(now, &asker, &read.tables)? {
            return Ok(Step::Wait(wait));
        }
        let mut page = self.page(read, &read.from, &read.to)?;
        if !page.more && mode.is_some() {
            self.add_further(read, &mut page)?;
        }
        let mut spans = page.spans;
        if let Some(mode) = mode {
            self.check_room_for(config, txn, &spans)?;
            let is_held = spans.iter().all(|span| self.locks.covers(txn, span, mode));
            if !is_held && let Some(wait) = self.contend(&asker, &spans, mode, read.wait())? {
                return Ok(Step::Wait(wait));
            }
        } else if let Some(writer) = self.locks.undecided(Some(txn), &spans[0]).first() {
            if read.to.is_empty() && self.doubt.is_attached(writer.txn) {
                return Err(read_on_snapshot());
            }
            self.recall_leases(writer.txn, &spans);
            return Ok(Step::Wait(wait_aside(txn, read.requester, writer.txn)));
        }
        let respond = self.response_about(&spans);
        if let Some(mode) = mode {
            spans.retain(|span| span.is_key() || span.from < span.to);
            if config.injected.is(InjectedBug::RangeNotLocked) {
                for span in &mut spans {
                    span.to = Span::key(span.from.clone()).end();
                }
            }
            self.grant(now, &asker, spans, mode);
        }
        let (keys, values) = page.rows.into_iter().unzip();
        Ok(respond(Answer::Rows(Rows {
            term: self.term,
            keys,
            values,
            more: page.more,
            epoch: self.locks.epoch(txn),
            schema_version: self.schema_version()?,
            further: page.further,
        })))
    }

    fn page(&mut self, read: &Read, from: &[u8], to: &[u8]) -> Result<Page> {
        let mut view = self.overlay.begin();
        view.set(StoreMode::AcceptHeads(read.accepts_heads));
        let mut page = Page::default();
        if to.is_empty() {
            let key = Bytes::copy_from_slice(from);
            page.rows
                .extend(view.get(&key, None)?.map(|value| (key.clone(), value)));
            page.spans.push(Span::key(key));
            return Ok(page);
        }
        let limit = (read.limit as usize).min(PAGE_ROWS_MAX);
        let scan = Scan {
            reverse: read.reverse,
            ..Scan::forward(from, to, limit, None)
        };
        view.scan(scan, &mut page.rows)?;
        let fits = |(key, value): &&(Bytes, Bytes)| {
            page.bytes += key.len() + value.len();
            page.bytes <= PAGE_BYTES_MAX
        };
        let kept = page.rows.iter().take_while(fits).count().max(1);
        let cut = kept < page.rows.len();
        page.rows.truncate(kept);
        page.more = cut || (page.rows.len() == limit && limit < read.limit as usize);
        let limit = if cut { kept } else { limit };
        // What follows the last row was not read, so it is not locked.
        page.spans
            .push(span_read(&Scan { limit, ..scan }, &page.rows));
        Ok(page)
    }

    /// Adds those ranges of `Read::further` that fit as a whole.
    fn add_further(&mut self, read: &Read, page: &mut Page) -> Result<()> {
        let gaps = if read.limit > 0 {
            self.gaps_around(&read.further)?
        } else {
            Gaps::default()
        };
        for range in &read.further {
            if page.rows.len() >= PAGE_ROWS_MAX || page.bytes >= PAGE_BYTES_MAX {
                break;
            }
            // A scan without room for a row reads nothing, and covers its whole range.
            let limit = if gaps.covers(range) { 0 } else { read.limit };
            let like = Read {
                limit,
                reverse: read.reverse,
                accepts_heads: read.accepts_heads,
                ..Read::default()
            };
            let next = self.page(&like, &range.from, &range.to)?;
            if next.more {
                break;
            }
            page.further.push(next.rows.len() as u32);
            page.bytes += next.bytes;
            page.rows.extend(next.rows);
            page.spans.extend(next.spans);
        }
        Ok(())
    }
}
