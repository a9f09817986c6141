//! Messages on PostgreSQL and on the kernel.

mod leaders;
mod messages;
mod mq;
