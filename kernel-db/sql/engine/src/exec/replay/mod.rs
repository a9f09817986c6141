//! Records calls of stored functions, and traces a call that `kernel-sql-system` runs again.
//!
//! A call's record has a **tape**: the responses that the call got from its store, in their order.

pub mod call;
pub mod fingerprint;
pub mod recorder;
pub mod trace;

pub(crate) use fingerprint::Fingerprint;
pub(super) use recorder::record;
pub(crate) use trace::Trace;
pub use trace::{Site, traced};

/// The option of ALTER FUNCTION that switches the recording on and off.
pub const RECORD: &str = "dbos.record";
