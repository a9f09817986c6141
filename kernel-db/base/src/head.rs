//! The first bytes of a large row, which a store can return without loading the row.
//!
//! A state store keeps a large row in a segment file, and its first [`BYTES`] beside the key. A
//! statement that needs only leading columns says so with `StoreMode::AcceptHeads`. A read may then
//! return a **head** in place of the row: a magic number, the XXH3 of the whole row, and those bytes.
//! The statement reads again if the head lacks one of its columns.
//!
//! No row begins with the magic number. Code that expects a row therefore fails on a head with
//! XX001, and never takes it for a shorter row.

use bytes::Bytes;

/// How many bytes of a row a head has.
pub const BYTES: usize = 64;
/// A state store keeps a value of this size in a segment.
pub const LARGE_BYTES_MIN: usize = 1 << 10;

const MAGIC: &[u8] = b"\xff\xfe\x9c\xa5head";

/// Stands in a cache for a row that was locked and not fetched. The row may not even exist.
pub const UNREAD: Bytes = Bytes::from_static(MAGIC);

/// True if a read can use this cached row, head or [`UNREAD`].
#[inline]
pub fn serves(cached: &[u8], accepts_heads: bool) -> bool {
    !is_head(cached) || accepts_heads && cached != MAGIC
}

/// The head of the row that has this checksum and begins with `first_bytes`.
pub fn encode(checksum: u64, first_bytes: &[u8]) -> Bytes {
    [MAGIC, &checksum.to_be_bytes(), first_bytes]
        .concat()
        .into()
}

/// The checksum and the first bytes of the row. None if `value` is the row itself.
#[inline]
pub fn decode(value: &[u8]) -> Option<(u64, &[u8])> {
    let (checksum, first_bytes) = value.strip_prefix(MAGIC)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*checksum), first_bytes))
}

#[inline]
pub fn is_head(value: &[u8]) -> bool {
    value.starts_with(MAGIC)
}
