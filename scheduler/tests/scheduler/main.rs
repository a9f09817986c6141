//! The scheduler on PostgreSQL and on the kernel.

mod access;
mod jobs;
mod leaders;
mod placement;
mod tasks;
mod workers;
