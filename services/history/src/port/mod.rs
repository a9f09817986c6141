//! The PostgreSQL port of `dbos history serve`.
//!
//! `pg-wire` provides the framing, the startup message and TLS, as it does for a node.
//!
//! The port has no users of its own. It relays each client's SCRAM exchange to a node, and that
//! connection becomes the client's session in the kernel. The node thus checks, delays and audits
//! the login, and the port sees neither passwords nor verifiers.
//!
//! SCRAM binds a login to the certificate that the client has seen. The port therefore connects to
//! a node first, and presents that node's own certificate to the client.
//!
//! Left out: logins by client certificate, because such a proof cannot be relayed.

mod binary;
mod connection;
mod login;
mod nodes;
mod results;
mod server;
mod wire;

pub use server::{Args, run};
