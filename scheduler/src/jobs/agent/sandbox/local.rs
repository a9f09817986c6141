//! Runs a command in a sandbox and a branch on this machine, without a job.

use std::collections::BTreeMap;
use std::io::{self, Error, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::io::{AsyncReadExt, copy, sink};
use tokio::sync::watch;

use super::{Access, Files, Identity};
use crate::jobs::spec::{Environment, JobSpec, MOUNTS};
use crate::runner::{Cause, Deadline, Ended, Output, Runners, Sandbox, Start};

/// The runner kills its command when this process ends, so it needs no lease.
const NO_DEADLINE: Duration = Duration::from_secs(100 * 365 * 86_400);

/// One command, which may run many times.
pub struct LocalSandbox {
    pub runners: Runners,
    /// Only its command, script, directory, environment, mounts and grants count.
    pub spec: JobSpec,
}

pub struct Finished {
    pub status: ExitStatus,
    /// The captured standard output.
    pub output: Vec<u8>,
}

impl LocalSandbox {
    /// Returns when all writes of the command are in the branch. Dropping the future kills the command.
    /// With `capture`, up to so many bytes of standard output are returned instead of printed.
    pub async fn run(
        &self,
        branch: &str,
        mut variables: BTreeMap<String, String>,
        input: &[u8],
        capture: Option<u64>,
    ) -> io::Result<Finished> {
        let task = self.spec.task.clone();
        variables.extend(
            task.env
                .get(MOUNTS)
                .map(|table| (MOUNTS.into(), table.clone())),
        );
        let mut start = Start {
            command: task.command,
            script: task.script,
            cwd: task.cwd.map(Into::into),
            umask: task.umask,
            environment: match &self.spec.environment {
                Environment::Given(given) => Some(serde_json::to_string(given)?),
                _ => None,
            },
            variables,
            input: Some(input.to_vec()),
            ..Start::default()
        };
        let sandbox = Sandbox {
            grants: task.sandbox.unwrap_or_default(),
            is_trusted: true,
            ..Sandbox::default()
        };
        let identity = Identity {
            branch: Some(branch.to_owned()),
            ..Identity::of(&self.runners)?
        };
        let access = Access::provide(&identity, Files::Private(None), sandbox, &mut start).await?;
        let (ended, output) = self.execute(start, capture).await?;
        access.close().await.observed?;
        let status = match (ended.cause, ended.exit_code) {
            (Cause::NotStarted, _) => return Err(Error::other(ended.detail.unwrap_or_default())),
            (Cause::Exit, Some(code)) => code << 8,
            _ => ended.signal.unwrap_or(libc::SIGKILL),
        };
        Ok(Finished {
            status: ExitStatus::from_raw(status),
            output,
        })
    }

    async fn execute(&self, start: Start, capture: Option<u64>) -> io::Result<(Ended, Vec<u8>)> {
        let (_lease, lease) = watch::channel(Deadline::now().plus(NO_DEADLINE));
        let (stop, mut output) = (std::future::pending(), Vec::new());
        let Some(bytes_max) = capture else {
            return Ok((self.runners.run(start, lease, stop).await, output));
        };
        let mut runner = self.runners.take(Output::Piped, &start)?;
        let mut pipes = runner.pipes.take().ok_or(io::ErrorKind::BrokenPipe)?;
        // The pipes end when the runner is dropped.
        let process = async move { Ok(runner.link.run(start, lease, stop).await) };
        let captured = async {
            (&mut pipes.stdout)
                .take(bytes_max)
                .read_to_end(&mut output)
                .await?;
            copy(&mut pipes.stdout, &mut sink()).await
        };
        let shown = async {
            let mut buffer = [0; 4096];
            while let count @ 1.. = pipes.stderr.read(&mut buffer).await? {
                io::stderr().write_all(&buffer[..count])?;
            }
            Ok(())
        };
        let (ended, ..) = tokio::try_join!(process, captured, shown)?;
        Ok((ended, output))
    }
}
