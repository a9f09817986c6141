//! Runs a task under another Unix user.

use std::ffi::CString;
use std::io;
use std::path::PathBuf;

use nix::unistd::{User, getgrouplist};
use rustix::process::{DumpableBehavior, Gid, Uid, set_dumpable_behavior};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use serde::{Deserialize, Serialize};

use super::protocol::context;

/// A Unix user of this machine.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Account {
    pub name: String,
    pub uid: u32,
    pub gid: u32,
    pub(super) groups: Vec<u32>,
    pub home: PathBuf,
}

impl Account {
    /// Asks the C library, which may block on a directory service.
    pub fn named(name: &str) -> io::Result<Option<Self>> {
        User::from_name(name)?.map(Self::of).transpose()
    }

    /// The user of this process. A container may have no entry for it, or no `/etc/passwd`.
    pub fn own() -> Option<Self> {
        let user = User::from_uid(nix::unistd::geteuid()).ok()??;
        Self::of(user).ok()
    }

    /// The name of [`Self::own`], without the search for its groups.
    pub fn own_name() -> Option<String> {
        Some(User::from_uid(nix::unistd::geteuid()).ok()??.name)
    }

    /// The user that owns no files.
    pub fn nobody() -> Self {
        const ID: u32 = 65534;
        Self {
            name: "nobody".into(),
            uid: ID,
            gid: ID,
            groups: Vec::new(),
            home: "/tmp".into(),
        }
    }

    /// The variables that name this user.
    pub fn variables(&self) -> [(&'static str, String); 3] {
        [
            ("HOME", self.home.to_string_lossy().into_owned()),
            ("USER", self.name.clone()),
            ("LOGNAME", self.name.clone()),
        ]
    }

    fn of(user: User) -> io::Result<Self> {
        let groups = getgrouplist(&CString::new(user.name.as_str())?, user.gid)?;
        Ok(Self {
            name: user.name,
            uid: user.uid.as_raw(),
            gid: user.gid.as_raw(),
            groups: groups.into_iter().map(|group| group.as_raw()).collect(),
            home: user.dir,
        })
    }

    /// Calls `work` on a thread that has become this user for good. Linux keeps credentials per
    /// thread, so the files that `work` opens and the processes that it starts are the user's, while
    /// the runner stays root.
    pub(super) fn act<T: Send>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        let as_user = || {
            let failed = context(format!("cannot become the Unix user {}", self.name));
            self.assume().map_err(failed)?;
            work()
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, as_user)?;
            let panicked = |_| Err(io::Error::other("the thread that starts the task panicked"));
            thread.join().unwrap_or_else(panicked)
        })
    }

    pub(super) fn assume(&self) -> io::Result<()> {
        // To the system calls, this id means "no change".
        if self.uid == u32::MAX || self.gid == u32::MAX || self.groups.contains(&u32::MAX) {
            return Err(io::Error::other("it has the invalid id -1"));
        }
        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        let groups: Vec<Gid> = self.groups.iter().copied().map(Gid::from_raw).collect();
        set_thread_groups(&groups)?;
        set_thread_res_gid(gid, gid, gid)?;
        set_thread_res_uid(uid, uid, uid)?;
        // The runner's memory and environment are the worker's, and must stay closed to the user.
        Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
    }
}
