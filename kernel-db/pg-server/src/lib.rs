//! PostgreSQL's wire protocol, towards clients.
//!
//! Messages and their codec are `pgwire`'s; the connection loop is this one, because the crate's own answers a message
//! before it reads the next. A connection is one task on the event loop: `reader` collects what
//! comes up to one Sync into one transaction (`implicit`), hands it to the [`Backend`] and reads
//! on; `queue` sends replies in order as transactions commit. A plain prepared call takes a shorter
//! path (`direct`), and the event loop writes its reply (`writer`).
//!
//! On a secure node, `login` first requires TLS and a proof of the user's name. On any other
//! node, `local_users` can require that the client runs as the node's Unix user.
//!
//! Framing, the startup packet, TLS and SCRAM are in [`pg_wire`].

mod activity;
pub mod backend;
mod budget;
mod call;
mod commands;
mod connection;
mod context;
mod copy;
mod descriptors;
mod direct;
mod dispatch;
mod errors;
mod explicit;
mod explicit_commands;
mod format;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod implicit;
mod keepalive;
mod listen;
mod listener;
mod local_users;
mod login;
mod long_input;
mod names;
mod outcome;
mod pipelined;
mod portals;
mod queue;
mod reader;
mod reply;
mod reshape;
mod results;
mod running;
mod server;
mod settings;
mod simple;
mod standing;
mod startup;
mod statement_timeout;
mod utility;
mod writer;

pub use activity::Activity;
pub use backend::{
    Access, Admission, Backend, Bound, Column, ConnInfo, Effect, ExplicitTxn, Failed, Isolation,
    Lane, Login, Method, Notice, Outcome, RowEncoder, Running, Statement, TxnMode,
};
pub use budget::Budget;
pub use direct::{DirectCalls, DirectReply};
pub use listener::Listener;
pub use local_users::check_local_user;
pub use login::Security;
pub use long_input::{COPIED_BYTES_MAX, PARSED_BYTES_MAX};
pub use outcome::read as read_outcomes;
pub use pipelined::Pipelined;
pub use server::{Limits, Server, serve};
pub use settings::{SERVER_VERSION, WINDOW};
pub use standing::{Registration, StandingCall, StandingStart, cannot_stand, has_rows};
pub use statement_timeout::StatementTimeout;
pub use writer::flush_after;
