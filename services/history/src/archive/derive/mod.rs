//! Computes a segment's tables from its events.
//!
//! The archive applies the rules of `lineage_rules` once, when it writes a segment.

mod accesses;
mod event;
mod jobs;
mod names;

use anyhow::Result;
use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::take_record_batch;

use super::columns::texts;
use super::segment::Table;
use event::Event;

pub fn derive(feed: &RecordBatch) -> Result<[(Table, RecordBatch); 5]> {
    let events = Event::all(feed);
    Ok([
        (Table::Events, extended(feed, &events)?),
        (Table::Accesses, accesses::derive(feed, &events)?),
        (Table::Names, names::derive(&events)?),
        (
            Table::Jobs,
            jobs::derive(&events, Table::Jobs, "sched.job")?,
        ),
        (
            Table::Attempts,
            jobs::derive(&events, Table::Attempts, "sched.attempt")?,
        ),
    ])
}

/// The events with their derived columns. Their order lets a query skip the pages of other tables.
fn extended(feed: &RecordBatch, events: &[Event]) -> Result<RecordBatch> {
    let mut columns = feed.columns().to_vec();
    columns.extend([
        texts(events.iter().map(|event| event.actor.as_ref())),
        texts(
            events
                .iter()
                .map(|event| event.classified.identity.as_ref()),
        ),
        texts(events.iter().map(|event| event.classified.queue.as_ref())),
        texts(events.iter().map(|event| event.classified.message.as_ref())),
    ]);
    let keys = events
        .iter()
        .map(|e| (e.table_oid, e.kind == "read", e.at, e.row));
    let mut keys: Vec<_> = keys.collect();
    keys.sort_unstable();
    let order = UInt32Array::from_iter_values(keys.iter().map(|key| key.3));
    Ok(take_record_batch(
        &RecordBatch::try_new(Table::Events.schema(), columns)?,
        &order,
    )?)
}
