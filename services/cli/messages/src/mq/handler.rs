//! The command that a consumer runs for one message.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use ipc::mq::{Delivery, PAYLOAD_BYTES_MAX};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{
    Pid, Signal, getpid, getppid, kill_process_group, set_parent_process_death_signal,
};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

/// A running command. Dropping it kills its process group.
pub struct Handler(Child);

impl Handler {
    pub fn start(words: &[OsString], queue: &str, delivery: &Delivery) -> io::Result<Self> {
        let mut command = command_of(words)?;
        command
            .env("DBOS_QUEUE", queue)
            .env("DBOS_MESSAGE_ID", delivery.id.to_string())
            .env(
                "DBOS_MESSAGE_KEY",
                delivery.key.as_deref().unwrap_or_default(),
            )
            .env(
                "DBOS_MESSAGE_HEADERS",
                serde_json::to_string(&delivery.headers)?,
            )
            .env("DBOS_DELIVERY", delivery.deliveries.to_string())
            .env("DBOS_TOPIC", delivery.topic.as_deref().unwrap_or_default())
            .stdin(input(&delivery.payload)?)
            // Ctrl-C must reach only the consumer, which lets the command finish.
            .process_group(0);
        if delivery.reply_to().is_some() {
            command.stdout(Stdio::piped());
        }
        die_with_consumer(&mut command);
        dbos_operation::inherited::pass_open_files(command.as_std_mut());
        command.spawn().map(Self)
    }

    /// Waits for the command. The output is that for a request, cut one byte beyond the limit.
    pub async fn finish(&mut self) -> io::Result<(ExitStatus, Vec<u8>)> {
        let mut output = Vec::new();
        if let Some(stdout) = self.0.stdout.take() {
            stdout
                .take(PAYLOAD_BYTES_MAX as u64 + 1)
                .read_to_end(&mut output)
                .await?;
        }
        Ok((self.0.wait().await?, output))
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        // The child has an id only until it is reaped, so the id cannot belong to another process.
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id as i32)) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

fn command_of(words: &[OsString]) -> io::Result<Command> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let has_spaces = program
        .as_encoded_bytes()
        .iter()
        .any(u8::is_ascii_whitespace);
    let is_line = arguments.is_empty() && has_spaces && !Path::new(program).is_file();
    let mut command = Command::new(if is_line {
        "sh".as_ref()
    } else {
        program.as_os_str()
    });
    match is_line {
        true => command.arg("-c").arg(program),
        false => command.args(arguments),
    };
    Ok(command)
}

/// A file in memory. Unlike a pipe, it is whole even if the consumer is killed.
fn input(payload: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("message", MemfdFlags::CLOEXEC)?);
    file.write_all(payload)?;
    file.rewind()?;
    Ok(file)
}

/// A command that outlived its consumer would run beside the next delivery of its message.
#[allow(
    unsafe_code,
    reason = "stable Rust has no safe way to set a parent-death signal"
)]
fn die_with_consumer(command: &mut Command) {
    let consumer = getpid();
    let arm = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        match getppid() == Some(consumer) {
            true => Ok(()),
            false => Err(io::ErrorKind::NotFound.into()),
        }
    };
    // SAFETY: the closure runs between fork and exec. It makes two async-signal-safe system calls,
    // and neither allocates nor takes a lock.
    unsafe { command.pre_exec(arm) };
}
