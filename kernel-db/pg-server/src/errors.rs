//! Converts between the errors of `pg-wire` and the kernel's.

use kernel_base::error::Error;

#[cold]
pub(crate) fn from_wire(error: pg_wire::Error) -> Error {
    let converted = Error::new(error.sqlstate(), error.message());
    error.get_hint().into_iter().fold(converted, Error::hint)
}

#[cold]
pub(crate) fn to_wire(error: Error) -> pg_wire::Error {
    let converted = pg_wire::Error::new(error.sqlstate(), error.message());
    error
        .get_hint()
        .into_iter()
        .fold(converted, pg_wire::Error::hint)
}

/// The client does not follow the protocol.
pub(crate) fn protocol(message: impl Into<String>) -> Error {
    Error::new(sqlstate::PROTOCOL_VIOLATION, message)
}
