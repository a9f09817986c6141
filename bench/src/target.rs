//! What a benchmark runs against, and what is known about it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use dbos_client::local_postgres::{LocalPostgres, Settings};
use dbos_client::{Connected, Transport};

use crate::peers::bindfs::Bindfs;
#[cfg(feature = "peer-clients")]
use crate::peers::clients::ClientPeer;
use crate::peers::duckdb::Duckdb;
use crate::peers::ext4::Folder;
use crate::peers::floor::Floor;
use crate::peers::on_disk;
use crate::peers::slurm::Slurm;

/// Targets that are no database, as users name them.
pub const PEERS: [&str; 15] = [
    "grpc",
    "grpc-stream",
    "grpc-stream-unbatched",
    "tcp",
    "redis",
    "nats",
    "jetstream",
    "jetstream-nosync",
    "etcd",
    "etcd-one",
    "slurm",
    "ext4:DIR",
    "ext4-fsync:DIR",
    "bindfs:DIR",
    "bindfs-fsync:DIR",
];

/// A peer that is up. Private servers stop on drop.
#[derive(Debug)]
pub(crate) enum Peer {
    #[cfg(feature = "peer-clients")]
    Client(ClientPeer),
    Tcp,
    Floor(Floor),
    Slurm(Box<Slurm>),
    Ext4(Folder),
    Bindfs(Bindfs),
    Duckdb(Duckdb),
}

impl Peer {
    /// Where its files are made by system calls, if it is a file system.
    pub fn files(&self) -> Option<&Folder> {
        match self {
            Self::Ext4(folder) => Some(folder),
            Self::Bindfs(bindfs) => Some(&bindfs.folder),
            _ => None,
        }
    }

    fn version(&self) -> String {
        match self {
            #[cfg(feature = "peer-clients")]
            Self::Client(peer) => peer.version(),
            Self::Tcp => "TCP, TCP_NODELAY, loopback".into(),
            Self::Floor(_) => "a bare server with a log, TCP".into(),
            Self::Slurm(slurm) => slurm.version.clone(),
            Self::Ext4(_) => "system calls".into(),
            Self::Bindfs(bindfs) => bindfs.version.clone(),
            Self::Duckdb(_) => "DuckDB".into(),
        }
    }

    /// `None` for a file system, Slurm and DuckDB.
    fn transport(&self) -> Option<Transport> {
        match self {
            #[cfg(feature = "peer-clients")]
            Self::Client(peer) => Some(peer.transport()),
            Self::Tcp | Self::Floor(_) => Some(Transport::Tcp),
            Self::Ext4(_) | Self::Bindfs(_) | Self::Slurm(_) | Self::Duckdb(_) => None,
        }
    }

    /// Nodes and durability.
    fn shape(&self) -> (Option<u32>, Option<&'static str>) {
        if let Some(folder) = self.files() {
            return (None, Some(if folder.fsync { "fsync" } else { "none" }));
        }
        match self {
            #[cfg(feature = "peer-clients")]
            Self::Client(peer) => peer.shape(),
            Self::Tcp | Self::Ext4(_) | Self::Bindfs(_) | Self::Duckdb(_) => (None, None),
            Self::Slurm(_) | Self::Floor(_) => (Some(1), None),
        }
    }

    fn folder(&self) -> Option<PathBuf> {
        match self {
            Self::Ext4(folder) => Some(folder.path.clone()),
            Self::Bindfs(bindfs) => Some(bindfs.own()),
            Self::Duckdb(duckdb) => Some(duckdb.folder().to_path_buf()),
            #[cfg(feature = "peer-clients")]
            Self::Client(peer) => peer.folder(),
            Self::Slurm(_) | Self::Tcp | Self::Floor(_) => None,
        }
    }
}

