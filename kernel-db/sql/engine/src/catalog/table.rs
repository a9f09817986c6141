//! Tables, their indexes and constraints, and sequences.
//!
//! A column has a position and a number. Its position is its index in `Table::columns`, which
//! lists the live columns only; plans and rows in memory use positions. Its number is PostgreSQL's
//! `attnum`, which stays the same when other columns are dropped; other objects refer to numbers.

mod capture;
mod constraint;
mod duties;
mod index;
mod layout;
mod personal;
mod policy;
mod sequence;
mod trigger;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Meta, serial};
use crate::DataType;
use crate::catalog::Identity;
use crate::catalog::OnCommit;
pub use capture::{Capture, CaptureLevel, CapturedSince};
pub use constraint::{CheckDef, ForeignKey};
pub use index::{Index, IndexColumn, IndexState};
use kernel_base::transaction::Slot;
pub use personal::Personal;
pub use policy::{Policy, Restriction, RowSecurity};
pub use sequence::{Sequence, SequenceType};
pub use trigger::{Trigger, TriggerCall};

/// Clocks of nodes are within a second of each other.
pub const CLOCKS_APART_US: i64 = 5_000_000;

/// One column. `default` and checks are SQL text, compiled with the statements that use them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDef {
    pub name: String,
    #[serde(with = "serial::data_type")]
    pub data_type: DataType,
    /// The type modifier, as in `varchar(n)` or `numeric(p, s)`.
    pub max_len: Option<u32>,
    /// The declared type, if that is a domain or an array of one. `data_type` is then its base type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<DataType>,
    /// It was declared with `COLLATE "C"`, so only ASCII letters have a case.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_c_collation: bool,
    pub not_null: bool,
    /// The default of an identity column calls `nextval`; see [`ColumnDef::declared_default`].
    pub default: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
    /// SQL text of GENERATED ALWAYS AS (...) STORED.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generated: Option<String>,
    /// The value, in the row encoding, for rows that were stored before the column was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<Vec<u8>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

impl ColumnDef {
    /// A nullable column without a default.
    pub fn new(name: impl Into<String>, data_type: DataType) -> Self {
        Self {
            name: name.into(),
            data_type,
            max_len: None,
            domain: None,
            has_c_collation: false,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            missing: None,
            comment: None,
        }
    }

    pub fn declared_type(&self) -> DataType {
        self.domain.unwrap_or(self.data_type)
    }

    /// The expression that `pg_attrdef` shows: a default or a generation expression.
    pub fn declared_default(&self) -> Option<&str> {
        let default = self.default.as_deref().filter(|_| self.identity.is_none());
        default.or(self.generated.as_deref())
    }

    /// PostgreSQL's `atttypmod`.
    pub fn type_modifier(&self) -> i32 {
        self.data_type.typmod(self.max_len)
    }
}

/// Rows that TRUNCATE took out of a table. They stay where they were for AS OF SYSTEM TIME.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emptied {
    /// The table's id until then.
    pub id: u32,
    /// `Table::since` until then.
    pub since: Option<u64>,
    /// Schema version that emptied the table.
    pub until: u64,
    /// Nobody reads them later than this, in microseconds since the epoch.
    pub kept_until_us: i64,
}

impl Emptied {
    /// True if nobody reads them any more, by whatever node's clock.
    pub fn is_over(&self, wall_us: i64) -> bool {
        wall_us > self.kept_until_us.saturating_add(CLOCKS_APART_US)
    }
}

