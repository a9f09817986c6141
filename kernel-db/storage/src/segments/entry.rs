//! What a log entry holds in place of data that is in a segment.
//!
//! The entry's `context` marks it as a reference. Its data is the segment, the offset, the length and
//! the checksum of the real data, as four u64. Optionally, the cuts between the data's
//! [pieces](super::pieces) follow, each a u32.

use bytes::{Buf, Bytes};
use prost::encoding::{WireType, decode_key, decode_varint};
use raft::eraftpb::Entry;

use super::pieces::Pieces;
use super::{Extent, SegmentFiles, damaged};
use kernel_base::error::Result;

/// The segment was synced before the entry was appended.
const SYNCED: &[u8] = b"segment";
/// The entry may have reached the disk before its data.
const UNSYNCED: &[u8] = b"unsynced segment";
/// The numbers of these fields in the protobuf message `Entry`.
const DATA_FIELD: u32 = 4;
const CONTEXT_FIELD: u32 = 6;

/// See the module's documentation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryReference {
    pub extent: Extent,
    pub checksum: u64,
    pub cuts: Vec<u32>,
    pub is_synced: bool,
}

impl EntryReference {
    /// None if the entry holds its data itself.
    pub fn of(entry: &Entry) -> Option<Self> {
        Self::decode(&entry.context, &entry.data)
    }

    fn decode(context: &[u8], mut data: &[u8]) -> Option<Self> {
        if context != SYNCED && context != UNSYNCED {
            return None;
        }
        let mut next = || data.try_get_u64().ok();
        Some(Self {
            extent: Extent {
                segment: next()?,
                offset: next()?,
                length: next()?,
            },
            checksum: next()?,
            cuts: std::iter::from_fn(|| data.try_get_u32().ok()).collect(),
            is_synced: context == SYNCED,
        })
    }

    /// The references in `entries`, which are protobuf messages one after another.
    pub(crate) fn all_in(mut entries: &[u8]) -> Vec<Self> {
        let mut references = Vec::new();
        let mut data: &[u8] = &[];
        while let Some((field, value)) = take_field(&mut entries) {
            match field {
                DATA_FIELD => data = value,
                CONTEXT_FIELD => references.extend(Self::decode(value, data)),
                _ => {}
            }
        }
        references
    }

    /// Takes the place of the entry's data, and returns that.
    pub(super) fn replace_data(&self, entry: &mut Entry) -> Bytes {
        let extent = self.extent;
        let fields = [extent.segment, extent.offset, extent.length, self.checksum];
        entry.context = Bytes::from_static(if self.is_synced { SYNCED } else { UNSYNCED });
        let mut encoded = fields.map(u64::to_be_bytes).concat();
        encoded.extend(self.cuts.iter().flat_map(|cut| cut.to_be_bytes()));
        std::mem::replace(&mut entry.data, encoded.into())
    }

    /// XX001 if the data is missing or fails its checksum.
    pub fn read(&self, files: &impl SegmentFiles) -> Result<Vec<u8>> {
        self.read_pieces(files).map(|(data, _)| data)
    }

    /// As [`Self::read`], with the checksums that it has computed.
    pub(super) fn read_pieces(&self, files: &impl SegmentFiles) -> Result<(Vec<u8>, Pieces)> {
        let mut data = Vec::new();
        files.read(self.extent, &mut data)?;
        match Pieces::of(&data, &self.cuts) {
            Some(pieces) if pieces.checksum_of_all() == self.checksum => Ok((data, pieces)),
            _ => Err(damaged(
                self.extent.segment,
                "a log entry fails its checksum",
            )),
        }
    }
}

/// The number and the bytes of the next field. An entry's other fields are varints.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (field, wire_type) = decode_key(rest).ok()?;
    let number = decode_varint(rest).ok()?;
    if wire_type != WireType::LengthDelimited {
        return Some((field, &[]));
    }
    Some((field, rest.split_off(..usize::try_from(number).ok()?)?))
}
