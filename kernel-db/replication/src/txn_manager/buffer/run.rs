//! A sorted, immutable run of buffered writes in a scratch file.
//!
//! The file is a sequence of blocks. Memory holds the first key of each block and a Bloom filter,
//! about two bytes for each write.

use std::iter::Peekable;

use bytes::{Buf, BufMut, Bytes};
use kernel_base::error::Result;
use kernel_base::scratch::ScratchFile;
use xxhash_rust::xxh3::xxh3_64;

use super::Written;

const BLOCK_BYTES: usize = 4 << 10;
/// Bytes that are appended to the file at once.
const WRITE_BYTES: usize = 256 << 10;
/// Keys for each 64-bit word of the filter. About one lookup in seventy is a false positive.
const KEYS_PER_WORD: usize = 5;
/// Key length, value length, group, write number and flags.
const HEADER_BYTES: usize = 4 + 4 + 4 + 8 + 1;
const DELETED: u8 = 1;
const FRESH: u8 = 2;

/// A key and one version of it. A run can hold several, because of savepoints.
pub type Version = (Bytes, Written);
pub type Versions<'a> = Box<dyn Iterator<Item = Result<Version>> + 'a>;

pub struct Run {
    file: Box<dyn ScratchFile>,
    /// The first key and the offset of each block.
    blocks: Vec<(Bytes, u64)>,
    last_key: Bytes,
    filter: Vec<u64>,
    pub bytes: u64,
    pub count: usize,
    /// How often its writes have been merged.
    pub level: u32,
}

impl Run {
    /// Writes at most `count_max` versions, which are in ascending order of keys.
    pub fn write(
        file: Box<dyn ScratchFile>,
        versions: impl Iterator<Item = Result<Version>>,
        count_max: usize,
        level: u32,
    ) -> Result<Self> {
        let mut run = Self {
            file,
            blocks: Vec::new(),
            last_key: Bytes::new(),
            filter: vec![0; count_max / KEYS_PER_WORD + 1],
            bytes: 0,
            count: 0,
            level,
        };
        let (mut pending, mut block_end) = (Vec::new(), 0);
        for version in versions {
            let (key, written) = version?;
            if run.bytes >= block_end {
                run.blocks.push((Bytes::copy_from_slice(&key), run.bytes));
                block_end = run.bytes + BLOCK_BYTES as u64;
            }
            let (word, bits) = run.filter_bits(xxh3_64(&key));
            run.filter[word] |= bits;
            run.bytes += encode(&key, &written, &mut pending);
            run.count += 1;
            run.last_key = key;
            if pending.len() >= WRITE_BYTES {
                run.file.append(&pending)?;
                pending.clear();
            }
        }
        run.last_key = Bytes::copy_from_slice(&run.last_key);
        run.file.append(&pending)?;
        Ok(run)
    }

    fn filter_bits(&self, hash: u64) -> (usize, u64) {
        let word = ((hash >> 32) * self.filter.len() as u64) >> 32;
        let bits = (0..5).fold(0, |bits, n| bits | 1 << (hash >> (6 * n) & 63));
        (word as usize, bits)
    }

    /// False if the run certainly lacks the key, whose `xxh3_64` hash is `hash`.
    pub fn may_contain(&self, key: &[u8], hash: u64) -> bool {
        if self.last_key[..] < *key {
            return false;
        }
        let (word, bits) = self.filter_bits(hash);
        self.filter[word] & bits == bits
    }

    /// The versions of the keys in `from..to`, or `None` if the range misses the run.
    pub fn range<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
        reverse: bool,
    ) -> Option<Versions<'a>> {
        let end = self.blocks.partition_point(|(first, _)| first[..] < *to);
        if end == 0 || self.last_key[..] < *from {
            return None;
        }
        // The versions of one key can start in the block before the one that begins with it.
        let start = self.blocks.partition_point(|(first, _)| first[..] < *from);
        let blocks = start.saturating_sub(1)..end;
        let read = move |block| {
            let mut versions = self.read_block(block, from, to);
            if reverse {
                versions.reverse();
            }
            versions
        };
        Some(match reverse {
            true => Box::new(blocks.rev().flat_map(read)),
            false => Box::new(blocks.flat_map(read)),
        })
    }

    fn read_block(&self, block: usize, from: &[u8], to: &[u8]) -> Vec<Result<Version>> {
        let offset = self.blocks[block].1;
        let end = self.blocks.get(block + 1).map_or(self.bytes, |next| next.1);
        let data = match self.file.read(offset, (end - offset) as usize) {
            Ok(data) => data,
            Err(error) => return vec![Err(error)],
        };
        let (mut rest, mut versions) = (&data[..], Vec::new());
        while rest.len() >= HEADER_BYTES {
            let (key_bytes, value_bytes) = (rest.get_u32() as usize, rest.get_u32() as usize);
            let (group, noted, flags) = (rest.get_u32(), rest.get_u64() as usize, rest.get_u8());
            let (key, value) = rest[..key_bytes + value_bytes].split_at(key_bytes);
            rest = &rest[key_bytes + value_bytes..];
            if key >= to {
                break;
            }
            if key >= from {
                let written = Written {
                    group,
                    value: (flags & DELETED == 0).then(|| data.slice_ref(value)),
                    fresh: flags & FRESH != 0,
                    noted,
                };
                versions.push(Ok((data.slice_ref(key), written)));
            }
        }
        versions
    }
}

/// Returns the number of bytes appended.
fn encode(key: &[u8], written: &Written, out: &mut Vec<u8>) -> u64 {
    let value = written.value.as_deref().unwrap_or_default();
    out.put_u32(key.len() as u32);
    out.put_u32(value.len() as u32);
    out.put_u32(written.group);
    out.put_u64(written.noted as u64);
    out.put_u8(u8::from(written.value.is_none()) * DELETED + u8::from(written.fresh) * FRESH);
    out.put_slice(key);
    out.put_slice(value);
    (HEADER_BYTES + key.len() + value.len()) as u64
}

/// Merges sources that are each in the order of their keys.
pub struct Merge<'a> {
    /// The source with the next key is last.
    sources: Vec<Peekable<Versions<'a>>>,
    waiting: Vec<Peekable<Versions<'a>>>,
    reverse: bool,
}

impl<'a> Merge<'a> {
    pub fn new(sources: impl Iterator<Item = Versions<'a>>, reverse: bool) -> Self {
        Self {
            sources: Vec::new(),
            waiting: sources.map(Iterator::peekable).collect(),
            reverse,
        }
    }

    /// Puts a source at its place in the order. Runs often do not overlap, so that is mostly last.
    fn insert(&mut self, mut source: Peekable<Versions<'a>>) {
        let Some(head) = source.peek() else { return };
        let mut at = self.sources.len();
        while let (Ok((key, _)), true) = (head, at > 0) {
            let comes_first = match self.sources[at - 1].peek() {
                Some(Ok((other, _))) if self.reverse => other > key,
                Some(Ok((other, _))) => other < key,
                _ => true,
            };
            if !comes_first {
                break;
            }
            at -= 1;
        }
        self.sources.insert(at, source);
    }
}

impl Iterator for Merge<'_> {
    type Item = Result<Version>;

    fn next(&mut self) -> Option<Self::Item> {
        while let Some(source) = self.waiting.pop() {
            self.insert(source);
        }
        let mut source = self.sources.pop()?;
        let version = source.next();
        self.waiting.push(source);
        version
    }
}
