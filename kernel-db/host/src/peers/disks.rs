//! Which data directory each of the other nodes has.
//!
//! What holds: a node that comes back with another one under its old number takes part in nothing. It does not know what it has
//! voted for and acknowledged, and would promise the opposite.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::files::io_error;
use crate::files::write_durably;
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};

/// SQLSTATE for a node that lost its data.
pub const LOST: &str = "DB006";

/// In a file, as this node may be the only one that remembers.
pub struct Disks {
    path: PathBuf,
    known: RefCell<BTreeMap<u64, u64>>,
}

impl Disks {
    pub fn open(data_dir: &Path) -> Result<Self> {
        let path = data_dir.join("DISKS");
        let text = match std::fs::read_to_string(&path) {
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => String::new(),
            read => read.map_err(|e| io_error("read", &path, &e))?,
        };
        let line = |line: &str| {
            let (node, disk) = line.split_once(' ')?;
            Some((node.parse().ok()?, u64::from_str_radix(disk, 16).ok()?))
        };
        let known: Option<_> = text.lines().map(line).collect();
        let known = known.ok_or_else(|| {
            let text = format!("{} is damaged", path.display());
            Error::new(sqlstate::DATA_CORRUPTED, text).hint("if every other node still has its original data directory, remove this file and start the node again")
        })?;
        Ok(Self {
            path,
            known: RefCell::new(known),
        })
    }

    /// The highest id that a node has connected with, or 0.
    pub fn last_node(&self) -> u64 {
        self.known.borrow().keys().max().copied().unwrap_or(0)
    }

    /// Remembers the first that a node comes with; [`LOST`] for any other. 0 is a program that does not tell.
    pub fn check(&self, node: u64, disk: u64) -> Result<()> {
        let before = self.known.borrow().get(&node).copied();
        match before {
            _ if disk == 0 => Ok(()),
            Some(before) if before == disk => Ok(()),
            Some(_) => Err(Error::new(
                LOST,
                format!("node {node} has lost its data: it has a different data directory than before and cannot rejoin under this id"),
            )
            .hint(REPLACE_NODE_HINT)),
            None => {
                let mut known = self.known.borrow().clone();
                known.insert(node, disk);
                let line = |(node, disk): (&u64, &u64)| format!("{node} {disk:016x}\n");
                write_durably(&self.path, &known.iter().map(line).collect::<String>())?;
                *self.known.borrow_mut() = known;
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_data_directory_is_refused_and_that_is_remembered() {
        let dir = tempfile::tempdir().unwrap();
        let disks = Disks::open(dir.path()).unwrap();
        for (node, disk) in [(2, 7), (3, u64::MAX), (2, 7), (2, 0)] {
            disks.check(node, disk).unwrap();
        }
        let disks = Disks::open(dir.path()).unwrap();
        disks.check(3, u64::MAX).unwrap();
        assert_eq!(disks.check(2, 8).unwrap_err().sqlstate(), LOST);
        std::fs::write(dir.path().join("DISKS"), "rubbish").unwrap();
        assert!(Disks::open(dir.path()).is_err());
    }
}
