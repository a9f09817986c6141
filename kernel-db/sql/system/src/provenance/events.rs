//! Decodes the pages of the journals into the rows of `dbos.provenance_events`.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::introspect::oid;
use kernel_base::error::Result;
use kernel_base::journal::{Mark, Page, Reader, Record, damaged};
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::{Catalog, Meta, Start as RightStart, Table};
use kernel_sql_engine::provenance::{CALL, Decoder, Event, EventKind, NoteKind, Origin};
use kernel_sql_types::Value;
use kernel_sql_types::quote::qualified;

const COLUMNS: usize = 17;
/// Pages that are read at once. One page may have megabytes.
const PAGES_AT_ONCE: usize = 32;

/// Where the events of each partition start.
#[derive(Clone, Copy)]
pub(super) enum Start {
    Oldest,
    /// With a row of the kind `expired` if events after this position were removed.
    After(u64),
    /// At the first page that may have an event of this time.
    Time(i64),
}

pub(super) struct Events {
    store: Box<dyn Store + Send>,
    /// Scoped to the reader.
    catalog: Arc<Catalog>,
    /// The only database that the reader sees. None for a superuser.
    database: Option<String>,
    /// Those that are left, the current one first.
    partitions: Range<u32>,
    start: Start,
    /// In microseconds since the epoch.
    pub period: Range<i64>,
    /// The rows of tables with personal columns, and of dropped tables, are withheld.
    pub has_purpose: bool,
    /// The last position that was decoded. None before the current partition's first page.
    after: Option<u64>,
    pages: VecDeque<(Mark, Bytes)>,
    rows: VecDeque<Vec<Value>>,
    /// By the shape's id, each with the start of the reader's right. None without that right.
    decoders: HashMap<u64, Option<(Decoder, RightStart)>>,
    kinds: [Value; 5],
}

/// The reader sees a table's events after this start. Events show all rows and columns, so its role
/// must have been able to read all of them ever since. Only a superuser sees those of a dropped table.
pub(super) fn visible_since(catalog: &Catalog, table: Option<&Table>) -> Option<RightStart> {
    if catalog.is_superuser() {
        return Some(RightStart::ALWAYS);
    }
    catalog.reads_all_since(table?)
}

pub(super) fn text(text: &str) -> Value {
    match text {
        "" => Value::Null,
        text => Value::text(text),
    }
}

impl Events {
    pub fn new(
        store: Box<dyn Store + Send>,
        catalog: Arc<Catalog>,
        partitions: Range<u32>,
        start: Start,
    ) -> Self {
        let database = catalog.current_database().map(|own| own.name.clone());
        Self {
            database: (!catalog.is_superuser()).then(|| database.unwrap_or_default()),
            store,
            catalog,
            partitions,
            start,
            period: i64::MIN..i64::MAX,
            has_purpose: false,
            after: None,
            pages: VecDeque::new(),
            rows: VecDeque::new(),
            decoders: HashMap::new(),
            kinds: EventKind::ALL.map(|kind| Value::text(kind.name())),
        }
    }

