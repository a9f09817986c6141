//! The names that files have in a segment's events.

use std::collections::BTreeMap;

use anyhow::Result;
use datafusion::arrow::array::RecordBatch;
use lineage_rules::Class;

use super::event::Event;
use crate::archive::columns::{bools, int8s, texts, times};
use crate::archive::segment::Table;

#[derive(Default)]
struct Usage {
    is_alias: bool,
    named_at: Option<i64>,
    kept_at: Option<i64>,
}

pub fn derive(events: &[Event]) -> Result<RecordBatch> {
    let mut names = BTreeMap::<_, Usage>::new();
    for event in events {
        if let (Class::Entry { is_file: true, .. }, Some(identity)) =
            (event.classified.class, &event.classified.identity)
        {
            let entry = event.content();
            let path = ["user_name", "parent", "name"].map(|field| entry.get(field));
            let usage = names.entry((identity, path, event.table_oid)).or_default();
            usage.is_alias |= entry.is("is_alias", "true");
            usage.named_at = usage.named_at.max(Some(event.at));
            usage.kept_at = usage
                .kept_at
                .max((event.kind != "delete").then_some(event.at));
        }
    }
    let part = |index: usize| texts(names.keys().map(|(_, path, _)| path[index].as_ref()));
    let columns = vec![
        texts(names.keys().map(|(identity, ..)| Some(identity))),
        part(0),
        part(1),
        part(2),
        bools(names.values().map(|usage| Some(usage.is_alias))),
        times(names.values().map(|usage| usage.named_at)),
        times(names.values().map(|usage| usage.kept_at)),
        int8s(names.keys().map(|(.., oid)| Some(*oid))),
    ];
    Ok(RecordBatch::try_new(Table::Names.schema(), columns)?)
}
