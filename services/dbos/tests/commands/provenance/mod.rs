//! `dbos provenance` and the schema `provenance`.

mod feed;
mod questions;
