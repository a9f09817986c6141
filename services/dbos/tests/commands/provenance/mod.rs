//! `dbos provenance` and the schema `provenance`.

mod alerts;
mod attribution;
mod defaults;
mod feed;
mod questions;
mod scenario;
mod system;
mod undo;
