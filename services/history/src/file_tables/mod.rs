//! Files of dbfs as tables, in the schema `files`.
//!
//! Interface (`Caller` is the caller's kernel connection, of the type that the query engine uses):
//!
//! * `pub const SCHEMA: &str = "files"`
//! * `pub async fn provider(&Caller, name: &str) -> anyhow::Result<Option<Arc<dyn TableProvider>>>`
//! * `pub async fn names(&Caller) -> anyhow::Result<Vec<String>>`
//! * `pub enum Command` (a clap `Subcommand` below `table`), and `pub async fn run`
//! * Migration: `sql/0002_file_tables.sql`, with the table `history.file_table`
