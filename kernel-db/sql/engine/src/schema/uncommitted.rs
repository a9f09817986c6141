//! A transaction's private catalogue.

use std::sync::Arc;

use rpds::{ListSync, RedBlackTreeSetSync};

use crate::catalog::{Catalog, DEFAULT_DATABASE, Database, Dropped, Layout, Object, Start};
use kernel_base::error::{Error, Result};

/// In a private catalogue, stands for the version that the transaction will commit.
pub const PENDING: u64 = u64::MAX;

/// A committed catalogue with one transaction's changes on top. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Uncommitted {
    pub catalog: Arc<Catalog>,
    /// The oids of the objects that the transaction has created, changed or removed.
    pub changed: RedBlackTreeSetSync<u32>,
    /// The rows and index entries to remove after the commit.
    pub dropped: ListSync<Dropped>,
}

impl Uncommitted {
    pub fn over(catalog: Arc<Catalog>) -> Self {
        Self {
            catalog,
            changed: RedBlackTreeSetSync::default(),
            dropped: ListSync::default(),
        }
    }

    /// The change that only records `layout`.
    pub fn with_layout(committed: &Arc<Catalog>, layout: Layout) -> Result<Self> {
        let database = committed.object(DEFAULT_DATABASE);
        let Some(database) = database.and_then(Object::as_database) else {
            return Err(Error::internal("the default database is missing"));
        };
        let mut change = Self::over(Arc::clone(committed));
        change.put(Object::from(Database {
            layout: Some(layout),
            ..Database::clone(database)
        }));
        Ok(change)
    }

    /// Adds or replaces an object.
    pub fn put(&mut self, object: Object) {
        self.changed.insert_mut(object.oid());
        Arc::make_mut(&mut self.catalog).put(object);
    }

    /// Removes an index's entries, or all keys of a storage id, after the commit.
    pub fn drop_keys(&mut self, table: u32, index: Option<u16>) {
        self.dropped.push_front_mut(Dropped {
            table,
            index,
            version: PENDING,
        });
    }

    /// True if the transaction gives a right that needs its start.
    pub fn begins_rights(&self) -> bool {
        let mut objects = self
            .changed
            .iter()
            .filter_map(|oid| self.catalog.object(*oid));
        objects.any(|object| object.meta().since.is_pending())
    }

    /// Gives those rights their start. Without one, they count as always held.
    pub fn start_rights(&mut self, start: Option<Start>) {
        for &oid in &self.changed {
            let object = self.catalog.object(oid);
            if let Some(mut object) = object.filter(|own| own.meta().since.is_pending()).cloned() {
                object.meta_mut().since.commit(start);
                Arc::make_mut(&mut self.catalog).install(object);
            }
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
