//! What the libraries behind the `dbos` command share.
//!
//! An operation, such as starting a cluster or taking a backup, returns a value or a [`Failure`].
//! It prints nothing: it reports [`Progress`] and warnings to the program's [`Observer`]. It
//! reaches a database through [`Servers`], with a plain connection ([`db`]), one that reconnects
//! ([`session`]) or a routing client ([`service`]).
//!
//! Large operations return boxed futures. The compiler generates the code of an `async fn` in each
//! crate that awaits it, so a box keeps that code in the library.

pub mod db;
mod failure;
pub mod inherited;
mod interrupts;
pub mod machine;
pub mod program;
mod progress;
pub mod service;
pub mod session;
pub mod source;

pub use db::Servers;
pub use failure::{Failure, INTERRUPTED, Result, TRY_AGAIN, UNKNOWN, cannot, code_of};
pub use interrupts::Interrupts;
pub use progress::{Observer, Progress, Step, notify, observe};