/// A target that is up.
#[derive(Default)]
pub struct Target {
    /// What the user named.
    pub name: String,
    /// Connection URLs, one per node.
    pub urls: Vec<String>,
    /// A folder on the target's file system, if it is on this machine.
    pub folder: Option<PathBuf>,
    pub nodes: Option<u32>,
    pub replicas: Option<u32>,
    pub partitions: Option<u32>,
    pub durability: Option<String>,
    /// The target and the load generator run on different cores, so an open loop may busy-wait.
    pub has_own_cores: bool,
    /// The /proc of the target's own process namespace, if it has one. Processor time is then that
    /// of the processes in it, and not of the whole machine.
    pub processes: Option<PathBuf>,
    /// A system that is no database.
    pub(crate) peer: Option<Peer>,
    /// A private PostgreSQL, followed by its standbys. They are stopped and removed on drop.
    private: Vec<LocalPostgres>,
}

impl Target {
    /// A kernel-db cluster with these properties.
    pub fn cluster(
        name: &str,
        urls: Vec<String>,
        folder: PathBuf,
        shape: [u32; 3],
        durability: &str,
    ) -> Self {
        let [nodes, partitions, replicas] = shape;
        Self {
            name: name.to_string(),
            urls,
            folder: Some(folder),
            nodes: Some(nodes),
            replicas: Some(replicas),
            partitions: Some(partitions),
            durability: Some(durability.to_string()),
            ..Self::default()
        }
    }

    /// Any PostgreSQL by its URL.
    pub fn url(url: &str) -> Self {
        Self {
            name: dbos_client::without_password(url),
            urls: vec![url.to_string()],
            ..Self::default()
        }
    }

    /// A private PostgreSQL on this machine: fsync and synchronous_commit on, shared_buffers 1 GB.
    pub fn local_postgres() -> anyhow::Result<Self> {
        Self::postgres_with_standbys(0)
    }

    /// As [`Target::local_postgres`], with standbys that have the same settings. If there are any, a
    /// commit waits until one of them has synced it too.
    pub fn postgres_with_standbys(standbys: u32) -> anyhow::Result<Self> {
        let mut settings = Settings {
            parent: Some(on_disk()),
            ..Settings::bench()
        };
        if standbys > 0 {
            let quorum = ("synchronous_standby_names".into(), "ANY 1 (*)".into());
            settings.config.push(quorum);
        }
        let server = LocalPostgres::start(&settings)?;
        let url = match local_transport()? {
            Transport::Tcp => server.url(),
            _ => server.socket_url(),
        };
        let mut private = vec![server];
        for _ in 0..standbys {
            private.push(LocalPostgres::start_standby(&private[0], &settings)?);
        }
        Ok(Self {
            name: "local-postgres".into(),
            urls: vec![url],
            folder: Some(private[0].directory().to_path_buf()),
            nodes: Some(1 + standbys),
            replicas: Some(1 + standbys),
            durability: Some("fsync".into()),
            private,
            ..Self::default()
        })
    }

    /// The servers of a private PostgreSQL, with the primary first. Other targets have none.
    pub fn private_servers(&mut self) -> &mut [LocalPostgres] {
        &mut self.private
    }

