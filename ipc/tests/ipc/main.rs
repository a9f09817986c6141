//! Messages on PostgreSQL and on the kernel.

mod exchange;
mod leaders;
mod messages;
mod mq;
