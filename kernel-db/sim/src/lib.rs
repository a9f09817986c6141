//! Simulated nodes: the production state machines in one thread, over in-memory storage.
//!
//! * [`member`]: one replica with its log and state store.
//! * [`Script`]: nodes driven by text commands, for the golden transcripts in `tests/golden`.
//! * [`work`]: the transactions that they run. [`transcript`]: inputs and outputs as text.
//!
//! The seeded simulator in `tests/simulator` builds whole clusters from these parts. It needs the
//! feature `injected-bugs`, which no other build turns on.

pub mod log;
pub mod member;
mod script;
pub mod transcript;
pub mod work;

pub use script::Script;
