//! A cluster with the file system, and mounts that clean up after themselves.

use std::ffi::OsStr;
use std::fmt::Debug;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufRead, BufReader, Write};
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use testkit::{LocalCluster, wait_until};

pub const MIB: usize = 1 << 20;
/// A file of this size is stored as a parallel file.
pub const LARGE: usize = 5 * MIB + 123;

/// A system call on a hung mount never returns. Killing the mount after this time fails the call.
const SHORT_TEST_LIMIT: Duration = Duration::from_secs(300);
const LONG_TEST_LIMIT: Duration = Duration::from_secs(3600);

/// A cluster on which the file system is installed.
pub struct FileSystem {
    pub cluster: LocalCluster,
}

impl FileSystem {
    pub fn start(nodes: u16) -> Self {
        Self::with_flags(&["--nodes", &nodes.to_string()])
    }

    /// `flags` are those of `dbos cluster up`.
    pub fn with_flags(flags: &[&str]) -> Self {
        let cluster = LocalCluster::start(flags).unwrap();
        cluster.dbos(&["fs", "install"]).unwrap();
        Self { cluster }
    }

    /// As [`Self::start`]. Reports the test as skipped and returns `None` if it could not mount.
    pub fn mountable(nodes: u16) -> Option<Self> {
        can_mount().then(|| Self::start(nodes))
    }

    /// The standard output of `dbos fs ARGS`, which must succeed.
    #[track_caller]
    pub fn run(&self, args: &[&str]) -> String {
        succeed(self.command(args))
    }

    /// The standard error of `dbos fs ARGS`, which must fail.
    #[track_caller]
    pub fn refuse(&self, args: &[&str]) -> String {
        let output = self.command(args).output().unwrap();
        assert!(!output.status.success(), "dbos fs {args:?} succeeded");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    pub fn command(&self, args: &[impl AsRef<OsStr>]) -> Command {
        let mut command = self.cluster.command(&["fs"]);
        command.args(args);
        command
    }

    /// Stores `content` with `dbos fs put --force`.
    #[track_caller]
    pub fn put(&self, path: &str, content: &[u8]) {
        let local = tempfile::NamedTempFile::new().unwrap();
        fs::write(&local, content).unwrap();
        self.run(&["put", "--force", text(local.path()), path]);
    }

    /// Makes all files look as if they had not changed for an hour.
    pub fn put_to_rest(&self) {
        self.sql("UPDATE directory SET changed_at = now() - interval '1 hour'");
    }

    /// Removes every file and directory, so that the next scenario finds an empty tree.
    #[track_caller]
    pub fn clear(&self) {
        for line in self.run(&["ls", "--all", "--json"]).lines() {
            let entry: Value = line.parse().unwrap();
            self.run(&["rm", "-r", &format!("/{}", entry["name"].as_str().unwrap())]);
        }
    }

    /// The rows of a query, each with its values joined by commas.
    #[track_caller]
    pub fn sql(&self, query: &str) -> Vec<String> {
        let csv = succeed(self.cluster.command(&["sql", "--csv", "-c", query]));
        csv.lines().skip(1).map(str::to_owned).collect()
    }

    /// The output of `dbos cluster status`.
    pub fn status(&self) -> Option<Value> {
        let status = self.cluster.dbos(&["cluster", "status", "--json"]).ok()?;
        serde_json::from_str(&status).ok()
    }

    /// Asserts that the tables' invariants hold.
    #[track_caller]
    pub fn check(&self) {
        self.run(&["check"]);
    }

    pub fn mount(&self) -> Mount {
        self.mount_with(&[])
    }

    /// Runs `dbos fs mount FLAGS` in the foreground, and waits until it is ready.
    pub fn mount_with(&self, flags: &[&str]) -> Mount {
        let point = MountPoint::new();
        let log = File::create(point.log()).unwrap();
        let mut command = self.command(&["mount", text(&point.path())]);
        command.args(flags).stdin(Stdio::null()).stderr(log);
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let watchdog = Some(Watchdog::start(&process));
        let stdout = process.stdout.as_mut().unwrap();
        let ready = BufReader::new(stdout).read_line(&mut String::new());
        let mount = Mount {
            process,
            watchdog,
            point,
        };
        assert!(ready.unwrap() > 0, "the mount ended before it was ready");
        assert!(mount.point.is_mounted());
        mount
    }
}

/// An explicit transaction that stays open until it is committed or dropped.
pub struct Transaction {
    client: tokio_postgres::Client,
    runtime: tokio::runtime::Runtime,
}

impl Transaction {
    /// Returns when `sql` has run.
    pub fn begin(system: &FileSystem, sql: &str) -> Self {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        let client = runtime.block_on(testkit::sql::connect(&system.cluster.url(1)));
        let script = format!("BEGIN ISOLATION LEVEL READ COMMITTED; {sql}");
        runtime.block_on(client.batch_execute(&script)).unwrap();
        Self { client, runtime }
    }

