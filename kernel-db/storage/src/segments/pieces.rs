//! Hashes an entry in pieces, so that the state store need not hash its large values again.
//!
//! The entry is cut before and after each large value. Its checksum is the XXH3 of the pieces'
//! checksums. An entry without cuts has the XXH3 of its bytes.

use super::checksum;

/// The end of each piece, and its checksum.
#[derive(Debug, Default)]
pub(super) struct Pieces(Vec<(usize, u64)>);

impl Pieces {
    /// None unless `cuts` ascend within `data`.
    pub(super) fn of(data: &[u8], cuts: &[u32]) -> Option<Self> {
        let ends = cuts.iter().map(|cut| *cut as usize).chain([data.len()]);
        let mut pieces = Vec::with_capacity(cuts.len() + 1);
        let mut start = 0;
        for end in ends {
            pieces.push((end, checksum(data.get(start..end)?)));
            start = end;
        }
        Some(Self(pieces))
    }

    pub(super) fn checksum_of_all(&self) -> u64 {
        if let [(_, only)] = self.0[..] {
            return only;
        }
        let checksums = Vec::from_iter(self.0.iter().map(|(_, piece)| piece.to_be_bytes()));
        checksum(checksums.as_flattened())
    }

    /// The checksum of the bytes `start..end`, if they are one piece.
    pub(super) fn checksum_of(&self, start: usize, end: usize) -> Option<u64> {
        let index = self.0.partition_point(|piece| piece.0 < end);
        let piece_start = index.checked_sub(1).map_or(0, |before| self.0[before].0);
        let (piece_end, checksum) = *self.0.get(index)?;
        (piece_start == start && piece_end == end).then_some(checksum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: &[u8] = b"head, a value, tail";

    #[test]
    fn only_a_whole_piece_has_a_checksum() {
        let pieces = Pieces::of(DATA, &[6, 13]).unwrap();
        for start in 0..DATA.len() {
            for end in start + 1..=DATA.len() {
                let is_piece = [(0, 6), (6, 13), (13, DATA.len())].contains(&(start, end));
                let expected = is_piece.then(|| checksum(&DATA[start..end]));
                assert_eq!(pieces.checksum_of(start, end), expected);
            }
        }
        assert!(Pieces::of(DATA, &[13, 6]).is_none());
        assert!(Pieces::of(DATA, &[20]).is_none());
    }

    #[test]
    fn the_checksum_of_all_covers_each_byte() {
        let of = |data: &[u8], cuts: &[u32]| Pieces::of(data, cuts).unwrap().checksum_of_all();
        assert_eq!(of(DATA, &[]), checksum(DATA));
        for index in 0..DATA.len() {
            let mut damaged = DATA.to_vec();
            damaged[index] ^= 1;
            assert_ne!(of(&damaged, &[6, 13]), of(DATA, &[6, 13]));
        }
    }
}
