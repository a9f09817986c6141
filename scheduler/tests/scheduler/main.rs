//! The scheduler on PostgreSQL and on the kernel.

mod leaders;
mod placement;
mod workers;
