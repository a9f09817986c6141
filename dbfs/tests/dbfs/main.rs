//! The file system on PostgreSQL and on the kernel.

mod access;
mod at_once;
mod cached;
mod concurrent;
mod direct;
mod direct_simulation;
mod files;
mod links;
mod migrations;
mod parallel;
mod posix;
mod stopped_client;
