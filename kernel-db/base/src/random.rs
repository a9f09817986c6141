//! The state of a transaction's random values.
//!
//! A statement that runs again must get the same values, or it would need other locks each time.
//! So the values follow from the transaction's **seed**, which is no secret. The SQL functions pass
//! each step of the seed through a keyed pseudorandom function, and one value therefore reveals no
//! other. The key comes from the operating system, and never leaves the process. A recorded call
//! gets a key of its own, which its record stores for the replay.

pub type Key = [u8; 32];

#[derive(Clone, Debug)]
pub struct Random {
    pub seed: u64,
    /// None outside recorded calls and replays.
    pub call_key: Option<Box<CallKey>>,
}

/// The key of a call that is being recorded or replayed.
#[derive(Clone, Debug)]
pub enum CallKey {
    /// The recorded call has not needed a random value yet.
    Wanted,
    Known(Key),
    /// The record has no key, so the replay uses the steps of the seed as they are.
    Missing,
}

impl From<u64> for Random {
    #[inline]
    fn from(seed: u64) -> Self {
        Self {
            seed,
            call_key: None,
        }
    }
}

impl Random {
    /// Advances the seed (splitmix64). Each result reveals all others.
    pub fn step(&mut self) -> u64 {
        self.seed = self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.seed;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    /// Gives the call that starts now a key of its own.
    pub fn record(&mut self) {
        self.call_key = Some(Box::new(CallKey::Wanted));
    }

    /// Ends the recording. None if the call has used no random value.
    pub fn take_key(&mut self) -> Option<Key> {
        match *self.call_key.take()? {
            CallKey::Known(key) => Some(key),
            CallKey::Wanted | CallKey::Missing => None,
        }
    }

    /// The state in which a recorded call started.
    pub fn replaying(seed: u64, key: Option<Key>) -> Self {
        let key = key.map_or(CallKey::Missing, CallKey::Known);
        Self {
            seed,
            call_key: Some(Box::new(key)),
        }
    }
}
