//! Decodes the records of a page into classified events.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::rc::Rc;

use bytes::Bytes;
use lineage_rules::{Class, Classified, Image, Images, actor, classify, may_read};

use kernel_base::error::Result;
use kernel_base::journal::{Mark, Page, damaged};
use kernel_sql_engine::catalog::Start;
use kernel_sql_engine::provenance::{CALL, Decoder, Event, EventKind, Origin};
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{Value, text};

/// The events of one transaction and procedure. It has none if it is a gap or a call.
pub(super) struct Record {
    /// The position before the first event.
    pub after: u64,
    pub last: u64,
    pub at: i64,
    pub body: Bytes,
    /// The number of lost events, if the record is a gap.
    pub lost: Option<u64>,
}

impl Record {
    pub fn all(mark: Mark, page: &Page) -> Result<Vec<Self>> {
        let mut last = mark
            .position
            .checked_sub(page.events())
            .ok_or_else(damaged)?;
        let mut records = Vec::with_capacity(page.records.len());
        for record in &page.records {
            let after = last;
            last += u64::from(record.events);
            let at = record.time_in(mark);
            let lost = record.lost();
            let body = lost.map_or_else(|| record.body.clone(), |_| Bytes::new());
            records.push(Self {
                after,
                last,
                at,
                body,
                lost,
            });
        }
        Ok(records)
    }

    /// The origin and the encoded events.
    pub fn open(&self) -> Result<Option<(Origin<'_>, Bytes)>> {
        if self.body.is_empty() {
            return Ok(None);
        }
        let opened = Origin::take(&self.body).ok_or_else(damaged)?;
        Ok(Some(opened).filter(|(_, events)| events.first() != Some(&CALL)))
    }
}

/// Who made the events of a record. An empty text stands for NULL.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Agent {
    pub transaction: i64,
    pub actor: String,
    pub user: String,
    pub procedure: String,
    pub job: String,
    pub workflow: String,
    pub mount: String,
}

impl Agent {
    pub fn of(origin: &Origin<'_>) -> Self {
        let [job, workflow, mount] = origin.acts_for;
        let agents = [job, workflow, mount, origin.user];
        Self {
            transaction: origin.transaction.cast_signed(),
            actor: actor(agents.map(|name| Some(name).filter(|name| !name.is_empty())))
                .unwrap_or_default(),
            user: origin.user.into(),
            procedure: match origin.procedure {
                [_, ""] => String::new(),
                [schema, name] => qualified(schema, name),
            },
            job: job.into(),
            workflow: workflow.into(),
            mount: mount.into(),
        }
    }

    /// The subjects for which the events were made.
    pub fn subjects(&self) -> impl Iterator<Item = String> {
        let names = [
            ("job:", &self.job),
            ("workflow:", &self.workflow),
            ("mount:", &self.mount),
            ("user:", &self.user),
        ];
        let named = names.into_iter().filter(|(_, name)| !name.is_empty());
        let named = named.map(|(prefix, name)| [prefix, name].concat());
        named.chain([transaction_subject(self.transaction)])
    }
}

pub(super) fn transaction_subject(id: i64) -> String {
    format!("transaction:{id}")
}

/// The subject of the records in which `actor` may read, or else of those in which it may write.
pub(super) fn flow_subject(actor: &str, reads: bool) -> String {
    [if reads { "reader:" } else { "writer:" }, actor].concat()
}

/// The directions in which the events of a record may move data.
#[derive(Default)]
pub(super) struct Flows {
    reads: bool,
    writes: bool,
}

impl Flows {
    pub fn add(&mut self, decoded: &Decoded) {
        let kind = decoded.event.kind;
        self.reads |= may_read(decoded.classified.class, kind.name());
        self.writes |= kind != EventKind::Read;
    }

    pub fn subjects(&self, agent: &Agent) -> impl Iterator<Item = String> {
        let reader = self.reads.then(|| flow_subject(&agent.actor, true));
        let writer = self.writes.then(|| flow_subject(&agent.actor, false));
        reader.into_iter().chain(writer)
    }
}

/// How much of a table's events a reader sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sight {
    Keys,
    Rows,
}

pub(super) struct Table {
    pub decoder: Decoder,
    pub sight: Sight,
    /// The reader sees the events after this start, and none without one.
    since: Option<Start>,
}

impl Table {
    pub fn name(&self) -> &str {
        self.decoder.name.as_str().unwrap_or_default()
    }
}

pub(super) struct Decoded {
    pub event: Event,
    pub table: Rc<Table>,
    pub classified: Classified,
    /// The subject `file:USER:/PATH` of a file's entry.
    path: Option<String>,
}

