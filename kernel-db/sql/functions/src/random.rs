//! Random values that cannot be predicted from each other. [`kernel_base::random`] has the design.

use std::sync::LazyLock;

use kernel_base::error::{Error, Result};
use kernel_base::random::{CallKey, Key};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use siphasher::sip::SipHasher24;

use crate::FnCtx;

/// A key, prepared for both pseudorandom functions.
struct Generator {
    hmac: hmac::Key,
    sip: SipHasher24,
}

impl Generator {
    fn new(key: &Key) -> Self {
        let hmac = hmac::Key::new(hmac::HMAC_SHA256, key);
        // No nonce is empty, so no function returns these bytes.
        let derived = hmac::sign(&hmac, &[]);
        let sip = SipHasher24::new_with_key(&std::array::from_fn(|at| derived.as_ref()[at]));
        Self { hmac, sip }
    }

    fn of_process() -> Result<&'static Self> {
        static GENERATOR: LazyLock<Option<Generator>> = LazyLock::new(|| {
            let mut key = Key::default();
            SystemRandom::new().fill(&mut key).ok()?;
            Some(Generator::new(&key))
        });
        let failed = || Error::internal("could not generate a random number");
        GENERATOR.as_ref().ok_or_else(failed)
    }
}

impl FnCtx<'_> {
    /// 64 bits from SipHash-2-4, which is cheap enough for every row of a large statement.
    pub(crate) fn random_bits(&mut self) -> Result<u64> {
        let step = self.random.step();
        let nonce = self.nonce(step);
        let bits = self.with_generator(|generator| generator.sip.hash(nonce.as_flattened()))?;
        Ok(bits.unwrap_or(step))
    }

    /// Fills `out` from HMAC-SHA-256.
    pub(crate) fn fill_secret(&mut self, out: &mut [u8]) -> Result<()> {
        for block in out.chunks_mut(size_of::<Key>()) {
            let step = self.random.step();
            let nonce = self.nonce(step);
            match self.with_generator(|keys| hmac::sign(&keys.hmac, nonce.as_flattened()))? {
                Some(tag) => block.copy_from_slice(&tag.as_ref()[..block.len()]),
                None => self.fill_from_seed(step, block),
            }
        }
        Ok(())
    }

    fn fill_from_seed(&mut self, first: u64, block: &mut [u8]) {
        let steps = std::iter::once(first).chain(std::iter::repeat_with(|| self.random.step()));
        for (word, step) in block.chunks_mut(8).zip(steps) {
            word.copy_from_slice(&step.to_be_bytes()[..word.len()]);
        }
    }

    /// The time keeps two transactions apart whose seeds are equal.
    fn nonce(&self, step: u64) -> [[u8; 8]; 2] {
        [step.to_le_bytes(), self.wall_us.to_le_bytes()]
    }

    /// None in the replay of a record that has no key.
    fn with_generator<T>(&mut self, draw: impl FnOnce(&Generator) -> T) -> Result<Option<T>> {
        let process = Generator::of_process()?;
        let nonce = self.nonce(self.random.seed);
        let Some(call_key) = self.random.call_key.as_deref_mut() else {
            return Ok(Some(draw(process)));
        };
        let key = match call_key {
            CallKey::Missing => return Ok(None),
            CallKey::Known(key) => *key,
            CallKey::Wanted => {
                let tag = hmac::sign(&process.hmac, &[b"call", nonce.as_flattened()].concat());
                std::array::from_fn(|at| tag.as_ref()[at])
            }
        };
        *call_key = CallKey::Known(key);
        Ok(Some(draw(&Generator::new(&key))))
    }
}
