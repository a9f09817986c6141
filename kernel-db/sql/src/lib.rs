//! SQL: PostgreSQL's dialect, as far as it is built.
//!
//! Text is parsed by `sqlparser`, bound and planned against a catalogue, and executed by the row executor against a
//! [`kernel_base::transaction::Store`]. Stored procedures are compiled once.

pub mod aggregate;
pub mod array;
pub mod audit;
pub mod backup;
pub mod binary;
mod bind;
pub mod cast;
pub mod catalog;
pub mod codec;
pub mod compare;
mod ddl;
pub mod exec;
mod explain;
pub mod fingerprint;
pub mod functions;
pub mod governance;
pub mod interval;
pub mod introspect;
pub mod json;
pub mod like;
pub mod numeric;
pub mod plan;
pub mod plpgsql;
pub mod prepare;
pub mod provenance;
pub mod record;
pub mod schema;
pub mod settings;
#[doc(hidden)]
pub mod subject;
pub mod testing;
pub mod text;
pub mod time;
pub mod transaction;
pub mod types;
pub mod value;
mod variants;
mod walk;

pub use types::{Category, DataType};
pub use value::Value;
