//! The scheduler on PostgreSQL and on the kernel.

mod jobs;
mod leaders;
mod placement;
mod tasks;
mod workers;
