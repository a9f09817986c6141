//! A node's data directory: one process at a time, and never the directory of another cluster, node or newer format.
//!
//! `LOCK` is held for the life of the process; `NODE` names whose directory it is; `TOPOLOGY` is the newest list of nodes
//! heard of; `PROTOCOL` has the protocol versions; `EVENTS` holds the rows of `dbos.events`. Between a clean stop
//! and the next start, `CHANGES` holds what a continuous backup has not stored yet, and
//! `LEADERS` names the leaders.
//! Below it: `log/` (the log of all groups) and `state/<group>/` (one store per replica).

use std::fs::{File, OpenOptions, TryLockError};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::NodeConfig;
use crate::files::{boot_id, io_error, write_durably};
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};
use kernel_base::topology::Topology;
use kernel_storage::format::wrong_directory;

/// Version of the directory's layout; a directory with a higher one was written by a newer program.
const FORMAT: u32 = 1;

const LOG: &str = "log";

/// Present while a node runs with durability `memory`; holds the identity of the operating system's boot.
const OPEN_MARK: &str = "OPEN";

/// An open data directory; the lock goes with it.
pub struct DataDir {
    path: PathBuf,
    /// Tells it from any other; 0 if a program made it that did not number them.
    pub disk: u64,
    _lock: File,
}

impl DataDir {
    /// Opens or creates the directory that `config` names.
    pub fn open(config: &NodeConfig) -> Result<Self> {
        let path = config.data_dir.clone();
        std::fs::create_dir_all(&path).map_err(|e| io_error("create", &path, &e))?;
        let lock = lock(&path)?;
        let stamp = path.join("NODE");
        let own = Stamp::of(config);
        let disk = match std::fs::read_to_string(&stamp) {
            Ok(text) => {
                let found = Stamp::parse(&text, &path)?;
                found.check(&own, &path)?;
                found.disk
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                // It is written before anything else, so whose data these are is not known.
                if path.join(LOG).exists() {
                    let shown = path.display();
                    return Err(wrong_directory(format!(
                        "data directory {shown} has a log but no NODE file"
                    )));
                }
                write_durably(&stamp, &own.text())?;
                own.disk
            }
            Err(e) => return Err(io_error("read", &stamp, &e)),
        };
        // It fails for a directory of another user, and on some file systems.
        if let Err(error) = std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700))
        {
            tracing::warn!("cannot close {} to other users: {error}", path.display());
        }
        Ok(Self {
            path,
            disk,
            _lock: lock,
        })
    }

    /// True if the operating system went down while a node had this directory open with durability `memory`: what was written
    /// and not synced is lost. Marks the directory as open until `stopped_cleanly`, if that is the durability now.
    pub fn system_went_down(&self, memory: bool) -> Result<bool> {
        let mark = self.path.join(OPEN_MARK);
        let boot = boot_id();
        let before = match std::fs::read_to_string(&mark) {
            Ok(before) => before,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                if memory {
                    write_durably(&mark, &boot)?;
                }
                return Ok(false);
            }
            Err(e) => return Err(io_error("read", &mark, &e)),
        };
        // The old mark stays until nothing is missed any more: another start must not forget the loss.
        let lost = before != boot;
        if lost {
            tracing::warn!(
                "the operating system crashed while durability was memory, so this node may have lost \
                 acknowledged writes. Its replicas do not vote until they have caught up with a leader. \
                 If a majority of nodes crashed together, no leader can be elected. To accept the loss \
                 and continue with the data on disk, stop those nodes, remove the file OPEN from each \
                 data directory (here: {}) and start them again",
                mark.display()
            );
        }
        Ok(lost)
    }

    /// Everything is synced, and nothing lost is missed any more.
    pub fn stopped_cleanly(&self) {
        // Without a mark there is nothing to remove.
        let _ = remove_mark(&self.path);
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn log(&self) -> PathBuf {
        self.path.join(LOG)
    }

    /// The newest topology that this node has heard of; none before the first change.
    pub fn topology(&self) -> Result<Option<Topology>> {
        let path = topology_path(&self.path);
        match std::fs::read(&path) {
            Ok(bytes) => Topology::from_bytes(&bytes).map(Some).map_err(|error| {
                let message = format!("{} is damaged: {}", path.display(), error.message());
                Error::new(sqlstate::DATA_CORRUPTED, message).hint(REPLACE_NODE_HINT)
            }),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(io_error("read", &path, &e)),
        }
    }

    /// Where the states of all groups are.
    pub fn states(&self) -> PathBuf {
        states(&self.path)
    }
}

/// The directory of the state stores within a data directory.
pub fn states(data_dir: &Path) -> PathBuf {
    data_dir.join("state")
}

