//! The catalogue for reads of an earlier time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Catalog, ColumnDef, Emptied, Index, IndexState, Object, PG_TEMP, Table};

/// A hint for a snapshot that neither a branch nor a rollback can reach.
pub const READ_DROPPED_TABLE: &str = "to read a dropped table, create it again with the same \
    columns, and query it AS OF SYSTEM TIME the snapshot";

/// See [`Catalog::as_of`].
#[derive(Debug)]
pub struct Past {
    pub catalog: Catalog,
    /// Ids of tables whose rows of then are nowhere.
    pub without: BTreeSet<u32>,
    /// By a table's storage id of then: that of today, or none if today's rows have another form.
    pub moved: BTreeMap<u32, Option<u32>>,
    /// Until when the others can be read, in microseconds since the epoch.
    pub until_us: i64,
}

impl Table {
    /// True if a snapshot of schema version `version` lacks the table's rows or an index's entries,
    /// although the table may have existed.
    pub fn is_rebuilt_after(&self, version: u64) -> bool {
        let is_later = |since: Option<u64>| since.is_some_and(|since| since > version);
        match is_later(self.since) {
            true => self.id != self.meta.oid || self.rolled_back,
            false => self.indexes.iter().any(|index| is_later(index.since)),
        }
    }

    /// True if this definition can read the rows of `old`.
    fn is_stored_like(&self, old: &Self) -> bool {
        let fields = |own: &Self| match own.stored_fields.is_empty() {
            true => (0..own.columns.len()).map(Some).collect(),
            false => own.stored_fields.clone(),
        };
        let column = |own: &Self, at: usize| {
            let is_visible = at < own.visible_columns().len();
            (
                is_visible.then(|| own.number_of(at)),
                own.columns[at].data_type,
            )
        };
        let key = |own: &Self| Vec::from_iter(own.primary_key.iter().map(|at| column(own, *at)));
        let (new_fields, old_fields) = (fields(self), fields(old));
        // A column that was added since has a value for the rows without its field.
        let has_room = match self.stored_fields.is_empty() {
            true => new_fields.len() == old_fields.len(),
            false => new_fields.len() >= old_fields.len(),
        };
        let mut pairs = new_fields.iter().zip(&old_fields);
        has_room
            && key(self) == key(old)
            && pairs.all(|(new, then)| {
                new.is_none_or(|at| then.map(|own| column(old, own)) == Some(column(self, at)))
            })
    }

    /// This earlier definition with the names, privileges and policies of `today`. None if it has a
    /// column that was dropped since, for which no rules exist.
    fn under_the_rules_of(&self, today: &Self) -> Option<Self> {
        let mut table = self.with_the_rules_of(today);
        for (at, column) in table.columns[..self.visible_columns().len()]
            .iter_mut()
            .enumerate()
        {
            let same = today.position_of(self.number_of(at))?;
            column.name.clone_from(&today.columns[same].name);
        }
        Some(table)
    }

    fn with_the_rules_of(&self, today: &Self) -> Self {
        let mut table = Self {
            meta: today.meta.clone(),
            schema: today.schema.clone(),
            name: today.name.clone(),
            row_security: today.row_security.clone(),
            opt_outs: today.opt_outs.clone(),
            personal: today.personal.clone(),
            capture: today.capture.clone(),
            ..self.clone()
        };
        // The text of an expression has the earlier names.
        table.indexes.retain(Index::is_plain);
        table
    }

    /// True if the rules of `other` can protect this table's rows.
    fn is_declared_like(&self, other: &Self) -> bool {
        let columns = |table: &Self| {
            let columns = table.visible_columns().iter();
            Vec::from_iter(columns.map(|column| (column.name.clone(), column.data_type)))
        };
        // The marks of personal data refer to columns by number.
        let has_same_marks = self.personal == other.personal
            && (self.personal.is_none() || self.dropped_columns == other.dropped_columns);
        has_same_marks && columns(self) == columns(other)
    }
}

