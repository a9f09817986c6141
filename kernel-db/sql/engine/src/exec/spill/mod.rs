//! The parts of a query that outgrow their memory and continue in temporary files.
//!
//! A plain list of rows is written in pages (`list.rs`). All else builds on one external merge sort
//! over keys that compare as bytes. An operator starts in memory, and changes over only if the store
//! offers a temporary file. Without one it keeps its rows within the bounds of `kept.rs`.
//!
//! Not covered: rows that contain a record, and the value that an aggregate builds of one group.

mod distinct;
mod heap;
mod key;
mod list;
mod order;
mod overflow;
mod rows;
mod seen;
mod sorter;
mod table;
mod windows;

pub(super) use distinct::Distinct;
pub use heap::Heap;
pub use key::{put_key, put_sort_key};
pub(super) use list::RowList;
pub(super) use order::OrderBy;
pub(super) use overflow::Overflow;
pub use rows::has_record;
pub(super) use rows::{RowSorter, SortedRows};
pub(super) use seen::SeenRows;
pub use sorter::{Sorted, Sorter};
pub(super) use table::{DiskTable, DiskTableBuilder};
pub(super) use windows::Windows;

use kernel_base::error::Error;

/// From this many rows on, sorting encoded keys is faster than comparing values.
const ENCODED_ROWS_MIN: usize = 8192;

/// For an operator that has been given a temporary file before.
fn no_file() -> Error {
    Error::internal("the store has refused a further temporary file")
}

pub(super) fn damaged() -> Error {
    Error::new(
        sqlstate::DATA_CORRUPTED,
        "a temporary file of the statement is damaged",
    )
}
