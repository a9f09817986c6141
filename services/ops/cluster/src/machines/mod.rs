//! A cluster on several machines, each of which runs one node.
//!
//! Every machine has the cluster's authority, so every machine can administer the cluster. A node's
//! certificate grants as much, because the nodes trust each other completely.
//!
//! Left out: changing a machine's address, and replacing the authority.

mod address;

mod init;
mod invitation;
mod join;
mod members;
mod token;

pub use address::{Address, Machine};
pub use init::{Invite, init, invite, revoke_tokens};
pub use join::{JoinOptions, join};
pub use members::{refresh, remove};
pub use token::{PREFIX as TOKEN_PREFIX, Token, VARIABLE as TOKEN_VARIABLE};