impl Catalog {
    /// For plans of reads at a time when the schema had this version: today's tables where their
    /// rows were then, without the indexes that could not be read yet.
    pub fn as_of(&self, version: u64) -> Past {
        let mut catalog = self.clone();
        let (mut without, mut moved, mut until_us) = (BTreeSet::new(), BTreeMap::new(), i64::MAX);
        let was_there = |since: Option<u64>| since.is_some_and(|since| since <= version);
        for table in self.all_tables() {
            let mut table = Table::clone(table);
            table
                .indexes
                .retain(|index| index.since.is_none() || was_there(index.since));
            if was_there(table.since.or(Some(self.version))) {
                catalog.install(table.into());
                continue;
            }
            let then = |emptied: &&Emptied| was_there(emptied.since) && emptied.until > version;
            match table.emptied.iter().find(then).copied() {
                Some(emptied) => {
                    moved.insert(emptied.id, Some(table.id));
                    table.id = emptied.id;
                    until_us = until_us.min(emptied.kept_until_us);
                }
                None => {
                    without.insert(table.id);
                }
            }
            catalog.install(table.into());
        }
        Past {
            catalog,
            without,
            moved,
            until_us,
        }
    }

    /// As `as_of`, for a snapshot whose catalogue is `then`, and whose storage is all retained.
    pub fn at_snapshot(&self, then: &Self) -> Past {
        let mut catalog = self.clone();
        let (mut without, mut moved) = (BTreeSet::new(), BTreeMap::new());
        for table in self.all_tables() {
            let Some(old) = then.table_by_oid(table.meta.oid) else {
                if let Some(read) = self.predecessor(table, then) {
                    moved.insert(read.id, None);
                    catalog.install(read.into());
                } else {
                    without.insert(table.id);
                }
                continue;
            };
            if old.meta.version == table.meta.version {
                continue;
            }
            let is_in_place = (old.id, old.since) == (table.id, table.since);
            let is_alike = is_in_place || table.home == old.home && table.is_stored_like(old);
            if !is_in_place {
                moved.insert(old.id, is_alike.then_some(table.id));
            }
            let read = match is_alike {
                true => Some(Table::clone(table)),
                false => old.under_the_rules_of(table),
            };
            let is_readable = |own: &Table| {
                own.columns
                    .iter()
                    .all(|column| self.has_fields_of(then, column.data_type))
            };
            let Some(mut read) = read.filter(is_readable) else {
                without.insert(table.id);
                continue;
            };
            read.id = old.id;
            read.indexes.retain(|index| {
                let mut earlier = old.indexes.iter();
                earlier.any(|own| {
                    (own.id, own.state, &own.columns)
                        == (index.id, IndexState::Ready, &index.columns)
                })
            });
            catalog.install(read.into());
        }
        Past {
            catalog,
            without,
            moved,
            until_us: i64::MAX,
        }
    }

    /// The table of `then` that was dropped, and created again as `table` by the same owner with
    /// the same columns. It has the rules of `table`.
    fn predecessor(&self, table: &Table, then: &Self) -> Option<Table> {
        let old = then.all_tables().find(|old| {
            (&old.name, &old.schema, old.meta.owner)
                == (&table.name, &table.schema, table.meta.owner)
                && then.database_of(&old.meta) == self.database_of(&table.meta)
        })?;
        let has_type = |column: &ColumnDef| self.has_fields_of(then, column.data_type);
        let is_usable = self.table_by_oid(old.meta.oid).is_none()
            && !old.schema.starts_with(PG_TEMP)
            && old.columns.iter().all(has_type)
            && old.is_declared_like(table);
        let mut read = is_usable.then(|| old.with_the_rules_of(table))?;
        if old.dropped_columns != table.dropped_columns {
            // Today's numbers mean other columns.
            read.meta.column_acls.clear();
        }
        Some(read)
    }

    /// False if the type has a composite type whose fields differ in `then`.
    fn has_fields_of(&self, then: &Self, data_type: crate::DataType) -> bool {
        let (Ok(new), Ok(old)) = (self.fields(data_type), then.fields(data_type)) else {
            return true;
        };
        new.len() == old.len()
            && new
                .iter()
                .zip(old)
                .all(|((number, new), (old_number, old))| {
                    (*number, &new.name, new.data_type) == (old_number, &old.name, old.data_type)
                        && self.has_fields_of(then, new.data_type)
                })
    }

    /// The storage id of every table and sequence, alone and with the id of each index.
    pub fn storage(&self) -> BTreeSet<(u32, Option<u16>)> {
        let sequences = self.objects().filter_map(Object::as_sequence);
        let mut all: BTreeSet<_> = sequences.map(|own| (own.id, None)).collect();
        for table in self.all_tables() {
            all.insert((table.id, None));
            all.extend(table.all_indexes().map(|own| (table.id, Some(own.id))));
        }
        all
    }
}
