//! Finds a key among the old versions in memory, which are in order of their ends.
//!
//! Apply maintains no index. A read that has far to go sorts the versions in chunks, and later reads
//! search those. A fresh snapshot has only a short way, and never does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::recent::Past;

/// A chunk has this many versions, and all others with the same end as its last one.
const CHUNK_VERSIONS: usize = if cfg!(test) { 4 } else { 2048 };

/// The chunks, each under the time after which its versions end.
#[derive(Debug, Default)]
pub(crate) struct Chunks(Mutex<BTreeMap<u64, Chunk>>);

#[derive(Clone, Debug)]
struct Chunk {
    last_end: u64,
    /// The places of its versions, counted from the first, in order of their keys.
    by_key: Arc<[u32]>,
}

impl Chunks {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Chunk>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops the chunks that a change of the versions which end from `first` to `last` affects.
    pub(crate) fn invalidate(&mut self, first: u64, last: u64) {
        let chunks = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        // Nearly always a version is added behind all chunks.
        if chunks
            .last_key_value()
            .is_some_and(|(_, chunk)| chunk.last_end >= first)
        {
            chunks.retain(|after, chunk| chunk.last_end < first || *after >= last);
        }
    }

    /// Offers one piece of `history` to `visit`: at least the versions in `range` that end from just
    /// after `since` up to the time that it returns. None if there are no more. `visit` returns false
    /// if it needs no further key in the direction of the read.
    pub(crate) fn visit(
        &self,
        history: &[Past],
        since: u64,
        (range, reverse): ((&[u8], &[u8]), bool),
        mut visit: impl FnMut(&Past) -> bool,
    ) -> Option<u64> {
        let ending_after = |ts: u64| &history[history.partition_point(|past| past.end <= ts)..];
        let rest = ending_after(since);
        let mut last_end = rest.get(CHUNK_VERSIONS).or(rest.last())?.end;
        let known =
            (self.lock().range(..=since).next_back()).map(|(ts, chunk)| (*ts, chunk.clone()));
        let (after, chunk) = match known.filter(|(_, chunk)| chunk.last_end > since) {
            Some(known) => known,
            None => {
                let next = self.lock().range(since..).next().map(|(after, _)| *after);
                last_end = last_end.min(next.unwrap_or(u64::MAX));
                let piece = &rest[..rest.partition_point(|past| past.end <= last_end)];
                if piece.len() <= CHUNK_VERSIONS {
                    piece.iter().for_each(|past| _ = visit(past));
                    return Some(last_end);
                }
                (since, self.sort(since, piece))
            }
        };
        let versions = ending_after(after);
        let at = |place: &u32| &versions[*place as usize];
        let before = |key: &[u8]| chunk.by_key.partition_point(|place| at(place).key < key);
        let mut within = chunk.by_key[before(range.0)..before(range.1)]
            .iter()
            .map(at);
        match reverse {
            true => within.rev().all(visit),
            false => within.all(visit),
        };
        Some(chunk.last_end)
    }

    fn sort(&self, after: u64, piece: &[Past]) -> Chunk {
        let mut by_key: Vec<u32> = (0..piece.len() as u32).collect();
        by_key.sort_by_key(|place| &piece[*place as usize].key);
        let chunk = Chunk {
            last_end: piece.last().map_or(after, |past| past.end),
            by_key: by_key.into(),
        };
        self.lock().insert(after, chunk.clone());
        chunk
    }
}
