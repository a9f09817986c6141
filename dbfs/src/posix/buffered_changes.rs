//! Changes of a file's attributes that a client stores later, with the file's buffered writes.

use std::time::SystemTime;

use dbos_client::{Result, ToSql};

use super::inode::split_time;
use super::{Changes, Inode, Volume};

/// Changes of a regular file's mode, owner and times.
#[derive(Clone, Copy, Debug)]
pub struct BufferedChanges {
    changes: Changes,
    /// The time of the last change.
    time: SystemTime,
    /// The values before the first change.
    old_mode: u32,
    old_uid: Option<u32>,
    old_gid: Option<u32>,
}

/// The arguments of `fs.set_buffered_attributes` that follow the inode.
pub(super) struct Arguments {
    modes: [Option<i32>; 2],
    ids: [Option<i64>; 4],
    accessed: (Option<SystemTime>, Option<i32>),
    modified: (Option<SystemTime>, Option<i32>),
    changed: SystemTime,
}

impl BufferedChanges {
    /// No change of `file` yet.
    pub fn of(file: &Inode) -> Self {
        Self {
            changes: Changes::default(),
            time: file.changed,
            old_mode: file.mode,
            old_uid: file.uid,
            old_gid: file.gid,
        }
    }

    /// Adds changes that were made at `time`. They must not set the size.
    pub fn add(&mut self, later: Changes, time: SystemTime) {
        let earlier = self.changes;
        self.changes = Changes {
            mode: later.mode.or(earlier.mode),
            uid: later.uid.or(earlier.uid),
            gid: later.gid.or(earlier.gid),
            size: None,
            accessed: later.accessed.or(earlier.accessed),
            modified: later.modified.or(earlier.modified),
        };
        self.time = time;
    }

    /// A later write replaces the modification time.
    pub fn note_write(&mut self) {
        self.changes.modified = None;
    }

    pub fn apply_to(&self, file: &mut Inode) {
        let mut changes = self.changes;
        // As in the procedure, another client's later change stays.
        changes.mode.take_if(|_| file.mode != self.old_mode);
        changes.uid.take_if(|_| file.uid != self.old_uid);
        changes.gid.take_if(|_| file.gid != self.old_gid);
        changes.apply_to(file);
        file.changed = file.changed.max(self.time);
    }

    pub(super) fn arguments(&self) -> Arguments {
        let changes = &self.changes;
        let ids = [self.old_uid, changes.uid, self.old_gid, changes.gid];
        Arguments {
            modes: [Some(self.old_mode), changes.mode].map(|mode| mode.map(u32::cast_signed)),
            ids: ids.map(|id| id.map(i64::from)),
            accessed: changes.accessed.map(split_time).unzip(),
            modified: changes.modified.map(split_time).unzip(),
            changed: self.time,
        }
    }
}

impl Arguments {
    pub fn params(&self) -> [&(dyn ToSql + Sync); 11] {
        [
            &self.modes[0],
            &self.modes[1],
            &self.ids[0],
            &self.ids[1],
            &self.ids[2],
            &self.ids[3],
            &self.accessed.0,
            &self.accessed.1,
            &self.modified.0,
            &self.modified.1,
            &self.changed,
        ]
    }
}

impl Volume {
    /// Stores changes without writes. It waits as [`Volume::write_buffered`] does.
    pub async fn set_buffered_attributes(
        &self,
        inode: i64,
        changes: &BufferedChanges,
    ) -> Result<()> {
        let arguments = changes.arguments();
        let args = [&[&inode as _], &arguments.params()[..]].concat();
        let full = [sqlstate::CONFIGURATION_LIMIT_EXCEEDED];
        self.retrying_on(&full, || self.call("set_buffered_attributes", &args))
            .await
            .map(drop)
    }
}
