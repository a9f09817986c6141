//! Whose writes a journal has removed: the summary for a trim, and `dbos.provenance_removed`.

use std::collections::{BTreeMap, HashMap};

use super::events::visible_since;
use crate::introspect::oid;
use kernel_base::error::Result;
use kernel_base::journal::{Page, Reader, Writer, Writers, damaged};
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::provenance::{CALL, Decoder, Event, EventKind, Origin};
use kernel_sql_types::Value;
use kernel_sql_types::quote::qualified;

const PAGES_AT_ONCE: usize = 32;

/// The tables and users of the retained writes up to `position`, which ends a page.
pub fn writers_up_to(reader: &mut Reader<'_>, position: u64) -> Result<Writers> {
    let mut summary = Summary::default();
    let mut after = reader.control()?.trimmed_position;
    while after < position {
        let pages = reader.pages_after(after, PAGES_AT_ONCE)?;
        after = pages.last().map_or(position, |(mark, _)| mark.position);
        for (mark, page) in pages {
            if mark.position <= position {
                summary.add(&Page::decode(page)?, mark.ts)?;
            }
        }
    }
    let mut writers = Writers::default();
    writers.add(summary.last.into_iter().flat_map(|(user, tables)| {
        tables.into_iter().map(move |(table, ts)| Writer {
            table,
            user: user.clone(),
            ts,
        })
    }));
    Ok(writers)
}

#[derive(Default)]
struct Summary {
    /// The table of each shape.
    tables: HashMap<u64, u32>,
    /// The time of the last write, by user and table.
    last: BTreeMap<String, BTreeMap<u32, u64>>,
}

impl Summary {
    fn add(&mut self, page: &Page, ts: u64) -> Result<()> {
        for shape in &page.shapes {
            let id = Decoder::id_of(shape)?;
            if let std::collections::hash_map::Entry::Vacant(entry) = self.tables.entry(id) {
                entry.insert(Decoder::new(shape)?.oid);
            }
        }
        for record in page.records.iter().filter(|own| own.lost().is_none()) {
            let (origin, mut rest) = Origin::take(&record.body).ok_or_else(damaged)?;
            if rest.first() == Some(&CALL) {
                continue;
            }
            let last = self.last.entry(origin.user.to_owned()).or_default();
            while !rest.is_empty() {
                let event = Event::take(&mut rest).ok_or_else(damaged)?;
                if event.kind != EventKind::Read {
                    last.insert(*self.tables.get(&event.shape).ok_or_else(damaged)?, ts);
                }
            }
        }
        Ok(())
    }
}

/// One partition's rows, for the tables of this database whose events the reader may see.
pub(super) fn rows(reader: &mut Reader<'_>, catalog: &Catalog) -> Result<Vec<Vec<Value>>> {
    let removed = reader.control()?.removed_writers();
    let partition = Value::Int4(reader.partition.cast_signed());
    let time = |ts: u64| Value::Timestamptz(ts.cast_signed());
    let mut rows = Vec::new();
    if removed.unknown_ts > 0 {
        let mut row = vec![partition.clone(), Value::Null, Value::Null, Value::Null];
        row.push(time(removed.unknown_ts));
        rows.push(row);
    }
    for writer in &removed.known {
        let Some(table) = catalog.table_by_oid(writer.table) else {
            continue;
        };
        let schema = catalog.object(table.meta.parent);
        let is_here = schema.is_some_and(|own| own.meta().parent == catalog.scope().database);
        let since = visible_since(catalog, Some(table));
        if is_here && since.is_some_and(|since| since.at_us < writer.ts.cast_signed()) {
            let user = Some(writer.user.as_str()).filter(|user| !user.is_empty());
            rows.push(vec![
                partition.clone(),
                Value::Oid(oid::table(table)),
                Value::text(qualified(&table.schema, &table.name).as_str()),
                user.map_or(Value::Null, Value::text),
                time(writer.ts),
            ]);
        }
    }
    Ok(rows)
}
