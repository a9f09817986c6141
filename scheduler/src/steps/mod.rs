//! Steps: processes that a client starts inside a running job, and stays connected to.
//!
//! `srun` and `dbos run --interactive` are such clients. A step takes no decision of the scheduler,
//! because it uses what its job already holds. Its processes are below the job's runners, so the job's
//! limits, its lease and a cancel apply to them.
//!
//! * [`Step`] is the client. It joins the tasks' streams with its own, and serves `pmi`
//!   and `pmix`.
//! * `node` starts the tasks of one node: in the client itself, or in the step server ([`serve`]).
//! * [`Slots`] keeps concurrent steps from using the same processors.

mod channel;
mod client;
mod node;
pub(crate) mod pmi;
pub(crate) mod pmix;
mod server;
mod slots;
mod sys;
mod terminal;
mod wire;

pub use client::{Place, Step};
pub use pmix::{is_rank_variable, serve as serve_pmix};
pub use server::serve;
pub use slots::{Need, Slots};
pub use wire::{Input, Launch, Task};
