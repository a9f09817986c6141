//! Reads a directory in pages, in order of the names. Each entry comes with its attributes (READDIRPLUS).
//!
//! The position after an entry is a hash of its name, so it stays valid when other entries come or
//! go, and in another handle. The mount remembers the names of recent positions, because the entry
//! itself may be gone when a reader returns.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use dbfs::posix::{Inode, ROOT, Volume, name};
use fuser::asynchronous::Result;
use fuser::{Errno, Generation, ReplyDirectoryPlus};

use crate::errno::errno;
use crate::lock;
use crate::state::State;

/// The positions 0 and 1 are those of `.` and `..`.
const DOTS: u64 = 2;
/// The memory for the names of positions.
pub(crate) const POSITION_BYTES_MAX: usize = 16 << 20;
/// The least that an entry takes of a reply.
const ENTRY_BYTES_MIN: usize = 160;

/// What a reply is made of.
pub(crate) struct Page {
    directory: Inode,
    /// The number of `..`.
    above: i64,
    entries: Vec<Inode>,
    /// No entry follows these.
    is_last: bool,
}

fn position_after(name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    (hasher.finish() >> 1).max(DOTS + 1)
}

impl State {
    /// Reads the entries at a position, for a reply with `room` bytes.
    pub async fn page_at(
        &self,
        (number, handle): (i64, u64),
        offset: u64,
        room: usize,
    ) -> Result<Page> {
        let end = lock(&self.listings).begin_read(number, handle)?;
        let above = if offset < DOTS {
            self.parent_of(number).await?
        } else {
            number
        };
        let (mut entries, mut is_last) = (Vec::new(), true);
        if end != Some(offset) {
            let after = self.name_before(number, offset.max(DOTS)).await?;
            let limit = (room / ENTRY_BYTES_MIN).clamp(1, Volume::PAGE);
            (entries, is_last) = self.list(number, &after, limit).await?;
        }
        // Linux takes each size for the present one, so it must include the buffered writes.
        for entry in entries
            .iter_mut()
            .filter(|entry| self.open_file(entry.number).is_some())
        {
            if let Ok(current) = self.reported(entry.number).await {
                let (parent, name) = (entry.parent.clone(), entry.name.clone());
                *entry = Inode {
                    parent,
                    name,
                    ..current
                };
            }
        }
        if entries.is_empty() {
            self.drop_outdated_listing(number).await;
        }
        let directory = self.last_seen(number).ok_or(Errno::ESTALE)?;
        Ok(Page {
            directory,
            above,
            entries,
            is_last,
        })
    }

    /// Adds as much of a page as fits. Linux gets a reference to each entry.
    pub fn fill(&self, (handle, offset): (u64, u64), page: Page, reply: &mut ReplyDirectoryPlus) {
        let (number, mut end) = (page.directory.number, offset.max(DOTS));
        // Linux uses only the number and the type of these two.
        let mut dot = self.file_attributes(&page.directory);
        for (next, name, inode) in [(1, ".", number), (2, "..", page.above)] {
            dot.ino = self.ino(inode);
            if offset < next && reply.add(next, name, &Duration::ZERO, &dot, Generation(0)) {
                return;
            }
        }
        for entry in &page.entries {
            let (next, name) = (position_after(&entry.name), name::decode(&entry.name));
            let (name, attributes) = (OsStr::from_bytes(&name), self.file_attributes(entry));
            let (for_attributes, mut for_name) = self.times_to_live(entry, number, &entry.name);
            if self.observed.is_some() {
                // A program that uses the entry then causes a lookup, which is observed.
                for_name = Duration::ZERO;
            }
            if reply.add_with_ttls(
                next,
                name,
                &for_attributes,
                &for_name,
                &attributes,
                Generation(0),
            ) {
                return;
            }
            self.remember(entry);
            lock(&self.positions).insert(next, entry.name.clone());
            end = next;
        }
        // Linux asks once more, which then needs no read. Any later request reads again.
        lock(&self.listings).set_end(handle, (page.is_last && end != offset).then_some(end));
    }

    async fn parent_of(&self, number: i64) -> Result<i64> {
        if number == self.top {
            return Ok(number);
        }
        let parent = self.last_seen(number).map(|inode| inode.parent);
        let Some(path) = parent.filter(|path| path.len() > 1) else {
            return Ok(ROOT);
        };
        if let Some(above) = lock(&self.known).by_path.get(&path) {
            return Ok(*above);
        }
        let (up, name) = path.rsplit_once('/').unwrap_or_default();
        let found = self
            .volume
            .lookup(if up.is_empty() { "/" } else { up }, name)
            .await;
        Ok(found.map_err(errno)?.map_or(ROOT, |inode| inode.number))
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
            let (entries, is_last) = self.list(number, &after, Volume::PAGE).await?;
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

    /// About `limit` entries after a name, and whether they are known to be the last.
    async fn list(&self, number: i64, after: &str, limit: usize) -> Result<(Vec<Inode>, bool)> {
        if let Some(entries) = self.leased_page(number, after, limit).await? {
            let is_last = entries.is_empty();
            return Ok((entries, is_last));
        }
        let mut directory = self.stored(number).await?;
        while directory.links > 0 {
            let path = directory.path();
            let entries = self
                .volume
                .list_path(&path, after, limit)
                .await
                .map_err(errno)?;
            // As in a lookup, the result holds only if the directory has not moved.
            directory = self.stored(number).await?;
            if directory.path() == path {
                let is_last = entries.len() < limit;
                return Ok((entries, is_last));
            }
        }
        Ok((Vec::new(), true))
    }
}
