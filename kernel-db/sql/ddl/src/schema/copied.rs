//! Reads a catalogue from a copy of the system group's rows.

use std::collections::BTreeMap;

use super::rows::{OBJECT, split_key};
use super::work::next_id_key;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Object, upgrade};
use kernel_sql_engine::transaction::meta_key;

/// True for the keys that [`copied_catalog`] needs.
pub fn is_catalog_key(key: &[u8]) -> bool {
    key.starts_with(&meta_key(OBJECT)) || key == next_id_key()
}

/// `rows` are those of one commit stamp.
pub fn copied_catalog(rows: &BTreeMap<Vec<u8>, Vec<u8>>) -> Result<Catalog> {
    let damaged = || {
        Error::new(
            sqlstate::DATA_CORRUPTED,
            "a row of the catalogue is damaged",
        )
    };
    let mut catalog = Catalog::new();
    for (key, value) in rows {
        if *key == next_id_key() {
            catalog.next_id = u32::from_be_bytes(value[..].try_into().map_err(|_| damaged())?);
            continue;
        }
        let (version, oid, _) = split_key(OBJECT, key).ok_or_else(damaged)?;
        catalog.version = catalog.version.max(version);
        if value.is_empty() {
            catalog.uninstall(oid);
        } else {
            catalog.install(Object::from_bytes(value)?);
        }
    }
    upgrade::keep_released_locale(&mut catalog);
    Ok(catalog)
}
