//! Open directories, which are read in pages by name.
//!
//! The position after an entry is a hash of its name, so it stays valid when other entries come or
//! go, and in another handle. The mount remembers the names of recent positions, because the entry
//! itself may be gone when a reader returns.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;

use dbfs::posix::{Inode, ROOT, Volume, name};
use fuser::asynchronous::{DirEntList, DirEntListBuilder, Result};
use fuser::{Errno, FileType};

use crate::errno::errno;
use crate::lock;
use crate::reply::{file_type, ino};
use crate::state::State;

/// The positions 0 and 1 are those of `.` and `..`.
const DOTS: u64 = 2;
/// The memory for the names of positions.
pub(crate) const POSITION_BYTES_MAX: usize = 16 << 20;

/// The page of a directory that a handle has read last.
#[derive(Default)]
pub(crate) struct Listing {
    /// The position before the first entry; 0 if no page was read.
    start: u64,
    /// Each with the position after it.
    entries: Vec<(u64, Inode)>,
}

impl Listing {
    /// The index of the entry at a position, if it is within the page or at its end.
    fn index_of(&self, position: u64) -> Option<usize> {
        if position == self.start {
            return Some(0);
        }
        let previous = self
            .entries
            .iter()
            .position(|(after, _)| *after == position);
        previous.map(|index| index + 1)
    }
}

fn position_after(name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    (hasher.finish() >> 1).max(DOTS + 1)
}

impl State {
    pub async fn read_directory(
        &self,
        (number, handle): (i64, u64),
        offset: u64,
        mut builder: DirEntListBuilder,
    ) -> Result<DirEntList> {
        let listing = lock(&self.listings)
            .get(&handle)
            .cloned()
            .ok_or(Errno::EBADF)?;
        let mut listing = listing.lock().await;
        if offset == 0 {
            *listing = Listing::default();
        }
        for position in offset..DOTS {
            let (name, inode) = match position {
                0 => (".", number),
                _ => ("..", self.parent_of(number).await?),
            };
            let added = builder.add(position + 1, name, ino(inode), FileType::Directory);
            if added.is_err() {
                return Ok(builder.build());
            }
        }
        let first = self.seek(number, &mut listing, offset.max(DOTS)).await?;
        let mut positions = lock(&self.positions);
        for (next, entry) in &listing.entries[first..] {
            positions.insert(*next, entry.name.clone());
            let name = name::decode(&entry.name);
            let inode = ino(entry.number);
            if builder
                .add(
                    *next,
                    OsStr::from_bytes(&name),
                    inode,
                    file_type(entry.mode),
                )
                .is_err()
            {
                break;
            }
        }
        Ok(builder.build())
    }

    async fn parent_of(&self, number: i64) -> Result<i64> {
        let parent = self.last_seen(number).map(|inode| inode.parent);
        let Some(path) = parent.filter(|path| path.len() > 1) else {
            return Ok(ROOT);
        };
        let (up, name) = path.rsplit_once('/').unwrap_or_default();
        let found = self
            .volume
            .lookup(if up.is_empty() { "/" } else { up }, name)
            .await;
        Ok(found.map_err(errno)?.map_or(ROOT, |inode| inode.number))
    }

    /// Makes `listing` the page that continues at a position, and returns the index in that page.
    async fn seek(&self, number: i64, listing: &mut Listing, position: u64) -> Result<usize> {
        let after = match listing.index_of(position) {
            Some(index) if index < Volume::PAGE => return Ok(index),
            Some(index) => listing.entries[index - 1].1.name.clone(),
            None => self.name_before(number, position).await?,
        };
        let entries = self.list(number, &after).await?.into_iter();
        *listing = Listing {
            start: position,
            entries: entries
                .map(|entry| (position_after(&entry.name), entry))
                .collect(),
        };
        Ok(0)
    }

    /// The name after which a position lies. If the mount has forgotten it and the entry is gone, the
    /// listing starts again: that repeats entries, but loses none.
    async fn name_before(&self, number: i64, position: u64) -> Result<String> {
        if position == DOTS {
            return Ok(String::new());
        }
        if let Some(name) = lock(&self.positions).get(position) {
            return Ok(name);
        }
        let mut after = String::new();
        loop {
            let entries = self.list(number, &after).await?;
            let is_last = entries.len() < Volume::PAGE;
            for entry in entries {
                after = entry.name;
                if position_after(&after) == position {
                    return Ok(after);
                }
            }
            if is_last {
                return Ok(String::new());
            }
        }
    }

    async fn list(&self, number: i64, after: &str) -> Result<Vec<Inode>> {
        let mut directory = self.stored(number).await?;
        while directory.links > 0 {
            let entries = self.volume.list(&directory, after).await.map_err(errno)?;
            // As in a lookup, the result holds only if the directory has not moved.
            let now = self.stored(number).await?;
            if now.path() == directory.path() {
                return Ok(entries);
            }
            directory = now;
        }
        Ok(Vec::new())
    }
}
