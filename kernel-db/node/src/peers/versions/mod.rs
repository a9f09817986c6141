//! The protocol versions of a node, which let two adjacent programs run in one cluster.
//!
//! A version covers everything that nodes exchange or replicate. A node raises its `floor` when all
//! nodes have a newer program, and from then on refuses older programs. It raises `active` when all
//! nodes have raised their floors. Only then may it write the new formats.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::disk::datadir::{io_error, write_durably};
use crate::protocol::{PROTOCOL, PROTOCOL_OLDEST};
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};

const FILE: &str = "PROTOCOL";

/// A row of `dbos.versions`. Always `active <= floor <= newest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Versions {
    /// The newest version that the program knows.
    pub newest: u32,
    /// A program must know this version to open the node's data or to be its peer.
    pub floor: u32,
    /// The version whose formats the node may write.
    pub active: u32,
}

impl Versions {
    /// Different programs are peers only while both are at the older one's version.
    pub fn accepts(self, newest: u32, floor: u32) -> bool {
        let shared = self.newest.min(newest);
        newest == self.newest || (self.floor == shared && floor == shared)
    }

    /// The state after a poll of all other nodes. `None` stands for a node that did not respond.
    pub fn after(self, others: &[Option<Self>]) -> Self {
        let lowest = |of: fn(&Self) -> u32| {
            let values = others.iter().map(|other| other.as_ref().map_or(0, of));
            values.fold(of(&self), u32::min)
        };
        // A node that was added or was down learns the result from any other.
        let reached = others.iter().flatten().map(|other| other.active).max();
        let reached = reached.unwrap_or(0).min(self.newest);
        Self {
            newest: self.newest,
            floor: self.floor.max(lowest(|node| node.newest)).max(reached),
            active: self.active.max(lowest(|node| node.floor)).max(reached),
        }
    }
}

/// The node's versions, kept in the file `PROTOCOL`.
pub struct StoredVersions {
    path: PathBuf,
    current: Mutex<Versions>,
    /// A copy of `current.active`.
    active: Arc<AtomicU32>,
    /// The directory had no file `PROTOCOL` when this program opened it.
    pub is_new: bool,
}

impl StoredVersions {
    /// Refuses a directory that needs a newer program. Call it before anything else is opened.
    pub fn open(data_dir: &Path) -> Result<Self> {
        let path = data_dir.join(FILE);
        let (floor, active) = read(data_dir)?;
        let current = Mutex::new(Versions {
            newest: PROTOCOL,
            floor,
            active,
        });
        let stored = Self {
            path,
            current,
            active: Arc::new(AtomicU32::new(active)),
            is_new: floor == 0,
        };
        stored.raise(PROTOCOL_OLDEST, PROTOCOL_OLDEST)?;
        Ok(stored)
    }

    pub fn get(&self) -> Versions {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The active version, for the layers below the node.
    pub fn shared_active(&self) -> Arc<AtomicU32> {
        Arc::clone(&self.active)
    }

    /// Neither value decreases. They are durable before `get` returns them.
    pub fn raise(&self, floor: u32, active: u32) -> Result<()> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let (floor, active) = (current.floor.max(floor), current.active.max(active));
        if (floor, active) != (current.floor, current.active) {
            write_durably(&self.path, &format!("floor {floor}\nactive {active}\n"))?;
            (current.floor, current.active) = (floor, active);
            self.active.store(active, Ordering::Release);
        }
        Ok(())
    }

    /// Checks the versions in the handshake of node `from`, or of the admin client if that is 0.
    pub fn admit(&self, from: u64, newest: u32, floor: u32) -> Result<()> {
        let own = self.get();
        // The admin client stores nothing, so that of the last release works after an upgrade too.
        let is_adjacent_client = from == 0 && own.newest.abs_diff(newest) <= 1;
        if is_adjacent_client || own.accepts(newest, floor) {
            return Ok(());
        }
        let message = format!(
            "node {from} uses peer protocol version {newest}, with floor {floor}, but its peer uses version {}, with floor {}",
            own.newest, own.floor
        );
        Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message).hint(
            "install the newer dbos on all nodes; only adjacent versions run together, and only until every node has the newer one",
        ))
    }
}

/// Fails if this program could not take the place of the node that last used the directory, while
/// that node's peers keep running.
pub fn check(data_dir: &Path) -> Result<()> {
    let (_, active) = read(data_dir)?;
    if (1..PROTOCOL_OLDEST).contains(&active) {
        let message = format!(
            "the cluster is at protocol version {active}, but this dbos runs only beside version {PROTOCOL_OLDEST} or later"
        );
        let hint = "upgrade one version at a time, or stop all nodes first";
        return Err(Error::new(sqlstate::CONFIG_FILE_ERROR, message).hint(hint));
    }
    Ok(())
}

/// The stored floor and active version, or zeros. Refuses a directory that needs a newer program.
fn read(data_dir: &Path) -> Result<(u32, u32)> {
    let path = data_dir.join(FILE);
    let (floor, active) = match std::fs::read_to_string(&path) {
        Ok(text) => parse(&text).ok_or_else(|| {
            Error::new(
                sqlstate::DATA_CORRUPTED,
                format!("{} is damaged", path.display()),
            )
            .hint(REPLACE_NODE_HINT)
        })?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => (0, 0),
        Err(error) => return Err(io_error("read", &path, &error)),
    };
    if floor > PROTOCOL {
        let message = format!(
            "data directory {} needs protocol version {floor}, but this dbos has version {PROTOCOL}",
            data_dir.display()
        );
        let hint = "the cluster was upgraded: run the newer version of dbos";
        return Err(Error::new(sqlstate::CONFIG_FILE_ERROR, message).hint(hint));
    }
    Ok((floor, active))
}

fn parse(text: &str) -> Option<(u32, u32)> {
    let mut lines = text.lines();
    let mut field = |name: &str| lines.next()?.strip_prefix(name)?.parse::<u32>().ok();
    let (floor, active) = (field("floor ")?, field("active ")?);
    (active <= floor).then_some((floor, active))
}

#[cfg(test)]
mod tests;
