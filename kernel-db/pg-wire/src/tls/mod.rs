//! TLS over TCP. The node uses it for the connections between nodes too.
//!
//! Left out: session resumption, so that each connection is checked against the current
//! authorities; revocation lists.

mod acceptor;
mod certificates;
mod stream;

pub use acceptor::{Acceptor, Identity, NODE_NAME, cause_of, node_name};
pub use certificates::{Certificates, LOG_TARGET};
pub use stream::TlsStream;