/// Fails if the directory belongs to another node, or has a newer format. It takes no lock.
pub fn check(config: &NodeConfig) -> Result<()> {
    let path = &config.data_dir;
    let stamp = path.join("NODE");
    match std::fs::read_to_string(&stamp) {
        Ok(text) => Stamp::parse(&text, path)?.check(&Stamp::of(config), path),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound && !path.join(LOG).exists() => Ok(()),
        Err(e) => Err(io_error("read", &stamp, &e)),
    }
}

fn topology_path(data_dir: &Path) -> PathBuf {
    data_dir.join("TOPOLOGY")
}

/// Keeps the newest topology for the next start.
pub fn keep_topology(data_dir: &Path, topology: &Topology) -> Result<()> {
    let text = topology.to_bytes()?;
    write_durably(&topology_path(data_dir), &String::from_utf8_lossy(&text))
}

/// Nothing is missed any more that went with the operating system. The mark is from now on as after a start without a loss: a killed process
/// is none.
pub fn recovered(data_dir: &Path, memory: bool) -> Result<()> {
    let mark = data_dir.join(OPEN_MARK);
    let boot = boot_id();
    match std::fs::read_to_string(&mark) {
        Ok(before) if before == boot => Ok(()),
        Ok(_) if memory => write_durably(&mark, &boot),
        Ok(_) => remove_mark(data_dir).map_err(|e| io_error("remove", &mark, &e)),
        Err(_) => Ok(()),
    }
}

/// For good: if it came back with a crash of the operating system, that would count as a loss.
fn remove_mark(data_dir: &Path) -> std::io::Result<()> {
    std::fs::remove_file(data_dir.join(OPEN_MARK))?;
    File::open(data_dir)?.sync_all()
}

fn lock(path: &Path) -> Result<File> {
    let name = path.join("LOCK");
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&name)
        .map_err(|e| io_error("open", &name, &e))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::new(
            sqlstate::OBJECT_IN_USE,
            format!(
                "data directory {} is open in another process",
                path.display()
            ),
        )
        .hint("stop that node first, or give this one a data_dir of its own")),
        Err(TryLockError::Error(e)) => Err(io_error("lock", &name, &e)),
    }
}

/// What the directory must agree on with the configuration.
#[derive(Debug, PartialEq, Eq)]
struct Stamp {
    format: u32,
    cluster: u128,
    node: u64,
    partitions: u32,
    disk: u64,
}

impl Stamp {
    fn of(config: &NodeConfig) -> Self {
        Self {
            format: FORMAT,
            cluster: config.cluster_number(),
            node: config.node_id,
            partitions: config.partitions,
            disk: rand::random_range(1..=u64::MAX),
        }
    }

    fn text(&self) -> String {
        format!(
            "format {}\n{}\ncluster {:032x}\nnode {}\npartitions {}\ndisk {:016x}\n",
            self.format,
            NodeConfig::OWNER_CHECK,
            self.cluster,
            self.node,
            self.partitions,
            self.disk
        )
    }

    fn parse(text: &str, path: &Path) -> Result<Self> {
        let field = |name: &str| -> Result<&str> {
            text.lines()
                .find_map(|l| l.strip_prefix(name)?.strip_prefix(' '))
                .ok_or_else(|| damaged(path))
        };
        let format = field("format")?.parse().map_err(|_| damaged(path))?;
        // A newer format may have changed the other lines, so it is refused before they are looked at.
        if format > FORMAT {
            return Err(Error::new(
                sqlstate::CONFIG_FILE_ERROR,
                format!(
                    "data directory {} has format {format}, but this version of dbos reads formats up to {FORMAT}",
                    path.display()
                ),
            )
            .hint("run the version of dbos that wrote it, or a newer one"));
        }
        Ok(Self {
            format,
            cluster: u128::from_str_radix(field("cluster")?, 16).map_err(|_| damaged(path))?,
            node: field("node")?.parse().map_err(|_| damaged(path))?,
            partitions: field("partitions")?.parse().map_err(|_| damaged(path))?,
            disk: match field("disk") {
                Ok(disk) => u64::from_str_radix(disk, 16).map_err(|_| damaged(path))?,
                Err(_) => 0,
            },
        })
    }

    fn check(&self, own: &Self, path: &Path) -> Result<()> {
        let complaint = if self.cluster != own.cluster {
            format!("belongs to another cluster ({:032x})", self.cluster)
        } else if self.node != own.node {
            format!("belongs to node {} of this cluster", self.node)
        } else if self.partitions != own.partitions {
            format!("was created with partitions = {}", self.partitions)
        } else {
            return Ok(());
        };
        Err(Error::new(
            sqlstate::CONFIG_FILE_ERROR,
            format!("data directory {} {complaint}", path.display()),
        )
        .hint("correct the configuration, or choose another data_dir"))
    }
}

