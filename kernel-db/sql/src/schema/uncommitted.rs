//! A transaction's private catalogue.

use std::sync::Arc;

use rpds::{ListSync, RedBlackTreeSetSync};

use crate::catalog::{Catalog, Dropped};

/// A committed catalogue with one transaction's changes on top. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Uncommitted {
    pub(crate) catalog: Arc<Catalog>,
    /// The oids of the objects that the transaction has created, changed or removed.
    pub(crate) changed: RedBlackTreeSetSync<u32>,
    /// The rows and index entries to remove after the commit.
    pub(crate) dropped: ListSync<Dropped>,
}

impl Uncommitted {
    pub(crate) fn over(catalog: Arc<Catalog>) -> Self {
        Self {
            catalog,
            changed: RedBlackTreeSetSync::default(),
            dropped: ListSync::default(),
        }
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Continues with another handle of the same objects, such as one with another search path.
    pub fn use_handle(&mut self, handle: &Arc<Catalog>) {
        debug_assert!(handle.is_same(&self.catalog));
        self.catalog = Arc::clone(handle);
    }

    /// Moves the changes on top of a newer committed catalogue. The transaction has locked what it
    /// changed, so no other transaction has changed the same objects.
    pub fn rebase(&mut self, committed: &Catalog) {
        if committed.version == self.catalog.version {
            return;
        }
        let mut catalog = committed.clone();
        for &oid in &self.changed {
            match self.catalog.object(oid) {
                Some(object) => catalog.install(object.clone()),
                None => drop(catalog.uninstall(oid)),
            }
        }
        self.catalog = Arc::new(catalog);
    }
}
