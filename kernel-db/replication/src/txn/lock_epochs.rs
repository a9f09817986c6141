//! The locks of a transaction, as its gateway knows them. The gateway records the lock epoch in
//! which each leader granted them. At the end of a transaction that has written nothing, it checks
//! that all are still held.
//!
//! Nothing here waits, sends or knows the time: the gateway drives it, and the simulator, which loses its questions and answers.

use std::collections::BTreeMap;

use super::messages::{Answer, KeepAlive, Part, TxnId, Work};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::{InjectedBug, Injection};

/// Term of the leader that gave locks, and the transaction's lock epoch there.
pub type LockEpoch = (u64, u64);

/// Groups where a transaction has asked for locks.
#[derive(Debug, Default)]
pub struct LockEpochs {
    /// None: no lock was given yet.
    by_group: BTreeMap<u32, Option<LockEpoch>>,
    injected: Injection,
}

impl LockEpochs {
    pub fn with(injected: Injection) -> Self {
        Self {
            injected,
            ..Self::default()
        }
    }

    /// A lock is being asked for: it may be there from now on.
    pub fn ask(&mut self, group: u32) {
        self.by_group.entry(group).or_default();
    }

    /// The only request to `group` has turned out to need no lock.
    pub fn unask(&mut self, group: u32) {
        if !self.has(group) {
            self.by_group.remove(&group);
        }
    }

    /// Locks were given; 40001 if some were given in another epoch, because those are lost.
    pub fn given(&mut self, group: u32, epoch: LockEpoch) -> Result<()> {
        let known = self.by_group.entry(group).or_default();
        match *known.get_or_insert(epoch) == epoch {
            true => Ok(()),
            false => Err(lost()),
        }
    }

    /// No lock was asked for.
    pub fn is_empty(&self) -> bool {
        self.by_group.is_empty()
    }

    /// Locks were given in this group.
    pub fn has(&self, group: u32) -> bool {
        self.by_group.get(&group).is_some_and(Option::is_some)
    }

    /// Groups where locks were asked for.
    pub fn groups(&self) -> impl Iterator<Item = u32> {
        self.by_group.keys().copied()
    }

    /// Those of them that gave none.
    pub fn without(&self) -> impl Iterator<Item = u32> {
        let all = self.by_group.iter();
        all.filter(|(_, epoch)| epoch.is_none())
            .map(|(group, _)| *group)
    }

    fn held(&self) -> impl Iterator<Item = (u32, LockEpoch)> {
        let all = self.by_group.iter();
        all.filter_map(|(group, epoch)| Some((*group, (*epoch)?)))
    }

    /// Every group that gave locks has a part, which commits only if they are still there.
    pub fn stamp(&self, parts: &mut BTreeMap<u32, Part>, new: impl Fn() -> Part) {
        for (group, (term, epoch)) in self.held() {
            let part = parts.entry(group).or_insert_with(&new);
            (part.term, part.epoch) = (Some(term), epoch);
        }
    }

    /// What is to be asked at the end of a transaction that has written nothing, each answer to `still_there`. What it read was right at
    /// one moment, and what it locked was nobody else's, if every lock was still there after the last of them was given.
    pub fn questions(&self, txn: TxnId) -> Vec<(u32, Work)> {
        if self.injected.is(InjectedBug::LocksNotLookedAt) {
            return Vec::new();
        }
        let alive = || Work::KeepAlive(KeepAlive { txns: vec![txn] });
        self.held().map(|(group, _)| (group, alive())).collect()
    }
}

/// 40001 if locks are gone, or nobody can tell.
pub fn still_there(answer: Result<Answer>) -> Result<()> {
    match answer {
        Ok(Answer::Kept(kept)) if kept.lost.is_empty() => Ok(()),
        _ => Err(lost()),
    }
}

/// Another leader came, which does not know the locks, or their owner was silent for too long.
pub fn lost() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access: locks were lost because a leader changed, or the transaction did not renew them in time",
    )
    .hint("run the transaction again")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::messages::Kept;

    const TXN: TxnId = TxnId {
        start: 5,
        node: 1,
        number: 2,
    };

    #[test]
    fn every_group_that_gave_locks_is_asked_and_has_a_part() {
        let mut epochs = LockEpochs::default();
        epochs.ask(1);
        epochs.given(2, (3, 7)).unwrap();
        epochs.given(4, (5, 1)).unwrap();
        let asked = epochs.questions(TXN).into_iter();
        assert_eq!(asked.map(|(group, _)| group).collect::<Vec<_>>(), [2, 4]);
        let mut parts = BTreeMap::from([(4, Part::default()), (6, Part::default())]);
        epochs.stamp(&mut parts, Part::default);
        let stamped = parts
            .into_iter()
            .map(|(g, part)| (g, part.term, part.epoch));
        assert_eq!(
            stamped.collect::<Vec<_>>(),
            [(2, Some(3), 7), (4, Some(5), 1), (6, None, 0)]
        );
        assert_eq!(epochs.without().collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn locks_that_nobody_can_tell_of_are_lost() {
        let kept = |lost| still_there(Ok(Answer::Kept(Kept { lost })));
        kept(Vec::new()).unwrap();
        let moved = still_there(Err(Error::retry("DB002", "not leader")));
        for verdict in [kept(vec![TXN]), moved] {
            assert_eq!(verdict.unwrap_err().sqlstate(), "40001");
        }
    }
}
