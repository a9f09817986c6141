//! Adds new events to the archive, and keeps each transaction in one segment (H3).
//!
//! Whether an event is an access depends on the other events of its transaction. These may arrive
//! later, because reads are written before the commit, and each partition has its own feed. The
//! earlier events then move into the new segment. They stay where they are if they are more than
//! [`REACH`] away, or if the new segment already has twice its usual size.

use anyhow::Result;
use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::Int64Type;
use datafusion::common::HashSet;

use super::columns::{SECOND, keep, numbers, raw_bytes, schema};
use super::directory::Writer;
use super::segment::{RAW_BYTES_FULL, Table};

const REACH: i64 = 600 * SECOND;

fn transactions(events: &RecordBatch) -> impl Iterator<Item = Option<i64>> {
    events["transaction_id"].as_primitive::<Int64Type>().iter()
}

pub fn append(writer: &mut Writer, mut events: RecordBatch) -> Result<()> {
    let at = numbers(&events, "at");
    let (Some(&first), Some(&last)) = (at.iter().min(), at.iter().max()) else {
        return Ok(());
    };
    let new: HashSet<i64> = transactions(&events).flatten().collect();
    let mut near = writer.manifest.segments.clone();
    near.retain(|segment| segment.last_at >= first - REACH && segment.first_at <= last + REACH);
    for segment in near.into_iter().rev() {
        let ids = segment.read(&writer.root, Table::Events, &schema("transaction_id int8"))?;
        let moves = transactions(&ids).map(|id| id.is_some_and(|id| new.contains(&id)));
        let moves: Vec<bool> = moves.collect();
        if moves.contains(&true) && raw_bytes(&events) < 2 * RAW_BYTES_FULL {
            let old = segment.events(&writer.root)?;
            let moved = detached(&keep(&old, |row| moves[row])?)?;
            events = concat_batches(&events.schema(), [&moved, &events])?;
            writer.replace(&[segment], &keep(&old, |row| !moves[row])?)?;
        }
    }
    writer.replace(&[], &events)
}

/// A copy that does not hold the text of a whole segment in memory.
fn detached(events: &RecordBatch) -> Result<RecordBatch> {
    let columns = events
        .columns()
        .iter()
        .map(|column| match column.as_string_view_opt() {
            Some(text) => std::sync::Arc::new(text.gc()),
            None => column.clone(),
        });
    Ok(RecordBatch::try_new(events.schema(), columns.collect())?)
}
