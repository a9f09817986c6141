//! Counting for `nextval` and row ids, in transactions of their own: nobody waits for the end of the one that asks.

use std::ops::Range;

use bytes::Bytes;
use tokio::time::Instant;

use super::super::Gateway;
use super::fetch::other;
use kernel_base::error::{Class, Result};
use kernel_replication::txn::messages::{Answer, Lock, LockMode, Part, WaitPolicy, Work, Write};
use kernel_replication::txn::two_phase::TwoPhase;
use kernel_sql::exec::count_of;

impl Gateway {
    /// The next `count` numbers of the counter under `key`.
    pub(super) async fn draw(
        &self,
        group: u32,
        key: &Bytes,
        count: u64,
        deadline: Instant,
    ) -> Result<Range<u64>> {
        loop {
            let error = match self.advance(group, key, count, deadline).await {
                Err(error) if error.class() != Class::Request => error,
                first => return first.map(|first| first..first + count),
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            // If the outcome is not known, these numbers may be lost.
            self.pause(group, &error).await;
        }
    }

    /// One attempt; returns the first of the numbers.
    async fn advance(&self, group: u32, key: &Bytes, count: u64, deadline: Instant) -> Result<u64> {
        let holds = self.registry.open(self.registry.start());
        let mut lock = Lock {
            txn: holds.id,
            keys: vec![key.clone()],
            ..Lock::default()
        };
        lock.set_mode(LockMode::Update);
        // It waits for nobody while it has the lock, and so do all others who take one here.
        lock.set_wait(WaitPolicy::Patient);
        let asked = self.locking(&holds, group, Work::Lock(lock), deadline);
        let Answer::Locked(locked) = asked.await? else {
            return Err(other(group));
        };
        holds.given(group, (locked.term, locked.stay))?;
        let value = locked.rows.into_iter().find_map(|row| row.value);
        let first = count_of(value.as_ref())? + 1;
        let last = Bytes::copy_from_slice(&(first + count - 1).to_be_bytes());
        let write = Write {
            key: key.clone(),
            value: Some(last),
        };
        // No guard: a change of the schema, which leaves counters as they are, may wait for the one that asks.
        let part = Part {
            txn: holds.id,
            term: Some(locked.term),
            stay: locked.stay,
            writes: vec![write],
            ..Part::default()
        };
        // In one partition nobody is prepared whom a deadline would free.
        let mut commit = TwoPhase::new(holds.id, group, [(group, part)].into(), 0);
        holds.forget();
        let ended = self.decide(&mut commit).await;
        self.tell_all(&commit, &ended);
        ended.map(|_| first)
    }
}
