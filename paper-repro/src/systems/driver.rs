//! Starts the Python programs of `bench/mount`, which run servers in private namespaces.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use bench::Target;
use bench::peers::NotInstalled;

use super::{System, Systems, Up};

const FOLDER: &str = "bench/mount";
/// The programs' exit code if the machine lacks a right or a program.
const EXIT_MISSING: i32 = 69;
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// A program that keeps its servers running, and responds to each line of its input with a line.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Driven {
    pub program: &'static str,
    pub arguments: Vec<String>,
}

impl Systems {
    /// The command of such a program, with this run's binary and folder.
    pub fn driver(&self, program: &str) -> Command {
        let mut command = Command::new("python3");
        let script = self.programs.repository.join(FOLDER).join(program);
        command.arg("-B").arg(script);
        command.arg("--dbos").arg(&self.programs.dbos);
        command.arg("--scratch").arg(&self.folder);
        command
    }

    pub(super) fn start_driven(&self, driven: &Driven) -> anyhow::Result<Up> {
        let session = Session::start(self.driver(driven.program).args(&driven.arguments))?;
        Ok(Up {
            session: Some(session),
            ..Up::new(Target::default(), None)
        })
    }

    /// Sends a line to the program, and returns its response. After a failure, the next request
    /// starts the program again.
    pub fn request(&mut self, driven: &Driven, line: &str) -> anyhow::Result<String> {
        let system = System::Driven(driven.clone());
        let session = self.ensure(&system)?.session.as_mut();
        let response = session.context("the program has no session")?.request(line);
        response.inspect_err(|_| self.stop(&system))
    }
}

/// A running program. It removes its servers when its standard input closes, which also happens if
/// this process is killed.
pub(super) struct Session {
    child: Child,
    stdout: BufReader<ChildStdout>,
    stderr: File,
}

impl Session {
    pub(super) fn start(command: &mut Command) -> anyhow::Result<Self> {
        let stderr = tempfile::tempfile()?;
        command.stdin(Stdio::piped()).stderr(stderr.try_clone()?);
        // The first Ctrl-C lets the current run finish, so it must not reach the servers.
        let mut child = spawn(command.process_group(0))?;
        let stdout = child.stdout.take().context("the program has no pipe")?;
        Ok(Self {
            child,
            stdout: BufReader::new(stdout),
            stderr,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The next line, or the error with which the program has ended.
    pub(super) fn line(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        if self.stdout.read_line(&mut line)? > 0 {
            return Ok(line);
        }
        let status = self.child.wait()?;
        let mut stderr = Vec::new();
        self.stderr.rewind()?;
        self.stderr.read_to_end(&mut stderr)?;
        Err(failure(status, &stderr))
    }

    pub(super) fn request(&mut self, line: &str) -> anyhow::Result<String> {
        if let Some(stdin) = &mut self.child.stdin {
            // This fails only if the program has ended. Reading then returns the reason.
            let _ = writeln!(stdin, "{line}");
        }
        self.line()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let start = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) && start.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(Duration::from_millis(20));
        }
        // The namespaces end with this process.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts the program with a pipe on its standard output.
fn spawn(command: &mut Command) -> anyhow::Result<Child> {
    let child = command.stdout(Stdio::piped()).spawn();
    Ok(child.map_err(|error| NotInstalled(format!("cannot start python3: {error}")))?)
}

/// Runs the program to its end, and returns its standard output.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let child = spawn(command.stdin(Stdio::null()).stderr(Stdio::piped()))?;
    let output = child.wait_with_output()?;
    if !output.status.success() {
        return Err(failure(output.status, &output.stderr));
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// The error of a program that has ended. It is [`NotInstalled`] if the machine lacks something.
fn failure(status: ExitStatus, stderr: &[u8]) -> anyhow::Error {
    let text = String::from_utf8_lossy(stderr);
    let text = text.trim().trim_start_matches("mount-bench: ");
    if status.code() == Some(EXIT_MISSING) {
        NotInstalled(text.into()).into()
    } else {
        anyhow!("{FOLDER}: {status}: {text}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lack_of_the_machine_is_not_a_failure() {
        let error = |code: i32| {
            let script = format!("echo 'mount-bench: it needs tc' >&2; exit {code}");
            output(Command::new("sh").args(["-c", &script])).unwrap_err()
        };
        let missing = error(EXIT_MISSING).downcast::<NotInstalled>().unwrap();
        assert_eq!(missing.0, "it needs tc");
        assert!(!error(1).is::<NotInstalled>());
    }

    #[test]
    fn a_request_to_a_program_that_has_ended_returns_its_error() {
        let script = "read line; echo \"got $line\"; echo 'it needs git' >&2; exit 69";
        let mut session = Session::start(Command::new("sh").args(["-c", script])).unwrap();
        assert_eq!(session.request("tar").unwrap(), "got tar\n");
        let missing = session.request("clone").unwrap_err();
        assert_eq!(
            missing.downcast::<NotInstalled>().unwrap().0,
            "it needs git"
        );
    }
}