fn damaged(path: &Path) -> Error {
    let stamp = path.join("NODE");
    wrong_directory(format!(
        "{} is damaged or was not written by dbos",
        stamp.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::disks::Disks;

    fn config(dir: &Path) -> NodeConfig {
        NodeConfig {
            data_dir: dir.to_path_buf(),
            ..NodeConfig::default()
        }
    }

    #[test]
    fn one_process_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(&config(dir.path())).unwrap();
        let error = DataDir::open(&config(dir.path())).err().unwrap();
        assert_eq!(error.sqlstate(), "55006");
        drop(first);
        DataDir::open(&config(dir.path())).unwrap();
    }

    #[test]
    fn a_crash_of_the_system_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let open = DataDir::open(&config(dir.path())).unwrap();
        let went_down = |memory| open.system_went_down(memory).unwrap();
        assert!(!went_down(true));
        // The process died: nothing is lost that was written.
        assert!(!went_down(true));
        std::fs::write(dir.path().join(OPEN_MARK), "another boot").unwrap();
        // Whatever the durability is by now.
        assert!(went_down(true) && went_down(false));
        recovered(dir.path(), true).unwrap();
        assert!(!went_down(true) && dir.path().join(OPEN_MARK).exists());
        open.stopped_cleanly();
        assert!(!went_down(false));
        assert!(!dir.path().join(OPEN_MARK).exists());
    }

    #[test]
    fn temporary_files_of_a_crash_are_ignored_and_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path());
        let names = ["NODE", "TOPOLOGY", "DISKS", OPEN_MARK];
        let temporaries = names.map(|name| dir.path().join(name).with_extension("new"));
        for temporary in &temporaries {
            std::fs::write(temporary, "torn ".repeat(1000)).unwrap();
        }
        let open = DataDir::open(&config).unwrap();
        assert!(open.topology().unwrap().is_none());
        assert!(!open.system_went_down(true).unwrap());
        keep_topology(dir.path(), &config.first_topology()).unwrap();
        Disks::open(dir.path()).unwrap().check(2, 7).unwrap();
        assert!(!temporaries.iter().any(|temporary| temporary.exists()));

        let disk = open.disk;
        drop(open);
        let open = DataDir::open(&config).unwrap();
        assert_eq!(open.disk, disk);
        assert!(open.topology().unwrap().is_some());
        assert!(!open.system_went_down(true).unwrap());
        assert!(Disks::open(dir.path()).unwrap().check(2, 8).is_err());
    }

    #[test]
    fn damaged_files_have_the_hint_to_replace_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let open = DataDir::open(&config(dir.path())).unwrap();
        for name in ["TOPOLOGY", "NODE"] {
            std::fs::write(dir.path().join(name), "rubbish").unwrap();
        }
        let topology = open.topology().err();
        drop(open);
        let stamp = DataDir::open(&config(dir.path())).err();
        for error in [topology.unwrap(), stamp.unwrap()] {
            assert!(error.message().contains("is damaged"), "{error}");
            assert!(error.get_hint().unwrap().ends_with(REPLACE_NODE_HINT));
        }
    }

    /// The next crash of the system would not be noticed.
    #[test]
    fn a_directory_that_cannot_be_marked_is_not_opened() {
        let dir = tempfile::tempdir().unwrap();
        let open = DataDir::open(&config(dir.path())).unwrap();
        // In the way of the mark.
        std::fs::create_dir(dir.path().join(OPEN_MARK).with_extension("new")).unwrap();
        assert!(open.system_went_down(true).is_err());
    }

    #[test]
    fn another_cluster_node_or_format_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let own = config(dir.path());
        drop(DataDir::open(&own).unwrap());
        for (other, expected) in [
            (
                NodeConfig {
                    cluster: "b".into(),
                    ..own.clone()
                },
                "another cluster",
            ),
            (
                NodeConfig {
                    node_id: 2,
                    ..own.clone()
                },
                "node 1",
            ),
            (
                NodeConfig {
                    partitions: 8,
                    ..own.clone()
                },
                "partitions = 4",
            ),
        ] {
            let error = DataDir::open(&other).err().unwrap();
            assert!(error.message().contains(expected), "{error}");
        }
        std::fs::write(dir.path().join("NODE"), "format 2\nelsewhere\n").unwrap();
        assert!(
            DataDir::open(&own)
                .err()
                .unwrap()
                .message()
                .contains("format 2")
        );
        std::fs::write(dir.path().join("NODE"), "rubbish").unwrap();
        assert!(DataDir::open(&own).is_err());
        std::fs::remove_file(dir.path().join("NODE")).unwrap();
        std::fs::create_dir(dir.path().join(LOG)).unwrap();
        assert!(DataDir::open(&own).is_err());
        assert!(!dir.path().join("NODE").exists(), "nothing is written");
    }
}
