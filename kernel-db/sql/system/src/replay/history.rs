//! Finds the calls and the writes of a period in the journals.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;

use kernel_base::error::Result;
use kernel_base::journal::{Mark, Page, Reader, damaged};
use kernel_base::transaction::Store;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::replay::call::{self, Call};
use kernel_sql_engine::provenance::{CALL, Decoder, Origin};

const PAGES_AT_ONCE: usize = 32;

/// A record of a journal.
pub(super) struct Found {
    pub at: i64,
    pub partition: u32,
    /// Of its first event.
    pub position: u64,
    pub transaction: u64,
    pub database: String,
    pub user: String,
    /// Its schema and its name.
    pub procedure: [String; 2],
    pub content: Content,
}

pub(super) enum Content {
    Call(Box<Call>),
    /// Encoded events of writes or of reads.
    Events(Bytes),
    /// The number of lost events.
    Gap(u64),
}

impl Found {
    pub fn call(&self) -> Option<&Call> {
        match &self.content {
            Content::Call(call) => Some(call),
            _ => None,
        }
    }

    /// Of a call that ran on its partition's leader.
    fn order(&self, is_committed: bool) -> Option<u64> {
        let call = self.call().filter(|call| call.has(call::IS_OVERLAY))?;
        (call.has(call::COMMITTED) == is_committed).then_some(call.header.order)
    }
}

#[derive(Default)]
pub(super) struct History {
    /// In the order in which they took effect.
    pub records: Vec<Found>,
    /// By the shape's id.
    pub decoders: HashMap<u64, Rc<Decoder>>,
    /// Some events of the period may have been removed.
    pub is_trimmed: bool,
    bytes: u64,
}

impl History {
    /// `keep` gets each record's origin, and what follows it. The records that it keeps may be as
    /// large as a result.
    pub fn read(
        store: &mut dyn Store,
        period: &Range<i64>,
        keep: &dyn Fn(&Origin<'_>, &Bytes) -> bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let mut history = Self::default();
        for partition in 0..ctx.env.partitions {
            let store = &mut *store;
            let mut reader = Reader { store, partition };
            let control = reader.control()?;
            let is_earlier = |mark: Mark| mark.ts.cast_signed() < period.start;
            let earlier = reader.last_page_where(&control, is_earlier)?;
            history.is_trimmed |= control.trimmed_ts.cast_signed() >= period.start;
            let mut after = earlier.map_or(control.trimmed_position, |mark| mark.position);
            loop {
                let pages = reader.pages_after(after, PAGES_AT_ONCE)?;
                let Some((last, _)) = pages.last() else {
                    break;
                };
                after = last.position;
                for (mark, page) in pages {
                    let page = Page::decode(page)?;
                    history.add_page(&page, (partition, mark), period, keep)?;
                    ctx.steps(page.records.len() as u64)?;
                    ctx.env.budget.check_result(history.bytes)?;
                }
            }
        }
        history
            .records
            .sort_by_key(|found| (found.at, found.partition));
        Ok(history)
    }

    /// A page has its calls without writes first. This moves them between the others.
    fn add_page(
        &mut self,
        page: &Page,
        (partition, mark): (u32, Mark),
        period: &Range<i64>,
        keep: &dyn Fn(&Origin<'_>, &Bytes) -> bool,
    ) -> Result<()> {
        for shape in &page.shapes {
            let id = Decoder::id_of(shape)?;
            if let std::collections::hash_map::Entry::Vacant(entry) = self.decoders.entry(id) {
                entry.insert(Rc::new(Decoder::new(shape)?));
            }
        }
        let mut next = (mark.position + 1).saturating_sub(page.events());
        let mut apart = VecDeque::new();
        for record in &page.records {
            let ts = Some(record.ts).filter(|ts| (1..mark.ts).contains(ts));
            let (at, position) = (ts.unwrap_or(mark.ts).cast_signed(), next);
            next += u64::from(record.events);
            let (origin, rest) = match record.lost() {
                _ if !period.contains(&at) => continue,
                Some(_) => (Origin::default(), Bytes::new()),
                None => Origin::take(&record.body).ok_or_else(damaged)?,
            };
            if !keep(&origin, &rest) {
                continue;
            }
            // A slice would keep its whole page in memory.
            let rest = Bytes::copy_from_slice(&rest);
            self.bytes += (size_of::<Found>() + record.body.len()) as u64;
            let content = match (record.lost(), rest.first()) {
                (Some(lost), _) => Content::Gap(lost),
                (_, Some(&CALL)) => {
                    Content::Call(Call::decode(&rest.slice(1..)).ok_or_else(damaged)?.into())
                }
                _ => Content::Events(rest),
            };
            let found = Found {
                at,
                partition,
                position,
                transaction: origin.transaction,
                database: origin.database.to_string(),
                user: origin.user.to_string(),
                procedure: origin.procedure.map(str::to_string),
                content,
            };
            if found.order(false).is_some() {
                apart.push_back(found);
                continue;
            }
            if let Some(order) = found.order(true) {
                let count = apart.partition_point(|early: &Found| early.order(false) < Some(order));
                self.records.extend(apart.drain(..count));
            }
            self.records.push(found);
        }
        self.records.extend(apart);
        Ok(())
    }
}
