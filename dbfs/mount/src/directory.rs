//! Open directories, which are read in pages by name.
//!
//! Linux numbers the entries. Positions 0 and 1 are `.` and `..`, and the others map to pages.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use dbfs::posix::{Inode, ROOT, Volume, name};
use fuser::asynchronous::{DirEntList, DirEntListBuilder, Result};
use fuser::{Errno, FileType};

use crate::errno::errno;
use crate::lock;
use crate::reply::{file_type, ino};
use crate::state::State;

const DOTS: u64 = 2;

#[derive(Default)]
pub(crate) struct Listing {
    /// The last name of each full page that was read.
    page_ends: Vec<String>,
    /// The page that was read last, with its number.
    page: Option<(usize, Vec<Inode>)>,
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
        let index = offset.saturating_sub(DOTS) as usize;
        let (page, skipped) = (index / Volume::PAGE, index % Volume::PAGE);
        let entries = self.page(number, &mut listing, page).await?;
        for (next, entry) in (offset.max(DOTS) + 1..).zip(entries.iter().skip(skipped)) {
            let name = name::decode(&entry.name);
            let inode = ino(entry.number);
            if builder
                .add(next, OsStr::from_bytes(&name), inode, file_type(entry.mode))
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

    /// The entries of a page. It is empty beyond the end of the directory.
    async fn page<'a>(
        &self,
        number: i64,
        listing: &'a mut Listing,
        wanted: usize,
    ) -> Result<&'a [Inode]> {
        while listing
            .page
            .as_ref()
            .is_none_or(|(page, _)| *page != wanted)
        {
            let page = wanted.min(listing.page_ends.len());
            let after = page
                .checked_sub(1)
                .map_or("", |previous| &listing.page_ends[previous]);
            let entries = self.list(number, after).await?;
            let is_full = entries.len() == Volume::PAGE;
            if page == listing.page_ends.len() && is_full {
                listing
                    .page_ends
                    .extend(entries.last().map(|entry| entry.name.clone()));
            }
            listing.page = Some((page, entries));
            if page < wanted && !is_full {
                return Ok(&[]);
            }
        }
        Ok(listing.page.as_ref().map_or(&[], |(_, entries)| entries))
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
