//! The types of text search: `tsvector`, `tsquery` and `regconfig`.
//!
//! This module has their text, binary and stored forms. The crate of functions turns documents into
//! vectors, and matches and ranks them.

mod config;
mod query;
mod query_text;
mod vector;
mod words;

pub use config::{CONFIG_SETTING, Config};
pub(crate) use config::{ConfigFormat, config_setting};
pub(crate) use query::QueryFormat;
pub use query::{Operand, Query, check_distance};
pub use query_text::{Operator, Part, is_operator, parse_query};
pub(crate) use vector::VectorFormat;
pub use vector::{Entry, Position, Vector, VectorBuilder, lexemes, weight_of};
pub use words::{checksum, is_space};

/// Bytes of one lexeme.
pub const LEXEME_BYTES_MAX: usize = 2046;
/// Later words of a document all get this position.
pub const POSITION_MAX: u16 = 16383;
/// Positions of one lexeme. Later ones are dropped.
pub const POSITIONS_MAX: usize = 256;
/// Bytes of the lexemes and positions of one vector.
const VECTOR_BYTES_MAX: usize = (1 << 20) - 1;
/// Operands and operators of one query. It bounds the recursion over a [`Query`].
const QUERY_NODES_MAX: usize = 2000;
