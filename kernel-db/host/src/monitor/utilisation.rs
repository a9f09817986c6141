//! The share of the last ten seconds in which one event loop had work.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

const WINDOW_S: usize = 10;

#[derive(Default)]
pub struct Utilisation {
    /// One reading for each second, oldest first, with the busy time until then.
    readings: VecDeque<(Instant, Duration)>,
}

impl Utilisation {
    /// `busy` is the time since the loop's start in which it neither slept nor polled in vain.
    pub fn end_second(&mut self, now: Instant, busy: Duration) {
        if self.readings.len() > WINDOW_S {
            self.readings.pop_front();
        }
        self.readings.push_back((now, busy));
    }

    /// From 0 to 1. It is 0 until the window is complete.
    pub fn share(&self) -> f64 {
        match (self.readings.front(), self.readings.get(WINDOW_S)) {
            (Some(first), Some(last)) => {
                let busy = last.1.saturating_sub(first.1);
                busy.div_duration_f64(last.0 - first.0).min(1.0)
            }
            _ => 0.0,
        }
    }
}
