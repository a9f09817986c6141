//! The net effect of an actor on one row, and what reverting it takes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::SystemTime;

use tokio_postgres::Row;

use super::table::Table;
use super::{OnConflict, keyless};

/// Values as SQL text, by the position of their column.
pub type Image = BTreeMap<usize, Option<String>>;

/// The order of events: time, partition and position.
pub type Order = (SystemTime, i32, i64);

pub struct Change {
    /// An index into the undo's tables.
    pub table: usize,
    /// The key as the events have it.
    pub key: String,
    /// `None` if the row did not exist.
    pub before: Option<Image>,
    pub after: Option<Image>,
    /// The key columns, and the columns that the actor changed.
    touched: BTreeSet<usize>,
    /// The actor's events, oldest first.
    pub events: Vec<Order>,
    /// Somebody else changed the row between two of them.
    is_interleaved: bool,
}

/// How many current rows have a change's key, its earlier values and its later values.
#[derive(Clone, Copy, Default)]
pub struct Found {
    pub key: i64,
    pub before: i64,
    pub after: i64,
    /// The changes of a table without a primary key that have these later values.
    pub twins: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Delete,
    Update,
    Insert,
}

#[derive(Default)]
pub struct State {
    /// `None` if the row is left as it is.
    pub action: Option<Action>,
    pub conflict: Option<String>,
}

/// One change per row from the rows of changes.sql, or why the table cannot be restored.
pub fn reduce<'a>(
    index: usize,
    table: &mut Table,
    events: impl Iterator<Item = &'a Row>,
    renamed: &[(String, Option<String>)],
) -> Result<Vec<Change>, String> {
    let (mut changes, mut known) = (Vec::<Change>::new(), HashMap::new());
    for event in events {
        let key: &str = event.get(2);
        let mut image = |column: usize| {
            let text: Option<&str> = event.get(column);
            text.map(|text| table.image(text, renamed)).transpose()
        };
        let (old, new) = (image(3)?, image(4)?);
        let Some(either) = old.as_ref().or(new.as_ref()) else {
            return Err("it was captured at the level writes, which records no values".into());
        };
        if !table.has_same_key(key, either) {
            return Err("its primary key has been redefined".into());
        }
        table.note_event(event.get(5));
        if let Some(old) = &old {
            table.note_omission(old, event.get(5));
        }
        // The values identify a row across the renaming of a key column.
        let identity = match table.has_key() {
            true => key_of(table, either),
            false => Image::from([(0, Some(key.to_owned()))]),
        };
        let at = *known.entry(identity).or_insert(changes.len());
        if at == changes.len() {
            changes.push(Change {
                table: index,
                key: String::new(),
                before: old.clone(),
                after: old.clone(),
                touched: key_of(table, either).into_keys().collect(),
                events: Vec::new(),
                is_interleaved: false,
            });
        }
        changes[at].key = key.to_owned();
        changes[at].add(old, new, (event.get(5), event.get(6), event.get(7)));
    }
    let mut earlier = changes.iter().filter_map(|change| change.before.as_ref());
    if let Some(column) = earlier.find_map(|image| table.omitted_from(image)) {
        return Err(format!("its column {column} is omitted from capture"));
    }
    changes.retain(|change| change.before != change.after);
    if table.has_key() {
        return Ok(changes);
    }
    Ok(keyless::cancel_pairs(changes))
}

pub fn key_of(table: &Table, image: &Image) -> Image {
    only(image, |at| table.columns[at].is_key)
}

fn only(image: &Image, is_kept: impl Fn(usize) -> bool) -> Image {
    let kept = image.iter().filter(|(at, _)| is_kept(**at));
    kept.map(|(at, value)| (*at, value.clone())).collect()
}

/// Compares the columns that both have, because a column may have been added in between.
fn agree(left: Option<&Image>, right: Option<&Image>) -> bool {
    match (left, right) {
        (Some(left), Some(right)) => left
            .iter()
            .all(|(at, value)| right.get(at).is_none_or(|other| other == value)),
        (left, right) => left == right,
    }
}

impl Change {
    fn add(&mut self, old: Option<Image>, new: Option<Image>, order: Order) {
        if agree(self.before.as_ref(), old.as_ref()) {
            // The row is as it was at first, perhaps after an undo.
            self.events.clear();
            self.is_interleaved = false;
        } else if !agree(self.after.as_ref(), old.as_ref()) {
            self.is_interleaved = true;
        }
        for (at, value) in old.iter().flatten() {
            if new.as_ref().is_none_or(|new| new.get(at) != Some(value)) {
                self.touched.insert(*at);
            }
            if let Some(before) = &mut self.before {
                before.entry(*at).or_insert_with(|| value.clone());
            }
        }
        self.events.push(order);
        self.after = new;
    }

    /// The earlier values that an update restores, with the key.
    pub fn restored(&self, table: &Table) -> Option<Image> {
        let is_kept = |at| !table.has_key() || self.touched.contains(&at);
        self.before.as_ref().map(|before| only(before, is_kept))
    }

    /// True if the later values include all that an update would restore.
    pub fn keeps_values(&self) -> bool {
        let before = self.before.as_ref();
        let restored = before.map(|before| only(before, |at| self.touched.contains(&at)));
        agree(restored.as_ref(), self.after.as_ref())
    }

    /// What finds the current row: its key, or else all its later values.
    pub fn identity(&self, table: &Table) -> Option<Image> {
        let either = self.after.as_ref().or(self.before.as_ref());
        match table.has_key() {
            true => either.map(|image| key_of(table, image)),
            false => self.after.clone(),
        }
    }

    /// What makes the current row the earlier one. `None` if it is already.
    pub fn action(&self, table: &Table, found: Found) -> Option<Action> {
        let is_back = found.before > 0 && (table.has_key() || found.after == 0);
        match (self.before.is_some(), found.key > 0) {
            (false, exists) => exists.then_some(Action::Delete),
            (true, _) if is_back => None,
            (true, true) => Some(Action::Update),
            (true, false) => Some(Action::Insert),
        }
    }

    /// `writer` is who else has written the row since the actor's first change.
    pub fn state(
        &self,
        table: &Table,
        found: Found,
        writer: Option<String>,
        on_conflict: OnConflict,
    ) -> State {
        let Some(action) = self.action(table, found) else {
            return State::default();
        };
        let is_as_left = match self.after {
            Some(_) => found.after > 0,
            None => found.key == 0,
        };
        let conflict = match writer {
            Some(writer) => Some(format!("written later by {writer}")),
            None if !is_as_left => Some("differs from what the actor wrote".into()),
            None if self.is_interleaved => Some("changed between the actor's writes".into()),
            None if found.after > found.twins.max(1) => Some("has equal rows beside it".into()),
            None => None,
        };
        // Without a key, the row that somebody else has changed cannot be found.
        let overwrites = on_conflict == OnConflict::Overwrite && table.has_key();
        State {
            action: (conflict.is_none() || overwrites).then_some(action),
            conflict,
        }
    }
}
