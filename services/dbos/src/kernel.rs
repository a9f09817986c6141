//! What `dbos backup` needs of the SQL engine.

use std::collections::BTreeMap;

use kernel_db::Result;
use kernel_db::api::records::Record;
use kernel_db::sql::backup::{Selection, encoded, exported};
use kernel_db::sql::catalog::{AUDIT, Catalog};
use kernel_db::sql::schema::copied_catalog;

pub struct Engine;

impl dbos_backup::Catalogues for Engine {
    fn next_id(&self, catalogue: &[u8]) -> Result<u32> {
        Ok(Catalog::from_bytes(catalogue)?.next_id)
    }

    fn selection(&self, catalogue: &[u8]) -> Result<Box<dyn dbos_backup::Selection>> {
        let catalog = Catalog::from_bytes(catalogue)?;
        Ok(Box::new(Keys(Selection::of(&catalog))))
    }

    fn rebuild(
        &self,
        rows: &BTreeMap<Vec<u8>, Vec<u8>>,
        next_id_min: u32,
    ) -> Result<(Vec<u8>, Box<dyn dbos_backup::Selection>)> {
        let stored = copied_catalog(rows)?;
        let catalog = exported(&stored, stored.next_id.max(next_id_min));
        Ok((
            encoded(&catalog)?,
            Box::new(Keys(Selection::with_sequences(&catalog))),
        ))
    }
}

struct Keys(Selection);

impl dbos_backup::Selection for Keys {
    fn seek(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.seek(key)
    }

    fn select<'a>(&mut self, record: Record<'a>) -> Result<Option<Record<'a>>> {
        self.0.select(record)
    }

    fn is_audit(&self, key: &[u8]) -> bool {
        key.starts_with(&AUDIT.id.to_be_bytes())
    }

    fn counter_records(&self) -> Vec<u8> {
        self.0.counter_records()
    }
}
