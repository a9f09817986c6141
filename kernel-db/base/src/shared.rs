//! Copies of short byte strings that are cheap to share.

use bytes::Bytes;

/// The longest string that [`copy`] stores together with its reference count.
pub const INLINE_BYTES_MAX: usize = 247;

/// A copy of `bytes`. A short one takes one allocation, however often it is cloned.
/// `Bytes::copy_from_slice` takes a second one at the first clone.
pub fn copy(bytes: &[u8]) -> Bytes {
    // With the length and the reference count, each size fills a size class of the allocator.
    match bytes.len() {
        0 => Bytes::new(),
        1..=23 => Inline::<23>::share(bytes),
        24..=39 => Inline::<39>::share(bytes),
        40..=55 => Inline::<55>::share(bytes),
        56..=87 => Inline::<87>::share(bytes),
        88..=119 => Inline::<119>::share(bytes),
        120..=183 => Inline::<183>::share(bytes),
        184..=INLINE_BYTES_MAX => Inline::<INLINE_BYTES_MAX>::share(bytes),
        _ => Bytes::copy_from_slice(bytes),
    }
}

struct Inline<const N: usize> {
    bytes: [u8; N],
    length: u8,
}

impl<const N: usize> Inline<N> {
    #[inline]
    fn share(from: &[u8]) -> Bytes {
        let mut bytes = [0; N];
        bytes[..from.len()].copy_from_slice(from);
        let length = from.len() as u8;
        Bytes::from_owner(Self { bytes, length })
    }
}

impl<const N: usize> AsRef<[u8]> for Inline<N> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..usize::from(self.length)]
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_copy_of_any_length_equals_its_source() {
        let source: Vec<u8> = (0..=255).cycle().take(300).collect();
        for length in 0..source.len() {
            assert_eq!(super::copy(&source[..length]), source[..length]);
        }
    }
}
