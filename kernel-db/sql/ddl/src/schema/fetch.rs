//! Bringing a node's catalogue up to date, page by page.
//!
//! A change moves its objects' rows to the end of their range. So the pages need no snapshot: the
//! node has a consistent catalogue as soon as one page reaches the end.

use bytes::{Buf, BufMut, Bytes};

use super::SchemaWork;
use super::rows::{OBJECT, REMOVED, row_key, split_key};
use super::work::{rows_between, stored_version};
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::FIRST_VERSION;
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::{Catalog, Object, Relation, upgrade};

/// A removal is remembered for this many versions. A node that is further behind starts over.
pub(super) const REMOVALS_KEPT: u64 = 1024;

/// Bounds of one page, which the event loop reads and parses.
const PAGE_ROWS_MAX: usize = 128;
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The first byte of a page.
const LAST: u8 = 0;
const MORE: u8 = 1;
const NOT_MIGRATED: u8 = 2;

/// Encodes the object rows from `from` on. The last page also has the removals after `known`.
pub(super) fn page(store: &mut dyn Store, known: u64, from: (u64, u32)) -> Result<Bytes> {
    let version = stored_version(store)?;
    let mut page = vec![LAST];
    page.put_u64(version);
    if super::upgrade::is_due(store, version)? {
        page[0] = NOT_MIGRATED;
    }
    if version <= known {
        return Ok(page.into());
    }
    let (start, end) = (
        row_key(OBJECT, from.0, from.1),
        row_key(OBJECT, u64::MAX, 0),
    );
    let rows = rows_between(store, &start, &end, PAGE_ROWS_MAX + 1)?;
    for (n, row) in rows.iter().enumerate() {
        if n == PAGE_ROWS_MAX || page.len() > PAGE_BYTES_MAX {
            page[0] = MORE;
            return Ok(page.into());
        }
        put_row(&mut page, OBJECT, row)?;
    }
    let (start, end) = (
        row_key(REMOVED, known + 1, 0),
        row_key(REMOVED, u64::MAX, 0),
    );
    for row in rows_between(store, &start, &end, usize::MAX)? {
        put_row(&mut page, REMOVED, &row)?;
    }
    Ok(page.into())
}

fn put_row(page: &mut Vec<u8>, kind: &[u8], (key, value): &(Bytes, Bytes)) -> Result<()> {
    let (version, oid, _) = split_key(kind, key).ok_or_else(damaged)?;
    page.put_u64(version);
    page.put_u32(oid);
    page.put_u32(u32::try_from(value.len()).map_err(|_| damaged())?);
    page.put_slice(value);
    Ok(())
}

fn damaged() -> Error {
    Error::internal("a page of the catalogue is damaged")
}

/// One refresh under way. The caller sends each request to the system group's leader.
pub struct Refresh {
    catalog: Catalog,
    /// The catalogue at the start.
    before: Catalog,
    /// The version and oid at which the next page starts.
    from: (u64, u32),
    /// All removals after this version are needed. A load from scratch needs none before its first
    /// page.
    known: Option<u64>,
    must_migrate: bool,
}

impl Refresh {
    pub fn of(catalog: &Catalog) -> Self {
        Self {
            catalog: catalog.clone(),
            before: catalog.clone(),
            from: (catalog.version + 1, 0),
            known: Some(catalog.version).filter(|version| *version > FIRST_VERSION),
            must_migrate: false,
        }
    }

    pub fn request(&self) -> SchemaWork {
        match self.must_migrate {
            true => SchemaWork::Migrate,
            false => SchemaWork::Fetch {
                known: self.catalog.version,
                from: self.from,
            },
        }
    }

    /// Takes the response to `request`. Returns the catalogue once it is complete.
    pub fn receive(&mut self, mut page: &[u8]) -> Result<Option<Catalog>> {
        if std::mem::take(&mut self.must_migrate) {
            return Ok(None);
        }
        let kind = page.try_get_u8().map_err(|_| damaged())?;
        let version = page.try_get_u64().map_err(|_| damaged())?;
        if kind == NOT_MIGRATED {
            self.must_migrate = true;
            return Ok(None);
        }
        if version > *self.known.get_or_insert(version) + REMOVALS_KEPT {
            *self = Self::of(&Catalog::new());
            // Any table may have moved meanwhile.
            self.catalog.moved_version = version;
            return Ok(None);
        }
        while !page.is_empty() {
            let (version, oid, value) = take_row(&mut page).ok_or_else(damaged)?;
            self.from = (version, oid.saturating_add(1));
            let is_newer = |object: &Object| object.meta().version > version;
            match value {
                // A restore has reused the oid since this removal.
                [] if self.catalog.object(oid).is_some_and(is_newer) => {}
                [] => drop(self.catalog.uninstall(oid)),
                value => self.install(Object::from_bytes(value)?),
            }
        }
        if kind == MORE {
            return Ok(None);
        }
        let mut catalog = std::mem::take(&mut self.catalog);
        catalog.version = catalog.version.max(version);
        upgrade::keep_released_locale(&mut catalog);
        Ok(Some(catalog))
    }

    /// A table that takes the name of another counts as a move: the same statement may now run in
    /// another partition.
    fn install(&mut self, object: Object) {
        if let Object::Table(new) = &object
            && let Some(Relation::Table(old)) = self.before.relation_in(new.meta.parent, &new.name)
            && old.meta.oid != new.meta.oid
        {
            self.catalog.moved_version = new.meta.version;
        }
        self.catalog.install(object);
    }
}

fn take_row<'p>(page: &mut &'p [u8]) -> Option<(u64, u32, &'p [u8])> {
    let (version, oid) = (page.try_get_u64().ok()?, page.try_get_u32().ok()?);
    let length = page.try_get_u32().ok()? as usize;
    let (value, rest) = page.split_at_checked(length)?;
    *page = rest;
    Some((version, oid, value))
}
