//! Remembers which buffers of log entries are in segments, by their addresses in memory.
//!
//! A value reaches the state store as a slice of its entry, perhaps through a prepared record. Its
//! address therefore tells where it is on the disk, and no layer in between needs to know. The
//! table holds each buffer, so that no other data can take its address.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::Extent;
use super::pieces::Pieces;

/// See the module's documentation. A node has one.
pub struct Placed {
    /// Beyond this the oldest buffers are forgotten. Their values are then written a second time.
    bytes_max: usize,
    buffers: Mutex<Buffers>,
}

impl Default for Placed {
    fn default() -> Self {
        Self::new(128 << 20)
    }
}

#[derive(Default)]
struct Buffers {
    by_address: BTreeMap<usize, Buffer>,
    /// Oldest first.
    addresses: VecDeque<usize>,
    bytes: usize,
    /// Inserted since the buffers were last swept.
    new_bytes: usize,
}

struct Buffer {
    bytes: Bytes,
    extent: Extent,
    file: Arc<Path>,
    pieces: Pieces,
}

impl Buffers {
    fn forget(&mut self, is_gone: impl Fn(&Buffer) -> bool) {
        let by_address = &mut self.by_address;
        by_address.retain(|_, buffer| !is_gone(buffer));
        self.addresses
            .retain(|address| by_address.contains_key(address));
        self.bytes = by_address.values().map(|buffer| buffer.bytes.len()).sum();
        self.new_bytes = 0;
    }
}

impl Placed {
    pub fn new(bytes_max: usize) -> Self {
        let buffers = Mutex::default();
        Self { bytes_max, buffers }
    }

    pub fn bytes(&self) -> usize {
        self.buffers().bytes
    }

    fn buffers(&self) -> MutexGuard<'_, Buffers> {
        self.buffers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `bytes` are at `extent` of `file`.
    pub(super) fn insert(&self, bytes: &Bytes, extent: Extent, file: PathBuf, pieces: Pieces) {
        let buffers = &mut *self.buffers();
        buffers.new_bytes += bytes.len();
        // A sweep visits all buffers, so it waits for a share of new ones.
        if buffers.new_bytes > buffers.bytes / 8 {
            // A buffer that only this table holds will not be asked for.
            buffers.forget(|buffer| buffer.bytes.is_unique());
        }
        let address = bytes.as_ptr().addr();
        let buffer = Buffer {
            bytes: bytes.clone(),
            extent,
            file: file.into(),
            pieces,
        };
        match buffers.by_address.insert(address, buffer) {
            Some(before) => buffers.bytes -= before.bytes.len(),
            None => buffers.addresses.push_back(address),
        }
        buffers.bytes += bytes.len();
        while buffers.bytes > self.bytes_max
            && let Some(oldest) = buffers.addresses.pop_front()
        {
            let gone = buffers.by_address.remove(&oldest);
            buffers.bytes -= gone.map_or(0, |buffer| buffer.bytes.len());
        }
    }

    pub(super) fn forget_segment(&self, segment: u64) {
        self.buffers()
            .forget(|buffer| buffer.extent.segment == segment);
    }

    /// The checksum of `value`, if the log has hashed it as a piece of its entry.
    pub(crate) fn checksum(&self, value: &[u8]) -> Option<u64> {
        let address = value.as_ptr().addr();
        let buffers = self.buffers();
        let (start, buffer) = buffers.by_address.range(..=address).next_back()?;
        let skipped = address - start;
        buffer.pieces.checksum_of(skipped, skipped + value.len())
    }

    /// Where `value` is, if it is a slice of such a buffer.
    pub(crate) fn find(&self, value: &[u8]) -> Option<(Extent, Arc<Path>)> {
        let (buffers, address) = (self.buffers(), value.as_ptr().addr());
        let (start, buffer) = buffers.by_address.range(..=address).next_back()?;
        let skipped = address - start;
        let extent = buffer.extent.part(skipped as u64, value.len() as u64);
        (skipped + value.len() <= buffer.bytes.len()).then(|| (extent, Arc::clone(&buffer.file)))
    }
}
