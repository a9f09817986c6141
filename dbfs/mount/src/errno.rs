//! Turns the procedures' errors into error numbers.

use dbos_client::Error;
use fuser::Errno;

pub(crate) fn errno(error: Error) -> Errno {
    let sqlstate = error.sqlstate().unwrap_or_default();
    if let Some(number) = sqlstate
        .strip_prefix("FS")
        .and_then(|digits| digits.parse().ok())
    {
        return Errno::from_i32(number);
    }
    match sqlstate {
        sqlstate::UNDEFINED_FILE => Errno::ENOENT,
        sqlstate::DUPLICATE_FILE | sqlstate::UNIQUE_VIOLATION => Errno::EEXIST,
        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE
            if error.message().starts_with("directory not empty") =>
        {
            Errno::ENOTEMPTY
        }
        sqlstate::INSUFFICIENT_PRIVILEGE => Errno::EACCES,
        sqlstate::INVALID_PARAMETER_VALUE => Errno::EINVAL,
        sqlstate::CONFIGURATION_LIMIT_EXCEEDED => {
            tracing::warn!(%error, "a request fails with ENOSPC");
            Errno::ENOSPC
        }
        // The moment of a read-only mount has left the history window.
        sqlstate::SNAPSHOT_TOO_OLD => Errno::ESTALE,
        _ => {
            tracing::warn!(%error, "a request fails with EIO");
            Errno::EIO
        }
    }
}
