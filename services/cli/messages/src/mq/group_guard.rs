//! Has Linux kill a process group when this process dies, also by SIGKILL.
//!
//! When one end of a pipe closes, Linux signals the owner of the other end, if that has `O_ASYNC`.
//! This process holds both ends, and their owner is the group. So no further process has to watch.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::pipe::{PipeFlags, pipe_with};

/// The crate `libc` lacks it.
const F_SETSIG: libc::c_int = 10;

/// Dropping it kills nothing.
pub struct GroupGuard([OwnedFd; 2]);

impl GroupGuard {
    pub fn new(group: u32) -> io::Result<Self> {
        let guard = Self(pipe_with(PipeFlags::CLOEXEC)?.into());
        // Either end may close first.
        for end in &guard.0 {
            set(end, libc::F_SETOWN, -group.cast_signed())?;
            set(end, F_SETSIG, libc::SIGKILL)?;
            fcntl_setfl(end, OFlags::ASYNC)?;
        }
        Ok(guard)
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        for end in &self.0 {
            let _ = fcntl_setfl(end, OFlags::empty());
        }
    }
}

#[allow(unsafe_code, reason = "rustix has neither F_SETOWN nor F_SETSIG")]
fn set(end: &OwnedFd, command: libc::c_int, value: libc::c_int) -> io::Result<()> {
    // SAFETY: the descriptor is open, and both commands take an integer.
    if unsafe { libc::fcntl(end.as_raw_fd(), command, value) } == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
