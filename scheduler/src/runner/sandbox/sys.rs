//! The system calls of a sandbox that have no safe wrapper.

#![allow(
    unsafe_code,
    reason = "rustix offers neither clone, mount_setattr, Landlock nor interface flags"
)]

use std::io;
use std::net::{IpAddr, UdpSocket};
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::panic::{AssertUnwindSafe, catch_unwind};

use rustix::mount::MountAttrFlags;

fn checked(result: libc::c_long) -> io::Result<libc::c_long> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(result)
}

/// Runs `child` in a copy of this process with new namespaces, and returns the copy's pid. The copy
/// has no environment, and no descriptors but `kept`, standard output and standard error.
///
/// The process must have one thread, and `child` must use no other descriptor that is open now.
pub fn fork_into(namespaces: i32, kept: &[RawFd], child: impl FnOnce()) -> io::Result<i32> {
    let flags = libc::c_long::from(namespaces | libc::SIGCHLD);
    // SAFETY: without a stack, clone acts as fork. No other thread can hold a lock.
    let pid = checked(unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) })?;
    if pid > 0 {
        return Ok(pid as i32);
    }
    let last = kept.iter().copied().fold(2, RawFd::max);
    // SAFETY: the copy never returns to the owners of the closed descriptors, and has one thread.
    unsafe {
        libc::dup2(1, 0);
        (3..last)
            .filter(|fd| !kept.contains(fd))
            .for_each(|fd| _ = libc::close(fd));
        libc::syscall(libc::SYS_close_range, last + 1, u32::MAX, 0);
        libc::clearenv();
    }
    let has_panicked = catch_unwind(AssertUnwindSafe(child)).is_err();
    // SAFETY: the call ends the process without running any of its code.
    unsafe { libc::_exit(has_panicked.into()) }
}

/// Moves this process, which must have one thread, into new namespaces.
pub fn unshare(namespaces: i32) -> io::Result<()> {
    // SAFETY: the call takes no pointer.
    checked(unsafe { libc::unshare(namespaces) }.into()).map(drop)
}

/// Adds a rule to a Landlock ruleset that allows `access` below `directory`.
pub fn allow_beneath(
    ruleset: BorrowedFd<'_>,
    directory: BorrowedFd<'_>,
    access: u64,
) -> io::Result<()> {
    const RULE_PATH_BENEATH: libc::c_int = 1;
    // The packed `struct landlock_path_beneath_attr`.
    let rule = [
        &access.to_ne_bytes()[..],
        &directory.as_raw_fd().to_ne_bytes(),
    ]
    .concat();
    let call = libc::SYS_landlock_add_rule;
    // SAFETY: the pointer is valid during the call, and the rule has the size of its type.
    let result = unsafe {
        libc::syscall(
            call,
            ruleset.as_raw_fd(),
            RULE_PATH_BENEATH,
            rule.as_ptr(),
            0,
        )
    };
    checked(result).map(drop)
}

/// Sets attributes of a mount and of all mounts below it.
pub fn set_mount_attributes(mount: BorrowedFd<'_>, flags: MountAttrFlags) -> io::Result<()> {
    // The fields of `struct mount_attr`: set, clear, propagation and user namespace.
    let attributes: [u64; 4] = [flags.bits().into(), 0, 0, 0];
    let (fd, at) = (mount.as_raw_fd(), libc::AT_EMPTY_PATH | libc::AT_RECURSIVE);
    // SAFETY: both pointers are valid during the call, and the size is that of the array.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            fd,
            c"".as_ptr(),
            at,
            attributes.as_ptr(),
            size_of_val(&attributes),
        )
    };
    checked(result).map(drop)
}

/// Gives the loopback interface a further address. For IPv4, `index` names its alias.
pub fn add_loopback_address(address: IpAddr, index: usize) -> io::Result<()> {
    let result = match address {
        IpAddr::V4(address) => {
            let socket = UdpSocket::bind("0.0.0.0:0")?;
            // SAFETY: zeros are a valid ifreq, and the pointer is valid during the calls.
            unsafe {
                let mut request: libc::ifreq = std::mem::zeroed();
                for (letter, byte) in request
                    .ifr_name
                    .iter_mut()
                    .zip(format!("lo:{index}").bytes())
                {
                    *letter = byte as _;
                }
                let mut set = |call: libc::Ioctl, octets: [u8; 4]| {
                    // A `sockaddr_in` has the address after its port.
                    request.ifr_ifru.ifru_addr.sa_family = libc::AF_INET as _;
                    request.ifr_ifru.ifru_addr.sa_data[2..6]
                        .copy_from_slice(&octets.map(|byte| byte as _));
                    checked(libc::ioctl(socket.as_raw_fd(), call, &request).into())
                };
                set(libc::SIOCSIFADDR as _, address.octets())
                    .and_then(|_| set(libc::SIOCSIFNETMASK as _, [255; 4]))
            }
        }
        IpAddr::V6(address) => {
            let socket = UdpSocket::bind("[::]:0")?;
            // SAFETY: zeros are a valid in6_ifreq, and the pointer is valid during the call.
            unsafe {
                let mut request: libc::in6_ifreq = std::mem::zeroed();
                request.ifr6_addr.s6_addr = address.octets();
                request.ifr6_prefixlen = 128;
                // The loopback interface is the first of each namespace.
                request.ifr6_ifindex = 1;
                checked(libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFADDR as _, &request).into())
            }
        }
    };
    match result {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Brings up the loopback interface of a new network namespace.
pub fn start_loopback() -> io::Result<()> {
    let socket = std::os::unix::net::UnixDatagram::unbound()?;
    // SAFETY: zeros are a valid ifreq, and the pointer is valid during the call.
    let result = unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..2].copy_from_slice(&[b'l' as _, b'o' as _]);
        request.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_LOOPBACK) as _;
        libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, &request)
    };
    checked(result.into()).map(drop)
}