    pub fn query(&self, sql: &str) -> String {
        self.runtime
            .block_on(testkit::sql::query(&self.client, sql))
    }

    pub fn commit(self) {
        let committed = self.runtime.block_on(self.client.batch_execute("COMMIT"));
        committed.unwrap();
    }
}

/// Runs a Python script, which must succeed, and returns its output.
#[track_caller]
pub fn python(script: &str, paths: &[PathBuf]) -> String {
    let mut python = Command::new("python3");
    python.args(["-c", script]).args(paths);
    succeed(python)
}

/// Reports the test as skipped if the result is false.
pub fn can_mount() -> bool {
    if let Err(error) = open_existing("/dev/fuse") {
        skip(&format!("cannot use /dev/fuse: {error}"));
        return false;
    }
    let allowed = may_mount().inspect_err(|reason| skip(reason));
    allowed.is_ok()
}

/// Reports that the test, or a part of it, cannot run. With `CI=true` that is a failure.
pub fn skip(reason: &str) {
    let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
    assert!(!is_ci, "the test cannot run, and CI=true: {reason}");
    report(&format!("SKIPPED: {reason}"));
}

/// Root needs CAP_SYS_ADMIN, which a container may lack. Other users need fusermount3.
fn may_mount() -> Result<(), &'static str> {
    if is_root() {
        let held = rustix::thread::capabilities(None).unwrap().effective;
        let allowed = held.contains(rustix::thread::CapabilitySet::SYS_ADMIN);
        return allowed.then_some(()).ok_or("root lacks CAP_SYS_ADMIN");
    }
    let found = Command::new("fusermount3").arg("--version").output();
    found.map(drop).map_err(|_| "fusermount3 is not installed")
}

pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Prints a line about the running test. Unlike `eprintln!`, it is shown for a test that passes.
pub fn report(message: &str) {
    let line = format!(
        "{}: {message}\n",
        thread::current().name().unwrap_or("test")
    );
    io::stderr().write_all(line.as_bytes()).unwrap();
}

/// An empty directory. Dropping it detaches whatever is mounted there.
pub struct MountPoint(TempDir);

impl MountPoint {
    pub fn new() -> Self {
        let point = Self(public_dir());
        fs::create_dir(point.path()).unwrap();
        point
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("mnt")
    }

    fn log(&self) -> PathBuf {
        self.0.path().join("stderr")
    }

    /// Also true if the mount's process has died.
    pub fn is_mounted(&self) -> bool {
        let name = self.0.path().file_name().unwrap().to_str().unwrap();
        let mounts = fs::read("/proc/self/mounts").unwrap();
        String::from_utf8_lossy(&mounts).contains(&format!("/{name}/mnt "))
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        if self.is_mounted() {
            let (program, lazily) = if is_root() {
                ("umount", "-l")
            } else {
                ("fusermount3", "-uz")
            };
            let _ = Command::new(program).arg(lazily).arg(self.path()).status();
        }
        if thread::panicking() {
            let log = fs::read_to_string(self.log()).unwrap_or_default();
            eprintln!("--- mount at {}\n{log}", self.path().display());
        }
    }
}

