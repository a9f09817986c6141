//! Pushdown: filters, projections, top-N and partial aggregates that run inside each partition.
//!
//! The gateway turns a scan of a table into a self-contained fragment. The node that has a
//! partition runs the fragment over a slice of its rows at a time ([`run_slice`]), and the gateway
//! combines the results. A query gives the same rows in the same order with and without pushdown:
//!
//! * Rows are merged by key, and the gateway applies all conditions again. A row on which a pushed
//!   expression fails is sent too, so the error occurs only if the query reaches that row.
//! * Groups are ordered by their first rows, unless they spill.
//! * Sums of floating-point numbers depend on the order of their terms, and stay at the gateway.
//!
//! Not pushed down: index scans, backward scans, subqueries, user functions and volatile functions.

pub(super) mod expr;
mod fragment;
mod groups;
mod partial;
mod plan;
mod remote;
mod rows;
mod slice;
#[cfg(test)]
mod tests;
mod top;

pub(super) use fragment::columns_of;
pub(super) use groups::groups;
pub(super) use plan::{describe, is_aggregated, is_constant_access};
pub(super) use remote::RemoteRows;
pub(super) use rows::{table_rows, top_rows};
pub use slice::{Input, Limits, run_slice};

use kernel_base::error::Error;

fn malformed() -> Error {
    Error::internal("a query fragment or its result is malformed")
}
