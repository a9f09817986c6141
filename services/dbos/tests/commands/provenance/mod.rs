//! `dbos provenance` and the schema `provenance`.

mod alerts;
mod attribution;
mod defaults;
mod feed;
mod journal_limit;
mod mass_delete;
mod questions;
mod read_only;
mod scenario;
mod system;
mod undo;
