//! Runs recorded calls of stored functions again.
//!
//! One call is replayed against its tape (`single.rs`). The calls of a period run in a **sandbox**,
//! a write buffer over a snapshot (`period.rs`). Neither store can reach a partition's log.

mod history;
mod period;
mod player;
mod relations;
mod sandbox;
mod single;

pub(crate) use relations::SETS;
