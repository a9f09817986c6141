//! Adds new pages to the index. The terms of a record are the subjects of its agent and its events,
//! and its actor as a reader or as a writer. A gap has the one term [`GAP`].

use xxhash_rust::xxh3::xxh3_64;

use super::event::{Agent, Flows, Record, Sight, Tables};
use kernel_base::error::Result;
use kernel_base::journal::{IndexedRecord, Page, Reader, TermIndex, TermIndexes};
use kernel_sql_engine::catalog::Start;

const PAGES_AT_ONCE: usize = 64;
pub(super) const GAP: &str = "gap";

pub(super) fn term(subject: &str) -> u32 {
    xxh3_64(subject.as_bytes()) as u32
}

/// Indexes the next pages of a partition, and returns the number of their events. 0 means that the
/// index has all that `reader` sees.
pub fn index_pages(reader: &mut Reader<'_>, indexes: &TermIndexes) -> Result<u64> {
    let control = reader.control()?;
    let after = indexes.with(reader.partition, |index| index.follow(&control));
    let (mut tables, mut indexed) = (Tables::default(), Vec::new());
    for (mark, page) in reader.pages_after(after, PAGES_AT_ONCE)? {
        let page = Page::decode(page)?;
        tables.learn(&page, |_| (Sight::Rows, Some(Start::ALWAYS)))?;
        for record in Record::all(mark, &page)? {
            indexed.push(IndexedRecord {
                after: record.after,
                last: record.last,
                page_end: mark.position,
                at: record.at,
                bytes: record.body.len(),
                terms: terms(&record, &tables)?,
            });
        }
    }
    let events = indexed.last().map_or(0, |record| record.last - after);
    let add = |index: &mut TermIndex| index.add(&control, after, indexed);
    // An index that refuses the pages has seen a later erasure than `reader`.
    let is_added = indexes.with(reader.partition, add);
    if is_added {
        Ok(events)
    } else {
        Err(kernel_base::journal::erased())
    }
}

fn terms(record: &Record, tables: &Tables) -> Result<Vec<u32>> {
    if record.lost.is_some() {
        return Ok(vec![term(GAP)]);
    }
    let Some((origin, events)) = record.open()? else {
        return Ok(Vec::new());
    };
    let (agent, mut flows, mut terms) = (Agent::of(&origin), Flows::default(), Vec::new());
    tables.decode(record.at, &origin, events, |_, event| {
        terms.extend(event.subjects().map(|own| term(&own)));
        flows.add(&event);
        Ok(())
    })?;
    let of_agent = agent.subjects().chain(flows.subjects(&agent));
    terms.extend(of_agent.map(|own| term(&own)));
    terms.sort_unstable();
    terms.dedup();
    Ok(terms)
}
