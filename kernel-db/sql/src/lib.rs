//! SQL: PostgreSQL's dialect, as far as it is built.
//!
//! Text is parsed by `sqlparser`, bound and planned against a catalogue, and executed by the row executor against a
//! [`kernel_base::transaction::Store`]. Stored procedures are compiled once.
//!
//! Values and types are in `kernel-sql-types`, whose modules this crate re-exports.

pub mod aggregate;
pub mod audit;
pub mod backup;
mod bind;
pub mod catalog;
mod ddl;
pub mod exec;
mod explain;
pub mod fingerprint;
pub mod functions;
pub mod governance;
pub mod introspect;
pub mod plan;
pub mod plpgsql;
pub mod prepare;
pub mod provenance;
pub mod schema;
pub mod settings;
#[doc(hidden)]
pub mod subject;
pub mod testing;
pub mod transaction;
mod variants;
mod walk;

pub use kernel_sql_types::{Category, DataType, Value};
pub use kernel_sql_types::{
    array, binary, cast, codec, compare, interval, json, like, numeric, record, text, time, types,
    value,
};
