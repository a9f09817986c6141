//! Tells a kernel which stored responses it may release, without a statement for each call.
//!
//! A connection with `dbos_client.window = W` promises that it awaits no id below N - W + 1 when it
//! sends request N. The client widens the window ahead of a request that needs more. It narrows the
//! window after a period of calls that needed much less. Each widening doubles that period, so a
//! changing load causes few statements.

use crate::numbers::WINDOW;

pub const SETTING: &str = "dbos_client.window";

/// Calls before the first review. A short-lived connection sends no statement.
const PERIOD_MIN: u64 = 16;
const PERIOD_MAX: u64 = 4096;
/// The window narrows only if it is this many times too wide.
const SLACK: u64 = 4;

/// The window of one connection.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    size: u64,
    /// The most that a call of this period has needed.
    needed_max: u64,
    calls: u64,
    period: u64,
}

impl Window {
    pub fn new() -> Self {
        Self {
            size: WINDOW,
            needed_max: 0,
            calls: 0,
            period: PERIOD_MIN,
        }
    }

    /// Counts a call of request `number`, while `oldest` is the oldest awaited id. Returns the size
    /// that must be set ahead of the call, if it changes.
    pub fn admit(&mut self, number: u64, oldest: u64) -> Option<u64> {
        self.needed_max = self.needed_max.max(number + 1 - oldest);
        self.calls += 1;
        // At least two, for the pairs of calls that share a round trip.
        let fitting = self.needed_max.next_power_of_two().max(2);
        let widens = fitting > self.size;
        if !widens && self.calls < self.period {
            return None;
        }
        (self.needed_max, self.calls) = (0, 0);
        if widens {
            self.period = PERIOD_MAX.min(2 * self.period);
        } else if fitting * SLACK > self.size {
            return None;
        }
        self.size = fitting;
        Some(fitting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes that are set for calls that each need a window of `needed` ids.
    fn sizes(needed: impl Iterator<Item = u64>) -> Vec<u64> {
        let (mut window, mut sizes) = (Window::new(), Vec::new());
        for (number, needed) in (WINDOW..).zip(needed) {
            sizes.extend(window.admit(number, number + 1 - needed));
            let size = sizes.last().copied().unwrap_or(WINDOW);
            assert!(size >= needed, "request {number} releases an awaited id");
        }
        sizes
    }

    #[test]
    fn a_steady_load_sets_the_window_once() {
        assert_eq!(sizes(std::iter::repeat_n(1, 100_000)), [2]);
        assert_eq!(sizes(std::iter::repeat_n(50, 100_000)), [64]);
    }

    #[test]
    fn bursts_release_no_awaited_id_and_cause_few_statements() {
        for quiet in [10, 100, 1000, 5000] {
            let cycle = std::iter::repeat_n(1, quiet).chain(1..=WINDOW / 4);
            let statements = sizes(cycle.cycle().take(100_000)).len();
            assert!(statements < 200, "{statements} with {quiet} quiet calls");
        }
    }
}
