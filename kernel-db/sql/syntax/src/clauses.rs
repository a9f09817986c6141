//! Reads the clauses that sqlparser's tree has no field for. The rewrites carry them as marks.

pub use crate::dialect::{symmetric_bound, variadic_array};
pub use crate::rewrite::column_types::referenced_column;
pub use crate::rewrite::do_block::is_do;
pub use crate::rewrite::element_assignment::{assigned_element, assigned_element_mut};
pub use crate::rewrite::insert::{Overriding, conflict_target, overriding};
pub use crate::rewrite::query::{
    Exclusion, alias_name, is_all_fields, is_rows_from, order_and_exclusion, using_list,
};
pub use crate::rewrite::row_locks::lock_strength;
pub use crate::rewrite::{is_cost, is_rows};
