//! Keeps a mount from leasing directories that other clients keep changing, and from taking the locks of
//! files that they keep locking.
//!
//! A recall costs the writer a round trip, and the mount all that it knew of the directory. So the mount
//! pauses before it asks again, and the pause doubles while recalls follow each other closely.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use dbos_client::LeaseId;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(32);
/// A lease that has lasted this long was worth taking.
const WORTHWHILE: Duration = Duration::from_secs(5);
/// So many recalls within a second suggest a writer that wants many more, as the move of a tree does.
const BURST: u32 = 16;

#[derive(Default)]
pub(crate) struct Pauses {
    /// Each directory's last pause: its end and its length.
    directories: HashMap<i64, (Instant, Duration)>,
    /// The recalled leases that the mount did not know of. Their grant may still be on its way.
    surprises: HashMap<LeaseId, Instant>,
    /// The start of the last second with recalls, and their number.
    burst: Option<(Instant, u32)>,
}

impl Pauses {
    /// False during a pause. Otherwise a pause begins, which only [`Pauses::granted`] ends early.
    pub fn may_ask(&mut self, directory: i64) -> bool {
        let now = Instant::now();
        let (until, _) = self
            .directories
            .entry(directory)
            .or_insert((now, Duration::ZERO));
        let may_ask = *until <= now;
        if may_ask {
            *until = now + PAUSE_MIN;
        }
        may_ask
    }

    pub fn granted(&mut self, directory: i64) {
        match self.directories.get_mut(&directory) {
            Some((until, length)) if !length.is_zero() => *until = Instant::now(),
            _ => drop(self.directories.remove(&directory)),
        }
    }

    /// Notes the recall of a lease that was granted at `taken`. True if the mount should give back all.
    pub fn recalled(&mut self, directory: i64, taken: Instant) -> bool {
        let now = Instant::now();
        let (until, length) = self
            .directories
            .entry(directory)
            .or_insert((now, Duration::ZERO));
        let doubled = if now - taken < WORTHWHILE {
            *length * 2
        } else {
            Duration::ZERO
        };
        *length = doubled.clamp(PAUSE_MIN, PAUSE_MAX);
        *until = now + *length;
        self.burst.take_if(|(start, _)| now - *start > PAUSE_MIN);
        let (_, count) = self.burst.get_or_insert((now, 0));
        *count += 1;
        *count == BURST
    }

    pub fn note_surprise(&mut self, lease: LeaseId) {
        self.surprises.insert(lease, Instant::now() + PAUSE_MAX);
    }

    /// True if the lease was given back before its grant arrived.
    pub fn is_surprise(&self, lease: LeaseId) -> bool {
        self.surprises.contains_key(&lease)
    }

    pub fn sweep(&mut self) {
        let now = Instant::now();
        self.surprises.retain(|_, until| now < *until);
        self.directories
            .retain(|_, (until, length)| now < *until + *length + WORTHWHILE);
    }
}
