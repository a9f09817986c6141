//! The system calls of steps that have no safe wrapper.

#![allow(
    unsafe_code,
    reason = "std offers neither a safe pre_exec nor locks on ranges of a file"
)]

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;

use rustix::process::{Signal, ioctl_tiocsctty, set_parent_process_death_signal, setpgid, setsid};

/// The two ends of a new terminal: the master first.
pub fn open_terminal() -> io::Result<(File, File)> {
    let master = File::options()
        .read(true)
        .write(true)
        .custom_flags(libc::O_NOCTTY)
        .open("/dev/ptmx")?;
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: neither call takes a pointer, and the second returns a descriptor that nothing else owns.
    unsafe {
        libc::unlockpt(master.as_raw_fd());
        match libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags) {
            ..0 => Err(io::Error::last_os_error()),
            slave => Ok((master, File::from_raw_fd(slave))),
        }
    }
}

/// The task leads a process group, and dies with this thread.
pub fn detach(command: &mut tokio::process::Command, has_terminal: bool) {
    let prepare = move || {
        if has_terminal {
            setsid()?;
            // SAFETY: standard input is open.
            ioctl_tiocsctty(unsafe { BorrowedFd::borrow_raw(0) })?;
        } else {
            setpgid(None, None)?;
        }
        Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
    };
    // SAFETY: between fork and exec the closure makes only system calls.
    unsafe { command.pre_exec(prepare) };
}

/// Locks or unlocks one byte for this process. False if another process holds it.
pub fn lock_byte(file: &File, at: usize, locks: bool, waits: bool) -> bool {
    // SAFETY: flock consists of integers, and the pointer is valid during the call.
    unsafe {
        let mut lock: libc::flock = std::mem::zeroed();
        lock.l_type = if locks { libc::F_WRLCK } else { libc::F_UNLCK } as _;
        (lock.l_start, lock.l_len) = (at as _, 1);
        libc::fcntl(
            file.as_raw_fd(),
            if waits { libc::F_SETLKW } else { libc::F_SETLK },
            &lock,
        ) == 0
    }
}
