//! Replicated partitions, as state machines that take time, randomness and I/O from outside.
//!
//! * [`raft`] orders the log entries of one group.
//! * [`partition`] executes transactions on a group's leader and applies them on every replica.
//! * [`txn`] holds the protocol of transactions over several partitions.
//! * [`txn_manager`] runs such transactions, and explicit ones, for a node's clients.
//! * [`membership`] moves a group's replicas to other nodes.
//!
//! This crate knows no SQL.

pub mod membership;
pub mod partition;
pub mod raft;
pub mod txn;
pub mod txn_manager;
