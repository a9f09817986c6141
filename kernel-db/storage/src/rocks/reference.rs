//! What a state store holds in place of a large value.
//!
//! A reference is a magic number, the value's XXH3 and its length, and then its pieces. A piece is
//! an extent of a segment, or a few bytes themselves. A new value has one piece. A
//! [patch](crate::Patch) gives a reference that shares most pieces with the previous version. Before
//! the pieces comes a copy of the value's first bytes, for its [`head`].
//!
//! No value of the kernel begins with the magic number: a row begins with a tag below 12, and the
//! others with a small number, JSON or a protobuf key.

use bytes::{Buf, BufMut, Bytes};

use super::keys::corrupt;
use crate::segments::Extent;
use kernel_base::error::Result;
use kernel_base::head;

const MAGIC: &[u8] = b"\xff\xfe\x9c\xa5seg1";
const EXTENT: u8 = 0;
const LITERAL: u8 = 1;
const FIRST_BYTES: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    Extent(Extent),
    Literal(Bytes),
}

impl Piece {
    pub(crate) fn length(&self) -> u64 {
        match self {
            Self::Extent(extent) => extent.length,
            Self::Literal(bytes) => bytes.len() as u64,
        }
    }

    fn part(&self, start: u64, end: u64) -> Self {
        match self {
            Self::Extent(extent) => Self::Extent(extent.part(start, end - start)),
            Self::Literal(bytes) => Self::Literal(bytes.slice(start as usize..end as usize)),
        }
    }
}

/// See the module's documentation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) checksum: u64,
    pub(crate) first_bytes: Bytes,
    pub(crate) pieces: Vec<Piece>,
}

pub(crate) fn is_reference(stored: &[u8]) -> bool {
    stored.starts_with(MAGIC)
}

/// The length of the value that `stored` is or refers to.
pub(crate) fn value_len(stored: &[u8]) -> usize {
    let length = (stored.strip_prefix(MAGIC)).and_then(|rest| rest.get(8..)?.first_chunk());
    length.map_or(stored.len(), |length| u32::from_be_bytes(*length) as usize)
}

/// The checksum and the first bytes of the value that `stored` refers to, if it has them.
#[inline]
pub(crate) fn head_of(stored: &[u8]) -> Option<(u64, &[u8])> {
    let mut fields = stored.strip_prefix(MAGIC)?;
    let (checksum, _length) = (fields.try_get_u64().ok()?, fields.try_get_u32().ok()?);
    let mut fields = fields.strip_prefix(&[FIRST_BYTES])?;
    let length = fields.try_get_u32().ok()?;
    Some((checksum, fields.get(..length as usize)?))
}

/// Replaces a reference by the head of its value.
#[inline]
pub(crate) fn take_head(stored: &mut Bytes) {
    if let Some((checksum, first_bytes)) = head_of(stored) {
        *stored = head::encode(checksum, first_bytes);
    }
}

impl Reference {
    /// None if `stored` is the value itself.
    pub(crate) fn decode(stored: &[u8]) -> Result<Option<Self>> {
        let fields = stored.strip_prefix(MAGIC);
        (fields.map(|fields| Self::read(fields).ok_or_else(corrupt))).transpose()
    }

    fn read(mut fields: &[u8]) -> Option<Self> {
        let (checksum, mut pieces) = (fields.try_get_u64().ok()?, Vec::new());
        fields.try_get_u32().ok()?;
        let mut first_bytes = Bytes::new();
        while let Ok(kind) = fields.try_get_u8() {
            let length = fields.try_get_u32().ok()?;
            if kind == FIRST_BYTES {
                first_bytes = Bytes::copy_from_slice(fields.split_off(..length as usize)?);
                continue;
            }
            pieces.push(match kind {
                EXTENT => Piece::Extent(Extent {
                    segment: fields.try_get_u64().ok()?,
                    offset: fields.try_get_u64().ok()?,
                    length: length.into(),
                }),
                _ => Piece::Literal(Bytes::copy_from_slice(fields.split_off(..length as usize)?)),
            });
        }
        Some(Self {
            checksum,
            first_bytes,
            pieces,
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(2 * head::BYTES);
        out.put_slice(MAGIC);
        out.put_u64(self.checksum);
        out.put_u32(self.length() as u32);
        out.put_u8(FIRST_BYTES);
        out.put_u32(self.first_bytes.len() as u32);
        out.put_slice(&self.first_bytes);
        for piece in &self.pieces {
            let is_extent = matches!(piece, Piece::Extent(_));
            out.put_u8(if is_extent { EXTENT } else { LITERAL });
            out.put_u32(piece.length() as u32);
            match piece {
                Piece::Extent(extent) => {
                    out.put_u64(extent.segment);
                    out.put_u64(extent.offset);
                }
                Piece::Literal(bytes) => out.put_slice(bytes),
            }
        }
        out.into()
    }

    pub(crate) fn length(&self) -> u64 {
        self.pieces.iter().map(Piece::length).sum()
    }

    pub(crate) fn extents(&self) -> impl Iterator<Item = Extent> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Extent(extent) => Some(*extent),
            Piece::Literal(_) => None,
        })
    }

    /// The pieces of the bytes from `start` up to `end`.
    pub(crate) fn range(&self, start: u64, end: u64) -> impl Iterator<Item = Piece> {
        let mut next = 0;
        self.pieces.iter().filter_map(move |piece| {
            let offset = next;
            next += piece.length();
            let (from, to) = (start.max(offset), end.min(next));
            (from < to).then(|| piece.part(from - offset, to - offset))
        })
    }
}
