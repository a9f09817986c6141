//! Sorts, windows, groupings and joins that outgrow their memory and continue in temporary files.
//!
//! All of them build on one external merge sort over keys that compare as bytes. An operator starts
//! in memory, and changes over only if the store offers a temporary file. Without one it keeps its
//! rows within the bounds of `kept.rs`.
//!
//! Not covered: DISTINCT, set operations, and the inputs of one aggregate.

mod heap;
mod key;
mod order;
mod rows;
mod sorter;
mod table;
mod windows;

pub use heap::Heap;
pub use key::{put_key, put_sort_key};
pub(super) use order::OrderBy;
pub(super) use rows::RowSorter;
pub use rows::has_record;
pub use sorter::{Sorted, Sorter};
pub(super) use table::{DiskTable, DiskTableBuilder};
pub(super) use windows::Windows;

use kernel_base::error::Error;

/// From this many rows on, sorting encoded keys is faster than comparing values.
const ENCODED_ROWS_MIN: usize = 8192;

pub(super) fn damaged() -> Error {
    Error::new(
        sqlstate::DATA_CORRUPTED,
        "a temporary file of the statement is damaged",
    )
}
