//! Memory for the short-lived keys of the overlay: those of a scan's rows and of the open batch.

use bytes::{Bytes, BytesMut};

use super::table::RowKey;

/// A key keeps its whole chunk in memory, so chunks are small.
const CHUNK_BYTES: usize = 2 << 10;

/// Cuts keys from shared chunks. A chunk whose keys are all dropped is used again.
#[derive(Debug, Default)]
pub(crate) struct KeyBuffer(BytesMut);

impl KeyBuffer {
    #[inline]
    pub(crate) fn copy(&mut self, key: &[u8]) -> Bytes {
        self.make_room(key.len());
        self.0.extend_from_slice(key);
        self.0.split().freeze()
    }

    #[inline]
    pub(crate) fn of_row(&mut self, key: &RowKey) -> Bytes {
        self.make_room(key.len());
        key.write_to(&mut self.0);
        self.0.split().freeze()
    }

    #[inline]
    fn make_room(&mut self, length: usize) {
        if self.0.capacity() < length && !self.0.try_reclaim(length.max(CHUNK_BYTES)) {
            self.0 = BytesMut::with_capacity(length.max(CHUNK_BYTES));
        }
    }
}
