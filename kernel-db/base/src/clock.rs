//! The clock of a running statement: `statement_timestamp()`, `clock_timestamp()` and `pg_sleep`.
//!
//! Only a leader or a gateway runs a statement, and replicas receive its writes. A clock that moves
//! therefore cannot make replicas differ.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::UNIX_EPOCH;

use crate::error::Result;
use crate::transaction::Budget;

static NODE_TIME: OnceLock<fn() -> i64> = OnceLock::new();

/// Makes `read` the source of [`node_us`] in this process.
pub fn install_node_time(read: fn() -> i64) {
    NODE_TIME.get_or_init(|| read);
}

/// The node's time, which ignores jumps of the system clock. Outside a node it is [`system_us`].
pub fn node_us() -> i64 {
    NODE_TIME.get().map_or_else(system_us, |read| read())
}

/// The system clock, in microseconds since the Unix epoch.
pub fn system_us() -> i64 {
    UNIX_EPOCH
        .elapsed()
        .map_or(0, |since| since.as_micros() as i64)
}

/// The machine's clock.
pub trait Timer: Debug + Sync {
    /// Microseconds since the Unix epoch.
    fn wall_us(&self) -> i64;
    /// Blocks the thread. It fails with 57014 soon after `cancel` is set.
    fn sleep(&self, duration_us: u64, cancel: &AtomicBool) -> Result<()>;
}

/// The default has no timer. It stands at the transaction's start and moves only by sleeping, which
/// takes no real time.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    timer: Option<&'static dyn Timer>,
    /// The statement's start, if it is not the transaction's.
    pub statement_us: Option<i64>,
    /// The statement runs at an earlier time, from which the clock moves only by sleeping.
    is_past: bool,
    /// The sum of the sleeps of this run of the statement.
    requested_us: u64,
    /// How long all runs of the statement have slept together.
    slept_us: Option<Arc<AtomicU64>>,
    readings: Option<Box<Readings>>,
}

/// A recorded call with more readings cannot be replayed.
const READINGS_MAX: usize = 32 << 10;

#[derive(Clone, Debug)]
enum Readings {
    Recorded(Vec<i64>),
    Replayed(VecDeque<i64>),
}

impl Clock {
    pub fn new(timer: &'static dyn Timer) -> Self {
        Self {
            timer: Some(timer),
            ..Self::default()
        }
    }

    /// A clock for a statement that may run several times. A run with a clone of this clock skips
    /// the sleeps that an earlier run has done.
    pub fn for_retries(self) -> Self {
        Self {
            slept_us: Some(Arc::default()),
            ..self
        }
    }

    /// A clock for a statement that runs as of an earlier time. Its sleeps are real.
    pub fn in_the_past(self) -> Self {
        Self {
            is_past: true,
            ..self
        }
    }

    /// The current time. It is never before `start_us`, the start of the transaction.
    pub fn now_us(&self, start_us: i64) -> i64 {
        let start_us = self.statement_us.unwrap_or(start_us);
        match self.timer {
            Some(timer) if !self.is_past => timer.wall_us().max(start_us),
            _ => start_us.saturating_add_unsigned(self.requested_us),
        }
    }

    /// A clock without a timer that gives these readings first.
    pub fn replaying(readings: impl Iterator<Item = i64>) -> Self {
        Self {
            readings: Some(Box::new(Readings::Replayed(readings.collect()))),
            ..Self::default()
        }
    }

    /// Keeps the results of [`Clock::read_us`] from now on.
    pub fn record(&mut self) {
        self.readings = Some(Box::new(Readings::Recorded(Vec::new())));
    }

    /// Ends the recording. None if there were too many readings.
    pub fn take_readings(&mut self) -> Option<Vec<i64>> {
        match *self.readings.take()? {
            Readings::Recorded(all) if all.len() <= READINGS_MAX => Some(all),
            _ => None,
        }
    }

    /// [`Clock::now_us`] for a statement that may be recorded or replayed.
    pub fn read_us(&mut self, start_us: i64) -> i64 {
        let time_us = self.replayed().unwrap_or_else(|| self.now_us(start_us));
        self.note(time_us);
        time_us
    }

    /// In a replay: the next time that the recorded call has read.
    pub fn replayed(&mut self) -> Option<i64> {
        match self.readings.as_deref_mut()? {
            Readings::Replayed(all) => all.pop_front(),
            Readings::Recorded(_) => None,
        }
    }

    /// Adds a time to the recording, if there is one.
    pub fn note(&mut self, time_us: i64) {
        if let Some(Readings::Recorded(all)) = self.readings.as_deref_mut()
            && all.len() <= READINGS_MAX
        {
            all.push(time_us);
        }
    }

    /// Sleeps. On an event loop it uses up the budget instead, which moves the statement to a
    /// thread of its own.
    pub fn sleep(&mut self, duration_us: u64, budget: &mut Budget) -> Result<()> {
        self.requested_us = self.requested_us.saturating_add(duration_us);
        let Some(timer) = self.timer else {
            return Ok(());
        };
        let slept_us = self.slept_us.get_or_insert_default();
        let missing_us = self
            .requested_us
            .saturating_sub(slept_us.load(Ordering::Relaxed));
        if missing_us > 0 {
            timer.sleep(missing_us, budget.leave_event_loop()?)?;
            slept_us.store(self.requested_us, Ordering::Relaxed);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Restart;

    #[derive(Debug)]
    struct Recorder(AtomicU64);

    impl Timer for Recorder {
        fn wall_us(&self) -> i64 {
            self.0.load(Ordering::Relaxed) as i64
        }

        fn sleep(&self, duration_us: u64, _: &AtomicBool) -> Result<()> {
            self.0.fetch_add(duration_us, Ordering::Relaxed);
            Ok(())
        }
    }

    #[test]
    fn a_statement_sleeps_once_and_never_on_the_event_loop() {
        static TIMER: Recorder = Recorder(AtomicU64::new(0));
        let clock = Clock::new(&TIMER).for_retries();
        let error = clock.clone().sleep(5, &mut Budget::new(100)).unwrap_err();
        assert!(error.is_restart(Restart::TooLong));
        assert_eq!(clock.now_us(0), 0);
        let mut on_thread = Budget::until(Arc::default());
        clock.clone().sleep(5, &mut on_thread).unwrap();
        let mut again = clock.clone();
        again.sleep(5, &mut on_thread).unwrap();
        again.sleep(2, &mut on_thread).unwrap();
        assert_eq!(clock.now_us(0), 7);
    }
}
