//! `dbos provenance` and the schema `provenance`.

mod alerts;
mod feed;
mod questions;
mod undo;
