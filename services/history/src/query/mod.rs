//! Runs a user's queries in DataFusion.
//!
//! A [`Session`] has one connection to the kernel, with the user's own login. Every table is found
//! and authorised through that connection. Each query gets a new DataFusion context and its own
//! read-only transaction, so queries share nothing but the memory pool.
//!
//! `statement` accepts only queries and session commands. No statement can name a local file.

mod catalog;
pub mod command;
mod corrections;
mod json;
mod live;
mod parameters;
mod session;
mod settings;
mod snapshot;
mod statement;
mod textual;
mod values;

pub use parameters::Parameter;
pub use session::{Description, Limits, Rows, Session};
pub use settings::REPORTED;
pub use statement::{Query, SCRIPT_BYTES_MAX, Statement, parse};
pub use values::{Column, EPOCH_DAYS, EPOCH_MICROS, pg_type};
