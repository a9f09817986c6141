//! The bound on the size of a value that an expression makes.

use kernel_base::error::{Error, Result};

/// PostgreSQL stops at 1 GiB. Here an event loop makes the values, and a row has at most 8 MiB, so
/// a loop that doubles a text must end sooner.
const VALUE_BYTES_MAX: usize = 64 << 20;

/// 54000 if a text or byte string of this size is too large, and 53200 if memory is short.
#[inline]
pub fn check_size(bytes: usize) -> Result<()> {
    if bytes > VALUE_BYTES_MAX {
        return Err(too_large());
    }
    // The caller builds the value in a buffer, and then copies it.
    kernel_base::meter::reserve_large(2 * bytes)
}

#[cold]
fn too_large() -> Error {
    let hint = format!("a value in an expression has at most {VALUE_BYTES_MAX} bytes");
    Error::limit_exceeded("requested length too large").hint(hint)
}
