//! What is measured: clusters of this kernel, PostgreSQL, and the peers of `bench`, started when they are first needed.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use anyhow::{Context, bail};
use bench::Target;
use bench::peers::NotInstalled;
use dbos_client::launcher::{Launcher, node_url};
use dbos_client::{Transport, local_postgres};

use crate::programs::Programs;

/// Systems that are up at the same time; the one not used for longest is stopped for the next.
const UP_MAX: usize = 9;
/// Ports tried for a cluster.
const PORTS_TRIED: u16 = 40;
const PORT_STEP: u16 = 10;
/// The mount point of [`System::Mount`], in the systems' folder.
const MOUNT: &str = "mount";
const FUSE_DEVICE: &str = "/dev/fuse";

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
    /// System calls with fsync, on the mounted file system of one durable node.
    Mount,
    Postgres,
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

    /// Several nodes with one copy of each partition, as peers have that do not replicate.
    pub fn unreplicated(nodes: u16, durability: Durability) -> Self {
        Self::Cluster {
            nodes,
            partitions: None,
            replicas: 1,
            durability,
        }
    }

    /// As the report names it.
    pub fn name(&self) -> String {
        match self {
            Self::Cluster {
                nodes: 1,
                durability,
                ..
            } => format!("1 node, {}", durability.name()),
            Self::Cluster {
                nodes,
                replicas: 1,
                durability,
                ..
            } => format!("{nodes} nodes, one copy, {}", durability.name()),
            Self::Cluster {
                nodes, durability, ..
            } => format!("{nodes} nodes, {}", durability.name()),
            Self::Cores(cores) => format!("1 node, {cores} cores, memory"),
            Self::Mount => "mount".into(),
            Self::Postgres => "PostgreSQL".into(),
            Self::Peer("etcd") => "etcd, 3 nodes".into(),
            Self::Peer("slurm") => "Slurm".into(),
            Self::Peer("grpc") => "gRPC".into(),
            Self::Peer("grpc-stream") => "gRPC stream".into(),
            Self::Peer("tcp") => "TCP".into(),
            Self::Peer("redis") => "Redis streams".into(),
            Self::Peer("nats") => "NATS".into(),
            Self::Peer(name) => (*name).to_string(),
            Self::TcpPeer(name) => format!("{}, TCP", Self::Peer(name).name()),
            Self::Ext4 { fsync: true } => "ext4, fsync".into(),
            Self::Ext4 { fsync: false } => "ext4, no fsync".into(),
            Self::Bindfs { fsync: true } => "bindfs, fsync".into(),
            Self::Bindfs { fsync: false } => "bindfs, no fsync".into(),
        }
    }
}

/// A cluster of `dbos` processes. [`Systems`] removes it; clones are for those who use it meanwhile.
#[derive(Clone)]
pub struct Cluster {
    launcher: Launcher,
    home: PathBuf,
    name: String,
    urls: Vec<String>,
}

impl Cluster {
    /// `variant` distinguishes clusters of the same shape, and `more` are its further flags.
    fn start(
        systems: &Systems,
        system: &System,
        variant: &str,
        more: &[&str],
    ) -> anyhow::Result<Self> {
        let System::Cluster {
            nodes,
            partitions,
            replicas,
            durability,
        } = system
        else {
            bail!("{} is no cluster", system.name());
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
        Ok(Self {
            launcher,
            home: systems.folder.clone(),
            name,
            urls: (1..=*nodes).map(|node| node_url(port, node)).collect(),
        })
    }

    /// Runs `dbos` on this cluster's home; a failure is an error with what it said.
    fn dbos(&self, args: &[&str]) -> anyhow::Result<String> {
        Ok(self.launcher.run(args)?)
    }

    /// `dbos COMMAND --name CLUSTER ARGUMENTS`.
    pub fn run(&self, command: &[&str], arguments: &[&str]) -> anyhow::Result<String> {
        self.dbos(&[command, &["--name", &self.name], arguments].concat())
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

    /// A number in the nodes' configuration.
    pub fn setting(&self, name: &str) -> anyhow::Result<f64> {
        let path = format!("dbos/{}/node-1/config.toml", self.name);
        let config = std::fs::read_to_string(self.home.join(path))?;
        let mut lines = config.lines().filter_map(|line| line.split_once(" = "));
        let line = lines.find(|(setting, _)| *setting == name);
        let (_, value) = line.with_context(|| format!("no setting {name}"))?;
        Ok(value.parse()?)
    }

    pub fn urls(&self) -> String {
        self.urls.join(",")
    }

    /// A `dbos worker` process.
    pub fn worker(&self, key: i32, id: i32, slots: i32) -> anyhow::Result<Worker> {
        let mut command = self
            .launcher
            .command(&["worker", "--no-jobs", "--name", &self.name]);
        for (flag, value) in [("--key", key), ("--id", id), ("--capacity", slots)] {
            command.arg(flag).arg(value.to_string());
        }
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(Stdio::null());
        Ok(Worker(command.spawn().context("starting a worker")?))
    }

    /// A `dbos worker` process that runs jobs.
    pub fn job_worker(&self, pool: &str, cpus: u32) -> anyhow::Result<Worker> {
        let mut command = self.launcher.command(&["worker", "--name", &self.name]);
        command
            .args(["--pool", pool, "--cpus", &cpus.to_string()])
            .stdin(Stdio::null());
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Worker(command.spawn().context("starting a worker")?))
    }

    /// Mounts the default user's tree. [`NotInstalled`] if this user cannot mount.
    fn mount(&self, point: &Path) -> anyhow::Result<()> {
        self.run(&["fs", "install"], &[])?;
        std::fs::create_dir_all(point)?;
        let mounted = self.run(
            &["fs", "mount"],
            &["--background", &point.to_string_lossy()],
        );
        let Err(error) = mounted else { return Ok(()) };
        let device = std::fs::File::options()
            .read(true)
            .write(true)
            .open(FUSE_DEVICE);
        Err(match device {
            Err(why) => NotInstalled(format!("mounting needs {FUSE_DEVICE}: {why}")).into(),
            Ok(_) if error.to_string().contains("fusermount") => {
                NotInstalled(error.to_string()).into()
            }
            Ok(_) => error,
        })
    }

    fn destroy(&self) {
        if let Err(error) = self.dbos(&["cluster", "destroy", "--yes", "--name", &self.name]) {
            eprintln!("{error:#}");
        }
    }
}

/// Killed on drop.
pub struct Worker(Child);

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Fails harmlessly if nothing is mounted.
fn unmount(launcher: &Launcher, folder: &Path) {
    let _ = launcher.run(&["fs", "unmount", &folder.join(MOUNT).to_string_lossy()]);
}

struct Up {
    target: Target,
    cluster: Option<Cluster>,
    used: u64,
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
            unmount(&launcher, &folder);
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

