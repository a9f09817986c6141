//! The history service. It drains events and expired jobs from the kernel into Parquet files, and
//! runs analytical queries over them, over files in dbfs and over the kernel's live tables.

pub mod archive;
pub mod cli;
pub mod error;
pub mod file_tables;
pub mod kernel;
pub mod output;
pub mod port;
pub mod query;
pub mod questions;
mod zone;
