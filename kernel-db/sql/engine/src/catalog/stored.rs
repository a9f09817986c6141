//! A whole catalogue as one JSON value.

use serde::{Deserialize, Serialize};

use super::{Catalog, Dropped, Object, upgrade};
use kernel_base::error::{Error, Result};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    version: u64,
    next_id: u32,
    dropped: Vec<Dropped>,
    /// A catalogue without this list is from store format 5.
    objects: Option<Vec<Object>>,
}

fn malformed(error: serde_json::Error) -> Error {
    Error::internal(format!("catalogue: {error}"))
}

impl Catalog {
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        let stored = Stored {
            version: self.version,
            next_id: self.next_id,
            dropped: self.dropped.clone(),
            objects: Some(self.objects().cloned().collect()),
        };
        serde_json::to_vec(&stored).map_err(malformed)
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let stored: Stored = serde_json::from_slice(bytes).map_err(malformed)?;
        let mut catalog = if stored.objects.is_some() {
            Self::default()
        } else {
            let maps = serde_json::from_slice(bytes).map_err(malformed)?;
            upgrade::convert_maps(maps, stored.version)
        };
        catalog.version = stored.version;
        upgrade::keep_released_locale(&mut catalog);
        catalog.next_id = stored.next_id;
        catalog.dropped = stored.dropped;
        for object in stored.objects.into_iter().flatten() {
            catalog.install(object);
        }
        Ok(catalog)
    }
}
