//! A table's current definition, and how captured rows fit it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use dbos_text::json::string_length;
use tokio_postgres::{Client, Row};

use super::Result;
use super::change::{Change, Image};

const TABLE: &str = include_str!("../../sql/undo/table.sql");
const COLUMNS: &str = include_str!("../../sql/undo/columns.sql");
const REFERENCES: &str = include_str!("../../sql/undo/references.sql");

#[derive(Clone)]
pub struct Table {
    pub oid: u32,
    /// Qualified and quoted.
    pub name: String,
    pub has_triggers: bool,
    pub omitted: Vec<String>,
    pub columns: Vec<Column>,
    pub references: Vec<Reference>,
    /// Captured columns that the table no longer has.
    dropped: BTreeSet<String>,
    /// The last change of its columns, if that is known.
    layout_since: Option<SystemTime>,
    /// Its columns have changed since one of the events.
    pub was_altered: bool,
    /// A column that an earlier row lacks, although the table had it then.
    pub once_omitted: Option<String>,
}

#[derive(Clone, PartialEq)]
pub struct Column {
    pub name: String,
    pub full_type: String,
    /// Without a length, so that a value which no longer fits fails and is not cut.
    pub base_type: String,
    pub is_generated: bool,
    pub is_key: bool,
}

/// A foreign key whose action changes the rows of `table`.
#[derive(Clone, PartialEq)]
pub struct Reference {
    pub table: String,
    pub columns: Vec<String>,
    pub referenced: Vec<String>,
    pub acts_on_delete: bool,
    pub clears_on_update: bool,
    is_captured: bool,
}

impl Table {
    /// `None` if it has been dropped.
    pub async fn load(client: &Client, oid: u32) -> Result<Option<Self>> {
        let Some(row) = client.query_opt(TABLE, &[&oid]).await? else {
            return Ok(None);
        };
        let column = |row: &Row| Column {
            name: row.get(0),
            full_type: row.get(1),
            base_type: row.get(2),
            is_generated: row.get(3),
            is_key: row.get(4),
        };
        let reference = |row: &Row| Reference {
            table: row.get(0),
            columns: row.get(1),
            referenced: row.get(2),
            acts_on_delete: row.get(3),
            clears_on_update: row.get(4),
            is_captured: row.get(5),
        };
        let columns = client.query(COLUMNS, &[&oid]).await?;
        let references = client.query(REFERENCES, &[&oid]).await?;
        Ok(Some(Self {
            oid,
            name: row.get(0),
            has_triggers: row.get(1),
            omitted: row.get::<_, Option<_>>(2).unwrap_or_default(),
            columns: columns.iter().map(column).collect(),
            references: references.iter().map(reference).collect(),
            dropped: BTreeSet::new(),
            layout_since: row.get(3),
            was_altered: false,
            once_omitted: None,
        }))
    }

    pub fn has_definition_of(&self, other: &Self) -> bool {
        (&self.name, &self.columns, &self.references)
            == (&other.name, &other.columns, &other.references)
    }

    pub fn has_key(&self) -> bool {
        self.columns.iter().any(|column| column.is_key)
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// Maps a captured row to the current columns, without the generated ones that are not keys.
    pub fn image(
        &mut self,
        text: &str,
        renamed: &[(String, Option<String>)],
    ) -> std::result::Result<Image, String> {
        let values = parse(text)?;
        let (mut image, mut unknown) = (Image::new(), None);
        for (name, value) in &values {
            let told = renamed.iter().find(|(old, _)| old == name);
            let new = told.and_then(|(_, new)| new.as_deref());
            let new = new.filter(|new| !values.contains_key(*new));
            match new
                .and_then(|new| self.position(new))
                .or(self.position(name))
            {
                Some(position) => drop(image.insert(position, value.clone())),
                None => {
                    unknown = unknown.or(told.is_none().then_some(name));
                    self.dropped.insert(name.clone());
                }
            }
        }
        let missing = self.missing(&image).next();
        if let (Some(old), Some((_, Column { name, .. }))) = (unknown, missing) {
            return Err(format!(
                "the events have a column {old} and the table has {name}; \
                 pass --column {old}={name} if it was renamed, or --column {old}= if it was dropped"
            ));
        }
        image.retain(|at, _| self.columns[*at].is_key || !self.columns[*at].is_generated);
        Ok(image)
    }

    /// The stored columns that an image lacks.
    fn missing<'a>(&'a self, image: &'a Image) -> impl Iterator<Item = (usize, &'a Column)> {
        let columns = self.columns.iter().enumerate();
        columns.filter(|(at, column)| !column.is_generated && !image.contains_key(at))
    }

