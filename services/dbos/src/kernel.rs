//! What `dbos backup` needs of the SQL engine.

use kernel_db::Result;
use kernel_db::api::records::Record;
use kernel_db::sql::backup::Selection;
use kernel_db::sql::catalog::Catalog;

pub struct Engine;

impl dbos_backup::Catalogues for Engine {
    fn next_id(&self, catalogue: &[u8]) -> Result<u32> {
        Ok(Catalog::from_bytes(catalogue)?.next_id)
    }

    fn selection(&self, catalogue: &[u8]) -> Result<Box<dyn dbos_backup::Selection>> {
        let catalog = Catalog::from_bytes(catalogue)?;
        Ok(Box::new(Keys(Selection::of(&catalog))))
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

    fn counter_records(&self) -> Vec<u8> {
        self.0.counter_records()
    }
}
