//! The system calls that the standard library does not wrap.

#![allow(unsafe_code, reason = "the calls come from libc")]

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Room for a control message with three descriptors, aligned like its header.
type Control = [u64; 4];

const FILES_BYTES: u32 = size_of::<[RawFd; 3]>() as u32;

fn checked<T: Default + PartialOrd>(result: T) -> io::Result<T> {
    match result < T::default() {
        true => Err(io::Error::last_os_error()),
        false => Ok(result),
    }
}

/// The process's soft limit of open files.
pub fn descriptors_max() -> io::Result<usize> {
    let mut limit = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: the kernel writes one `rlimit` behind the pointer.
    checked(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) })?;
    Ok(usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX))
}

/// Registers a socket or a file for reading with the runtime of the calling thread.
pub fn watch<T: AsRawFd + Into<OwnedFd>>(file: T) -> io::Result<AsyncFd<T>> {
    // SAFETY: `file` owns its descriptor, which stays open until the `AsyncFd` drops or returns it.
    Ok(unsafe { AsyncFd::register_with_interest(file, Interest::READABLE) }?)
}

pub fn eventfd() -> io::Result<File> {
    // SAFETY: the call takes no pointer, and nobody else owns the new descriptor.
    unsafe {
        let descriptor = checked(libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK))?;
        Ok(File::from_raw_fd(descriptor))
    }
}

/// An anonymous file of zeros whose size nobody can change.
pub fn sealed_memory(bytes: usize) -> io::Result<File> {
    let flags = libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING;
    // SAFETY: the name ends with a zero, and nobody else owns the new descriptor.
    let file = unsafe { File::from_raw_fd(checked(libc::memfd_create(c"dbos".as_ptr(), flags))?) };
    file.set_len(bytes as u64)?;
    let seals = libc::F_SEAL_SHRINK | libc::F_SEAL_GROW | libc::F_SEAL_SEAL;
    // SAFETY: the call takes no pointer.
    checked(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_ADD_SEALS, seals) })?;
    Ok(file)
}

pub fn cannot_shrink(file: &File) -> io::Result<bool> {
    // SAFETY: the call takes no pointer.
    let seals = checked(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GET_SEALS) })?;
    Ok(seals & libc::F_SEAL_SHRINK != 0)
}

/// Calls `transfer` with a message of one byte and room for three descriptors.
fn with_message<T>(transfer: impl FnOnce(&mut libc::msghdr) -> T) -> T {
    let (mut byte, mut control) = (0_u8, Control::default());
    let mut data = libc::iovec {
        iov_base: (&raw mut byte).cast(),
        iov_len: 1,
    };
    // SAFETY: all zeros are a valid `msghdr`.
    let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
    message.msg_iov = &raw mut data;
    message.msg_iovlen = 1;
    message.msg_control = control.as_mut_ptr().cast();
    // SAFETY: it only computes a length.
    message.msg_controllen = unsafe { libc::CMSG_LEN(FILES_BYTES) } as _;
    transfer(&mut message)
}

pub fn send_files(socket: BorrowedFd<'_>, files: [&File; 3]) -> io::Result<()> {
    // SAFETY: the message has room for one header and three descriptors, and outlives the call.
    with_message(|message| unsafe {
        let header = libc::CMSG_FIRSTHDR(message);
        (*header).cmsg_level = libc::SOL_SOCKET;
        (*header).cmsg_type = libc::SCM_RIGHTS;
        (*header).cmsg_len = libc::CMSG_LEN(FILES_BYTES) as _;
        let descriptors = libc::CMSG_DATA(header).cast::<[RawFd; 3]>();
        descriptors.write_unaligned(files.map(AsRawFd::as_raw_fd));
        checked(libc::sendmsg(
            socket.as_raw_fd(),
            message,
            libc::MSG_NOSIGNAL,
        ))
        .map(drop)
    })
}

pub fn receive_files(socket: BorrowedFd<'_>) -> io::Result<[File; 3]> {
    // SAFETY: the kernel writes within the message's buffers. It reports how many descriptors it
    // has opened, and nobody else owns them.
    let files: Vec<File> = with_message(|message| unsafe {
        checked(libc::recvmsg(
            socket.as_raw_fd(),
            message,
            libc::MSG_CMSG_CLOEXEC,
        ))?;
        let header = libc::CMSG_FIRSTHDR(message);
        let rights = (libc::SOL_SOCKET, libc::SCM_RIGHTS);
        if header.is_null() || ((*header).cmsg_level, (*header).cmsg_type) != rights {
            return io::Result::Ok(Vec::new());
        }
        let first = libc::CMSG_DATA(header);
        let bytes = (*header).cmsg_len - (first.addr() - header.addr());
        let file = |index| File::from_raw_fd(first.cast::<RawFd>().add(index).read_unaligned());
        Ok((0..bytes / size_of::<RawFd>()).map(file).collect())
    })?;
    files
        .try_into()
        .map_err(|_| io::Error::other("the server passed no shared memory"))
}
