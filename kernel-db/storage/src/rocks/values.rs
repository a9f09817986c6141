//! The large values of a state store: apply turns them into references, and reads turn those back.
//!
//! The segments are in the directory of the RocksDB database. A spill syncs them first, so no
//! durable row refers to bytes that a crash can lose. Until then the log has the values.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::reference::{Piece, Reference, is_reference, take_head};
use crate::Patch;
use crate::segments::files::DiskSegments;
use crate::segments::{Extent, Placed, SEGMENT_BYTES, SegmentFiles, checksum, damaged};
use kernel_base::error::Result;
use kernel_base::head;

/// A value of this size goes to a segment.
pub(crate) const VALUE_BYTES_MIN: usize = head::LARGE_BYTES_MIN;
/// A piece of this size does not stay in its reference.
const LITERAL_BYTES_MAX: u64 = 512;
/// A shorter piece is not worth a read of its own.
const EXTENT_BYTES_MIN: u64 = 64;
/// A value with more pieces is written whole again, which bounds the cost of reading it.
const PIECES_MAX: usize = 32;
/// The owner in the ids of a state store's own segments. The log's have their group there.
const OWN: u16 = u16::MAX;

/// See the module's documentation.
pub(crate) struct Values {
    pub(super) files: DiskSegments,
    placed: Arc<Placed>,
    loaded_bytes: Arc<AtomicU64>,
    writing: Mutex<Writing>,
    /// Counts the segments that were removed or replaced.
    pub(super) sweeps: AtomicU64,
}

#[derive(Default)]
struct Writing {
    /// The store's own segment that takes values.
    newest: Option<u64>,
    /// The segments that a running sweep may remove or replace. They get no new references.
    frozen: HashSet<u64>,
}

impl Values {
    pub(crate) fn open(
        dir: &Path,
        placed: Arc<Placed>,
        loaded_bytes: Arc<AtomicU64>,
    ) -> Result<Self> {
        Ok(Self {
            files: DiskSegments::open(dir)?,
            placed,
            loaded_bytes,
            writing: Mutex::default(),
            sweeps: AtomicU64::new(0),
        })
    }

    fn writing(&self) -> MutexGuard<'_, Writing> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on only `segments` get no new references.
    pub(super) fn freeze(&self, segments: impl IntoIterator<Item = u64>) {
        let Writing { newest, frozen } = &mut *self.writing();
        *frozen = segments.into_iter().collect();
        newest.take_if(|segment| frozen.contains(segment));
    }

    /// The reference of a new value, with its bytes still as a literal.
    pub(super) fn whole(&self, value: &Bytes) -> Reference {
        Reference {
            checksum: (self.placed.checksum(value)).unwrap_or_else(|| checksum(value)),
            first_bytes: value.slice(..head::BYTES.min(value.len())),
            pieces: vec![Piece::Literal(value.clone())],
        }
    }

    /// As [`Values::whole`], for a value that `patch` has made of the stored value `old`.
    pub(super) fn patched(&self, value: &Bytes, old: &[u8], patch: &Patch) -> Result<Reference> {
        let mut new = self.whole(value);
        let Some(old) = Reference::decode(old)?.filter(|old| old.checksum == patch.base) else {
            return Ok(new);
        };
        let (mut pieces, mut done) = (Vec::new(), 0);
        for run in &patch.runs {
            pieces.extend(old.range(done, run.offset));
            pieces.push(Piece::Literal(run.bytes.clone()));
            done = run.offset + run.bytes.len() as u64;
        }
        pieces.extend(old.range(done, patch.length));
        let mut start = 0;
        for piece in &mut pieces {
            let end = start + piece.length() as usize;
            if piece.length() < EXTENT_BYTES_MIN {
                *piece = Piece::Literal(value.slice(start..end));
            }
            start = end;
        }
        pieces.dedup_by(|next, last| match (&*last, &*next) {
            (Piece::Literal(first), Piece::Literal(second)) => {
                *last = Piece::Literal([&first[..], second].concat().into());
                true
            }
            _ => false,
        });
        if pieces.len() <= PIECES_MAX {
            new.pieces = pieces;
        }
        Ok(new)
    }

