//! `dbos_erase_events(subject, partition_id, position, linked)` removes a person's values from a journal.
//!
//! An event keeps its position, key and origin, so lineage stays whole. A recorded call loses all of
//! its content, because nothing says whose values its arguments are.
//!
//! A **link** says that a row's events under another subject are this person's too, because the row
//! later became theirs. It is the table's oid, the row's key and, unless that was NULL, the former
//! subject, separated by spaces. A call adds a link for each update that gives a row the subject. The
//! caller passes the links back, and starts again if there are new ones.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;

use super::relations::{not_negative, number, partition_id, snapshot};
use kernel_base::error::Result;
use kernel_base::journal::{Action, Page, PageBuilder, Reader, Rewrite, RewrittenPage, damaged};
use kernel_sql_engine::catalog::{Catalog, Meta, oid};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::set::{Rows, SetFunction};
use kernel_sql_engine::provenance::{CALL, Decoder, ERASE_EVENTS, Event, Origin};
use kernel_sql_types::DataType::{self, Bool, Int4, Int8, Text};
use kernel_sql_types::{Value, array, codec, text};

const PAGES_AT_ONCE: usize = 32;
/// One call ends when it has read or rewritten this much.
const READ_BYTES_MAX: usize = 8 << 20;
const REWRITTEN_BYTES_MAX: usize = 512 << 10;

pub(super) fn function(args: &[DataType]) -> Option<SetFunction> {
    let columns = [
        ("position", Int8),
        ("is_last", Bool),
        ("events", Int8),
        ("calls", Int8),
        ("linked", Text.array_of()),
    ];
    (args.len() == 4).then(|| SetFunction {
        name: ERASE_EVENTS,
        args: vec![Text, Int4, Int8, Text.array_of()],
        columns: columns.map(|(name, of)| (name.to_string(), of)).into(),
        strict: true,
        rows: |_, args, ctx| step(args, ctx),
    })
}

/// Handles some pages after the position, and returns where to continue.
fn step(args: &[Value], ctx: &ExecCtx<'_>) -> Result<Rows> {
    let catalog = ctx.acting_catalog();
    catalog.require_superuser("erase provenance events")?;
    ctx.require_read_write("erase provenance events")?;
    let partition = partition_id(&args[1], ctx)?;
    let mut position = not_negative(&args[2], "position")?;
    let mut eraser = Eraser::new(&catalog, args[0].as_str().unwrap_or_default());
    let known = array::items(&args[3]).map_or_else(Vec::new, |items| items.to_vec());
    eraser.linked = known.iter().filter_map(text::to_text).collect();
    // Keys are spelt as in the change feed.
    let _style = kernel_sql_types::time::style::enter(None);
    let mut store = snapshot(ctx)?;
    let mut reader = Reader {
        store: &mut *store,
        partition,
    };
    let mut rewrite = Rewrite {
        earlier_rewrites: reader.control()?.rewrites,
        pages: Vec::new(),
    };
    let (mut read, mut rewritten, mut is_last) = (0, 0, false);
    'pages: while !is_last {
        let pages = reader.pages_after(position, PAGES_AT_ONCE)?;
        is_last = pages.is_empty();
        for (mark, page) in pages {
            (position, read) = (mark.position, read + page.len());
            if let Some(value) = eraser.page(page)? {
                rewritten += value.len();
                rewrite.pages.push(RewrittenPage {
                    key: mark.key(),
                    value,
                });
            }
            if read >= READ_BYTES_MAX || rewritten >= REWRITTEN_BYTES_MAX {
                break 'pages;
            }
        }
    }
    if !rewrite.pages.is_empty() {
        cluster(ctx)?.change_journal(partition, Action::Rewrite(rewrite))?;
    }
    let (events, calls) = (number(eraser.events), number(eraser.calls));
    let linked = array::value(
        Text,
        eraser
            .linked
            .iter()
            .map(|row| Value::text(row.as_str()))
            .collect(),
    )?;
    let row = vec![
        number(position),
        Value::Bool(is_last),
        events,
        calls,
        linked,
    ];
    Ok(Box::new(std::iter::once(Ok(row))))
}

/// What to erase in the events of one shape.
struct Rule {
    decoder: Decoder,
    /// None if the column has another name now, or the table was dropped. Then any field counts.
    subject_field: Option<usize>,
    personal_fields: Vec<usize>,
    is_dropped: bool,
}

struct Eraser<'a> {
    catalog: &'a Catalog,
    subject: &'a str,
    /// By the shape's id.
    rules: HashMap<u64, Rule>,
    linked: BTreeSet<String>,
    events: u64,
    calls: u64,
}

impl<'a> Eraser<'a> {
    fn new(catalog: &'a Catalog, subject: &'a str) -> Self {
        Self {
            catalog,
            subject,
            rules: HashMap::new(),
            linked: BTreeSet::new(),
            events: 0,
            calls: 0,
        }
    }

