//! Whole copies of a RocksDB state store: made, looked into, and read through.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, IteratorMode, Options, ReadOptions, WriteBatch};

use super::RocksState;
use super::keys::{MEMBERS, read_meta, rocks_error};
use super::reference::is_reference;
use super::sweep::each_value;
use super::values::Values;
use super::write::write;
use crate::state::{StateMeta, StateStore};
use kernel_base::error::Result;

impl RocksState {
    /// The database's directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Flushes, and makes a copy in `to`, which must not exist: hard links where the file system has them.
    pub(crate) fn copy_to(&self, to: &Path) -> Result<()> {
        let _no_sweep = self.sweeps.exclude();
        self.flush()?;
        let checkpoint = Checkpoint::new(&self.db).map_err(rocks_error)?;
        checkpoint.create_checkpoint(to).map_err(rocks_error)?;
        // Afterwards, so that every reference has its segment. One that still grows is sent up to
        // the length in the manifest.
        self.values.files.link_all(to)
    }

    /// What a copy says about itself.
    pub(crate) fn meta_of(path: &Path) -> Result<StateMeta> {
        let db = DB::open_for_read_only(&Options::default(), path, false).map_err(rocks_error)?;
        read_meta(&db)
    }

    /// Reads everything with its checksums; an error says what is damaged.
    pub(crate) fn read_all(path: &Path) -> Result<()> {
        let db = DB::open_for_read_only(&Options::default(), path, false).map_err(rocks_error)?;
        let mut options = ReadOptions::default();
        options.set_verify_checksums(true);
        options.fill_cache(false);
        for row in db.iterator_opt(IteratorMode::Start, options) {
            row.map_err(rocks_error)?;
        }
        let values = Values::open(path, Arc::default(), Arc::default())?;
        each_value(&db, |stored, _| {
            if is_reference(stored) {
                values.load(stored)?;
            }
            Ok(())
        })
    }

    /// Members of the group, for a state that knows none itself: durable when this returns.
    pub(crate) fn adopt_members(&self, members: &Bytes) -> Result<()> {
        if members.is_empty() || !self.lock_meta().members.is_empty() {
            return Ok(());
        }
        let mut batch = WriteBatch::default();
        batch.put(MEMBERS, members);
        write(&self.db, batch)?;
        self.db.flush().map_err(rocks_error)?;
        self.lock_meta().members = members.clone();
        Ok(())
    }
}