    /// As [`Values::whole`], for a value with which the stored value `source` begins.
    pub(super) fn shared(&self, value: &Bytes, source: &[u8]) -> Result<Reference> {
        let mut new = self.whole(value);
        let frozen = &self.writing().frozen;
        if let Some(source) = Reference::decode(source)?
            && !(source.extents()).any(|extent| frozen.contains(&extent.segment))
        {
            new.pieces = source.range(0, value.len() as u64).collect();
        }
        Ok(new)
    }

    /// Replaces the long literals of `references` by extents. It writes those that the log has not.
    pub(super) fn store(&self, references: &mut [Reference]) -> Result<()> {
        let mut writing = self.writing();
        let (mut unplaced, mut adopted) = (Vec::new(), None);
        for piece in references.iter_mut().flat_map(|r| &mut r.pieces) {
            let Piece::Literal(bytes) = &*piece else {
                continue;
            };
            if piece.length() < LITERAL_BYTES_MAX {
                continue;
            }
            let placed = self.placed.find(bytes).filter(|(extent, file)| {
                !writing.frozen.contains(&extent.segment)
                    && (adopted == Some(extent.segment) || self.files.adopt(extent.segment, file))
            });
            match placed {
                Some((extent, _)) => {
                    if adopted.replace(extent.segment) != Some(extent.segment) {
                        // Under memory durability, the log may not have synced these bytes yet.
                        self.files.note_written(extent.segment)?;
                    }
                    *piece = Piece::Extent(extent);
                }
                None => unplaced.push((bytes.clone(), piece)),
            }
        }
        if unplaced.is_empty() {
            return Ok(());
        }
        let segment = writing.newest.map_or_else(|| self.files.create(OWN), Ok)?;
        let (bytes, pieces): (Vec<_>, Vec<_>) = unplaced.into_iter().unzip();
        for (piece, extent) in pieces.into_iter().zip(self.files.append(segment, &bytes)?) {
            *piece = Piece::Extent(extent);
            writing.newest = (extent.offset + extent.length < SEGMENT_BYTES).then_some(segment);
        }
        Ok(())
    }

    /// Replaces a reference by its value. XX001 if that is missing or fails its checksum.
    #[inline]
    pub(crate) fn resolve(&self, stored: &mut Bytes) -> Result<()> {
        if is_reference(stored) {
            *stored = self.load(stored)?.into();
        }
        Ok(())
    }

    /// As [`Values::resolve`]. With `heads`, a reference becomes the head of its value if it has one.
    #[inline]
    pub(crate) fn resolve_as(&self, stored: &mut Bytes, heads: bool) -> Result<()> {
        if heads {
            take_head(stored);
        }
        self.resolve(stored)
    }

    pub(crate) fn load(&self, stored: &[u8]) -> Result<Vec<u8>> {
        let Some(reference) = Reference::decode(stored)? else {
            return Ok(stored.to_vec());
        };
        let mut value = Vec::with_capacity(reference.length() as usize);
        for piece in &reference.pieces {
            match piece {
                Piece::Extent(extent) => self.files.read(*extent, &mut value)?,
                Piece::Literal(bytes) => value.extend_from_slice(bytes),
            }
        }
        self.loaded_bytes
            .fetch_add(value.len() as u64, Ordering::Relaxed);
        if checksum(&value) != reference.checksum {
            let first = reference.extents().next();
            let segment = first.map_or(0, |extent: Extent| extent.segment);
            return Err(damaged(segment, "a value fails its checksum"));
        }
        Ok(value)
    }

    /// Repeats a read that has failed while segments were removed. It may have got a reference just
    /// before that became garbage.
    pub(crate) fn reading<T>(&self, mut read: impl FnMut() -> Result<T>) -> Result<T> {
        loop {
            let sweeps = self.sweeps.load(Ordering::SeqCst);
            match read() {
                Err(_) if self.sweeps.load(Ordering::SeqCst) != sweeps => {}
                result => return result,
            }
        }
    }
}
