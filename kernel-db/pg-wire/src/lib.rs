//! The parts of PostgreSQL's protocol that a node and the history service's port share.
//!
//! A connection passes the modules in this order:
//!
//! 1. [`login::Lobby`] bounds the connections that have not logged in.
//! 2. [`startup`] reads a request for TLS, a cancel request or the startup message.
//! 3. [`tls`] runs the handshake with a node's certificate. The nodes use it among themselves too.
//! 4. [`login`] has SCRAM-SHA-256, and the delays after wrong passwords.
//! 5. [`frame`] cuts the rest of the [`Socket`]'s bytes into checked messages.
//!
//! The message types and their codec come from `pgwire`. This crate knows no SQL, settings or
//! roles, so each server has its own loop over the messages.
//!
//! Left out: GSSAPI, TLS without a preceding SSLRequest, FunctionCall.

mod error;
pub mod frame;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod keepalive;
pub mod login;
mod socket;
pub mod startup;
pub mod tls;

pub use error::{Error, Result};
pub use keepalive::{Keepalive, keep_alive};
pub use socket::{ReadHalf, Socket, StdSocket, WriteHalf, set_keepalive};
