//! Follows a subject's rows back through the events, to the subjects and keys that they had before.
//!
//! A row **arrives** at a subject and a key by an update of its subject, or by an insert. A change of
//! the key is a delete and an insert in one transaction, and no event says which two belong together.
//! The trail takes a deleted row only if it has exactly the inserted row's personal values, because
//! a wrong guess would erase another person's events. It reports the other deleted rows as uncertain.
//!
//! Events may come in any order, and more than once. The caller passes all events that [`Wanted`]
//! describes, and repeats that until [`Trail::advance`] wants no more.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;
use serde_json::{Map, Value};

type Image = Map<String, Value>;

/// The deleted rows that are remembered for one transaction and table.
const DELETED_MAX: usize = 10;

/// The result of `governance/archive_request.sql`, as far as the trail needs it.
#[derive(Deserialize)]
pub struct Marks {
    pub subject: String,
    tables: Vec<MarkedTable>,
    /// The tables that exist and hold no personal data. A table in neither list was dropped.
    pub other_oids: Vec<i64>,
}

#[derive(Deserialize)]
struct MarkedTable {
    oid: i64,
    subject_column: String,
    /// The columns that are not personal.
    kept: Vec<String>,
}

/// A write to a marked or dropped table. The key and the rows are JSON texts.
#[derive(Deserialize)]
pub struct Event {
    pub oid: i64,
    pub transaction: i64,
    pub at_us: i64,
    pub key: String,
    pub old_row: Option<String>,
    pub new_row: Option<String>,
}

/// The events that the trail needs, beside the inserts and updates whose new row has the subject.
#[derive(Default)]
pub struct Wanted {
    /// The inserts and updates of these rows, each given as its table's oid and its key.
    pub rows: BTreeSet<String>,
    /// The deletes of these transactions.
    pub transactions: BTreeSet<i64>,
}

/// One version of a row.
#[derive(PartialEq)]
struct Version {
    row: String,
    subject: Option<String>,
    /// False if the subject column has been renamed or dropped since. Then any field counts.
    has_subject_column: bool,
    image: Image,
}

struct Arrival {
    version: Version,
    oid: i64,
    transaction: i64,
    at_us: i64,
    /// The personal values of an insert, as [`Marks::values`] names them. None for an update.
    inserted: Option<Vec<String>>,
    /// What the row was before.
    origin: Option<Version>,
}

/// A deleted row of another subject, or of none.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deleted {
    pub oid: i64,
    pub key: String,
    pub transaction: i64,
    pub subject: Option<String>,
}

pub struct Trail {
    pub marks: Marks,
    pub wanted: Wanted,
    /// In the format of `dbos_erase_events`.
    pub links: BTreeSet<String>,
    /// Deleted rows that may be the subject's under an earlier key.
    pub uncertain: BTreeSet<Deleted>,
    /// Other subjects' rows, by the transaction that deleted them and the table's oid.
    deleted: HashMap<(i64, i64), BTreeSet<Deleted>>,
    arrivals: Vec<Arrival>,
    by_row: HashMap<String, Vec<usize>>,
    /// The inserts that look for their deletes, by each of their personal values.
    by_value: HashMap<String, BTreeSet<usize>>,
}

impl Marks {
    fn table(&self, oid: i64) -> Option<&MarkedTable> {
        self.tables.iter().find(|table| table.oid == oid)
    }

    fn version(&self, event: &Event, row: Option<&str>) -> Option<Version> {
        let image: Image = serde_json::from_str(row?).ok()?;
        let table = self.table(event.oid);
        let field = table.and_then(|table| image.get(&table.subject_column));
        let subject = field.map_or_else(
            || (image.values().filter_map(text)).find(|own| *own == self.subject),
            text,
        );
        Some(Version {
            row: format!("{} {}", event.oid, event.key),
            subject,
            has_subject_column: field.is_some(),
            image,
        })
    }

    /// Names each personal value of an image together with its transaction, table and column.
    fn values(&self, event: &Event, image: &Image) -> Vec<String> {
        let key: Image = serde_json::from_str(&event.key).unwrap_or_default();
        let table = self.table(event.oid);
        let is_kept = |name| table.map_or(key.contains_key(name), |own| own.kept.contains(name));
        image
            .iter()
            .filter(|&(name, value)| !value.is_null() && !is_kept(name))
            .map(|(name, value)| format!("{} {} {name} {value}", event.transaction, event.oid))
            .collect()
    }
}

/// As the operator `->>`.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

fn equal_fields(one: &Image, other: &Image) -> usize {
    let is_equal = |(name, value): &(&String, &Value)| other.get(*name) == Some(*value);
    one.iter().filter(is_equal).count()
}

impl Arrival {
    /// Whether this arrival made the version that `later` has replaced.
    fn precedes(&self, later: &Self, origin: &Version) -> bool {
        let fits = self.version.subject == origin.subject || !self.version.has_subject_column;
        // One statement may move this row away from a key, and another row to it.
        let is_same_row = later.inserted.is_none()
            || self.inserted.is_none()
            || self.version.image == origin.image;
        fits && (self.at_us < later.at_us || self.at_us == later.at_us && is_same_row)
    }
}

