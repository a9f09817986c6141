//! The `lock_timeout` that a statement sets for itself, in a function or a DO block.
//!
//! The statement runs on a thread, and the transaction manager waits for its locks on an event
//! loop. The two share this value.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub struct LockTimeout(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// None until the statement sets it. Zero turns the timeout off.
    current: Option<Duration>,
    shortest: Option<Duration>,
}

impl LockTimeout {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Zero turns the timeout off.
    pub fn set(&self, timeout: Duration) {
        let mut state = self.state();
        state.current = Some(timeout);
        if !timeout.is_zero() && state.shortest.is_none_or(|shortest| timeout < shortest) {
            state.shortest = Some(timeout);
        }
    }

    /// DDL and session locks are taken after the run that asks for them. They get the shortest
    /// timeout that the run has set.
    pub fn end_run(&self) {
        let mut state = self.state();
        state.current = state.shortest.or(state.current);
    }

    /// The timeout that applies now, given the session's.
    pub fn or(&self, of_session: Option<Duration>) -> Option<Duration> {
        match self.state().current {
            Some(Duration::ZERO) => None,
            Some(timeout) => Some(timeout),
            None => of_session,
        }
    }
}