/// A process of `dbos fs mount`. Dropping it kills the process and removes the mount.
pub struct Mount {
    pub process: Child,
    watchdog: Option<Watchdog>,
    pub point: MountPoint,
}

impl Mount {
    pub fn root(&self) -> PathBuf {
        self.point.path()
    }

    pub fn join(&self, path: impl AsRef<Path>) -> PathBuf {
        self.root().join(path)
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
    }

    /// Waits for the process to end. Returns its exit code.
    pub fn ended(&mut self) -> Option<i32> {
        self.stop_watchdog();
        wait_until("the mount ends", || {
            self.process.try_wait().unwrap().is_some()
        });
        self.process.wait().unwrap().code()
    }

    /// Must precede a wait, after which another process may get the id.
    fn stop_watchdog(&mut self) {
        if let Some(Watchdog { cancel, thread }) = self.watchdog.take() {
            drop(cancel);
            let _ = thread.join();
        }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        self.stop_watchdog();
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Kills a process at the test's time limit, unless `cancel` is dropped first.
struct Watchdog {
    cancel: Sender<()>,
    thread: JoinHandle<()>,
}

impl Watchdog {
    fn start(process: &Child) -> Self {
        let long = (thread::current().name()).is_some_and(|name| name.contains("::long_"));
        let limit = if long {
            LONG_TEST_LIMIT
        } else {
            SHORT_TEST_LIMIT
        };
        let pid = Pid::from_child(process);
        let (cancel, cancelled) = mpsc::channel();
        let thread = thread::spawn(move || {
            if cancelled.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                eprintln!("killing the mount: the test has run for {limit:?}");
                let _ = kill_process(pid, Signal::KILL);
            }
        });
        Self { cancel, thread }
    }
}

/// A temporary directory that every user may enter.
pub fn public_dir() -> TempDir {
    let dir = tempfile::Builder::new().prefix("dbos-").tempdir().unwrap();
    set_mode(dir.path(), 0o755);
    dir
}

pub fn set_mode(path: impl AsRef<Path>, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Opens a file for reading and writing.
pub fn open_existing(path: impl AsRef<Path>) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(path)
}

#[track_caller]
pub fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

/// The sorted names in a directory.
#[track_caller]
pub fn names(dir: impl AsRef<Path>) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = names.collect();
    names.sort();
    names
}

/// Bytes whose period is a prime, so that a misplaced block shows.
pub fn pattern(length: usize) -> Vec<u8> {
    cycle(1..=251, length)
}

/// Repeats `period`. Tests are not optimised, so a loop over each byte would take seconds.
pub fn cycle(period: RangeInclusive<u8>, length: usize) -> Vec<u8> {
    let period = Vec::from_iter(period);
    let mut bytes = period.repeat(length.div_ceil(period.len()));
    bytes.truncate(length);
    bytes
}

/// As `assert_eq!`, but prints only the first difference.
#[track_caller]
pub fn assert_same(found: &[u8], expected: &[u8]) {
    if found == expected {
        return;
    }
    assert_eq!(found.len(), expected.len(), "the lengths differ");
    let difference = found.iter().zip(expected).position(|(a, b)| a != b);
    assert_eq!(difference, None, "the contents differ at this offset");
}

#[track_caller]
pub fn assert_errno<T: Debug>(result: Result<T, impl Into<io::Error>>, expected: Errno) {
    let error = result.map_err(Into::into).unwrap_err();
    assert_eq!(Errno::from_io_error(&error), Some(expected), "{error}");
}

/// The standard output of a command that must succeed.
#[track_caller]
pub fn succeed(mut command: Command) -> String {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|out| String::from_utf8_lossy(out));
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
    stdout.into_owned()
}