    /// A column that capture left out of an image. An added column follows all that the image has.
    pub fn omitted_from<'a>(&'a self, image: &'a Image) -> Option<&'a str> {
        let last = image.keys().next_back();
        let mut missing = self.missing(image);
        let found =
            missing.find(|(at, column)| Some(at) < last || self.omitted.contains(&column.name));
        found.map(|(_, column)| column.name.as_str())
    }

    /// Notes that the table has an event of the time `at`.
    pub fn note_event(&mut self, at: SystemTime) {
        self.was_altered |= self.layout_since.is_some_and(|since| since >= at);
    }

    /// Notes a column that a row of the time `at` lacks, unless it may have been added since.
    pub fn note_omission(&mut self, image: &Image, at: SystemTime) {
        if self.once_omitted.is_none() && self.layout_since.is_none_or(|since| since < at) {
            let missing = self.missing(image).next();
            self.once_omitted = missing.map(|(_, column)| column.name.clone());
        }
    }

    /// True if a captured key has as many columns as the current one, and the values of `image`.
    pub fn has_same_key(&self, key: &str, image: &Image) -> bool {
        let positions = (0..self.columns.len()).filter(|at| self.columns[*at].is_key);
        let mut current: Vec<_> = positions.map(|at| image.get(&at)).collect();
        let key = parse(key).unwrap_or_default();
        let mut captured: Vec<_> = key.values().map(Some).collect();
        current.sort();
        captured.sort();
        current.is_empty() || current == captured
    }

    /// What a user should know before these changes are reverted.
    pub fn notes(&self, changes: &[Change]) -> Vec<String> {
        let mut notes = BTreeSet::new();
        let deleted = || changes.iter().filter(|change| change.after.is_none());
        let images = deleted().filter_map(|change| change.before.as_ref());
        for (_, Column { name, .. }) in images.flat_map(|image| self.missing(image)) {
            notes.insert(format!(
                "the events lack the column {name}, so restored rows get its default"
            ));
        }
        for name in &self.dropped {
            notes.insert(format!("the dropped column {name} is not restored"));
        }
        for Reference { table, .. } in self.references.iter().filter(|reference| {
            reference.acts_on_delete && !reference.is_captured && deleted().next().is_some()
        }) {
            notes.insert(format!(
                "deletes cascade to {table}, which is not captured and is not restored"
            ));
        }
        if self.has_triggers {
            notes.insert("its triggers fire for the reverting statements".into());
        }
        if !self.has_key() {
            notes.insert("it has no primary key, so equal rows count as the same row".into());
        }
        let named = |note| format!("{}: {note}", self.name);
        notes.into_iter().map(named).collect()
    }
}

/// The values of a flat JSON object as SQL text. Numbers are quoted first, to keep all their digits.
fn parse(json: &str) -> std::result::Result<BTreeMap<String, Option<String>>, String> {
    let (mut quoted, mut rest) = (String::with_capacity(json.len() + 32), json);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => string_length(rest),
            '-' | '0'..='9' | 't' | 'f' | 'n' => rest.find([',', '}']).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        match first {
            '-' | '0'..='9' | 't' | 'f' => quoted.extend(["\"", token, "\""]),
            _ => quoted.push_str(token),
        }
        rest = after;
    }
    serde_json::from_str(&quoted).map_err(|error| format!("an event cannot be read: {error}"))
}
