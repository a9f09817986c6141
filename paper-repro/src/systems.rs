//! What is measured: clusters of this kernel, PostgreSQL, and the peers of `bench`, started when they are first needed.

mod alone;
pub mod driver;
mod linked;
mod mount;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use bench::Target;
use bench::peers::NotInstalled;
use dbos_client::launcher::{Launcher, node_url};
use dbos_client::{Transport, local_postgres};

pub use self::linked::{Linked, Server, link_bits_per_s};
pub use self::mount::Mount;
use crate::affinity::Pinned;
use crate::metrics;
use crate::programs::Programs;

pub const STANDBYS: u32 = 2;
/// The database of [`System::NewDatabase`].
const NEW_DATABASE: &str = "application";
/// Systems that are up at the same time; the one not used for longest is stopped for the next.
const UP_MAX: usize = 9;
/// Ports tried for a cluster.
const PORTS_TRIED: u16 = 40;
const PORT_STEP: u16 = 10;
/// The settings of [`System::Cached`]. Figure 10 has a GiB of data in at least four partitions.
const CACHED: [(&str, u32); 3] = [
    ("tip_bytes_max", 512 << 20),
    ("block_cache_bytes", 2 << 30),
    ("history_window_s", 0),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Durability {
    Fsync,
    Memory,
}

impl Durability {
    pub fn name(self) -> &'static str {
        match self {
            Self::Fsync => "fsync",
            Self::Memory => "memory",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum System {
    Cluster {
        nodes: u16,
        /// The scale's if `None`.
        partitions: Option<u32>,
        /// Copies of each partition.
        replicas: u32,
        durability: Durability,
    },
    /// One node in memory, with this many event loops.
    Cores(u32),
    /// One node in memory, on a core that the load generator does not use.
    OwnCore,
    /// A durable cluster of the default shape that no other system shares, with further flags of
    /// `dbos cluster up`. A figure may change it; see [`Systems::prepared`].
    Own {
        name: &'static str,
        nodes: u16,
        flags: &'static [&'static str],
    },
    /// One durable node, whose clients use a new database with the default layout.
    NewDatabase,
    /// One node like the paper's: its caches are large, and it keeps no old versions.
    Cached(Durability),
    /// Servers behind shaped links.
    Linked(Linked),
    /// Servers that a program of `bench/mount` runs and measures; see [`Systems::request`].
    Driven(driver::Driven),
    /// System calls with fsync, on the mounted file system.
    Mount(Mount),
    Postgres,
    /// PostgreSQL with [`STANDBYS`] standbys. A commit waits for the sync of any one.
    ReplicatedPostgres,
    Duckdb,
    /// A server that only logs what it gets.
    Floor,
    /// By its name in [`bench::PEERS`].
    Peer(&'static str),
    /// The same over TCP. A peer keeps the transport that was selected when it started.
    TcpPeer(&'static str),
    /// System calls in a folder of the clusters' file system.
    Ext4 {
        fsync: bool,
    },
    /// The same through FUSE, above that file system.
    Bindfs {
        fsync: bool,
    },
}

impl System {
    /// One node.
    pub fn one(durability: Durability) -> Self {
        Self::Cluster {
            nodes: 1,
            partitions: None,
            replicas: 1,
            durability,
        }
    }

    /// Three nodes on this machine, three replicas of each partition.
    pub fn three(durability: Durability) -> Self {
        Self::Cluster {
            nodes: 3,
            partitions: None,
            replicas: 3,
            durability,
        }
    }

    pub fn own(name: &'static str, nodes: u16) -> Self {
        let flags = &[];
        Self::Own { name, nodes, flags }
    }
}

/// A cluster of `dbos` processes. [`Systems`] removes it; clones are for those who use it meanwhile.
#[derive(Clone)]
pub struct Cluster {
    launcher: Launcher,
    home: PathBuf,
    name: String,
    urls: Vec<String>,
    /// The SQL port of the first node.
    port: u16,
}

impl Cluster {
    /// `variant` distinguishes clusters of the same shape, and `more` are its further flags.
    fn start(
        systems: &Systems,
        system: &System,
        variant: &str,
        more: &[&str],
    ) -> anyhow::Result<(Self, Target)> {
        let System::Cluster {
            nodes,
            partitions,
            replicas,
            durability,
        } = system
        else {
            bail!("{system:?} is no cluster");
        };
        // Of like size, but another system.
        let kind = if partitions.is_some() { "swept" } else { "c" };
        let partitions = partitions.unwrap_or(systems.partitions);
        let name = format!(
            "{variant}{kind}{nodes}-{partitions}-{replicas}-{}",
            durability.name()
        );
        let flags = [
            "--name",
            &name,
            "--nodes",
            &nodes.to_string(),
            "--partitions",
            &partitions.to_string(),
            "--replicas",
            &replicas.to_string(),
            "--durability",
            durability.name(),
        ];
        let launcher = Launcher::new(&systems.programs.dbos, &systems.folder);
        let ports = (0..PORTS_TRIED).map(|attempt| systems.port + attempt * PORT_STEP);
        let port = launcher.up(&[&flags, more].concat(), ports)?;
        let urls: Vec<String> = (1..=*nodes).map(|node| node_url(port, node)).collect();
        let home = systems.folder.clone();
        let shape = [u32::from(*nodes), partitions, *replicas];
        let target = Target::cluster(&name, urls.clone(), home.clone(), shape, durability.name());
        let cluster = Self {
            launcher,
            home,
            name,
            urls,
            port,
        };
        Ok((cluster, target))
    }

    /// Runs `dbos` on this cluster's home; a failure is an error with what it said.
    fn dbos(&self, args: &[&str]) -> anyhow::Result<String> {
        Ok(self.launcher.run(args)?)
    }

    /// `dbos COMMAND --name CLUSTER ARGUMENTS`.
    pub fn run(&self, command: &[&str], arguments: &[&str]) -> anyhow::Result<String> {
        self.dbos(&[command, &["--name", &self.name], arguments].concat())
    }

    /// Runs statements, and returns the first row of their results. It is null if there is none.
    pub fn sql(&self, text: &str) -> anyhow::Result<serde_json::Value> {
        let output = self.run(&["sql"], &["--json", &format!("--command={text}")])?;
        Ok(serde_json::from_str(
            output.lines().next().unwrap_or("null"),
        )?)
    }

    /// The command `dbos bench ARGUMENTS` for this cluster.
    pub fn bench(&self, arguments: &str, duration: Duration) -> Command {
        let mut command = bench_command(&self.launcher, arguments, duration);
        command.args(["--name", &self.name]);
        command
    }

    /// The command `dbos ARGUMENTS --name CLUSTER`.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.launcher.command(arguments);
        command.args(["--name", &self.name]);
        command
    }

    /// Starts `dbos ARGUMENTS --name CLUSTER` in the background, and discards its output.
    pub fn spawn(&self, arguments: &[&str]) -> anyhow::Result<Process> {
        let mut command = self.command(arguments);
        command.stdin(Stdio::null());
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Ok(Process(child.with_context(|| {
            format!("cannot start dbos {arguments:?}")
        })?))
    }

    /// `dbos cluster VERB NODE`.
    pub fn node(&self, verb: &str, node: u16) -> anyhow::Result<()> {
        self.dbos(&["cluster", verb, &node.to_string(), "--name", &self.name])
            .map(drop)
    }

    /// The nodes' processes.
    pub fn pids(&self) -> anyhow::Result<Vec<u32>> {
        let told = self.dbos(&["cluster", "status", "--json", "--name", &self.name])?;
        let status: serde_json::Value = serde_json::from_str(&told)?;
        let nodes = status["nodes"].as_array().context("a cluster has nodes")?;
        let pids = nodes.iter().filter_map(|node| node["pid"].as_u64());
        Ok(pids.filter_map(|pid| u32::try_from(pid).ok()).collect())
    }

    /// The sum of a metric over the nodes.
    pub fn metric(&self, name: &str) -> anyhow::Result<f64> {
        let ports = (self.port..).take(self.urls.len());
        ports.map(|port| metrics::read(port, name)).sum()
    }

    /// The entries that the logs of all groups have committed.
    pub fn log_entries(&self) -> anyhow::Result<f64> {
        let ports = (self.port..).take(self.urls.len());
        let texts: anyhow::Result<Vec<String>> = ports.map(metrics::text).collect();
        metrics::log_entries(&texts?)
    }

    fn config(&self) -> PathBuf {
        self.home
            .join(format!("dbos/{}/node-1/config.toml", self.name))
    }

    /// Changes a number in the first node's configuration, and restarts that node.
    pub fn set(&self, name: &str, value: u32) -> anyhow::Result<()> {
        self.set_all(&[(name, value)])
    }

    fn set_all(&self, settings: &[(&str, u32)]) -> anyhow::Result<()> {
        let mut text = std::fs::read_to_string(self.config())?;
        for (name, value) in settings {
            let old = format!("\n{name} = {}\n", self.setting(name)?);
            text = text.replace(&old, &format!("\n{name} = {value}\n"));
        }
        std::fs::write(self.config(), text)?;
        self.node("restart", 1)
    }

    /// A number in the nodes' configuration.
    pub fn setting(&self, name: &str) -> anyhow::Result<f64> {
        let config = std::fs::read_to_string(self.config())?;
        let mut lines = config.lines().filter_map(|line| line.split_once(" = "));
        let line = lines.find(|(setting, _)| *setting == name);
        let (_, value) = line.with_context(|| format!("no setting {name}"))?;
        Ok(value.parse()?)
    }

    pub fn urls(&self) -> String {
        self.urls.join(",")
    }

    pub async fn connect(&self) -> anyhow::Result<dbos_client::Client> {
        let (target, options) = (self.urls().parse()?, dbos_client::Options::default());
        Ok(dbos_client::Client::connect_with(&target, options).await?)
    }

    /// A `dbos worker` process that runs jobs.
    pub fn job_worker(&self, pool: &str, cpus: u32) -> anyhow::Result<Process> {
        self.spawn(&["worker", "--pool", pool, "--cpus", &cpus.to_string()])
    }

    fn destroy(&self) {
        if let Err(error) = self.dbos(&["cluster", "destroy", "--yes", "--name", &self.name]) {
            eprintln!("{error:#}");
        }
    }
}

/// Killed on drop.
pub struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// `dbos bench ARGUMENTS --json` with 64 operations in flight.
fn bench_command(launcher: &Launcher, arguments: &str, duration: Duration) -> Command {
    let mut command = launcher.command(&["bench", "--json", "--in-flight", "64", "--duration"]);
    command.arg(format!("{}ms", duration.as_millis()));
    command.args(arguments.split_whitespace());
    command
}

struct Up {
    target: Target,
    cluster: Option<Cluster>,
    testbed: Option<linked::Testbed>,
    session: Option<driver::Session>,
    used: u64,
    prepared: bool,
    paused: bool,
}

impl Up {
    fn new(target: Target, cluster: Option<Cluster>) -> Self {
        Self {
            target,
            cluster,
            testbed: None,
            session: None,
            used: 0,
            prepared: false,
            paused: false,
        }
    }
}

/// Systems that are up. What was started goes on drop.
pub struct Systems {
    programs: Programs,
    /// Of all clusters and files; on the disk that is measured.
    folder: PathBuf,
    /// First SQL port of a cluster.
    port: u16,
    /// Of a cluster, where an experiment does not name them.
    partitions: u32,
    up: HashMap<System, Up>,
    /// Systems that did not start are not tried again: why.
    refused: HashMap<System, (String, bool)>,
    uses: u64,
}

impl Systems {
    /// Removes what a killed run left in `folder`.
    pub fn new(
        programs: Programs,
        folder: PathBuf,
        port: u16,
        partitions: u32,
    ) -> anyhow::Result<Self> {
        if folder.exists() {
            let launcher = Launcher::new(&programs.dbos, &folder);
            for mount in Mount::ALL {
                mount.unmount(&launcher, &folder);
            }
            launcher.destroy_all()?;
        }
        std::fs::create_dir_all(&folder)?;
        Ok(Self {
            programs,
            folder,
            port,
            partitions,
            up: HashMap::new(),
            refused: HashMap::new(),
            uses: 0,
        })
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn programs(&self) -> &Programs {
        &self.programs
    }

    /// The command `dbos bench ARGUMENTS`, which still needs a target.
    pub fn bench(&self, arguments: &str, duration: Duration) -> Command {
        bench_command(
            &Launcher::new(&self.programs.dbos, &self.folder),
            arguments,
            duration,
        )
    }

    /// The system's cluster. `prepare` runs once after each start; if it fails, the cluster goes.
    pub fn prepared(
        &mut self,
        system: &System,
        prepare: impl FnOnce(&mut Self, &Cluster) -> anyhow::Result<()>,
    ) -> anyhow::Result<Cluster> {
        let cluster = self.cluster(system)?;
        self.prepare_once(system, |systems| prepare(systems, &cluster))?;
        Ok(cluster)
    }

    /// Runs `prepare` once after each start of the system. If it fails, the system is stopped.
    pub fn prepare_once(
        &mut self,
        system: &System,
        prepare: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if !std::mem::replace(&mut self.ensure(system)?.prepared, true) {
            prepare(self).inspect_err(|_| self.stop(system))?;
        }
        Ok(())
    }

    /// The system as a benchmark's target. [`NotInstalled`] if this machine does not have it.
    pub fn target(&mut self, system: &System) -> anyhow::Result<&Target> {
        Ok(&self.ensure(system)?.target)
    }

    pub fn target_mut(&mut self, system: &System) -> anyhow::Result<&mut Target> {
        Ok(&mut self.ensure(system)?.target)
    }

    pub fn cluster(&mut self, system: &System) -> anyhow::Result<Cluster> {
        let cluster = self.ensure(system)?.cluster.clone();
        cluster.context("this system is no cluster")
    }

    fn ensure(&mut self, system: &System) -> anyhow::Result<&mut Up> {
        if let Some((why, not_installed)) = self.refused.get(system) {
            return Err(match not_installed {
                true => NotInstalled(why.clone()).into(),
                false => anyhow::anyhow!("{why}"),
            });
        }
        if !self.up.contains_key(system) {
            while self.up.len() >= UP_MAX {
                self.stop_oldest();
            }
            match self.start(system) {
                Ok(mut up) => {
                    // The generator times this folder's disk around each run. Only durable runs report that.
                    if up.target.durability.as_deref() != Some(Durability::Fsync.name()) {
                        up.target.folder = None;
                    }
                    self.up.insert(system.clone(), up);
                }
                Err(error) => {
                    let missing = error.downcast_ref::<NotInstalled>();
                    let why = missing.map_or_else(|| format!("{error:#}"), |m| m.0.clone());
                    let entry = (why, missing.is_some());
                    self.refused.insert(system.clone(), entry);
                    return Err(error);
                }
            }
        }
        self.uses += 1;
        let uses = self.uses;
        let up = self.up.get_mut(system).context("it was just started")?;
        up.used = uses;
        up.set_paused(false)?;
        Ok(up)
    }

    fn start(&self, system: &System) -> anyhow::Result<Up> {
        let peer = |name: &str| {
            let target = Target::peer(name)?;
            target.with_context(|| format!("there is no peer {name}"))
        };
        let in_folder = |kind: &str| format!("{kind}:{}", self.folder.display());
        let target = match system {
            System::Cluster { .. } => return self.start_cluster(system, "", &[]),
            System::Cores(cores) => {
                let (one, cores) = (System::one(Durability::Memory), cores.to_string());
                return self.start_cluster(&one, &format!("cores{cores}-"), &["--cores", &cores]);
            }
            System::OwnCore => {
                let (_pinned, one) = (Pinned::as_node()?, System::one(Durability::Memory));
                let mut up = self.start_cluster(&one, "pinned-", &["--cores", "1"])?;
                up.target.has_own_cores = true;
                return Ok(up);
            }
            System::Own { name, nodes, flags } => {
                let shape = System::Cluster {
                    nodes: *nodes,
                    partitions: Some(4),
                    replicas: (*nodes).into(),
                    durability: Durability::Fsync,
                };
                return self.start_cluster(&shape, &format!("{name}-"), flags);
            }
            System::NewDatabase => return self.start_with_new_database(),
            System::Cached(durability) => {
                let one = System::one(*durability);
                let (cluster, target) = Cluster::start(self, &one, "cached-", &[])?;
                cluster
                    .set_all(&CACHED)
                    .inspect_err(|_| cluster.destroy())?;
                return Ok(Up::new(target, Some(cluster)));
            }
            System::Linked(linked) => return self.start_linked(*linked),
            System::Driven(driven) => return self.start_driven(driven),
            System::Mount(mount) => return self.start_mount(*mount),
            System::Postgres => {
                local_postgres::find_bin().map_err(|e| NotInstalled(e.to_string()))?;
                Target::local_postgres()?
            }
            System::ReplicatedPostgres => {
                local_postgres::find_bin().map_err(|e| NotInstalled(e.to_string()))?;
                Target::postgres_with_standbys(STANDBYS)?
            }
            System::Floor => Target::floor(&self.folder)?,
            System::Duckdb => Target::duckdb(&self.programs.duckdb())?,
            System::Peer(name) => peer(name)?,
            System::TcpPeer(name) => {
                let before = Transport::selected()?;
                Transport::Tcp.select();
                let target = peer(name);
                before.select();
                target?
            }
            System::Ext4 { fsync: true } => peer(&in_folder("ext4-fsync"))?,
            System::Ext4 { fsync: false } => peer(&in_folder("ext4"))?,
            System::Bindfs { fsync: true } => peer(&in_folder("bindfs-fsync"))?,
            System::Bindfs { fsync: false } => peer(&in_folder("bindfs"))?,
        };
        Ok(Up::new(target, None))
    }

    fn start_cluster(&self, system: &System, variant: &str, flags: &[&str]) -> anyhow::Result<Up> {
        let (cluster, target) = Cluster::start(self, system, variant, flags)?;
        Ok(Up::new(target, Some(cluster)))
    }

    fn start_with_new_database(&self) -> anyhow::Result<Up> {
        let one = System::one(Durability::Fsync);
        let (cluster, mut target) = Cluster::start(self, &one, "new-", &[])?;
        let created = cluster.sql(&format!("CREATE DATABASE {NEW_DATABASE}"));
        created.inspect_err(|_| cluster.destroy())?;
        for url in &mut target.urls {
            *url = dbos_client::with_parameters(url, &[("dbname", NEW_DATABASE)]);
        }
        Ok(Up::new(target, Some(cluster)))
    }

    fn stop_oldest(&mut self) {
        let oldest = self.up.iter().min_by_key(|(_, up)| up.used);
        if let Some(system) = oldest.map(|(system, _)| system.clone()) {
            self.stop(&system);
        }
    }

    pub fn stop(&mut self, system: &System) {
        if let Some(mut up) = self.up.remove(system)
            && let Some(cluster) = up.cluster.clone()
        {
            // A paused node cannot shut down. If this fails, `destroy` kills it.
            let _ = up.set_paused(false);
            if let System::Mount(mount) = system {
                mount.unmount(&cluster.launcher, &self.folder);
            }
            cluster.destroy();
        }
        if let System::Ext4 { .. } = system {
            // Linux would write their dirty pages during a later experiment.
            let _ = std::fs::remove_dir_all(self.folder.join(bench::files::RETAINED));
        }
    }

    /// Stops everything: the next experiment begins on fresh systems.
    pub fn stop_all(&mut self) {
        let all: Vec<System> = self.up.keys().cloned().collect();
        for system in all {
            self.stop(&system);
        }
    }
}

impl Drop for Systems {
    fn drop(&mut self) {
        self.stop_all();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
