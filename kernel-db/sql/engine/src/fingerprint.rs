//! Computes the [`Fingerprint`] of a request. Partitions store it, so the hashes must not change.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Value;
use crate::array::Elements;
use crate::codec::value::encode;
use kernel_base::context::Context;
use kernel_base::fingerprint::{Fingerprint, hash_long};

/// From this length on, vector instructions repay their set-up.
const LONG_BYTES_MIN: usize = 1 << 10;

#[inline]
fn hash(bytes: &[u8], seed: u64) -> u64 {
    match bytes.len() {
        ..LONG_BYTES_MIN => xxh3_64_with_seed(bytes, seed),
        _ => hash_long(bytes, seed),
    }
}

/// The hashes of the statements of a request so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestHash {
    texts: u64,
    params: u64,
}

/// The argument of [`RequestHash::add_text`].
pub fn text_hash(text: &str) -> u64 {
    hash(text.as_bytes(), 0)
}

impl RequestHash {
    pub fn add_text(&mut self, text_hash: u64) {
        self.texts = hash(&text_hash.to_le_bytes(), self.texts);
    }

    /// Leaves out what a schema change can alter between two attempts, such as an integer's width.
    pub fn add_params(&mut self, params: &[Value]) {
        for param in params {
            let seed = self.params;
            self.params = match param {
                Value::Null => hash(&[], !seed),
                Value::Int2(n) => hash(&i64::from(*n).to_le_bytes(), seed),
                Value::Int4(n) => hash(&i64::from(*n).to_le_bytes(), seed),
                Value::Int8(n) => hash(&n.to_le_bytes(), seed),
                Value::Text(text) | Value::Json(text) | Value::Jsonb(text) => {
                    hash(text.as_bytes(), seed)
                }
                Value::Enum { label, .. } => hash(label.as_bytes(), seed),
                Value::Bytea(bytes) => hash(bytes, seed),
                Value::Array { items, .. } => {
                    self.add_elements(items);
                    hash(&(items.len() as u64).to_le_bytes(), self.params)
                }
                other => hash(&encode(other), seed),
            };
        }
    }

    /// As `add_params`, without decoding the elements.
    fn add_elements(&mut self, elements: &Elements) {
        let Some(strings) = elements.strings() else {
            return self.add_params(elements);
        };
        for string in strings {
            let seed = self.params;
            self.params = string.map_or_else(|| hash(&[], !seed), |bytes| hash(bytes, seed));
        }
    }

    /// The owner is taken from names, because a node that lags may not know their oids yet.
    pub fn finish(self, context: &Context) -> Fingerprint {
        Fingerprint {
            owner: hash(context.database.as_bytes(), text_hash(&context.user)),
            statements: hash(&self.params.to_le_bytes(), self.texts) as u32,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_parameters_have_the_released_hash() {
        let bytes: Vec<u8> = (0..=250).cycle().take(9000).collect();
        for length in (LONG_BYTES_MIN..bytes.len()).step_by(61) {
            for seed in [0, 1, u64::MAX / 3] {
                let part = &bytes[..length];
                assert_eq!(hash(part, seed), xxh3_64_with_seed(part, seed));
            }
        }
    }
}
