//! COPY between a client and a table, in the text, CSV and binary formats.
//!
//! For COPY FROM, `records` cuts the client's data into records, and `load` collects them in batches.
//! Threads `decode` the next batches while `insert` writes one, all in one transaction. For COPY TO,
//! `unload` streams the result of a query through `encode`. The backend sees only INSERT and SELECT.
//!
//! Left out: files and programs on the server, WHERE, and encodings other than UTF-8.

mod decode;
mod encode;
mod fields;
mod insert;
mod load;
mod records;
#[cfg(test)]
mod tests;
mod unload;

pub(crate) use encode::{Encoder, response};
pub(crate) use load::Load;
pub(crate) use unload::{lock, unload};

/// The first bytes of the binary format.
const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";

/// Data that does not have the format that the statement names.
fn bad_format(message: impl Into<String>) -> kernel_base::Error {
    kernel_base::Error::new(sqlstate::BAD_COPY_FILE_FORMAT, message)
}