    /// A server that only logs messages and writes of blocks, in a file in `folder`. No system with
    /// a log can be much faster on this machine.
    pub fn floor(folder: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            name: "floor".into(),
            peer: Some(Peer::Floor(Floor::start(folder)?)),
            ..Self::default()
        })
    }

    /// A private DuckDB for [`crate::analytics`]. It runs in the interpreter `python`.
    pub fn duckdb(python: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            name: "duckdb".into(),
            peer: Some(Peer::Duckdb(Duckdb::new(python)?)),
            ..Self::default()
        })
    }

    /// Starts a peer by its name in [`PEERS`]; `None`: there is no such name. A peer that this machine does not have is a
    /// [`crate::peers::NotInstalled`].
    pub fn peer(name: &str) -> anyhow::Result<Option<Self>> {
        let folder = |path: &str| {
            let path = Path::new(path).to_path_buf();
            anyhow::ensure!(path.is_dir(), "no such folder: {}", path.display());
            Ok(path)
        };
        let ext4 = |path, fsync| {
            let path = folder(path)?;
            anyhow::Ok(Peer::Ext4(Folder { path, fsync }))
        };
        let bindfs = |path, fsync| Bindfs::start(&folder(path)?, fsync).map(Peer::Bindfs);
        let peer = match name {
            "tcp" => Peer::Tcp,
            "slurm" => Peer::Slurm(Box::new(Slurm::start()?)),
            other => match other.split_once(':') {
                Some(("ext4", path)) => ext4(path, false)?,
                Some(("ext4-fsync", path)) => ext4(path, true)?,
                Some(("bindfs", path)) => bindfs(path, false)?,
                Some(("bindfs-fsync", path)) => bindfs(path, true)?,
                _ => match start_client_peer(other)? {
                    Some(peer) => peer,
                    None => return Ok(None),
                },
            },
        };
        let (nodes, durability) = peer.shape();
        Ok(Some(Self {
            // Reports of different machines compare by name: the folder does not matter.
            name: name.split(':').next().unwrap_or(name).to_string(),
            folder: peer.folder(),
            nodes,
            replicas: nodes,
            durability: durability.map(str::to_string),
            peer: Some(peer),
            ..Self::default()
        }))
    }

    /// A PostgreSQL that only this process uses.
    pub(crate) fn is_private(&self) -> bool {
        !self.private.is_empty()
    }

    /// What a peer says of itself; empty for a database.
    pub(crate) fn own_version(&self) -> String {
        self.peer.as_ref().map(Peer::version).unwrap_or_default()
    }

    /// What version() says, up to the first comma.
    pub async fn version(&self) -> anyhow::Result<String> {
        if self.peer.is_some() {
            return Ok(self.own_version());
        }
        let Connected { client, driver, .. } = self.connect().await?;
        let row = client.query_one("SELECT version()", &[]).await?;
        drop(client);
        let _ = driver.await;
        let version: String = row.get(0);
        Ok(version.split(" on ").next().unwrap_or(&version).to_string())
    }

    /// How the benchmark's clients reach it, if they use a socket.
    pub(crate) async fn transport(&self) -> anyhow::Result<Option<Transport>> {
        match &self.peer {
            Some(peer) => Ok(peer.transport()),
            None => Ok(Some(self.connect().await?.transport)),
        }
    }

    pub(crate) async fn connect(&self) -> anyhow::Result<Connected> {
        // Any node will do: the first may be down or paused.
        let transport = Transport::selected()?;
        let attempts = self.urls.iter().map(|url| transport.connect(url));
        let connected = dbos_client::first_login(attempts.collect()).await;
        Ok(connected?)
    }

    /// Beside a run of so long.
    pub(crate) fn fdatasync(&self, run: Duration) -> Option<crate::fdatasync::Times> {
        crate::fdatasync::times(self.folder.as_deref()?, run).ok()
    }
}

#[cfg(feature = "peer-clients")]
fn start_client_peer(name: &str) -> anyhow::Result<Option<Peer>> {
    Ok(ClientPeer::start(name)?.map(Peer::Client))
}

#[cfg(not(feature = "peer-clients"))]
fn start_client_peer(name: &str) -> anyhow::Result<Option<Peer>> {
    anyhow::ensure!(
        !PEERS.contains(&name),
        "this quick build has no client for {name}: `make build` makes a binary that has one"
    );
    Ok(None)
}

/// The transport of a private server that can use either.
pub(crate) fn local_transport() -> anyhow::Result<Transport> {
    Ok(match Transport::selected()? {
        Transport::Tcp => Transport::Tcp,
        Transport::Auto | Transport::Unix => Transport::Unix,
        Transport::SharedMemory => anyhow::bail!("only a DBOS node has the transport shm"),
    })
}
