//! The scheduler on PostgreSQL and on the kernel.

mod access;
mod capacity_index;
mod jobs;
mod leaders;
mod owners;
mod placement;
mod tasks;
mod workers;
