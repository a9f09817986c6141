//! Load generators that run exact numbers of operations.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use bench::{Counted, Options, Target};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};

use super::callgrind::{self, Callgrind};
use super::rows::{Row, Work};
use crate::figures::runs;
use crate::pgbench;

const SERIES_TIMEOUT: Duration = Duration::from_secs(300);
/// What a client process prints after each series.
const DONE: &str = "done\n";

pub enum Driver {
    Bench(Box<Counted>),
    Pgbench {
        url: String,
        protocol: &'static str,
        /// None for the built-in workload.
        script: Option<&'static str>,
    },
    Process(Box<ClientProcess>),
}

/// This program again, in [`serve`]. It is killed on drop.
pub struct ClientProcess {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Driver {
    /// Sets the load up, and runs `warm_up` operations.
    pub async fn prepare(target: &Target, work: &Work, warm_up: u64) -> anyhow::Result<Self> {
        let mut driver = match work {
            Work::Bench { kind, in_flight } => {
                let options = Options {
                    kind: kind.clone(),
                    connections: runs::CONNECTIONS,
                    in_flight: Some(*in_flight),
                    rate: None,
                    duration: SERIES_TIMEOUT,
                };
                Self::Bench(Box::new(Counted::prepare(target, &options).await?))
            }
            Work::Pgbench(protocol) => Self::Pgbench {
                url: target.urls.concat(),
                protocol,
                script: None,
            },
            Work::Script(script) => Self::Pgbench {
                url: target.urls.concat(),
                protocol: "prepared",
                script: Some(script),
            },
        };
        driver.run(warm_up).await?;
        Ok(driver)
    }

    /// As `prepare`, in a process under callgrind whose profiles go to `folder`.
    pub async fn under_callgrind(
        url: &str,
        row: &Row,
        folder: &Path,
    ) -> anyhow::Result<(Self, Callgrind)> {
        let mut command = Command::from(callgrind::command(&std::env::current_exe()?, folder));
        command.kill_on_drop(true);
        command.args(["budgets", "--client-of", url, row.name]);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.context("cannot start the client")?;
        let output = BufReader::new(child.stdout.take().context("the client has no output")?);
        let counter = Callgrind::of(child.id().context("the client has ended")?, folder);
        let mut driver = Self::Process(Box::new(ClientProcess { child, output }));
        driver.run(row.operations / 4).await?;
        Ok((driver, counter))
    }

    pub async fn run(&mut self, operations: u64) -> anyhow::Result<()> {
        match self {
            Self::Bench(counted) => counted.run(operations).await,
            Self::Pgbench {
                url,
                protocol,
                script,
            } => {
                // A transaction loses its locks if callgrind stalls the node for too long.
                let flags = [
                    format!("--transactions={operations}"),
                    "--max-tries=5".into(),
                ];
                let output = match script {
                    Some(script) => pgbench::script(url, protocol, script, &flags)?,
                    None => pgbench::built_in(url, protocol, &flags)?,
                };
                let all = format!("processed: {operations}/{operations}");
                ensure!(output.contains(&all), "transactions failed: {output}");
                Ok(())
            }
            Self::Process(client) => {
                let input = client
                    .child
                    .stdin
                    .as_mut()
                    .context("the client has no input")?;
                input
                    .write_all(format!("{operations}\n").as_bytes())
                    .await?;
                let mut line = String::new();
                client.output.read_line(&mut line).await?;
                ensure!(line == DONE, "the client has failed");
                Ok(())
            }
        }
    }

    pub async fn finish(self) -> anyhow::Result<()> {
        match self {
            Self::Bench(counted) => counted.finish().await,
            Self::Pgbench { .. } => Ok(()),
            Self::Process(mut client) => {
                // `wait` closes its input.
                ensure!(
                    client.child.wait().await?.success(),
                    "the client has failed"
                );
                Ok(())
            }
        }
    }
}

/// Runs one series of `row` for each number on the standard input.
pub async fn serve(url: &str, row: &Row) -> anyhow::Result<()> {
    let mut driver = Driver::prepare(&Target::url(url), &row.work, 1).await?;
    let (sender, mut lines) = tokio::sync::mpsc::unbounded_channel();
    // The connections must be served meanwhile.
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .try_for_each(|line| sender.send(line))
    });
    while let Some(line) = lines.recv().await {
        driver.run(line?.parse()?).await?;
        print!("{DONE}");
    }
    driver.finish().await
}
