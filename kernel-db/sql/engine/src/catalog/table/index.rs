//! Secondary indexes.

use serde::{Deserialize, Serialize};

use crate::catalog::upgrade::IndexBuild;
use crate::catalog::{Deferral, IndexMethod};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexState {
    /// Written by every change, not read yet: being filled.
    WriteOnly,
    #[default]
    Ready,
}

/// One key of an index: a column or an expression.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IndexColumn {
    /// Position in `Table::columns`, or [`IndexColumn::EXPRESSION`].
    pub column: usize,
    pub desc: bool,
    /// SQL text over the table's columns.
    pub expression: Option<String>,
    /// The key was declared `ASC NULLS FIRST` or `DESC NULLS LAST`. Entries keep the default order.
    pub nulls_reversed: bool,
    /// None for the type's default class.
    pub operator_class: Option<String>,
    /// The parameters of a BRIN class, as `name=value`. They have no effect.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub class_options: Vec<String>,
}

impl IndexColumn {
    /// The `column` of a key that is an expression. It equals no column's position.
    pub const EXPRESSION: usize = u32::MAX as usize;

    /// An ascending key on a column.
    pub fn of(column: usize) -> Self {
        Self {
            column,
            ..Self::default()
        }
    }

    /// Position in `Table::columns`; none for an expression.
    pub fn position(&self) -> Option<usize> {
        self.expression.is_none().then_some(self.column)
    }

    pub fn nulls_first(&self) -> bool {
        self.desc != self.nulls_reversed
    }
}

/// A secondary index. Its entries are `[table][id][keys][primary key]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    /// Unique within the table, and never reused. 0 is the primary key.
    pub id: u16,
    pub name: String,
    pub columns: Vec<IndexColumn>,
    pub unique: bool,
    pub state: IndexState,
    /// Schema version from which on it may be read. None if it was made with its table.
    pub since: Option<u64>,
    /// The index implements the UNIQUE constraint of the same name.
    pub is_constraint: bool,
    /// That constraint is an EXCLUDE constraint whose operators are all `=`. It works as a unique one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_exclusion: bool,
    /// Until a deferrable constraint is checked, several entries may have the same values.
    #[serde(skip_serializing_if = "Deferral::is_not_deferrable")]
    pub deferral: Deferral,
    pub nulls_not_distinct: bool,
    /// SQL text of the WHERE clause of a partial index.
    pub predicate: Option<String>,
    /// Positions of the INCLUDE columns. Entries do not store them.
    pub include: Vec<usize>,
    pub method: IndexMethod,
    #[serde(flatten)]
    pub build: IndexBuild,
    /// Storage parameters as `name=value`. They have no effect.
    pub options: Vec<String>,
    pub comment: Option<String>,
    pub constraint_comment: Option<String>,
}

impl Index {
    pub fn is_deferrable(&self) -> bool {
        !self.deferral.is_not_deferrable()
    }

    /// True if SQL calls the index unique.
    pub fn is_declared_unique(&self) -> bool {
        self.unique && !self.is_exclusion
    }

    /// True if every row has an entry and every key is a column.
    pub fn is_plain(&self) -> bool {
        matches!(self.method, IndexMethod::Btree | IndexMethod::Hash)
            && self.predicate.is_none()
            && self.columns.iter().all(|c| c.expression.is_none())
    }
}
