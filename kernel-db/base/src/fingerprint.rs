//! Identifies who sent a request with an id, and what it asked for (I11).
//!
//! A partition stores the fingerprint as a trailer of the request's response. A reader of the
//! response ignores the trailer: it does not read past the end of a result, and in a stored error the
//! trailer is an unknown protobuf field. A response without a trailer never ends in 0xff, because its
//! last field is UTF-8 text or a varint.

use bytes::Bytes;

/// The key of the length-delimited protobuf field 127, and its length.
const HEAD: [u8; 3] = [0xfa, 0x07, 13];
const END: u8 = 0xff;
pub const TRAILER_BYTES: usize = 16;

/// Both hashes are stored, so their definitions must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// A hash of the user's and the database's names.
    pub owner: u64,
    /// A hash of the statements and their parameters.
    pub statements: u32,
}

impl Fingerprint {
    pub fn trailer(self) -> [u8; TRAILER_BYTES] {
        let mut trailer = [END; TRAILER_BYTES];
        trailer[..3].copy_from_slice(&HEAD);
        trailer[3..11].copy_from_slice(&self.owner.to_be_bytes());
        trailer[11..15].copy_from_slice(&self.statements.to_be_bytes());
        trailer
    }

    /// The fingerprint at the end of `stored`, if there is one.
    pub fn of_stored(stored: &[u8]) -> Option<Self> {
        let trailer = stored.last_chunk::<TRAILER_BYTES>()?;
        let fields = trailer.strip_prefix(&HEAD)?.strip_suffix(&[END])?;
        let (owner, statements) = fields.split_first_chunk()?;
        Some(Self {
            owner: u64::from_be_bytes(*owner),
            statements: u32::from_be_bytes(*statements.first_chunk()?),
        })
    }
}

/// XXH3 of a long parameter. It is compiled here, because the quick build optimises this crate.
#[inline(never)]
pub fn hash_long(bytes: &[u8], seed: u64) -> u64 {
    twox_hash::XxHash3_64::oneshot_with_seed(seed, bytes)
}

/// Separates a stored response from its trailer.
pub fn split(mut stored: Bytes) -> (Bytes, Option<Fingerprint>) {
    let fingerprint = Fingerprint::of_stored(&stored);
    if fingerprint.is_some() {
        stored.truncate(stored.len() - TRAILER_BYTES);
    }
    (stored, fingerprint)
}
