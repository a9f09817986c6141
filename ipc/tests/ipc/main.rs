//! Messages on PostgreSQL and on the kernel.

mod exchange;
mod inbox;
mod leaders;
mod messages;
mod mq;
mod packed;
