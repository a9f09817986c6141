//! Splits the catalogue of store format 5, which is one value, into rows.

use bytes::Bytes;

use super::rows::{Garbage, OBJECT, row_key};
use super::work::next_id_key;
use kernel_base::error::Result;
use kernel_base::schema_version::FIRST_VERSION;
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::transaction::{meta_key, schema_version_key};

/// The row of the system group that holds the whole catalogue.
fn single_catalog_key() -> Bytes {
    meta_key(b"catalog")
}

/// True if the system group, whose schema version is `version`, needs [`migrate`].
pub(super) fn is_due(store: &mut dyn Store, version: u64) -> Result<bool> {
    Ok(version == FIRST_VERSION && store.get(&single_catalog_key(), None)?.is_some())
}

/// One transaction, so a crash leaves the old form or the new one. The partitions need no change:
/// their version rows have the same form, and a partition that lags only has garbage left.
pub(super) fn migrate(store: &mut dyn Store) -> Result<()> {
    let Some(stored) = store.get(&single_catalog_key(), None)? else {
        return Ok(());
    };
    let catalog = Catalog::from_bytes(&stored)?;
    store.delete(&single_catalog_key(), None)?;
    let objects = catalog.objects();
    for object in objects.filter(|object| object.meta().version > FIRST_VERSION) {
        let key = row_key(OBJECT, object.meta().version, object.oid());
        store.put(&key, object.to_bytes()?.into(), None)?;
    }
    let dropped = catalog.dropped.iter();
    let dropped = dropped.map(|dropped| Garbage::now(dropped.table, dropped.index));
    for garbage in dropped.chain(catalog.emptied().map(Garbage::later)) {
        store.put(&garbage.key(), Bytes::new(), None)?;
    }
    let (next_id, version) = (catalog.next_id.to_be_bytes(), catalog.version.to_be_bytes());
    store.put(&next_id_key(), Bytes::copy_from_slice(&next_id), None)?;
    store.put(
        &schema_version_key(),
        Bytes::copy_from_slice(&version),
        None,
    )
}
