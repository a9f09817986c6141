//! Starts the Python programs of `bench/mount`, which run servers in private namespaces.

use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::anyhow;
use bench::peers::NotInstalled;

use super::Systems;

const FOLDER: &str = "bench/mount";
/// The programs' exit code if the machine lacks a right or a program.
const EXIT_MISSING: i32 = 69;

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
}

/// Starts the program with a pipe on its standard output.
pub(super) fn spawn(command: &mut Command) -> anyhow::Result<Child> {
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
pub(super) fn failure(status: ExitStatus, stderr: &[u8]) -> anyhow::Error {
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
}
