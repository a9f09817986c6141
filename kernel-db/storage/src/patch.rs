//! A large value as the bytes in which it differs from its previous version.
//!
//! Both versions are compared at equal offsets, which finds overwrites and appends. For example, an
//! append of 100 bytes to a row of 60 KB gives two runs: the row's header and its new end.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use kernel_base::error::{Error, Result};

/// A shorter value is always written whole.
const VALUE_BYTES_MIN: usize = 1 << 10;
/// The unit of comparison.
const CHUNK_BYTES: usize = 64;
const RUNS_MAX: usize = 16;
/// A value that differs in so many evenly spread chunks counts as rewritten.
const PROBES: usize = 8;

/// What turns one version of a value into the next.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Patch {
    /// The XXH3 of the previous version.
    #[prost(fixed64, tag = "1")]
    pub base: u64,
    /// Of the new version.
    #[prost(uint64, tag = "2")]
    pub length: u64,
    /// In ascending order. All other bytes are those of the previous version.
    #[prost(message, repeated, tag = "3")]
    pub runs: Vec<Run>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Run {
    #[prost(uint64, tag = "1")]
    pub offset: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub bytes: Bytes,
}

impl Patch {
    /// False if no previous version can give a patch for `value`.
    pub fn may_shorten(value: &[u8]) -> bool {
        value.len() >= VALUE_BYTES_MIN
    }

    /// None if the patch would save less than a third of `new`, or if samples suggest that.
    pub fn between(old: &[u8], new: &Bytes) -> Option<Self> {
        let differs_at = |probe: usize| {
            let start = new.len() / (2 * PROBES) * (2 * probe + 1);
            let chunk = start..start + CHUNK_BYTES;
            old.get(chunk.clone()) != new.get(chunk)
        };
        if !Self::may_shorten(new) || (0..PROBES).all(differs_at) {
            return None;
        }
        let (mut ranges, mut changed) = (Vec::<(usize, usize)>::new(), 0);
        for (start, chunk) in (0..).step_by(CHUNK_BYTES).zip(new.chunks(CHUNK_BYTES)) {
            let end = start + chunk.len();
            if old.get(start..end) == Some(chunk) {
                continue;
            }
            changed += chunk.len();
            match ranges.last_mut() {
                Some(last) if last.1 == start => last.1 = end,
                _ => ranges.push((start, end)),
            }
            if changed > new.len() / 3 * 2 || ranges.len() > RUNS_MAX {
                return None;
            }
        }
        let run = |(start, end): (usize, usize)| {
            let differs = |at: &usize| old.get(*at) != new.get(*at);
            let start = (start..end).find(differs).unwrap_or(start);
            let end = (start..end).rfind(differs).map_or(end, |last| last + 1);
            Run {
                offset: start as u64,
                bytes: new.slice(start..end),
            }
        };
        Some(Self {
            base: xxh3_64(old),
            length: new.len() as u64,
            runs: ranges.into_iter().map(run).collect(),
        })
    }

    /// The new version. It fails unless `old` is the version that the patch was made from.
    pub fn apply(&self, old: &[u8]) -> Result<Bytes> {
        let misfit = || Error::internal("a patch does not fit the row that it changes");
        let added: usize = self.runs.iter().map(|run| run.bytes.len()).sum();
        let length = self.length as usize;
        if xxh3_64(old) != self.base || length > old.len() + added {
            return Err(misfit());
        }
        let mut value = Vec::with_capacity(length);
        value.extend_from_slice(&old[..length.min(old.len())]);
        value.resize(length, 0);
        for run in &self.runs {
            let rest = value.get_mut(run.offset as usize..);
            let place = rest.and_then(|rest| rest.get_mut(..run.bytes.len()));
            place.ok_or_else(misfit)?.copy_from_slice(&run.bytes);
        }
        Ok(value.into())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    proptest! {
        #[test]
        fn a_patch_costs_its_change_and_gives_the_new_version(
            length in 2000..9000_usize,
            (at, count) in (0..9000_usize, 0..600_usize),
            cut in 0..100_usize,
        ) {
            let old: Vec<u8> = (0..length).map(|n| (n % 251) as u8).collect();
            let mut new = old[..length - cut].to_vec();
            let at = at.min(new.len());
            new.resize(new.len().max(at + count), 0);
            new[at..at + count].fill(0xff);
            let new = Bytes::from(new);
            let patch = Patch::between(&old, &new).unwrap();
            prop_assert!(patch.encoded_len() <= count + 32);
            prop_assert_eq!(patch.apply(&old).unwrap(), new);
            prop_assert!(patch.apply(&old[1..]).is_err());
        }
    }

    #[test]
    fn a_value_that_changes_throughout_has_no_patch() {
        assert!(Patch::between(&[1; 4096], &vec![2; 4096].into()).is_none());
    }
}
