//! What a node has on disk, and the threads that write it.
//!
//! * `datadir` locks and identifies the data directory. `last_leaders` shortens the next start.
//! * `threads` are the log writer and the apply threads. `group_commit` says when the log is synced.
//! * `holds` retains row versions for backups, and `change_buffer` keeps changes for them.
//! * `scratch` provides temporary files. `stalls` detects a disk that has stopped responding.

pub mod change_buffer;
mod change_file;
pub mod datadir;
mod group_commit;
pub mod holds;
pub mod last_leaders;
pub mod open_snapshots;
pub mod scratch;
pub mod stalls;
pub mod threads;
