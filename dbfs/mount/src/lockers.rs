//! Tells the database which processes hold or await locks, for `os.locks` and `os.waits`.
//!
//! Linux lists no lock of a FUSE file, and a stored lock names only its mount and its owner. Most locks
//! are brief, so the mount reports only those that have lasted for a second.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use dbfs::posix::Lock;
use serde_json::{Value, json};

use crate::callers::Runner;
use crate::lock;
use crate::state::State;

pub(crate) const AGE_MIN: Duration = Duration::from_secs(1);
/// Waiters come first.
const REPORTED_MAX: usize = 256;

/// The process that has requested a lock.
#[derive(Clone, Copy)]
pub(crate) struct Locker {
    request: Lock,
    runner: Option<Runner>,
    pub since: Instant,
}

#[derive(Default)]
pub(crate) struct Lockers {
    /// Each with the start of its wait, in seconds since 1970.
    waiters: Mutex<HashMap<u64, (Locker, f64)>>,
    /// The mount's id and the list that the database has.
    stored: Arc<tokio::sync::Mutex<(i64, Vec<Value>)>>,
}

/// A waiter is listed until this is dropped.
pub(crate) struct Waiting<'a> {
    lockers: &'a Lockers,
    number: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        lock(&self.lockers.waiters).remove(&self.number);
    }
}

impl Locker {
    fn to_json(self, waiting_since_s: Option<f64>) -> Value {
        let request = self.request;
        let job = self.runner.and_then(|runner| runner.job);
        let mut value = json!({
            "inode": request.inode, "is_flock": request.is_flock, "owner": request.owner, "pid": request.pid,
            "machine": rustix::system::uname().nodename().to_string_lossy(),
            "runner_pid": self.runner.map(|runner| runner.pid),
            "job": job.map(|(pool, id)| format!("{pool}/{id}")),
        });
        if let Some(since_s) = waiting_since_s {
            value["since_s"] = since_s.into();
            value["first_byte"] = request.first.into();
            value["last_byte"] = request.last.into();
            value["is_exclusive"] = request.exclusive.into();
        }
        value
    }
}

impl State {
    /// The process may have ended by the time of the report, as `flock FD` does.
    pub fn locker(&self, request: &Lock) -> Locker {
        Locker {
            request: *request,
            runner: self.callers.runner_of(request.pid),
            since: Instant::now(),
        }
    }

    pub fn list_waiter(&self, locker: Locker) -> Waiting<'_> {
        let number = self.next_handle();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let since_s = now.saturating_sub(locker.since.elapsed()).as_secs_f64();
        lock(&self.lockers.waiters).insert(number, (locker, since_s));
        Waiting {
            lockers: &self.lockers,
            number,
        }
    }

    /// Stores the list in the background, if it has changed. The trunk sees no lock of a branch.
    pub fn report_lockers(&self) {
        let Some(session) = self.session.as_ref().filter(|_| !self.records_reads) else {
            return;
        };
        let Ok(mut stored) = Arc::clone(&self.lockers.stored).try_lock_owned() else {
            return;
        };
        let waiters = Vec::from_iter(lock(&self.lockers.waiters).values().copied());
        let files = Vec::from_iter(lock(&self.files).values().map(|(file, _)| Arc::clone(file)));
        let holders = files.iter().flat_map(|file| lock(&file.locks).lockers());
        let holders = holders.filter(|holder| holder.since.elapsed() >= AGE_MIN);
        let waiters = waiters
            .into_iter()
            .map(|(waiter, since_s)| waiter.to_json(Some(since_s)));
        let all = waiters.chain(holders.map(|holder| holder.to_json(None)));
        let list = Vec::from_iter(all.take(REPORTED_MAX));
        let mount = session.mount();
        if list == stored.1 && (mount == stored.0 || list.is_empty()) {
            return;
        }
        let volume = self.volume.clone();
        tokio::spawn(async move {
            // The next tick repeats it after an error, whatever the list is then.
            *stored = match volume.note_lockers(mount, &json!(list).to_string()).await {
                Ok(()) => (mount, list),
                Err(_) => (mount, vec![Value::Null]),
            };
        });
    }
}
