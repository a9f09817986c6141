//! Jobs, services and schedules: the procedures of the schema `sched` (docs/guides/jobs.md).
//!
//! * [`Jobs`] calls the procedures of one pool.
//! * [`spec`] describes a job, and submits it.
//! * [`agent`] is the part of a worker that runs a pool's tasks.

pub mod agent;
mod client;
pub mod slurm;
pub mod spec;
pub mod variables;

pub use client::{Chunk, Ending, Jobs, failure, has_ended, is_not_installed};
