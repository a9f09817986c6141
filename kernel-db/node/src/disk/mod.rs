//! What a node has on disk, and the threads that write it.
//!
//! * `datadir` locks and identifies the data directory, and `open` opens the log and the stores.
//! * `threads` are the log writer and the apply threads. `group_commit` says when the log is synced.
//! * `reclaim` returns disk space, except the row versions that `holds` retains for backups.
//! * `recover` builds a data directory from the survivors of a lost majority.
//! * `scratch` provides temporary files. `stalls` detects a disk that has stopped responding.

pub mod change_buffer;
mod change_file;
pub mod datadir;
mod group_commit;
pub mod holds;
pub mod open;
pub mod reclaim;
pub mod recover;
pub mod scratch;
pub mod stalls;
pub mod threads;
