//! Finds the events and the accesses of subjects, as one caller may see them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use lineage_rules::{Action, Classified, judge};

use super::super::events::visible_since;
use super::super::relations::{has_purpose, snapshot};
use super::event::{Agent, Decoded, Flows, Record, Sight, Table, Tables, transaction_subject};
use super::terms::{GAP, index_pages, term};
use kernel_base::error::{Error, Result};
use kernel_base::journal::{Page, Reader, Span, TermIndexes};
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::{Catalog, Start};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::provenance::{EventKind, Origin};

/// The events that are in memory together. They are those of a few spans, or of one transaction.
const EVENTS_MAX: usize = 2_000_000;
/// The spans that one step reads.
const STEP_SPANS: usize = 64;
const PAGES_AT_ONCE: usize = 128;

/// Subjects, each with the period in which it is wanted.
pub(super) type Wanted = HashMap<String, RangeInclusive<i64>>;

/// Spans with their partitions.
pub(super) type Places = VecDeque<(u32, Span)>;

pub(super) struct Access {
    pub at: i64,
    pub action: Action,
    pub agent: Rc<Agent>,
    pub identity: String,
    pub object: String,
    pub container: Option<String>,
    pub block: Option<i64>,
}

impl Access {
    pub fn is_about(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        is_wanted(&self.identity)
            || is_wanted(&self.object)
            || self.container.as_deref().is_some_and(is_wanted)
    }

    pub fn is_made_for(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.agent.subjects().any(|own| is_wanted(&own))
    }
}

/// An event without its images.
struct Brief {
    at: i64,
    kind: EventKind,
    agent: Rc<Agent>,
    table: Rc<Table>,
    classified: Classified,
}

impl lineage_rules::Event for Brief {
    fn at(&self) -> i64 {
        self.at
    }

    fn kind(&self) -> &str {
        self.kind.name()
    }

    fn procedure(&self) -> &str {
        &self.agent.procedure
    }

    fn classified(&self) -> &Classified {
        &self.classified
    }
}

/// A record of the caller's database and period.
pub(super) struct Visit<'a> {
    pub partition: u32,
    pub record: &'a Record,
    pub origin: Origin<'a>,
    events: Bytes,
    tables: &'a Tables,
}

impl Visit<'_> {
    /// Visits each visible event with its position.
    pub fn events(&self, mut visit: impl FnMut(u64, Decoded) -> Result<()>) -> Result<()> {
        let placed = |number, event| visit(self.record.after + number, event);
        let events = self.events.clone();
        self.tables
            .decode(self.record.at, &self.origin, events, placed)
    }

    fn has_any(&self, wanted: &Wanted) -> Result<bool> {
        let is_wanted = |own: &str| {
            wanted
                .get(own)
                .is_some_and(|period| period.contains(&self.record.at))
        };
        let (agent, mut flows) = (Agent::of(&self.origin), Flows::default());
        let mut found = agent.subjects().any(|own| is_wanted(&own));
        if !found {
            self.events(|_, event| {
                found |= event.subjects().any(|own| is_wanted(&own));
                flows.add(&event);
                Ok(())
            })?;
        }
        Ok(found || flows.subjects(&agent).any(|own| is_wanted(&own)))
    }
}

pub(super) struct Finder {
    store: Box<dyn Store + Send>,
    indexes: Arc<TermIndexes>,
    partitions: u32,
    /// Scoped to the caller.
    catalog: Arc<Catalog>,
    has_purpose: bool,
    /// Other events do not count.
    period: Range<i64>,
    tables: Tables,
}

impl Finder {
    /// Brings the index up to date. A cancelled call leaves its progress to the next one.
    pub fn new(period: Range<i64>, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        let (mut store, indexes) = (snapshot(ctx)?, cluster(ctx)?.journal_indexes()?);
        let partitions = ctx.env.partitions;
        for partition in 0..partitions {
            let mut reader = Reader {
                store: &mut *store,
                partition,
            };
            while let events @ 1.. = index_pages(&mut reader, &indexes)? {
                ctx.steps(events)?;
            }
        }
        Ok(Self {
            store,
            indexes,
            partitions,
            catalog: ctx.acting_catalog(),
            has_purpose: has_purpose(ctx),
            period,
            tables: Tables::default(),
        })
    }

    pub fn whole_period(&self) -> RangeInclusive<i64> {
        self.period.start..=self.period.end
    }

    /// The spans that may have the subjects. None wants all events.
    pub fn places(&self, wanted: Option<&Wanted>) -> Places {
        let mut places = Places::new();
        for partition in 0..self.partitions {
            let spans = self.indexes.with(partition, |index| {
                let Some(wanted) = wanted else {
                    return index.spans(&self.whole_period());
                };
                let mut spans = BTreeSet::new();
                for (subject, period) in wanted {
                    index.find(term(subject), period, &mut spans);
                }
                Vec::from_iter(spans)
            });
            places.extend(spans.into_iter().map(|span| (partition, span)));
        }
        places
    }

