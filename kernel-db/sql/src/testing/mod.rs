//! An in-memory database for tests: those of this crate, and the comparison with PostgreSQL in
//! `kernel-db`. No product code uses it.

mod partition;
mod schema;
mod text;

pub use partition::{Database, Memory};
pub use text::STEPS;
