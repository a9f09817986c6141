//! Fetches the small files of a directory together, for programs such as `grep -r` and `tar c`.
//!
//! The first small file that is read in a leased directory costs a request of its own. A second one
//! near it suggests a scan, so its request also fetches the files around it. The directory's lease
//! shows that they have not changed meanwhile. If programs then read most of those, the scan probably goes
//! on in the next directory, and the first file there brings its neighbours too.
//!
//! Provenance would take those files for read. So nothing is fetched ahead for a job, or in a branch.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use dbfs::Kind;
use dbfs::posix::Inode;

use crate::read::SEGMENT;
use crate::state::State;
use crate::{callers, lock};

const FILES_MAX: usize = 64;
const BYTES_MAX: i64 = 1 << 20;
/// In a directory with more entries, a scan must go in the order of the names. Random reads of a
/// large directory then fetch nothing ahead.
const NEAR_ENTRIES: usize = 256;

/// How well the last fetch of several files has paid.
#[derive(Default)]
pub(crate) struct Scan {
    fetched: AtomicUsize,
    /// The reads of a file's start that the cache has served since.
    hits: AtomicUsize,
}

impl Scan {
    pub fn note_hit(&self) {
        self.hits.fetch_add(1, Ordering::Relaxed);
    }

    fn restart(&self, fetched: usize) {
        self.fetched.store(fetched, Ordering::Relaxed);
        self.hits.store(0, Ordering::Relaxed);
    }

    fn is_under_way(&self) -> bool {
        let fetched = self.fetched.load(Ordering::Relaxed);
        fetched > 0 && self.hits.load(Ordering::Relaxed) >= fetched / 2
    }
}

fn is_small(file: &Inode) -> bool {
    let is_plain = file.file_type() == Inode::FILE && file.kind == Kind::Localized;
    is_plain && (1..=SEGMENT).contains(&file.size)
}

impl State {
    /// The content of a file that is not cached. `None` if it must be fetched alone.
    pub async fn fetch_with_neighbours(&self, file: &Inode) -> Option<Bytes> {
        let is_recorded =
            callers::current().is_some() || self.owner.is_some() || self.records_reads;
        if is_recorded || !is_small(file) {
            return None;
        }
        let files = self.select_neighbours(file)?;
        self.scan.restart(files.len());
        let mut wanted = None;
        // The read of the single file reports an error.
        for (row, data) in self.volume.read_whole(&files).await.ok()? {
            if self.contents.is_current(row) {
                let data = Bytes::from(data);
                self.contents.keep(row, 0, &data);
                wanted = wanted.or((row.number == file.number).then_some(data));
            }
        }
        wanted
    }

    /// The file, and the small files to fetch with it.
    fn select_neighbours(&self, file: &Inode) -> Option<Vec<Inode>> {
        let mut known = lock(&self.known);
        let (_, number, _) = known.covered(file.number)?;
        let directory = known.live(number)?;
        let last = directory.last_fetched.replace(file.name.clone());
        let mut after = last.or_else(|| self.scan.is_under_way().then(String::new))?;
        if directory.size() <= NEAR_ENTRIES {
            after.clear();
        }
        let mut near = known.page(number, &after, NEAR_ENTRIES)?;
        let index = near.iter().position(|entry| entry == file)?;
        near.rotate_left(index);
        near.retain(|entry| !known.is_unstored(entry.number));
        drop(known);
        near.retain(|entry| is_small(entry) && !self.contents.has_start_of(entry));
        let mut bytes = 0;
        let fits = |entry: &Inode| {
            bytes += entry.size;
            bytes <= BYTES_MAX
        };
        let files = Vec::from_iter(near.into_iter().take(FILES_MAX).take_while(fits));
        let last = files.iter().map(|file| file.name.clone()).max();
        lock(&self.known).live(number)?.last_fetched = last;
        Some(files)
    }
}
