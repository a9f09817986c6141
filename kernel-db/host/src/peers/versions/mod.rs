//! The protocol versions of a node, which let two adjacent programs run in one cluster.
//!
//! A version covers everything that nodes exchange or replicate. A node raises its `floor` when all
//! nodes have a newer program, and from then on refuses older programs. It raises `active` when all
//! nodes have raised their floors. Only then may it write the new formats.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::files::write_durably;
use crate::protocol::{PROTOCOL, PROTOCOL_OLDEST, VersionFile};
use kernel_base::error::{Error, Result};
use kernel_base::format::raise_active;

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
    /// The directory had no file `PROTOCOL` when this program opened it.
    pub is_new: bool,
}

impl StoredVersions {
    /// Refuses a directory that needs a newer program, and durably moves an older one to
    /// [`PROTOCOL_OLDEST`]. Call it before anything else is opened.
    pub fn open(data_dir: &Path) -> Result<Self> {
        let path = data_dir.join(VersionFile::NAME);
        let VersionFile { floor, active } = VersionFile::read(data_dir)?;
        let current = Mutex::new(Versions {
            newest: PROTOCOL,
            floor,
            active,
        });
        let stored = Self {
            path,
            current,
            is_new: floor == 0,
        };
        stored.raise(PROTOCOL_OLDEST, PROTOCOL_OLDEST)?;
        Ok(stored)
    }

    pub fn get(&self) -> Versions {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Neither value decreases. They are durable before `get` returns them.
    pub fn raise(&self, floor: u32, active: u32) -> Result<()> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let (floor, active) = (current.floor.max(floor), current.active.max(active));
        if (floor, active) != (current.floor, current.active) {
            write_durably(&self.path, &VersionFile { floor, active }.text())?;
            (current.floor, current.active) = (floor, active);
        }
        raise_active(active);
        Ok(())
    }

    /// Checks the versions in the handshake of node `from`, or of the admin client if that is 0.
    pub fn admit(&self, from: u64, newest: u32, floor: u32) -> Result<()> {
        let own = self.get();
        // The admin client stores nothing, so that of an adjacent release works at any time.
        let is_known_client = from == 0 && (PROTOCOL_OLDEST..=PROTOCOL + 1).contains(&newest);
        if is_known_client || own.accepts(newest, floor) {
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

#[cfg(test)]
mod tests;