    /// Removes the first spans from `places`, and visits their records.
    pub fn step(
        &mut self,
        places: &mut Places,
        mut visit: impl FnMut(&Visit<'_>) -> Result<()>,
    ) -> Result<()> {
        self.next_records(places, |finder, partition, record| {
            finder
                .open(partition, record)?
                .iter()
                .try_for_each(&mut visit)
        })
    }

    /// The number of events that the gaps of the period stand for. A gap belongs to no database.
    pub fn lost(&mut self, ctx: &mut ExecCtx<'_>) -> Result<u64> {
        let wanted = Wanted::from([(GAP.to_owned(), self.whole_period())]);
        let (mut places, mut lost) = (self.places(Some(&wanted)), 0);
        while !places.is_empty() {
            let mut records = 0;
            self.next_records(&mut places, |finder, _, record| {
                records += 1;
                if finder.period.contains(&record.at) {
                    lost += record.lost.unwrap_or(0);
                }
                Ok(())
            })?;
            ctx.steps(records)?;
        }
        Ok(lost)
    }

    /// As [`Finder::step`], but also visits gaps, and records of other databases and times.
    fn next_records(
        &mut self,
        places: &mut Places,
        mut visit: impl FnMut(&Self, u32, &Record) -> Result<()>,
    ) -> Result<()> {
        let taken: Vec<_> = places.drain(..STEP_SPANS.min(places.len())).collect();
        // Spans that share a page are read together.
        for run in taken.chunk_by(|a, b| a.0 == b.0 && b.1.after <= a.1.page_end) {
            let ((partition, first), (_, last)) = (run[0], run[run.len() - 1]);
            let is_chosen = |record: &Record| {
                let next = run.partition_point(|(_, span)| span.last < record.last);
                run.get(next)
                    .is_some_and(|(_, span)| span.after <= record.after)
            };
            let mut after = first.after;
            while after < last.page_end {
                let mut reader = Reader {
                    store: &mut *self.store,
                    partition,
                };
                let pages = reader.pages_within(after, last.page_end, PAGES_AT_ONCE)?;
                after = pages
                    .last()
                    .map_or(last.page_end, |(mark, _)| mark.position);
                for (mark, page) in pages {
                    let page = Page::decode(page)?;
                    self.tables
                        .learn(&page, |oid| sight(&self.catalog, self.has_purpose, oid))?;
                    for record in Record::all(mark, &page)?
                        .iter()
                        .filter(|own| is_chosen(own))
                    {
                        visit(self, partition, record)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn open<'a>(&'a self, partition: u32, record: &'a Record) -> Result<Option<Visit<'a>>> {
        let database = self.catalog.current_database().map(|own| own.name.as_str());
        let counts = |origin: &Origin<'_>| {
            Some(origin.database) == database && self.period.contains(&record.at)
        };
        let opened = record.open()?.filter(|(origin, _)| counts(origin));
        Ok(opened.map(|(origin, events)| Visit {
            partition,
            record,
            origin,
            events,
            tables: &self.tables,
        }))
    }

    /// As [`Finder::step`]. Returns all accesses of the transactions that have a wanted subject there
    /// and are not yet `known`.
    pub fn next_accesses(
        &mut self,
        places: &mut Places,
        wanted: Option<&Wanted>,
        known: &mut HashSet<u64>,
    ) -> Result<Vec<Access>> {
        let mut transactions = BTreeMap::<u64, Vec<Brief>>::new();
        self.step(places, |visit| {
            let id = visit.origin.transaction;
            if !known.contains(&id) && wanted.map_or(Ok(true), |own| visit.has_any(own))? {
                known.insert(id);
                transactions.insert(id, Vec::new());
            }
            Ok(())
        })?;
        let whole = |id: &u64| (transaction_subject(id.cast_signed()), self.whole_period());
        let mut places = self.places(Some(&transactions.keys().map(whole).collect()));
        let mut count = 0;
        while !places.is_empty() {
            self.step(&mut places, |visit| {
                let Some(events) = transactions.get_mut(&visit.origin.transaction) else {
                    return Ok(());
                };
                count += (visit.record.last - visit.record.after) as usize;
                if count > EVENTS_MAX {
                    return Err(too_many(&format!(
                        "a transaction has more than {EVENTS_MAX} events"
                    )));
                }
                let (at, agent) = (visit.record.at, Rc::new(Agent::of(&visit.origin)));
                visit.events(
                    |_,
                     Decoded {
                         event,
                         table,
                         classified,
                         ..
                     }| {
                        let (kind, agent) = (event.kind, Rc::clone(&agent));
                        events.push(Brief {
                            at,
                            kind,
                            agent,
                            table,
                            classified,
                        });
                        Ok(())
                    },
                )
            })?;
        }
        Ok(transactions
            .into_values()
            .flat_map(|events| accesses(&events))
            .collect())
    }
}

pub(super) fn too_many(message: &str) -> Error {
    Error::limit_exceeded(message)
        .hint("start the period later, with the argument since or with --since")
}

fn sight(catalog: &Catalog, has_purpose: bool, oid: u32) -> (Sight, Option<Start>) {
    let table = catalog.table_by_oid(oid).map(Arc::as_ref);
    let sight = if has_purpose && table.is_none_or(|own| own.personal.is_some()) {
        Sight::Keys
    } else {
        Sight::Rows
    };
    (sight, visible_since(catalog, table))
}

/// The distinct accesses of a transaction.
fn accesses(events: &[Brief]) -> Vec<Access> {
    let distinct: BTreeMap<_, _> = (judge(events).into_iter())
        .map(|own| {
            let (classified, agent) = (&own.event.classified, &own.event.agent);
            let object = (&classified.identity, classified.object(), own.block);
            ((object, own.action, own.at, agent), own)
        })
        .collect();
    let owned = |access: lineage_rules::Access<'_, Brief>| {
        let Brief {
            agent,
            table,
            classified,
            ..
        } = access.event;
        Access {
            at: access.at,
            action: access.action,
            agent: Rc::clone(agent),
            identity: classified.identity.clone().unwrap_or_default(),
            object: classified.object().unwrap_or_default().into(),
            container: classified.container(table.name()),
            block: access.block,
        }
    };
    distinct.into_values().map(owned).collect()
}
