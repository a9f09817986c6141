//! The command that a consumer runs for one message.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use cli_console::TargetArgs;
use ipc::mq::{Delivery, PAYLOAD_BYTES_MAX};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{
    Pid, Signal, getpid, getppid, kill_process_group, set_parent_process_death_signal,
};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::group_guard::GroupGuard;

/// A running command. Its process group is killed when this is dropped, or when the consumer dies.
pub struct Handler {
    child: Child,
    guard: Option<GroupGuard>,
}

impl Handler {
    pub fn start(
        words: &[OsString],
        target: &TargetArgs,
        queue: &str,
        delivery: &Delivery,
    ) -> io::Result<Self> {
        let words = words_of(words);
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .envs(variables(queue, delivery)?)
            .stdin(input(&delivery.payload)?)
            // Ctrl-C must reach only the consumer, which lets the command finish.
            .process_group(0);
        if delivery.reply_to().is_some() {
            command.stdout(Stdio::piped());
        }
        target.pass_to(command.as_std_mut());
        die_with_consumer(&mut command);
        dbos_operation::inherited::pass_open_files(command.as_std_mut());
        let mut handler = Self {
            child: command.spawn()?,
            guard: None,
        };
        handler.guard = handler.child.id().map(GroupGuard::new).transpose()?;
        Ok(handler)
    }

    /// Waits for the command. The output is that for a request, cut one byte beyond the limit.
    pub async fn finish(&mut self) -> io::Result<(ExitStatus, Vec<u8>)> {
        let mut output = Vec::new();
        if let Some(stdout) = self.child.stdout.take() {
            stdout
                .take(PAYLOAD_BYTES_MAX as u64 + 1)
                .read_to_end(&mut output)
                .await?;
        }
        let status = self.child.wait().await?;
        self.guard = None;
        Ok((status, output))
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        // The child has an id only until it is reaped, so the id cannot belong to another process.
        if let Some(group) = self.child.id().and_then(|id| Pid::from_raw(id as i32)) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// A single word with spaces is a line for the shell, unless it names a file.
pub fn words_of(words: &[OsString]) -> Vec<OsString> {
    match words {
        [line]
            if line.as_encoded_bytes().iter().any(u8::is_ascii_whitespace)
                && !Path::new(line).is_file() =>
        {
            vec!["sh".into(), "-c".into(), line.clone()]
        }
        _ => words.to_vec(),
    }
}

pub fn variables(queue: &str, delivery: &Delivery) -> io::Result<BTreeMap<String, String>> {
    let all = [
        ("DBOS_QUEUE", queue.to_owned()),
        ("DBOS_MESSAGE_ID", delivery.id.to_string()),
        ("DBOS_MESSAGE_KEY", delivery.key.clone().unwrap_or_default()),
        (
            "DBOS_MESSAGE_HEADERS",
            serde_json::to_string(&delivery.headers)?,
        ),
        ("DBOS_DELIVERY", delivery.deliveries.to_string()),
        ("DBOS_TOPIC", delivery.topic.clone().unwrap_or_default()),
    ];
    Ok(all.map(|(name, value)| (name.to_owned(), value)).into())
}

/// A file in memory. Unlike a pipe, it is whole even if the consumer is killed.
fn input(payload: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("message", MemfdFlags::CLOEXEC)?);
    file.write_all(payload)?;
    file.rewind()?;
    Ok(file)
}

/// A command that outlived its consumer would run beside the next delivery of its message. This
/// covers the time until the command has its [`GroupGuard`].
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
