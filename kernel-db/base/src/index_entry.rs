//! The way from an index entry to its row, which needs no catalogue.
//!
//! A key begins with its table's id (4 bytes) and its index's (2 bytes, 0 for a row). An entry's key
//! ends with the row's primary key. Its value says where that begins (4 bytes, little endian).

/// Where the primary key begins in the key of an entry. None if the entry is damaged.
#[inline]
pub fn primary_offset(key: &[u8], value: &[u8]) -> Option<usize> {
    let offset = u32::from_le_bytes(*value.first_chunk()?) as usize;
    (offset <= key.len()).then_some(offset)
}

/// The key of an entry's row. None if `key` is a row's own key.
pub fn row_key(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let (table, index) = key.first_chunk::<6>()?.split_at(4);
    let primary = &key[primary_offset(key, value).filter(|_| index != [0, 0])?..];
    Some([table, &[0, 0], primary].concat())
}
