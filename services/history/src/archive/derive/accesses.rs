//! The table of a segment's accesses.

use anyhow::Result;
use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use lineage_rules::judge;

use super::event::Event;
use crate::archive::columns::{Text, int8s, texts, times};
use crate::archive::segment::Table;

/// The order of the fields is that of the file, so that a query can skip other actions and objects.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Access<'a> {
    action: &'static str,
    identity: Option<&'a str>,
    at: i64,
    transaction_id: i64,
    block: Option<i64>,
    message: Option<&'a str>,
    actor: Option<&'a str>,
    /// The procedure, the workflow and the mount.
    origin: [Option<&'a str>; 3],
}

pub fn derive(feed: &RecordBatch, events: &[Event]) -> Result<RecordBatch> {
    let mut events: Vec<&Event> = events.iter().collect();
    events.sort_by_key(|event| event.transaction_id);
    let origin = ["procedure_name", "workflow", "mount"].map(|name| Text::of(feed, name));
    let transactions = events.chunk_by(|a, b| a.transaction_id == b.transaction_id);
    let mut found = Vec::new();
    for judged in transactions.flat_map(|own| judge(own.iter().copied())) {
        let event = judged.event;
        let access = Access {
            action: judged.action.name(),
            identity: event.classified.identity.as_deref(),
            at: judged.at,
            transaction_id: event.transaction_id,
            block: judged.block,
            message: event.classified.message.as_deref(),
            actor: event.actor.as_deref(),
            origin: origin.map(|column| column.get(event.row as usize)),
        };
        found.push((access, event));
    }
    let mut sorted: Vec<_> = found.iter().collect();
    sorted.sort_unstable_by_key(|(access, _)| access);
    sorted.dedup_by(|a, b| a.0 == b.0);
    to_batch(feed, &sorted)
}

fn to_batch(feed: &RecordBatch, found: &[&(Access, &Event)]) -> Result<RecordBatch> {
    let rows = UInt32Array::from_iter_values(found.iter().map(|(_, event)| event.row));
    let accesses = || found.iter().map(|(access, _)| access);
    let mut columns = vec![
        times(accesses().map(|access| Some(access.at))),
        int8s(accesses().map(|access| Some(access.transaction_id))),
        texts(accesses().map(|access| access.actor)),
        texts(accesses().map(|access| Some(access.action))),
        texts(accesses().map(|access| access.message.or(access.identity))),
        int8s(accesses().map(|access| access.block)),
        texts(
            found
                .iter()
                .map(|(_, event)| event.classified.container(event.table)),
        ),
        texts(accesses().map(|access| access.identity)),
    ];
    for name in [
        "user_name",
        "procedure_name",
        "workflow",
        "mount",
        "table_oid",
    ] {
        columns.push(take(&feed[name], &rows, None)?);
    }
    Ok(RecordBatch::try_new(Table::Accesses.schema(), columns)?)
}
