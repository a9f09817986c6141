//! CHECK constraints and foreign keys.

use crate::catalog::Deferral;
use crate::catalog::ReferentialAction;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckDef {
    pub name: String,
    /// SQL text over the table's columns.
    pub expr: String,
    /// Rows that existed before the constraint have not been checked.
    pub not_valid: bool,
    pub comment: Option<String>,
}

/// A foreign key, stored with the referencing (child) table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ForeignKey {
    /// Unique within the child table, and never reused.
    pub id: u16,
    pub name: String,
    /// Column numbers (`Table::number_of`) in the child table.
    pub columns: Vec<u16>,
    /// `Table::object_id` of the referenced table.
    pub parent: u32,
    /// Column numbers in the referenced table, in the order of `columns`.
    pub parent_columns: Vec<u16>,
    /// `Index::id` of the referenced unique index; 0 for the primary key.
    pub parent_index: u16,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    /// The column numbers that ON DELETE SET NULL or SET DEFAULT lists. Empty means all.
    pub delete_sets: Vec<u16>,
    pub match_full: bool,
    pub deferral: Deferral,
    /// DISABLE TRIGGER ALL on the child table: its writes are not checked.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_child: bool,
    /// DISABLE TRIGGER ALL on the referenced table: its writes cause no checks and no actions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_parent: bool,
    /// Rows that existed before the constraint have not been checked.
    pub not_valid: bool,
    pub comment: Option<String>,
}
