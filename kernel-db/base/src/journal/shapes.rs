//! Shapes that are stored once, and not in every page.
//!
//! A shape is often larger than the events of a small transaction. A leader therefore stores each
//! shape in a row of its own, and pages keep only its first eight bytes, which are its id. A
//! [`Reader`] puts the shapes back. These rows are never removed: there is one for each definition
//! that a captured table has had.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;

use super::page::{PageBuilder, with_shapes};
use super::{Reader, SHAPE, damaged, key};
use crate::error::Result;

const ID_BYTES: usize = size_of::<u64>();

fn id_of(shape: &[u8]) -> Option<u64> {
    shape.first_chunk().copied().map(u64::from_le_bytes)
}

/// The ids of the shapes that one leader has stored. A new leader stores each shape again.
#[derive(Debug, Default)]
pub struct StoredShapes(HashSet<u64>);

impl StoredShapes {
    /// Replaces the shapes of a page by their ids. `store` gets the key and the value of each row
    /// that the page's entry must write.
    pub fn extract(&mut self, page: &mut PageBuilder, mut store: impl FnMut(Bytes, Bytes)) {
        for shape in page.shapes_mut() {
            if let Some(id) = id_of(shape).filter(|_| shape.len() > ID_BYTES) {
                if self.0.insert(id) {
                    store(key(SHAPE, &[id]), shape.clone());
                }
                shape.truncate(ID_BYTES);
            }
        }
    }

    /// An encoded page with ids in place of the shapes that earlier entries have stored.
    pub fn abridge(&self, page: Bytes) -> Result<Bytes> {
        with_shapes(page, |mut shape| {
            if id_of(&shape).is_some_and(|id| self.0.contains(&id)) {
                shape.truncate(ID_BYTES);
            }
            Ok(shape)
        })
    }
}

impl Reader<'_> {
    /// An encoded page with shapes in place of their ids. `cache` has those that were read before.
    pub(super) fn expand(&mut self, page: Bytes, cache: &mut HashMap<u64, Bytes>) -> Result<Bytes> {
        with_shapes(page, |shape| {
            let Some(id) = id_of(&shape).filter(|_| shape.len() == ID_BYTES) else {
                return Ok(shape);
            };
            if let Some(cached) = cache.get(&id) {
                return Ok(cached.clone());
            }
            let slot = self.slot();
            let stored = (self.store.get(&key(SHAPE, &[id]), slot)?).ok_or_else(damaged)?;
            cache.insert(id, stored.clone());
            Ok(stored)
        })
    }
}
