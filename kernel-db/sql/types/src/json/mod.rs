//! The types `json` and `jsonb`. A value of either is valid JSON text.
//!
//! A `json` value is the text as it was written. A `jsonb` value is its canonical text, which is
//! what PostgreSQL prints: keys are unique and sorted by length and then by bytes, and numbers have
//! no exponent. Storage and output therefore need no conversion, and every part of a canonical
//! text is canonical too, so [`scan`] serves both types without building a tree. Comparison and
//! editing parse the text into a [`Node`].
//!
//! SQL/JSON path expressions are left out.

pub mod edit;
mod number;
mod order;
mod parse;
pub mod scan;
mod tree;

#[cfg(test)]
mod tests;

pub use order::{compare, contains, sort_key};
pub use parse::{canonical, validate};
pub use tree::{Node, write_string};

use kernel_base::error::{Error, Result};

/// How deeply arrays and objects may nest. It bounds the recursion over a [`Node`].
pub const DEPTH_MAX: usize = 500;

fn check_depth(depth: usize) -> Result<()> {
    if depth <= DEPTH_MAX {
        return Ok(());
    }
    let message = format!("JSON value is nested more than {DEPTH_MAX} levels deep");
    Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
        .hint("flatten the document, or store it as text"))
}
