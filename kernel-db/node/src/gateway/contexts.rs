//! The contexts of requests that other nodes forward.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;

use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql::catalog::NameScope;
use kernel_sql::settings::name_scope;

/// Each remote connection has one context at a time.
const CONTEXTS_MAX: NonZeroUsize = NonZeroUsize::new(4096).unwrap();
/// Larger contexts are decoded for every request.
const CACHED_BYTES_MAX: usize = 4 << 10;

type Decoded = (Arc<Context>, Arc<NameScope>);

/// Decoded contexts by their encoding, so that a request costs one lookup and no allocation.
pub(super) struct Contexts(LruCache<Vec<u8>, Decoded>);

impl Default for Contexts {
    fn default() -> Self {
        Self(LruCache::new(CONTEXTS_MAX))
    }
}

impl Contexts {
    pub fn decode(&mut self, bytes: &[u8]) -> Result<Decoded> {
        if let Some(found) = self.0.get(bytes) {
            return Ok(found.clone());
        }
        let context = Context::from_bytes(bytes)?;
        let scope = Arc::new(name_scope(&context));
        let decoded = (Arc::new(context), scope);
        if bytes.len() <= CACHED_BYTES_MAX {
            self.0.put(bytes.to_vec(), decoded.clone());
        }
        Ok(decoded)
    }
}
