//! Release 26a52e5f and earlier gave other types to the expressions that note [`Flag::RETYPED`].
//!
//! A view or a function keeps the types that it has declared. An index is not read until `REINDEX`.

use crate::DataType;
use crate::cast::{CastContext, can_cast};
use crate::catalog::{Dependencies, Flag, Index};

/// True if a column that is bound as `found` keeps the other type `declared`, to which each of its
/// values is then cast. `read` comes from binding its query.
pub fn keeps_type(found: DataType, declared: DataType, read: &Dependencies) -> bool {
    read.has(Flag::RETYPED) && can_cast(found, declared, CastContext::Implicit)
}

/// True if some of a query's columns differ from the `declared` ones, and all those [keep their
/// types](keeps_type).
pub fn has_retyped_columns(found: &[DataType], declared: &[DataType], read: &Dependencies) -> bool {
    let mut pairs = found.iter().zip(declared);
    found.len() == declared.len()
        && found != declared
        && pairs.all(|(now, then)| now == then || keeps_type(*now, *then, read))
}

/// True if `RETURN QUERY` returns a column of the type `found` as `declared`, without a cast.
pub fn returns_as(found: DataType, declared: DataType, read: &Dependencies) -> bool {
    let is_text = |of: DataType| matches!(of, DataType::Text | DataType::Varchar);
    read.has(Flag::RETYPED) && is_text(found) && is_text(declared)
}

impl Index {
    /// True if its entries may have other values than its expressions give today. `read` comes from
    /// binding those.
    pub(super) fn has_other_types(&self, read: &Dependencies) -> bool {
        read.has(Flag::RETYPED) && !self.build.has_current_types
    }
}