    /// None if the page stays as it is.
    fn page(&mut self, encoded: Bytes) -> Result<Option<Bytes>> {
        let mut page = Page::decode(encoded)?;
        page.shapes.iter().try_for_each(|shape| self.learn(shape))?;
        let mut is_changed = false;
        for record in page.records.iter_mut().filter(|own| own.lost().is_none()) {
            if let Some(body) = self.record(&record.body)? {
                (record.body, is_changed) = (body.into(), true);
            }
        }
        Ok(is_changed.then(|| {
            let mut builder = PageBuilder::default();
            page.entries().for_each(|entry| builder.push(entry));
            builder.encode()
        }))
    }

    fn learn(&mut self, shape: &[u8]) -> Result<()> {
        let id = Decoder::id_of(shape)?;
        if self.rules.contains_key(&id) {
            return Ok(());
        }
        let decoder = Decoder::new(shape)?;
        let table = self.catalog.table_by_oid(decoder.oid).map(|own| &**own);
        let schema = table.and_then(|own| self.catalog.object(own.meta.parent));
        let is_foreign = schema.is_some_and(|s| s.meta().parent != self.catalog.scope().database);
        let subject = table.and_then(|own| own.subject_column());
        let rule = Rule {
            subject_field: subject.and_then(|column| decoder.field(&column.name)),
            personal_fields: match is_foreign {
                true => Vec::new(),
                false => decoder.personal_fields(table),
            },
            is_dropped: table.is_none(),
            decoder,
        };
        self.rules.insert(id, rule);
        Ok(())
    }

    /// None if the record stays as it is.
    fn record(&mut self, body: &Bytes) -> Result<Option<Vec<u8>>> {
        let (origin, mut rest) = Origin::take(body).ok_or_else(damaged)?;
        // A name that no database has may be an earlier name of this one.
        let database = self.catalog.database(origin.database);
        let is_foreign = database.is_some_and(|own| own.meta.oid != self.catalog.scope().database);
        let mut out = body[..body.len() - rest.len()].to_vec();
        if rest.first() == Some(&CALL) {
            let erases = !is_foreign && rest.len() > 1;
            self.calls += u64::from(erases);
            out.push(CALL);
            return Ok(erases.then_some(out));
        }
        let before = self.events;
        while !rest.is_empty() {
            let mut event = Event::take(&mut rest).ok_or_else(damaged)?;
            let rule = self.rules.get(&event.shape).ok_or_else(damaged)?;
            if !(rule.personal_fields.is_empty() || rule.is_dropped && is_foreign) {
                self.events += u64::from(rule.erase(&mut event, self.subject, &mut self.linked)?);
            }
            event.put(&mut out);
        }
        Ok((self.events > before).then_some(out))
    }
}

impl Rule {
    /// The link that covers an image with these values.
    fn link(&self, image: &Bytes, values: &[Value]) -> Result<String> {
        let key = text::to_text(&self.decoder.row(image)?.0).unwrap_or_default();
        let table = oid::object(&Meta::new(self.decoder.oid, 0));
        let subject = self.subject_field.and_then(|at| text::to_text(&values[at]));
        Ok(subject.map_or_else(
            || format!("{table} {key}"),
            |subject| format!("{table} {key} {subject}"),
        ))
    }

    /// If the subject's field is unknown, any link of the row counts.
    fn is_linked(&self, link: &String, linked: &BTreeSet<String>) -> bool {
        let next = linked.range::<String, _>(link..).next();
        next.is_some_and(|own| own == link || self.subject_field.is_none() && own.starts_with(link))
    }

    /// Returns true if the event held a personal value of `subject`.
    fn erase(
        &self,
        event: &mut Event,
        subject: &str,
        linked: &mut BTreeSet<String>,
    ) -> Result<bool> {
        let is_subject = |value: &Value| text::to_text(value).is_some_and(|own| own == subject);
        let (mut rows, mut is_own) = (Vec::new(), false);
        for image in event.old.iter_mut().chain(&mut event.new) {
            let values = self.decoder.values(image)?;
            is_own |= match self.subject_field {
                Some(field) => is_subject(&values[field]),
                None => values.iter().any(is_subject),
            };
            rows.push((image, values));
        }
        match (&rows[..], self.subject_field) {
            ([(image, old), _], Some(field)) if is_own && !is_subject(&old[field]) => {
                linked.insert(self.link(image, old)?);
            }
            ([.., (image, values)], _) if !is_own && !linked.is_empty() => {
                is_own = self.is_linked(&self.link(image, values)?, linked);
            }
            _ => {}
        }
        let mut is_changed = false;
        for (image, mut values) in rows.into_iter().filter(|_| is_own) {
            for field in &self.personal_fields {
                is_changed |= !std::mem::replace(&mut values[*field], Value::Null).is_null();
            }
            *image = codec::row::encode(&values)?.into();
        }
        Ok(is_changed)
    }
}
