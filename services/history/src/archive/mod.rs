//! The archive: one database's provenance events and expired jobs, in Parquet files.
//!
//! The drain appends the change feed to a directory as immutable **segments**. A segment is a file
//! of events, and the files that are derived from those events alone. Compaction, retention and
//! erasure replace segments.
//!
//! * H1: The manifest lists the segments and the feed's positions, and one rename changes both.
//!   The drain acknowledges a position only after that rename is durable.
//! * H2: A writer holds the directory's lock from before it reads events until it has committed.
//! * H3: The events of a transaction are in one segment, within the bounds that `append` states.
//! * H4: Nothing in the kernel decides which files are deleted.

/// The text of a file in the crate's folder `sql`.
macro_rules! sql {
    ($name:expr) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/sql/", $name, ".sql"))
    };
}
pub(crate) use sql;

mod append;
pub(crate) mod catch_up;
pub(crate) mod columns;
mod commands;
pub(crate) mod deferred;
pub(crate) mod derive;
pub(crate) mod directory;
mod drain;
mod erase;
pub(crate) mod fetch;
pub(crate) mod json;
mod maintain;
pub(crate) mod reader;
mod scan;
pub(crate) mod segment;
mod setup;
mod status;

pub use commands::{Command, DrainArgs, run, serve};
pub use reader::{Archive, TABLES};

/// The schema `history`.
pub const SERVICE: dbos_client::Service = dbos_client::Service {
    name: "history",
    tables: &["history.archive", "history.file_table"],
    migrations: &[
        (
            "services/history/sql/0001_archive.sql",
            sql!("0001_archive"),
        ),
        (
            "services/history/sql/0002_file_tables.sql",
            sql!("0002_file_tables"),
        ),
    ],
    procedures: &[],
    replaceable: &[],
};