    /// The program of `kernel-db/benches/engine.rs`.
    pub fn engine(&self) -> anyhow::Result<&Path> {
        let missing = || NotInstalled("the benchmark `engine` is not built".into());
        Ok(self.programs.engine.as_deref().ok_or_else(missing)?)
    }

    /// The system as a benchmark's target. [`NotInstalled`] if this machine does not have it.
    pub fn target(&mut self, system: &System) -> anyhow::Result<&Target> {
        Ok(&self.ensure(system)?.target)
    }

    pub fn cluster(&mut self, system: &System) -> anyhow::Result<Cluster> {
        let cluster = self.ensure(system)?.cluster.clone();
        cluster.context("this system is no cluster")
    }

    fn ensure(&mut self, system: &System) -> anyhow::Result<&Up> {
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
                Ok(up) => drop(self.up.insert(system.clone(), up)),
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
            System::Mount => return self.start_mount(),
            System::Postgres => {
                local_postgres::find_bin().map_err(|e| NotInstalled(e.to_string()))?;
                Target::local_postgres()?
            }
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
        Ok(Up {
            target,
            cluster: None,
            used: 0,
        })
    }

    fn start_cluster(&self, system: &System, variant: &str, flags: &[&str]) -> anyhow::Result<Up> {
        let System::Cluster {
            nodes,
            partitions,
            replicas,
            durability,
        } = system
        else {
            bail!("{} is no cluster", system.name());
        };
        let cluster = Cluster::start(self, system, variant, flags)?;
        let shape = [
            u32::from(*nodes),
            partitions.unwrap_or(self.partitions),
            *replicas,
        ];
        let (urls, folder) = (cluster.urls.clone(), self.folder.clone());
        Ok(Up {
            target: Target::cluster(&cluster.name, urls, folder, shape, durability.name()),
            cluster: Some(cluster),
            used: 0,
        })
    }

    fn start_mount(&self) -> anyhow::Result<Up> {
        let cluster = Cluster::start(self, &System::one(Durability::Fsync), "mount-", &[])?;
        let point = self.folder.join(MOUNT);
        cluster.mount(&point).inspect_err(|_| cluster.destroy())?;
        let target = Target::peer(&format!("ext4-fsync:{}", point.display()))?;
        let mut target = target.context("there is no peer ext4-fsync")?;
        // The disk is probed beside the mount, not through it.
        target.folder = Some(self.folder.clone());
        Ok(Up {
            target,
            cluster: Some(cluster),
            used: 0,
        })
    }

    fn stop_oldest(&mut self) {
        let oldest = self.up.iter().min_by_key(|(_, up)| up.used);
        if let Some(system) = oldest.map(|(system, _)| system.clone()) {
            self.stop(&system);
        }
    }

    fn stop(&mut self, system: &System) {
        if let Some(up) = self.up.remove(system)
            && let Some(cluster) = &up.cluster
        {
            if *system == System::Mount {
                unmount(&cluster.launcher, &self.folder);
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
