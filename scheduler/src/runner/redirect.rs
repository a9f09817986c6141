//! Opens the files that replace a task's standard input, output and error.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::protocol::{Start, context};
use super::sys;

/// How often a named pipe is checked for its other end.
const PIPE_POLL: Duration = Duration::from_millis(20);

/// Waits up to the given time for the worker's requests. It fails if the task must not start.
pub type Pause<'a> = dyn FnMut(Duration) -> io::Result<()> + Send + 'a;

/// Returns the file of standard error, if that is a regular file.
pub fn apply(
    command: &mut Command,
    start: &Start,
    cwd: &Path,
    pause: &mut Pause<'_>,
) -> io::Result<Option<File>> {
    if let Some(path) = &start.stdin {
        let file = open_input(&cwd.join(path), pause);
        command.stdin(file.map_err(context(format!("cannot read {}", path.display())))?);
    }
    if let Some(bytes) = &start.input {
        let file = File::from(rustix::fs::memfd_create(
            "input",
            rustix::fs::MemfdFlags::CLOEXEC,
        )?);
        file.write_all_at(bytes, 0)?;
        command.stdin(file);
    }
    let mut open = |path: &Path, truncates: bool| {
        open_output(&cwd.join(path), truncates, pause)
            .map_err(context(format!("cannot write {}", path.display())))
    };
    if let Some(path) = &start.stdout {
        command.stdout(open(path, start.truncate_stdout)?);
    }
    for (link, file) in &start.output_links {
        // The task's output does not depend on the link, which a file system may not allow.
        let _ = add_link(&cwd.join(link), &cwd.join(file));
    }
    let Some(path) = &start.stderr else {
        return Ok(None);
    };
    let file = open(path, start.truncate_stderr)?;
    let is_regular = file.metadata()?.is_file();
    let kept = is_regular.then(|| file.try_clone()).transpose()?;
    command.stderr(file);
    Ok(kept)
}

/// It replaces an earlier link, but no file.
fn add_link(link: &Path, file: &Path) -> io::Result<()> {
    let beside = link
        .parent()
        .and_then(|folder| file.strip_prefix(folder).ok());
    if link.is_symlink() {
        fs::remove_file(link)?;
    }
    std::os::unix::fs::symlink(beside.unwrap_or(file), link)
}

fn is_pipe(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo())
}

/// A named pipe is opened without blocking, so that a cancel can end the wait for its writer.
fn open_input(path: &Path, pause: &mut Pause<'_>) -> io::Result<File> {
    if !is_pipe(path) {
        return File::open(path);
    }
    let mut options = File::options();
    let pipe = options
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)?;
    while !sys::wait_readable(pipe.as_fd(), None, Duration::ZERO) {
        pause(PIPE_POLL)?;
    }
    rustix::io::ioctl_fionbio(&pipe, false)?;
    Ok(pipe)
}

fn open_output(path: &Path, truncates: bool, pause: &mut Pause<'_>) -> io::Result<File> {
    let mut options = File::options();
    options.append(true);
    if !is_pipe(path) {
        let file = options.create(true).open(path)?;
        if truncates && file.metadata()?.is_file() {
            // If the open has outlasted the lease, a later attempt may be writing this file.
            pause(Duration::ZERO)?;
            file.set_len(0)?;
        }
        return Ok(file);
    }
    options.custom_flags(libc::O_NONBLOCK);
    let pipe = loop {
        match options.open(path) {
            Err(error) if error.raw_os_error() == Some(libc::ENXIO) => pause(PIPE_POLL)?,
            opened => break opened?,
        }
    };
    rustix::io::ioctl_fionbio(&pipe, false)?;
    Ok(pipe)
}
