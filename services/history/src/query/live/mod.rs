//! The kernel's tables and views as tables of DataFusion.
//!
//! A scan is a `SELECT` of the user, so the kernel applies privileges, policies and the purpose.

mod column;
mod filter;
mod scan;
mod table;

pub use table::LiveTable;
