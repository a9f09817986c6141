//! The system calls of a runner that have no safe wrapper.

#![allow(
    unsafe_code,
    reason = "std and rustix offer neither wait4 nor a safe pre_exec"
)]

use std::fs::File;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, setrlimit, setsid};

/// The result of one `wait4` that does not block.
pub enum Reaped {
    Child {
        pid: i32,
        status: ExitStatus,
        cpu_s: f64,
        peak_memory: u64,
    },
    AllRunning,
    NoChildren,
}

/// Starts a runner in its own session. A Ctrl-C for the worker's process group would otherwise kill a
/// runner that is still starting.
pub fn in_new_session(command: &mut Command, open_files: Option<Rlimit>) {
    let prepare = move || {
        setsid()?;
        if let Some(limit) = open_files {
            // This fails only if the hard limit has been lowered meanwhile.
            let _ = setrlimit(Resource::Nofile, limit);
        }
        Ok(())
    };
    // SAFETY: the closure runs between fork and exec. It makes async-signal-safe system calls, and
    // neither allocates nor takes a lock.
    unsafe { command.pre_exec(prepare) };
}

/// Starts a helper in its own session. It gets SIGTERM when the calling thread ends.
pub fn end_with_parent(command: &mut Command) {
    use rustix::process::{Signal, set_parent_process_death_signal};
    in_new_session(command, None);
    // SAFETY: between fork and exec the closure makes one system call.
    unsafe { command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::TERM))?)) };
}

/// Keeps all descriptors above standard error from the programs that this process starts.
pub fn close_descriptors_on_exec() {
    let entries = std::fs::read_dir("/proc/self/fd").into_iter().flatten();
    let numbers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    for fd in numbers.filter(|fd: &i32| *fd > 2) {
        // SAFETY: the call takes no pointer, and fails harmlessly for a descriptor that is closed.
        unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
}

/// Undoes `nohup` and a shell's `&`, whose ignored signals would otherwise pass to every task.
pub fn reset_signals() {
    use libc::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGCHLD] {
        // SAFETY: the default disposition runs no code of this process.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
}

pub fn reap() -> Reaped {
    let mut status = 0;
    // SAFETY: rusage consists of integers, and both pointers are valid during the call.
    let (pid, usage) = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        let flags = libc::WNOHANG | libc::__WALL;
        (libc::wait4(-1, &mut status, flags, &mut usage), usage)
    };
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    match pid {
        0 => Reaped::AllRunning,
        ..0 => Reaped::NoChildren,
        _ => Reaped::Child {
            pid,
            status: ExitStatus::from_raw(status),
            cpu_s: seconds(usage.ru_utime) + seconds(usage.ru_stime),
            peak_memory: usage.ru_maxrss as u64 * 1024,
        },
    }
}

/// Waits until one of the descriptors is readable. Returns true if the first one is.
pub fn wait_readable(first: BorrowedFd, second: Option<BorrowedFd>, timeout: Duration) -> bool {
    let second = second.map_or(-1, |fd| fd.as_raw_fd());
    let mut fds = [first.as_raw_fd(), second].map(|fd| libc::pollfd {
        fd,
        events: libc::POLLIN,
        revents: 0,
    });
    let timeout_ms = i32::try_from(timeout.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
    // SAFETY: the array has two elements. poll ignores a negative descriptor.
    unsafe { libc::poll(fds.as_mut_ptr(), 2, timeout_ms) };
    fds[0].revents != 0
}

/// Makes the child enter a cgroup and take on rlimits before it runs the program.
pub fn confine(command: &mut Command, cgroup_procs: Option<File>, limits: Vec<(Resource, Rlimit)>) {
    let enter = move || {
        if let Some(procs) = &cgroup_procs {
            rustix::io::write(procs, b"0")?;
        }
        for (resource, limit) in &limits {
            setrlimit(*resource, *limit)?;
        }
        Ok(())
    };
    // SAFETY: between fork and exec the closure makes only system calls, and does not allocate.
    unsafe { command.pre_exec(enter) };
}

/// The time for which all threads of a process have run, to the nanosecond. `None` if it has ended.
pub fn processor_time(pid: i32) -> Option<Duration> {
    let mut clock = 0;
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: each call writes only to the variable that it gets.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}
