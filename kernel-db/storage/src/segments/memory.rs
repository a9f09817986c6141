//! Segments in memory with a crash model, for the simulator.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::{Extent, SegmentFiles, damaged};
use kernel_base::error::Result;

/// The fake of [`super::files::DiskSegments`].
#[derive(Debug, Default)]
pub struct MemSegments(Mutex<Files>);

#[derive(Debug, Default)]
struct Files {
    /// Each with the length that is synced.
    contents: BTreeMap<u64, (Vec<u8>, usize)>,
    created: u64,
}

impl MemSegments {
    /// Loses the end of what was not synced. `seed` decides how much.
    pub fn crash(&self, seed: u64) {
        for (segment, (bytes, synced)) in &mut self.files().contents {
            let unsynced = (bytes.len() - *synced) as u64;
            *synced += (seed.wrapping_add(*segment) % (unsynced + 1)) as usize;
            bytes.truncate(*synced);
        }
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SegmentFiles for MemSegments {
    fn create(&self, owner: u16) -> Result<u64> {
        let mut files = self.files();
        files.created += 1;
        let segment = u64::from(owner) << 48 | files.created;
        files.contents.insert(segment, (Vec::new(), 0));
        Ok(segment)
    }

    fn append(&self, segment: u64, pieces: &[Bytes]) -> Result<Vec<Extent>> {
        let mut files = self.files();
        let file = files.contents.get_mut(&segment);
        let (bytes, _) = file.ok_or_else(|| damaged(segment, "the file is missing"))?;
        let add = |piece: &Bytes| {
            let (offset, length) = (bytes.len() as u64, piece.len() as u64);
            bytes.extend_from_slice(piece);
            Extent {
                segment,
                offset,
                length,
            }
        };
        Ok(pieces.iter().map(add).collect())
    }

    fn sync(&self) -> Result<()> {
        for (bytes, synced) in self.files().contents.values_mut() {
            *synced = bytes.len();
        }
        Ok(())
    }

    fn read(&self, extent: Extent, out: &mut Vec<u8>) -> Result<()> {
        let (files, range) = (self.files(), extent.offset as usize..extent.end() as usize);
        let found = (files.contents.get(&extent.segment)).and_then(|(bytes, _)| bytes.get(range));
        out.extend(found.ok_or_else(|| damaged(extent.segment, "a value is missing"))?);
        Ok(())
    }

    fn sizes(&self) -> Vec<(u64, u64)> {
        let files = self.files();
        let sizes = files.contents.iter();
        sizes.map(|(id, file)| (*id, file.0.len() as u64)).collect()
    }

    fn remove(&self, segment: u64) -> Result<()> {
        self.files().contents.remove(&segment);
        Ok(())
    }

    fn keep_only(&self, segment: u64, extents: Vec<Extent>) -> Result<()> {
        if let Some((bytes, _)) = self.files().contents.get_mut(&segment) {
            let is_kept = |at| extents.iter().any(|e| (e.offset..e.end()).contains(&at));
            let lost = (0..).zip(bytes).filter(|(at, _)| !is_kept(*at));
            lost.for_each(|(_, byte)| *byte = 0);
        }
        Ok(())
    }
}
