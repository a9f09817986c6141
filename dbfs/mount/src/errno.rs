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
        "58P01" => Errno::ENOENT,
        "58P02" | "23505" => Errno::EEXIST,
        "55000" if error.message().starts_with("directory not empty") => Errno::ENOTEMPTY,
        "42501" => Errno::EACCES,
        "22023" => Errno::EINVAL,
        "53400" => {
            tracing::warn!(%error, "a request fails with ENOSPC");
            Errno::ENOSPC
        }
        // The moment of a read-only mount has left the history window.
        "72000" => Errno::ESTALE,
        _ => {
            tracing::warn!(%error, "a request fails with EIO");
            Errno::EIO
        }
    }
}