/// A table. Rows are `[id][0][primary key columns]` -> all columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Table {
    pub meta: Meta,
    /// The prefix of the table's keys. TRUNCATE and rewrites assign a new one; see
    /// [`Table::object_id`].
    pub id: u32,
    /// The slot of all rows and index entries. None if they are spread by the partition key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Slot>,
    /// The earlier storage ids whose keys a change of the layout has copied unchanged.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moved_from: Vec<u32>,
    pub schema: String,
    pub name: String,
    /// The live columns in the order of their numbers, then the hidden row id, if any.
    pub columns: Vec<ColumnDef>,
    /// Numbers of the dropped columns, ascending.
    pub dropped_columns: Vec<u16>,
    /// For each field of a stored row, the position of its column; none for a dropped column.
    /// Empty if the fields are the columns in order and no column has a missing value.
    pub stored_fields: Vec<Option<usize>>,
    /// Positions of the primary key's columns. See [`Table::partition_column`].
    pub primary_key: Vec<usize>,
    pub primary_key_name: String,
    /// The INCLUDE columns of the primary key, by position.
    pub primary_key_include: Vec<usize>,
    /// The comments on the primary key constraint and on its index.
    pub primary_key_comment: Option<String>,
    pub primary_index_comment: Option<String>,
    /// The last column is a generated row id that `*` does not show.
    pub hidden_row_id: bool,
    pub indexes: Vec<Index>,
    /// Indexes that the kernel maintains for foreign keys that no declared index serves.
    pub key_indexes: Vec<Index>,
    pub checks: Vec<CheckDef>,
    pub foreign_keys: Vec<ForeignKey>,
    /// In the order of their names.
    pub triggers: Vec<Trigger>,
    #[serde(skip_serializing_if = "RowSecurity::is_unused")]
    pub row_security: RowSecurity,
    /// None for a table that records no provenance events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capture: Option<Box<Capture>>,
    /// None unless this is a materialized view.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub materialized: Option<Box<super::Materialized>>,
    /// None for a table without personal data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub personal: Option<Personal>,
    /// The option `dbos.opt_outs`. Read it through [`Table::purpose_check`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opt_outs: Option<String>,
    /// The option `dbos.cluster_local`. Read it through [`super::Catalog::is_cluster_local`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cluster_local: bool,
    /// The option `dbos.irreversible`. Read it through [`Table::is_irreversible`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub irreversible: bool,
    /// The option `dbos.transient`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub transient: bool,
    /// The names that columns have lost while the table was captured or marked. In an event, such a
    /// name may mean another column than today.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub former_columns: BTreeSet<String>,
    /// Object ids of the tables that have a foreign key to this one.
    pub referenced_by: Vec<u32>,
    /// The next id of an index or a foreign key.
    pub next_index_id: u16,
    /// Storage parameters as `name=value`. They have no effect.
    pub options: Vec<String>,
    /// Declared UNLOGGED. The table is replicated and durable like any other.
    pub unlogged: bool,
    pub on_commit: OnCommit,
    /// Schema version that made it, or emptied it last. None in catalogues of before this was kept.
    pub since: Option<u64>,
    /// A rollback has given it an earlier storage id or earlier columns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rolled_back: bool,
    /// What was in it before, oldest first.
    pub emptied: Vec<Emptied>,
    /// Rows come from the node (schema `dbos`) or the catalogue, not from the store.
    pub is_system: bool,
    /// It stands for a view, and stores nothing. See [`super::View::as_table`].
    #[serde(skip)]
    pub is_view: bool,
}

impl Table {
    /// True if other tables have at most gained or lost foreign keys to this one since `old`.
    pub fn differs_only_in_referrers(&self, old: &Self) -> bool {
        let mut rest = self.clone();
        rest.meta.version = old.meta.version;
        rest.referenced_by.clone_from(&old.referenced_by);
        rest == *old
    }

    /// The id that stays the same for the life of the table.
    pub fn object_id(&self) -> u32 {
        self.meta.oid
    }

    /// The number (`attnum`, from 1) of the visible column at `position`.
    pub fn number_of(&self, position: usize) -> u16 {
        let first = u16::try_from(position + 1).unwrap_or(u16::MAX);
        let skip = |number: u16, dropped: &u16| number + u16::from(*dropped <= number);
        self.dropped_columns.iter().fold(first, skip)
    }

    /// The position of the column with this number; none if there is no such live column.
    pub fn position_of(&self, number: u16) -> Option<usize> {
        let dropped_before = self.dropped_columns.binary_search(&number).err()?;
        let position = usize::from(number).checked_sub(dropped_before + 1)?;
        (position < self.visible_columns().len()).then_some(position)
    }

    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.name == name)
    }

    /// The position of a column that statements can name.
    pub fn visible_column(&self, name: &str) -> Option<usize> {
        self.visible_columns().iter().position(|c| c.name == name)
    }

    /// The positions of the columns with these numbers; none if one of them does not exist.
    pub fn positions_of(&self, numbers: &[u16]) -> Option<Vec<usize>> {
        numbers.iter().map(|n| self.position_of(*n)).collect()
    }

    /// Columns that `*` shows: all but a hidden row id.
    pub fn visible_columns(&self) -> &[ColumnDef] {
        let hidden = usize::from(self.hidden_row_id);
        &self.columns[..self.columns.len() - hidden]
    }

    /// Position of the partition key among the columns. A table with a home has none.
    pub fn partition_column(&self) -> Option<usize> {
        self.first_key_column().filter(|_| self.home.is_none())
    }

    pub fn first_key_column(&self) -> Option<usize> {
        self.primary_key.first().copied()
    }

    /// True for a unique index without the partition key. Its entries are not with their rows but where the hash of the
    /// indexed values says, so that equal values meet in one partition.
    pub fn is_global(&self, index: &Index) -> bool {
        let key = self.partition_column();
        index.unique && self.home.is_none() && !index.columns.iter().any(|c| Some(c.column) == key)
    }

    /// True if the index's entries record when they were written. Equal keys are otherwise in the
    /// order of the primary key, which says nothing about time if that key is a text or a UUID.
    #[inline]
    pub fn is_stamped(&self, index: &Index) -> bool {
        use DataType::{Text, Uuid, Varchar};
        self.first_key_column().is_some_and(|key| {
            matches!(self.columns[key].data_type, Text | Varchar | Uuid)
                && !index.unique
                && index.columns.iter().all(|c| c.column != key)
        })
    }

    pub fn types(&self) -> Vec<DataType> {
        self.columns.iter().map(|c| c.data_type).collect()
    }
}
