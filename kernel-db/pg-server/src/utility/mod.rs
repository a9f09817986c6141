//! Statements that the connection builds from ordinary queries: COPY, cursors, PREPARE and VACUUM.

mod cursor;
mod prepare;
mod run;
mod spool;

pub(crate) use cursor::Cursors;
pub(crate) use run::Planned;
