//! The PostgreSQL port of `dbos history serve`.
//!
//! The port has no users of its own. It logs in to the kernel with each client's name and password.
//!
//! pgwire encodes and decodes the messages. Its server loop is not used, because that holds a
//! portal's whole result in memory, accepts messages of 1 GiB, and cannot cancel a query that is
//! sending rows.
//!
//! Left out: TLS, which is why the port listens only on loopback.

mod binary;
mod connection;
mod login;
mod results;
mod server;
mod wire;

pub use server::{Args, run};
