//! The catalogue's record of the number of partitions, and of the copy that is under way.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{AUDIT, Catalog, Database, FIRST_TABLE_ID, Object, Table};
use kernel_base::transaction::Slot;

/// A field of the default database. A cluster has it from its first copy on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The number of partitions that the cluster was created with.
    pub first: u32,
    /// A row's partition is its slot modulo this number.
    pub partitions: u32,
    /// The repartitioning that is under way.
    pub growth: Option<Growth>,
    /// The change of a table's layout that is under way. It excludes a repartitioning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table_move: Option<TableMove>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableMove {
    /// The storage ids of the table and of its copy.
    pub source: u32,
    pub copy: u32,
    /// [`super::Meta::version`] of the table. Any change of its definition ends the move.
    pub version: u64,
    /// [`Table::home`] of the copy.
    pub home: Option<Slot>,
    /// Its statement was cancelled.
    pub is_withdrawn: bool,
}

impl Layout {
    /// The layout of a cluster that has recorded none.
    pub fn initial(partitions: u32) -> Self {
        Self {
            first: partitions,
            partitions,
            growth: None,
            table_move: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    pub partitions: u32,
    /// The first of the storage ids that are reserved for the copies of the tables.
    pub first_id: u32,
    /// The percentage of the time in which the copy works.
    pub pace: u32,
}

impl Catalog {
    /// This is no dependency of a plan: a change of the number invalidates all plans anyway.
    #[inline]
    pub fn layout(&self) -> Option<Layout> {
        self.layout
    }

    pub fn growth(&self) -> Option<Growth> {
        self.layout?.growth
    }

    pub fn table_move(&self) -> Option<TableMove> {
        self.layout?.table_move
    }

    /// The table of a move. None if the move can no longer succeed.
    pub fn moving_table(&self, of: TableMove) -> Option<&Arc<Table>> {
        let table = self.table_by_id(of.source);
        table.filter(|table| table.meta.version == of.version && !of.is_withdrawn)
    }

    /// The handle's database. This is no dependency of a plan, because its home never changes.
    pub fn own_database(&self) -> Option<&Arc<Database>> {
        self.objects.get(&self.scope.database)?.as_database()
    }

    /// The homes of all databases. This is no dependency either.
    pub fn homes(&self) -> impl Iterator<Item = Slot> {
        let databases = self.objects.values().filter_map(Object::as_database);
        databases.filter_map(|database| database.home)
    }

    /// The layout, if the cluster has more partitions than it was created with.
    pub fn grown(&self) -> Option<Layout> {
        self.layout.filter(|own| own.partitions != own.first)
    }

    /// True if a row has the same partition in both catalogues.
    pub fn routes_like(&self, other: &Self) -> bool {
        let partitions = |catalog: &Self| catalog.grown().map(|own| own.partitions);
        partitions(self) == partitions(other)
    }
}

impl Table {
    /// True if this definition has replaced the rows of `old` by a copy in other partitions.
    pub(super) fn has_moved_from(&self, old: &Self) -> bool {
        let key = |table: &Self| {
            let column = table.columns.get(*table.primary_key.first()?)?;
            Some((column.name.clone(), column.data_type))
        };
        let has_other_key = self.home.is_none() && key(self) != key(old);
        self.id != old.id && (self.home != old.home || has_other_key)
    }
}

/// The storage ids that a repartitioning reserves. A table that is created meanwhile needs one too.
pub const COPY_IDS: u32 = 1 << 17;

impl Growth {
    /// The storage ids whose keys are copied. The audit table stays in partition 0.
    pub fn sources(&self) -> Vec<Range<u32>> {
        let ranges = [
            FIRST_TABLE_ID..self.first_id,
            self.first_id + COPY_IDS..AUDIT.id,
        ];
        ranges.into_iter().filter(|ids| !ids.is_empty()).collect()
    }
}
