//! The paths that programs have asked this mount for: the inputs of an atomic job.
//!
//! The database cannot tell a program's reads from the mount's own, and it knows a block only by its
//! inode. So it leaves a mount's reads out of the inputs, and the mount reports them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use dbfs::posix::ROOT;

use crate::lock;
use crate::state::State;

const PATHS_MAX: usize = 50_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    LookedUp,
    Read,
    Listed,
}

/// Clones share the paths.
#[derive(Clone, Default)]
pub struct Observed {
    paths: Arc<Mutex<BTreeMap<String, Use>>>,
    has_lapsed_claim: Arc<AtomicBool>,
}

impl Observed {
    /// Each path with its strongest use. None if there were too many.
    pub fn paths(&self) -> Option<BTreeMap<String, Use>> {
        Some(lock(&self.paths).clone()).filter(|paths| paths.len() <= PATHS_MAX)
    }

    /// True if a claim has ended before its batch was stored, as it does in a failover. Other clients
    /// may then have missed files that were closed.
    pub fn has_lapsed_claim(&self) -> bool {
        self.has_lapsed_claim.load(Ordering::SeqCst)
    }

    pub(crate) fn note_lapsed_claim(&self) {
        self.has_lapsed_claim.store(true, Ordering::SeqCst);
    }
}

impl State {
    /// Notes a use of an inode, or with `name` of an entry in it.
    pub fn observe(&self, number: i64, name: Option<&str>, how: Use) {
        let Some(observed) = &self.observed else {
            return;
        };
        let Some(inode) = self.last_seen(number) else {
            return;
        };
        let own = if number == ROOT {
            "/".to_owned()
        } else {
            inode.path()
        };
        let path = name.map_or(own.clone(), |name| {
            format!("{}/{name}", own.trim_end_matches('/'))
        });
        let mut paths = lock(&observed.paths);
        if paths.len() <= PATHS_MAX && path.starts_with('/') {
            let known = paths.entry(path).or_insert(how);
            *known = how.max(*known);
        }
    }
}
