//! Runs the tasks of one step on one node. They are killed when the client's connection ends.

use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use rustix::termios::{Winsize, tcsetwinsize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinSet;

use super::channel::Channel;
use super::pmix::Scratch;
use super::sys;
use super::wire::{CHUNK_BYTES, Data, Input, Launch, Report, Request, Task};

/// One task may read this far ahead of another.
const INPUT_CHUNKS: usize = 256;
/// A process that has left the task's group may keep its streams open.
const LAST_OUTPUT: Duration = Duration::from_millis(500);
/// More than a pipe holds.
const LAST_BYTES: usize = 2 << 20;
/// The prefixes of the variables that a task takes from its own node.
const OF_NODE: [&str; 4] = ["DBOS_TASK_", "DBOS_GANG_", "DBOS_PORT", GPUS];
const GPUS: &str = "CUDA_VISIBLE_DEVICES";

type Source = Box<dyn AsyncRead + Send + Unpin>;

struct Process {
    child: Child,
    input: Option<Box<dyn AsyncWrite + Send + Unpin>>,
    outputs: [Option<Source>; 2],
    terminal: Option<File>,
}

/// A process group, which is killed when this is dropped.
struct Group(Option<Pid>);

impl Group {
    fn signal(&self, signal: Option<Signal>) {
        if let Some((pid, signal)) = self.0.zip(signal) {
            let _ = kill_process_group(pid, signal);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Some(Signal::KILL));
    }
}

/// Returns the step's exit code if the job ends with it.
pub async fn host(channel: Channel, is_remote: bool) -> io::Result<Option<u8>> {
    let mut from = channel.receiver;
    let mut to = channel.sender;
    let Request::Start(mut launch, tasks, size) = from.receive().await? else {
        return Ok(None);
    };
    let scratch = hold_scratch(&mut launch);
    let ((reports, mut outgoing), (signals, _)) =
        (mpsc::channel::<Report>(16), broadcast::channel(64));
    let (mut work, mut readers, mut terminal) = (JoinSet::new(), Vec::new(), None);
    work.spawn(async move {
        while let Some(report) = outgoing.recv().await
            && to.send(&report).await.is_ok()
        {}
    });
    // Tasks may share a file, so all are emptied before one starts.
    let commands = Vec::from_iter(tasks.iter().map(|task| command(&launch, task, is_remote)));
    for (&Task { rank, .. }, command) in tasks.iter().zip(commands) {
        match command.and_then(|own| spawn(own, (launch.has_terminal && rank == 0).then_some(size)))
        {
            Ok(mut process) => {
                if let Some(input) = process.input.take() {
                    let (sender, chunks) = mpsc::channel(INPUT_CHUNKS);
                    readers.push(sender);
                    work.spawn(feed(input, chunks, process.terminal.is_some()));
                }
                terminal = terminal.or(process.terminal.take());
                work.spawn(supervise(
                    rank,
                    process,
                    signals.subscribe(),
                    reports.clone(),
                ));
            }
            Err(error) => {
                refuse(&launch, rank, &error, &reports).await;
            }
        }
    }
    let (input, mut chunks) = mpsc::channel::<Arc<[u8]>>(1);
    work.spawn(async move {
        while let Some(chunk) = chunks.recv().await {
            for reader in &readers {
                let _ = reader.send(Arc::clone(&chunk)).await;
            }
            let _ = reports.send(Report::Consumed).await;
        }
    });
    let code = loop {
        match from.receive().await {
            Ok(Request::Input(data)) => _ = input.send(data.bytes()?.into()).await,
            Ok(Request::Signal(number)) => _ = signals.send(number),
            Ok(Request::Resize(size)) => terminal.iter().for_each(|own| resize(own, size)),
            Ok(Request::Finish(code)) => break code,
            Ok(Request::Start(..)) | Err(_) => break 1,
        }
    };
    // The client may exit as soon as the connection ends.
    drop(scratch);
    work.shutdown().await;
    Ok(launch.owns_job.then_some(code))
}

/// Without the directory, the tasks run all the same.
fn hold_scratch(launch: &mut Launch) -> Option<Scratch> {
    let scratch = Scratch::hold(launch.scratch.as_deref()?, None).ok()?;
    for (name, value) in scratch.variables() {
        let is_inherited = match &launch.environment {
            Some(environment) => environment.iter().any(|(given, _)| given == name),
            None => std::env::var_os(name).is_some(),
        };
        if !is_inherited {
            // A later variable of the same name wins.
            launch.variables.insert(0, (name.into(), value));
        }
    }
    Some(scratch)
}

fn resize(terminal: &File, [ws_row, ws_col]: [u16; 2]) {
    let _ = tcsetwinsize(
        terminal,
        Winsize {
            ws_row,
            ws_col,
            ws_xpixel: 0,
            ws_ypixel: 0,
        },
    );
}

fn command(launch: &Launch, task: &Task, is_remote: bool) -> io::Result<Command> {
    let (program, arguments) = launch
        .command
        .split_first()
        .ok_or(io::ErrorKind::InvalidInput)?;
    let (mut command, cwd) = (
        Command::new(program),
        launch.cwd.as_deref().unwrap_or(Path::new(".")),
    );
    command.args(arguments).current_dir(cwd);
    launch.limits.apply(command.as_std_mut())?;
    if let Some(environment) = &launch.environment {
        let is_own = |name: &std::ffi::OsStr| {
            is_remote
                && OF_NODE
                    .iter()
                    .any(|own| name.as_encoded_bytes().starts_with(own.as_bytes()))
        };
        command
            .env_clear()
            .envs(environment.iter().filter(|own| !is_own(&own.0)).cloned());
        command.envs(std::env::vars_os().filter(|own| is_own(&own.0)));
    }
    command.envs(launch.variables.iter().chain(&task.variables).cloned());
    if let Some(places) = &task.gpus {
        let all = std::env::var(GPUS).unwrap_or_default();
        command.env(
            GPUS,
            Vec::from_iter(places.iter().filter_map(|at| all.split(',').nth(*at))).join(","),
        );
    }
    let named =
        |path: &Path, error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
    command.stdin(match &task.input {
        Input::Client => Stdio::piped(),
        Input::File(path) => File::open(cwd.join(path))
            .map_err(|error| named(path, error))?
            .into(),
    });
    let [stdout, stderr] = task.files.each_ref().map(|path| {
        let Some(path) = path else {
            return Ok(Stdio::piped());
        };
        check_lasting(launch, &cwd.join(path)).map_err(|error| named(path, error))?;
        let file = File::options()
            .append(true)
            .create(true)
            .open(cwd.join(path))
            .map_err(|error| named(path, error))?;
        if !task.appends && file.metadata()?.is_file() {
            file.set_len(0)?;
        }
        io::Result::Ok(file.into())
    });
    command.stdout(stdout?).stderr(stderr?);
    Ok(command)
}

/// Refuses an output file that would end with the step's sandbox.
fn check_lasting(launch: &Launch, file: &Path) -> io::Result<()> {
    let is_sandboxed = std::env::var_os("DBOS_SANDBOX").is_some();
    if launch.owns_job && is_sandboxed && crate::runner::is_scratch(&std::path::absolute(file)?) {
        return Err(io::Error::other("the sandbox lacks its directory"));
    }
    Ok(())
}

fn spawn(mut command: Command, terminal: Option<[u16; 2]>) -> io::Result<Process> {
    sys::detach(&mut command, terminal.is_some());
    let Some(size) = terminal else {
        let mut child = command.spawn()?;
        let outputs = [
            child.stdout.take().map(|own| Box::new(own) as _),
            child.stderr.take().map(|own| Box::new(own) as _),
        ];
        return Ok(Process {
            input: child.stdin.take().map(|own| Box::new(own) as _),
            child,
            outputs,
            terminal: None,
        });
    };
    let (master, slave) = sys::open_terminal()
        .map_err(|error| io::Error::other(format!("cannot open a terminal: {error}")))?;
    resize(&master, size);
    command
        .stdin(slave.try_clone()?)
        .stdout(slave.try_clone()?)
        .stderr(slave);
    let end = || {
        master
            .try_clone()
            .map(|own| Box::new(tokio::fs::File::from_std(own)))
    };
    Ok(Process {
        input: Some(end()?),
        outputs: [Some(end()?), None],
        child: command.spawn()?,
        terminal: Some(master),
    })
}

async fn feed(
    mut input: Box<dyn AsyncWrite + Send + Unpin>,
    mut chunks: mpsc::Receiver<Arc<[u8]>>,
    is_terminal: bool,
) {
    while let Some(chunk) = chunks.recv().await.filter(|chunk| !chunk.is_empty())
        && input.write_all(&chunk).await.is_ok()
    {}
    if is_terminal {
        // The first Ctrl-D ends an unfinished line.
        let _ = input.write_all(b"\x04\x04").await;
    }
}

async fn supervise(
    rank: usize,
    process: Process,
    mut signals: broadcast::Receiver<i32>,
    reports: mpsc::Sender<Report>,
) {
    let (
        Process {
            mut child,
            outputs: [stdout, stderr],
            ..
        },
        (alive, ended),
    ) = (process, watch::channel(()));
    let wait = async move {
        let (group, _alive) = (
            Group(child.id().and_then(|id| Pid::from_raw(id as i32))),
            alive,
        );
        loop {
            tokio::select! {
                status = child.wait() => return status.map_or(1 << 8, ExitStatusExt::into_raw),
                Ok(number) = signals.recv() => group.signal(Signal::from_named_raw(number)),
            }
        }
    };
    let (status, ..) = tokio::join!(
        wait,
        pass_on((rank, 0), stdout, ended.clone(), &reports),
        pass_on((rank, 1), stderr, ended, &reports)
    );
    let _ = reports.send(Report::Ended { rank, status }).await;
}

async fn pass_on(
    (rank, stream): (usize, usize),
    source: Option<Source>,
    mut ended: watch::Receiver<()>,
    reports: &mpsc::Sender<Report>,
) -> Option<()> {
    let (mut source, mut chunk) = (source?, vec![0; CHUNK_BYTES]);
    let (mut time_left, mut bytes_left) = (LAST_OUTPUT, LAST_BYTES);
    loop {
        let read = tokio::select! {
            biased;
            _ = ended.changed() => None,
            read = source.read(&mut chunk) => Some(read),
        };
        let length = if let Some(read) = read {
            read.ok()?
        } else {
            // Only the waits count, so a slow client loses nothing.
            let began = tokio::time::Instant::now();
            let length = tokio::time::timeout(time_left, source.read(&mut chunk))
                .await
                .ok()?
                .ok()?;
            time_left = time_left
                .saturating_sub(began.elapsed())
                .max(LAST_OUTPUT / 10);
            bytes_left = bytes_left.checked_sub(length.max(1024))?;
            length
        };
        if length == 0 {
            return None;
        }
        reports
            .send(Report::Output {
                rank,
                stream,
                data: Data::of(&chunk[..length]),
            })
            .await
            .ok()?;
    }
}

/// As in Slurm, the exit code of a task that cannot start is the number of the error.
async fn refuse(launch: &Launch, rank: usize, error: &io::Error, reports: &mpsc::Sender<Report>) {
    let data = Data::of(
        format!(
            "dbos: cannot start {}: {error}\n",
            launch.command.first().map_or("", |own| own)
        )
        .as_bytes(),
    );
    let _ = reports
        .send(Report::Output {
            rank,
            stream: 1,
            data,
        })
        .await;
    let _ = reports
        .send(Report::Ended {
            rank,
            status: error.raw_os_error().unwrap_or(1) << 8,
        })
        .await;
}