    fn reader(&mut self) -> Reader<'_> {
        Reader {
            store: &mut *self.store,
            partition: self.partitions.start,
        }
    }

    fn first_position(&mut self) -> Result<u64> {
        let control = self.reader().control()?;
        Ok(match self.start {
            Start::Oldest => control.trimmed_position,
            Start::After(position) => position,
            Start::Time(at) => {
                let is_earlier = |mark: Mark| mark.ts.cast_signed() < at;
                let last = self.reader().last_page_where(&control, is_earlier)?;
                last.map_or(control.trimmed_position, |mark| mark.position)
            }
        })
    }

    /// Decodes one page, or reads some. False at the end.
    fn advance(&mut self) -> Result<bool> {
        if self.partitions.is_empty() {
            return Ok(false);
        }
        let after = match self.after {
            Some(after) => after,
            None => self.first_position()?,
        };
        self.after = Some(after);
        if let Some((mark, page)) = self.pages.pop_front() {
            self.decode(mark, &Page::decode(page)?, after)?;
            self.after = Some(mark.position);
            return Ok(true);
        }
        self.pages = self.reader().pages_after(after, PAGES_AT_ONCE)?.into();
        if self.pages.is_empty() {
            if matches!(self.start, Start::After(_)) {
                let trimmed = self.reader().control()?.trimmed_position;
                self.report_expired(after, trimmed);
            }
            (self.partitions.start, self.after) = (self.partitions.start + 1, None);
        }
        Ok(true)
    }

    /// A feed that has seen `after` must learn if it cannot get the events up to `last`.
    fn report_expired(&mut self, after: u64, last: u64) {
        if matches!(self.start, Start::After(_)) && last > after {
            self.push_loss("expired", last, Value::Null, last - after);
        }
    }

    fn push_loss(&mut self, kind: &str, position: u64, at: Value, lost: u64) {
        let mut row = Vec::with_capacity(COLUMNS);
        row.extend(self.place(position));
        row.extend([at, Value::Null, Value::text(kind)]);
        row.resize(COLUMNS - 1, Value::Null);
        row.push(Value::Int8(lost.cast_signed()));
        self.rows.push_back(row);
    }

    fn place(&self, position: u64) -> [Value; 2] {
        let partition = self.partitions.start.cast_signed();
        [Value::Int4(partition), Value::Int8(position.cast_signed())]
    }

    fn decode(&mut self, mark: Mark, page: &Page, after: u64) -> Result<()> {
        // The default styles give ISO times in UTC, which every session reads alike.
        let _style = kernel_sql_types::time::style::enter(None);
        for shape in &page.shapes {
            self.learn(shape)?;
        }
        let mut position = mark
            .position
            .checked_sub(page.events())
            .ok_or_else(damaged)?;
        self.report_expired(after, position);
        for record in &page.records {
            let (at, first) = (record.time_in(mark), position + 1);
            position += u64::from(record.events);
            match record.lost() {
                _ if position <= after || !self.period.contains(&at) => {}
                Some(lost) => self.push_loss("gap", position, Value::Timestamptz(at), lost),
                None => self.decode_record(record, at, first..position + 1, after)?,
            }
        }
        Ok(())
    }

    fn learn(&mut self, shape: &[u8]) -> Result<()> {
        let id = Decoder::id_of(shape)?;
        if !self.decoders.contains_key(&id) {
            let decoder = Decoder::new(shape)?;
            let table = self.catalog.table_by_oid(decoder.oid);
            let since = match decoder.note {
                // All roles of a database can read its catalogue.
                Some(NoteKind::Create | NoteKind::Alter | NoteKind::Drop) => {
                    Some(RightStart::ALWAYS)
                }
                _ => visible_since(&self.catalog, table.map(Arc::as_ref)),
            };
            self.decoders
                .insert(id, since.map(|since| (decoder, since)));
        }
        Ok(())
    }

    fn decode_record(
        &mut self,
        record: &Record,
        at: i64,
        positions: Range<u64>,
        after: u64,
    ) -> Result<()> {
        let (origin, mut rest) = Origin::take(&record.body).ok_or_else(damaged)?;
        if self
            .database
            .as_ref()
            .is_some_and(|own| own != origin.database)
        {
            return Ok(());
        }
        let procedure = match origin.procedure {
            [_, ""] => Value::Null,
            [schema, name] => text(&qualified(schema, name)),
        };
        let [job, workflow, mount] = origin.acts_for.map(text);
        let actor = [text(origin.user), procedure, job, workflow, mount];
        let (database, id) = (text(origin.database), origin.transaction.cast_signed());
        if rest.first() == Some(&CALL) {
            if self.database.is_none() {
                let mut row = Vec::from(self.place(positions.start));
                row.extend([
                    Value::Timestamptz(at),
                    Value::Int8(id),
                    text("call"),
                    database,
                ]);
                row.resize(COLUMNS - 1 - actor.len(), Value::Null);
                row.extend(actor.into_iter().chain([Value::Null]));
                self.rows.push_back(row);
            }
            return Ok(());
        }
        for position in positions {
            let event = Event::take(&mut rest).ok_or_else(damaged)?;
            let decoder = self.decoders.get(&event.shape).ok_or_else(damaged)?;
            let Some((decoder, since)) = decoder else {
                continue;
            };
            if position <= after || !since.precedes(at, origin.transaction) {
                continue;
            }
            let kind = match decoder.note {
                Some(note) => Value::text(note.name()),
                None => self.kinds[event.kind as usize].clone(),
            };
            let mut row = Vec::with_capacity(COLUMNS);
            row.extend(self.place(position));
            row.extend([
                Value::Timestamptz(at),
                Value::Int8(id),
                kind,
                database.clone(),
                decoder.name.clone(),
                Value::Oid(oid::object(&Meta::new(decoder.oid, 0))),
            ]);
            let mut images = images(&event, decoder)?;
            let table = || self.catalog.table_by_oid(decoder.oid);
            if self.has_purpose && table().is_none_or(|own| own.personal.is_some()) {
                images[1..].fill(Value::Null);
            }
            row.extend(images);
            row.extend_from_slice(&actor);
            row.push(Value::Null);
            self.rows.push_back(row);
        }
        Ok(())
    }
}

/// The columns `key`, `old_row` and `new_row`.
pub(super) fn images(event: &Event, decoder: &Decoder) -> Result<[Value; 3]> {
    if decoder.note.is_some() {
        return Ok([const { Value::Null }; 3]);
    }
    let mut key = event.key.as_ref().map(|key| decoder.key(key)).transpose()?;
    let mut row = |image: &Option<Bytes>| match image {
        Some(image) => decoder.row(image).map(|(own, row)| {
            key = Some(own);
            row
        }),
        None => Ok(Value::Null),
    };
    let (old, new) = (row(&event.old)?, row(&event.new)?);
    Ok([key.unwrap_or(Value::Null), old, new])
}

impl Iterator for Events {
    type Item = Result<Vec<Value>>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.rows.is_empty() {
            match self.advance() {
                Ok(true) => {}
                Ok(false) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
        self.rows.pop_front().map(Ok)
    }
}
