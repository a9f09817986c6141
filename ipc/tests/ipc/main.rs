//! Messages on PostgreSQL and on the kernel.

mod exchange;
mod inbox;
mod layout;
mod leaders;
mod messages;
mod mq;
