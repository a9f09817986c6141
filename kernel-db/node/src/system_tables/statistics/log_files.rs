//! The files of this node's Raft log, for `pg_ls_waldir`.

use std::fs::DirEntry;
use std::os::unix::fs::MetadataExt;

use super::super::{ClusterStatus, int8};
use super::Rows;
use kernel_host::tasks::spawn_blocking;
use kernel_sql::Value;

impl ClusterStatus {
    /// The rows of [`kernel_sql::cluster::LOG_FILES`]. A log in memory has none.
    pub(super) async fn log_file_rows(&self) -> Rows {
        let dir = self.cluster.config.data_dir.join("log/raft-engine");
        let list = move || {
            let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
            entries.filter_map(|entry| row(&entry)).collect::<Rows>()
        };
        spawn_blocking(list).await.unwrap_or_default()
    }
}

/// None for another file, and for one that was purged meanwhile.
fn row(entry: &DirEntry) -> Option<Vec<Value>> {
    let name = entry.file_name();
    let number = name.to_str()?.strip_suffix(".raftlog")?.parse().ok()?;
    let file = entry.metadata().ok()?;
    let written = Value::Timestamptz(file.mtime() * 1_000_000);
    Some(vec![int8(number), int8(file.len()), written])
}