impl Decoded {
    /// The subjects that the event is about. `name:inode:N` finds only the entries of a file.
    pub fn subjects(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let own = &self.classified;
        let named = [&own.identity, &own.queue, &own.message, &self.path];
        let entry = own.identity.as_ref().filter(|_| self.path.is_some());
        let derived = entry
            .map(|identity| ["name:", identity].concat())
            .into_iter();
        let derived = derived.chain([["table:", self.table.name()].concat()]);
        named
            .into_iter()
            .flatten()
            .map(Cow::from)
            .chain(derived.map(Cow::from))
    }
}

/// The tables of the shapes that a reader has met.
#[derive(Default)]
pub(super) struct Tables(HashMap<u64, Rc<Table>>);

impl Tables {
    /// `sight` takes a table's oid.
    pub fn learn(
        &mut self,
        page: &Page,
        sight: impl Fn(u32) -> (Sight, Option<Start>),
    ) -> Result<()> {
        for shape in &page.shapes {
            if let Entry::Vacant(place) = self.0.entry(Decoder::id_of(shape)?) {
                let decoder = Decoder::new(shape)?;
                let (sight, since) = sight(decoder.oid);
                place.insert(Rc::new(Table {
                    decoder,
                    sight,
                    since,
                }));
            }
        }
        Ok(())
    }

    /// Visits the visible events of a record, each with its number from 1.
    pub fn decode(
        &self,
        at: i64,
        origin: &Origin<'_>,
        mut events: Bytes,
        mut visit: impl FnMut(u64, Decoded) -> Result<()>,
    ) -> Result<()> {
        // Keys are spelt as in the change feed.
        let _style = kernel_sql_types::time::style::enter(None);
        let mut number = 0;
        while !events.is_empty() {
            let event = Event::take(&mut events).ok_or_else(damaged)?;
            let table = Rc::clone(self.0.get(&event.shape).ok_or_else(damaged)?);
            number += 1;
            if table.decoder.note.is_none()
                && table
                    .since
                    .is_some_and(|since| since.precedes(at, origin.transaction))
            {
                let values = Values::of(&event, &table)?;
                let classified = classify(table.name(), event.kind.name(), &values);
                let is_file = matches!(classified.class, Class::Entry { is_file: true, .. });
                let path = is_file.then(|| values.path()).flatten();
                visit(
                    number,
                    Decoded {
                        event,
                        table,
                        classified,
                        path,
                    },
                )?;
            }
        }
        Ok(())
    }
}

/// The images of an event, each with all fields of its table.
struct Values<'a> {
    table: &'a Table,
    key: Option<Vec<Value>>,
    old: Option<Vec<Value>>,
    new: Option<Vec<Value>>,
}

impl<'a> Values<'a> {
    fn of(event: &Event, table: &'a Table) -> Result<Self> {
        let decoder = &table.decoder;
        let row = |image: &Option<Bytes>| image.as_ref().map(|own| decoder.values(own)).transpose();
        let key = event.key.as_ref().map(|key| decoder.key_values(key));
        Ok(Self {
            table,
            key: key.transpose()?,
            old: row(&event.old)?,
            new: row(&event.new)?,
        })
    }

    fn image(&self, image: Image) -> Option<&Vec<Value>> {
        match image {
            Image::Key => self
                .new
                .as_ref()
                .or(self.old.as_ref())
                .or(self.key.as_ref()),
            _ if self.table.sight != Sight::Rows => None,
            Image::Old => self.old.as_ref(),
            Image::New => self.new.as_ref(),
        }
    }

    fn path(&self) -> Option<String> {
        let [user, parent, name] = ["user_name", "parent", "name"].map(|own| self.content(own));
        let folder = parent.filter(|parent| parent != "/").unwrap_or_default();
        Some(format!("file:{}:{folder}/{}", user?, name?))
    }
}

impl Images for Values<'_> {
    fn key(&self) -> Option<String> {
        text::to_text(&self.table.decoder.key_of(self.image(Image::Key)?).ok()?)
    }

    fn is_key_field(&self, name: &str) -> bool {
        let decoder = &self.table.decoder;
        self.image(Image::Key).is_some() && decoder.field(name).is_some_and(|at| decoder.is_key(at))
    }

    fn has_new_row(&self) -> bool {
        self.image(Image::New).is_some()
    }

    fn field(&self, image: Image, name: &str) -> Option<Cow<'_, str>> {
        let decoder = &self.table.decoder;
        let at = decoder
            .field(name)
            .filter(|at| image != Image::Key || decoder.is_key(*at))?;
        match self.image(image)?.get(at)? {
            Value::Bool(truth) => Some(if *truth { "true" } else { "false" }.into()),
            value @ Value::Text(_) => value.as_str().map(Cow::from),
            value => text::to_text(value).map(Cow::from),
        }
    }
}
