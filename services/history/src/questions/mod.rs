//! The papers' ten queries over the archive, with the names and answers of the schema `provenance`.
//!
//! Each question is a file of `sql/questions`, which DataFusion runs. `scope` supplies the relations
//! that these files name. The searches of the lineage graph are Rust, because a recursive query
//! would scan all accesses once for each level.

mod arguments;
pub mod bench;
mod cache;
mod catalog;
mod completeness;
mod file_names;
mod first_actor;
mod functions;
mod graph;
mod lineage;
mod past;
mod reachable;
mod rewrite;
mod scope;
mod subject;

pub use functions::register;
pub use rewrite::rewrite;
