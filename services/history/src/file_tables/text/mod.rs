//! CSV and JSON Lines: from bytes to lines, to rows of cells, to batches.

mod batches;
mod csv;
mod jsonl;
mod layout;
mod lines;
mod record;

pub use batches::read;
pub use csv::{Csv, column_name};
pub use jsonl::members;
pub use lines::Lines;
