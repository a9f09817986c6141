//! Slows down the guessing of passwords.
//!
//! After a wrong password, the next check for the same address and user waits. Delaying only the
//! refusal would not help: a client could take silence as a refusal, and guess in parallel.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::Instant;

/// The delay after the first failure. Each further one doubles it.
const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(2);
/// How long a failure counts. With the lobby's rate, this bounds the table to 120,000 entries.
const MEMORY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
struct Failure {
    at: Instant,
    delay: Duration,
}

/// The recent wrong passwords of one server.
pub struct Throttle {
    failures: RefCell<HashMap<u64, Failure>>,
    pruned: Cell<Instant>,
    hasher: RandomState,
}

impl Default for Throttle {
    fn default() -> Self {
        Self {
            failures: RefCell::default(),
            pruned: Cell::new(Instant::now()),
            hasher: RandomState::new(),
        }
    }
}

impl Throttle {
    /// One machine may have a whole IPv6 /64, so that counts as one address.
    pub fn key(&self, client: &str, user: &str) -> u64 {
        let address = client.parse::<SocketAddr>().ok();
        let network = address.map(|address| match address.ip().to_canonical() {
            IpAddr::V4(ip) => u128::from(ip.to_bits()),
            IpAddr::V6(ip) => ip.to_bits() >> 64 << 64,
        });
        self.hasher.hash_one((network, user))
    }

    /// The time before which no password may be checked, if that is after `now`.
    pub fn blocked_until(&self, key: u64, now: Instant) -> Option<Instant> {
        let last = *self.failures.borrow().get(&key)?;
        Some(last.at + last.delay).filter(|until| *until > now)
    }

    /// Records a wrong password, and returns the delay that follows it.
    pub fn fail(&self, key: u64, now: Instant) -> Duration {
        let mut failures = self.failures.borrow_mut();
        if now > self.pruned.get() + MEMORY {
            failures.retain(|_, last| now < last.at + MEMORY);
            self.pruned.set(now);
        }
        let recent = failures.get(&key).filter(|last| now < last.at + MEMORY);
        let delay = recent.map_or(DELAY_MIN, |last| (2 * last.delay).min(DELAY_MAX));
        failures.insert(key, Failure { at: now, delay });
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_for_one_address_and_user_and_is_forgotten() {
        let (throttle, now) = (Throttle::default(), Instant::now());
        let key = throttle.key("[2001:db8::1]:5000", "ann");
        assert_eq!(key, throttle.key("[2001:db8::2]:5001", "ann"));
        let delays = [(); 7].map(|()| throttle.fail(key, now).as_millis());
        assert_eq!(delays, [100, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(throttle.blocked_until(key, now), Some(now + DELAY_MAX));
        assert_eq!(throttle.blocked_until(key, now + DELAY_MAX), None);
        for (client, user) in [("[2001:db8::1]:5000", "bob"), ("192.0.2.1:5000", "ann")] {
            let other = throttle.key(client, user);
            assert_eq!(throttle.blocked_until(other, now), None);
            throttle.fail(other, now);
        }
        assert_eq!(throttle.fail(key, now + 2 * MEMORY), DELAY_MIN);
        assert_eq!(throttle.failures.borrow().len(), 1);
    }
}
