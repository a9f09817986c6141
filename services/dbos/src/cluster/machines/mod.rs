//! A cluster on several machines, each of which runs one node.
//!
//! Every machine has the cluster's authority, so every machine can administer the cluster. A node's
//! certificate grants as much, because the nodes trust each other completely.
//!
//! Left out: changing a machine's address, and replacing the authority.

mod address;
mod args;
mod init;
mod invitation;
mod join;
mod members;
mod token;

pub use address::Machine;
pub use args::{InitArgs, JoinArgs, TOKEN_LIFETIME, TokenArgs};
pub use init::{init, invite, token};
pub use join::join;
pub use members::{refresh, remove};
pub use token::{PREFIX as TOKEN_PREFIX, VARIABLE as TOKEN_VARIABLE};
