//! The catalogue's record of a restore from a backup.

use serde::{Deserialize, Serialize};

use super::{Catalog, DEFAULT_DATABASE};
use kernel_base::error::Error;
use kernel_sql_types::settings::HELD_BEFORE;

/// A field of the default database. It stays when the restore has finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The id of the backup.
    pub backup: String,
    /// The backup's objects use the ids below. Nodes may have reserved these ids earlier.
    pub id_floor: u32,
    pub finished: bool,
}

impl Restore {
    pub fn unfinished_error(&self) -> Error {
        let message = format!(
            "the restore of backup {} into this cluster is unfinished",
            self.backup
        );
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint("run `dbos backup restore` with that backup again, or destroy the cluster")
    }
}

impl Catalog {
    pub fn restore(&self) -> Option<&Restore> {
        let database = self.object(DEFAULT_DATABASE)?.as_database()?;
        database.restore.as_ref()
    }

    /// The stored value of `dbos.held_before`.
    pub fn held_before(&self) -> Option<&str> {
        let database = self.object(DEFAULT_DATABASE)?.as_database()?;
        database.settings.get(HELD_BEFORE).map(String::as_str)
    }

    pub fn unfinished_restore(&self) -> Option<&Restore> {
        self.restore().filter(|restore| !restore.finished)
    }

    /// No new object may get an id below this one.
    pub fn id_floor(&self) -> u32 {
        self.restore().map_or(0, |restore| restore.id_floor)
    }
}
