//! Records calls of stored functions, and runs them again.
//!
//! A call's record has a **tape**: the answers that the call got from its store, in their order.
//! One call is replayed against its tape (`single.rs`). The calls of a period run in a **sandbox**,
//! a write buffer over a snapshot (`period.rs`). Neither store can reach a partition's log.

mod call;
mod fingerprint;
mod history;
mod period;
mod player;
mod recorder;
mod relations;
mod sandbox;
mod single;
mod trace;

pub(crate) use fingerprint::Fingerprint;
pub(super) use recorder::record;
pub(crate) use relations::SETS;
pub(crate) use trace::{Site, Trace, traced};

/// The option of ALTER FUNCTION that switches the recording on and off.
pub(crate) const RECORD: &str = "dbos.record";
