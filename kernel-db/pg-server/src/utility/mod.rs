//! Statements that the connection builds from ordinary queries: COPY, cursors, PREPARE and VACUUM.

mod cursor;
pub(crate) mod cursor_query;
mod paced_query;
mod prepare;
mod run;
mod spool;

pub(crate) use cursor::Cursors;
pub(crate) use paced_query::PacedQuery;
pub(crate) use run::Planned;
