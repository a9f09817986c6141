//! Rows as columns: vectors over Arrow's arrays, the kernels that compute on them, hash tables of keys, and
//! the reader that decodes a table through the column cache.
//!
//! A kernel gives PostgreSQL's result or none. For example, [`kernels::arithmetic`] returns `None` if a sum
//! overflows. The engine then evaluates the expression row by row, which gives the wider result or the error.
//! This crate knows no plan and no catalogue.

mod batch;
mod bounds;
mod builder;
pub mod kernels;
mod key_filter;
mod key_index;
mod key_table;
mod packed;
mod packed_batch;
mod reader;
mod sample;
mod vector;

pub use arrow_array::BooleanArray;
pub use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder, NullBuffer};
pub use batch::{Batch, Places, selected};
pub use bounds::{Bounds, Extent};
pub use builder::Builder;
pub use key_filter::KeyFilter;
pub use key_index::KeyIndex;
pub use key_table::{Inserted, KeyTable, NO_KEY};
pub use packed_batch::PackedBatch;
pub use reader::{Column, KEY, ROW_GROUP_ROWS, TableReader};
pub use sample::Sample;
pub use vector::{Kind, Vector};

use kernel_base::error::Error;

/// Arrow fails only for arguments that do not fit each other.
fn misused(error: impl std::fmt::Display) -> Error {
    Error::internal(format!("an operation on columns failed: {error}"))
}

/// Spreads the bits of a word over all bits of the result.
#[inline]
fn mix(word: u64) -> u64 {
    let product = u128::from(word ^ 0x2d35_8dcc_aa6c_78a5) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}
