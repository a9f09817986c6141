//! The jobs and attempts that the scheduler has deleted.
//!
//! `sched.purge` passes them through the table `sched.expired`. A row that was deleted in another
//! way, or before the archive was enabled, is taken from the event of its deletion.

use std::borrow::Cow;

use anyhow::Result;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::cast;
use datafusion::common::HashSet;

use super::event::Event;
use crate::archive::columns::{texts, times};
use crate::archive::json::Fields;
use crate::archive::segment::Table;

/// The rows of `table`, which the scheduler calls `source`.
pub fn derive(events: &[Event], table: Table, source: &str) -> Result<RecordBatch> {
    let (mut rows, mut handed_over) = (Vec::new(), HashSet::new());
    for event in events
        .iter()
        .filter(|e| (e.table, e.kind) == ("sched.expired", "insert"))
    {
        let record = event.content();
        if record.is("source", source) {
            handed_over.insert((event.transaction_id, &event.classified.identity));
            rows.extend(record.get("content").map(|row| (event.at, row)));
        }
    }
    for event in events
        .iter()
        .filter(|e| (e.table, e.kind) == (source, "delete"))
    {
        if !handed_over.contains(&(event.transaction_id, &event.classified.identity)) {
            rows.extend(event.old_row.map(|row| (event.at, Cow::from(row))));
        }
    }
    let parsed: Vec<_> = rows
        .iter()
        .map(|(_, row)| Fields::parse(Some(row)))
        .collect();
    let (schema, mut columns) = (table.schema(), Vec::new());
    for field in schema.fields() {
        columns.push(match field.name().as_str() {
            "expired_at" => times(rows.iter().map(|(at, _)| Some(*at))),
            // A value of another type becomes NULL, so that no row can stop the drain.
            name => cast(
                &texts(parsed.iter().map(|row| row.get(name))),
                field.data_type(),
            )?,
        });
    }
    Ok(RecordBatch::try_new(schema, columns)?)
}
