//! The running attempts of a worker, for the loops that observe them.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::order::AttemptId;
use crate::processes::SandboxFiles;

/// A younger attempt is not observed, so that short tasks leave no rows.
const AGE_MIN: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Attempt {
    /// The process id of its runner.
    pub runner: i32,
    pub started: Instant,
    pub sandbox_files: Option<SandboxFiles>,
}

#[derive(Default)]
pub struct Attempts(Mutex<HashMap<AttemptId, Attempt>>);

impl Attempts {
    pub fn begin(&self, id: AttemptId, runner: i32, sandbox_files: Option<SandboxFiles>) {
        let attempt = Attempt {
            runner,
            started: Instant::now(),
            sandbox_files,
        };
        self.all().insert(id, attempt);
    }

    pub fn end(&self, id: AttemptId) {
        self.all().remove(&id);
    }

    /// Those that are old enough to be observed.
    pub fn lasting(&self) -> HashMap<AttemptId, Attempt> {
        let mut all = self.all().clone();
        all.retain(|_, attempt| attempt.started.elapsed() >= AGE_MIN);
        all
    }

    /// A reading counts only if this is true after it, because the runner goes on to another task.
    pub fn is_running(&self, id: AttemptId) -> bool {
        self.all().contains_key(&id)
    }

    fn all(&self) -> MutexGuard<'_, HashMap<AttemptId, Attempt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
