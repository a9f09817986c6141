//! Nodes that this program starts itself, at full speed or under callgrind, and their counters.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bench::Target;
use dbos_client::Client;
use dbos_client::launcher::{Launcher, node_url};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::Args;
use super::callgrind::{self, Callgrind};
use super::rows::Side;
use crate::metrics;
use crate::systems::Durability;

const START_TIMEOUT: Duration = Duration::from_secs(120);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// So long after its start, a node scans its stores for garbage once.
pub const FIRST_SCAN: Duration = Duration::from_secs(10);
const SCAN_SECONDS_MAX: u32 = 30;
/// An idle node uses less of a core, also under callgrind.
const IDLE_SHARE_MAX: f64 = 0.15;
const POLL: Duration = Duration::from_millis(20);
pub const LOG_WRITES: &str = "dbos_log_writes_total";
/// Polling would add instructions for as long as the client takes. A timed flush would fall into
/// one window or another by chance. With the default tick, a turn of the event loop would end
/// under callgrind before it has run all waiting requests, and so split their batch.
const SETTINGS: [(&str, u32); 3] = [
    ("busy_poll_us", 0),
    ("flush_interval_s", 86_400),
    ("tick_ms", 500),
];

/// A node's configuration with [`SETTINGS`] in place of its own values.
fn with_settings(config: &str) -> String {
    let is_set = |line: &str| SETTINGS.iter().any(|(name, _)| line.starts_with(name));
    let others = config.lines().filter(|line| !is_set(line));
    let settings = SETTINGS.map(|(name, value)| format!("{name} = {value}"));
    let lines: Vec<&str> = settings.iter().map(String::as_str).chain(others).collect();
    lines.join("\n") + "\n"
}

/// The files of a stopped cluster, which are removed on drop.
pub struct Home {
    dbos: PathBuf,
    folder: TempDir,
    configs: Vec<PathBuf>,
    port: u16,
    pub url: String,
}

impl Home {
    /// A cluster with the nodes that `side` needs.
    pub fn create(
        dbos: &Path,
        side: Side,
        durability: Durability,
        args: &Args,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("dbos-bench-budgets-")
            .tempdir_in(bench::peers::on_disk())?;
        let launcher = Launcher::new(dbos, folder.path());
        let nodes = side.nodes();
        let partitions = if nodes == 1 { 4 } else { 1 };
        let durability = durability.name();
        let cores = args.cores;
        let flags = format!(
            "--nodes {nodes} --partitions {partitions} --durability {durability} --cores {cores}"
        );
        let flags = Vec::from_iter(flags.split(' '));
        let port = launcher.up(&flags, (args.port..u16::MAX - 200).step_by(10).take(40))?;
        launcher.run(&["cluster", "down"])?;
        let config = |id| {
            folder
                .path()
                .join(format!("dbos/default/node-{id}/config.toml"))
        };
        let configs = Vec::from_iter((1..=nodes).map(config));
        for config in &configs {
            fs::write(config, with_settings(&fs::read_to_string(config)?))?;
        }
        Ok(Self {
            dbos: dbos.into(),
            folder,
            configs,
            port,
            url: node_url(port, 1),
        })
    }

    pub fn target(&self) -> Target {
        Target::url(&self.url)
    }

    pub async fn start(&self) -> anyhow::Result<Vec<Node>> {
        self.spawn(|| Command::new(&self.dbos)).await
    }

    pub async fn start_under_callgrind(&self) -> anyhow::Result<(Vec<Node>, Vec<Callgrind>)> {
        // Callgrind does not follow `dbos` into its server.
        let server = dbos_operation::program::server_of(&self.dbos);
        let command = || callgrind::command(server.as_ref().unwrap_or(&self.dbos), self.folder());
        let nodes = self.spawn(command).await?;
        let counter = |node: &Node| Callgrind::of(node.child.id(), self.folder());
        let counters = nodes.iter().map(counter).collect();
        Ok((nodes, counters))
    }

    /// The place of the node that counts for `side` in the running cluster, from 0.
    pub async fn place_of(&self, side: Side) -> anyhow::Result<usize> {
        if side.nodes() == 1 {
            return Ok(0);
        }
        let client = Client::connect(&self.url.parse()?).await?;
        let leader = client.topology().leader(0);
        let leader = usize::try_from(leader.context("the partition has no leader")? - 1)?;
        Ok((leader + usize::from(side == Side::Follower)) % self.configs.len())
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    async fn spawn(&self, command: impl Fn() -> Command) -> anyhow::Result<Vec<Node>> {
        let log = self.folder().join("stderr");
        let stderr = File::create(&log)?;
        let mut nodes = Vec::new();
        for config in &self.configs {
            let mut command = command();
            command.args(["node", "--config"]).arg(config);
            command
                .current_dir(self.folder())
                .stderr(stderr.try_clone()?);
            let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
            let child = child.context("cannot start the node")?;
            nodes.push(Node { child });
        }
        let start = Instant::now();
        for (id, node) in (1..).zip(&mut nodes) {
            while let Err(error) = Target::url(&node_url(self.port, id)).version().await {
                ensure!(
                    node.child.try_wait()?.is_none() && start.elapsed() < START_TIMEOUT,
                    "node {id} does not start: {error:#}\n{}",
                    fs::read_to_string(&log)?
                );
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(nodes)
    }

    /// The value of a metric of the running node at `place`.
    pub fn metric(&self, place: usize, name: &str) -> anyhow::Result<f64> {
        metrics::read(self.port + u16::try_from(place)?, name)
    }
}

/// A node's process, which is stopped on drop.
pub struct Node {
    child: Child,
}

impl Node {
    /// Waits until a node that has just started has scanned its stores. That scan happens once,
    /// and can take more instructions than a whole series.
    pub async fn await_first_scan(&self) -> anyhow::Result<()> {
        let process = procfs::process::Process::new(self.child.id().try_into()?)?;
        let ticks = || process.stat().map(|stat| stat.utime + stat.stime);
        tokio::time::sleep(FIRST_SCAN).await;
        for _ in 0..SCAN_SECONDS_MAX {
            let before = ticks()?;
            tokio::time::sleep(Duration::from_secs(1)).await;
            let share = (ticks()? - before) as f64 / procfs::ticks_per_second() as f64;
            if share < IDLE_SHARE_MAX {
                break;
            }
        }
        Ok(())
    }

    pub fn wakeups(&self) -> anyhow::Result<f64> {
        wakeups(self.child.id())
    }
}

/// How often the threads of a process have gone to sleep, and so had to be woken.
pub fn wakeups(pid: u32) -> anyhow::Result<f64> {
    let process = procfs::process::Process::new(pid.try_into()?)?;
    let threads = process.tasks()?.flatten();
    let sleeps = threads.filter_map(|thread| thread.status().ok()?.voluntary_ctxt_switches);
    Ok(sleeps.sum::<u64>() as f64)
}

impl Drop for Node {
    fn drop(&mut self) {
        let (pid, asked) = (Pid::from_child(&self.child), Instant::now());
        let mut runs = || matches!(self.child.try_wait(), Ok(None));
        if runs() {
            let _ = kill_process(pid, Signal::TERM);
        }
        while runs() && asked.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(POLL);
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
