//! The batch executor: joins, groupings and subqueries over columns, for queries that read many rows.
//!
//! The row executor can run every plan, and is the faster one for few rows. So a query that only reads starts
//! there, as a *trial* with a bounded number of steps (`choice.rs`). If the trial runs out, the planner in
//! `plan/` makes a tree of operators of the query's FROM, WHERE and GROUP BY, in an order that statistics
//! choose. `execute.rs` runs that tree. Its rows return to the row executor for the select list, windows,
//! DISTINCT and ORDER BY (`output.rs`).
//!
//! No row leaves before the whole tree has run. If it fails, for lack of memory or on a row that another join
//! order would not have reached, the row executor runs the query. That one spills, or reports the error.

pub(super) mod accumulator;
mod choice;
pub(super) mod evaluate;
mod execute;
mod explain;
pub(super) mod groups;
pub(super) mod hash_join;
mod output;
pub(super) mod pipeline;
mod plan;
mod sources;
mod statistics;
pub(super) mod threads;

pub(super) use choice::{State, input_rows};
pub(super) use explain::expected_plans;