impl Trail {
    pub fn new(marks: Marks) -> Self {
        Self {
            marks,
            wanted: Wanted::default(),
            links: BTreeSet::new(),
            uncertain: BTreeSet::new(),
            deleted: HashMap::new(),
            arrivals: Vec::new(),
            by_row: HashMap::new(),
            by_value: HashMap::new(),
        }
    }

    fn is_own(&self, version: &Version) -> bool {
        version.subject.as_ref() == Some(&self.marks.subject)
    }

    pub fn observe(&mut self, event: &Event) {
        let old = self.marks.version(event, event.old_row.as_deref());
        match (old, self.marks.version(event, event.new_row.as_deref())) {
            (Some(old), Some(new)) if old.subject == new.subject => {}
            (origin, Some(new)) => self.add_arrival(event, origin, new),
            (Some(deleted), None) => self.match_delete(event, &deleted),
            (None, None) => {}
        }
    }

    fn add_arrival(&mut self, event: &Event, origin: Option<Version>, version: Version) {
        if !self.is_own(&version) && !self.wanted.rows.contains(&version.row) {
            return;
        }
        let of_row = self.by_row.entry(version.row.clone()).or_default();
        let is_known = of_row.iter().any(|index| {
            let known = &self.arrivals[*index];
            (known.at_us, known.transaction) == (event.at_us, event.transaction)
                && known.version == version
        });
        if !is_known {
            of_row.push(self.arrivals.len());
            let inserted = origin
                .is_none()
                .then(|| self.marks.values(event, &version.image));
            self.arrivals.push(Arrival {
                version,
                oid: event.oid,
                transaction: event.transaction,
                at_us: event.at_us,
                inserted,
                origin,
            });
        }
    }

    fn match_delete(&mut self, event: &Event, deleted: &Version) {
        let is_own = self.is_own(deleted);
        let rows = self.deleted.entry((event.transaction, event.oid));
        let rows = rows.or_default();
        if !is_own && rows.len() <= DELETED_MAX {
            // One entry without a subject stands for all further rows.
            let is_named = rows.len() < DELETED_MAX || rows.iter().any(|row| row.key == event.key);
            rows.insert(Deleted {
                oid: event.oid,
                key: if is_named { &event.key } else { "(more rows)" }.to_owned(),
                transaction: event.transaction,
                subject: deleted.subject.clone().filter(|_| is_named),
            });
        }
        let mut shared: HashMap<usize, usize> = HashMap::new();
        let values = self.marks.values(event, &deleted.image);
        for value in &values {
            for index in self.by_value.get(value).into_iter().flatten() {
                *shared.entry(*index).or_default() += 1;
            }
        }
        for (index, count) in shared {
            let arrival = &mut self.arrivals[index];
            let similarity = |other: &Version| equal_fields(&arrival.version.image, &other.image);
            if count == values.len()
                && Some(count) == arrival.inserted.as_ref().map(Vec::len)
                && Some(similarity(deleted)) > arrival.origin.as_ref().map(similarity)
            {
                arrival.origin = self.marks.version(event, event.old_row.as_deref());
            }
        }
    }

    /// The transactions that have deleted any row: once erased, the subject's rows may look like others'.
    pub fn examined(&self) -> Vec<i64> {
        self.deleted
            .keys()
            .map(|(transaction, _)| *transaction)
            .collect()
    }

    /// Derives the links from the events so far. Returns true if it wants more events.
    pub fn advance(&mut self) -> bool {
        let all = 0..self.arrivals.len();
        let own = all.filter(|index| self.is_own(&self.arrivals[*index].version));
        let mut open: Vec<usize> = own.collect();
        let (mut reached, mut wants_more) = (BTreeSet::from_iter(open.clone()), false);
        self.uncertain.clear();
        while let Some(index) = open.pop() {
            let arrival = &self.arrivals[index];
            if arrival.inserted.is_some() {
                wants_more |= self.wanted.transactions.insert(arrival.transaction);
            }
            if arrival.origin.is_none() {
                let rows = self.deleted.get(&(arrival.transaction, arrival.oid));
                self.uncertain.extend(rows.into_iter().flatten().cloned());
            }
            for value in arrival.inserted.iter().flatten() {
                wants_more |= self
                    .by_value
                    .entry(value.clone())
                    .or_default()
                    .insert(index);
            }
            let Some(origin) = arrival.origin.as_ref().filter(|own| !self.is_own(own)) else {
                continue;
            };
            wants_more |= self.wanted.rows.insert(origin.row.clone());
            self.links.insert(match &origin.subject {
                Some(subject) => format!("{} {subject}", origin.row),
                None => origin.row.clone(),
            });
            for earlier in self.by_row.get(&origin.row).into_iter().flatten() {
                if self.arrivals[*earlier].precedes(arrival, origin) && reached.insert(*earlier) {
                    open.push(*earlier);
                }
            }
        }
        wants_more
    }
}
