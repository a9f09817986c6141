//! Two-phase commit as its driver does it (I12): whom to ask what, what an answer means, and who hears of the end.
//!
//! Nothing here waits, sends or knows the time: the gateway drives it, and the simulator, which loses its questions and answers.
//!
//! 1. All of `take_prepares` side by side, each answer to `prepared`.
//! 2. `question` at the coordinator, its answer to `answered`, until that says how it ended. The client is told then.
//! 3. In the background, whom `told` names. If nobody does that, the partitions settle what is prepared among themselves.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::messages::{Answer, Commit, Part, Prepare, Resolve, TxnId, Work};
use kernel_base::error::{Class, Error, Result};

/// A transaction that is being committed; of one partition too, which has nothing to prepare.
pub struct TwoPhase {
    pub txn: TxnId,
    pub coordinator: u32,
    /// The groups that prepare.
    pub others: Vec<u32>,
    deadline_ts: u64,
    prepares: Vec<(u32, Work)>,
    /// Until it is sent: once.
    commit: Option<Commit>,
    /// Why its answer was lost: the decision is asked for, until there is one.
    lost: Option<Error>,
}

/// How a commit ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ended {
    /// At this timestamp; nothing was written at 0.
    Committed(u64),
    /// The request was executed before: what was recorded then.
    Repeated(Bytes),
}

/// What an answer of the coordinator comes to.
#[derive(Debug)]
pub enum Turn {
    /// Ask `question` again, a little later.
    Again(Error),
    /// On an error nothing has happened, and nothing will, unless its class is Unknown.
    Over(Result<Ended>),
}

impl TwoPhase {
    /// `parts`: by group. The coordinator has an empty one if it is not among them.
    pub fn new(
        txn: TxnId,
        coordinator: u32,
        mut parts: BTreeMap<u32, Part>,
        deadline_ts: u64,
    ) -> Self {
        let part = parts.remove(&coordinator).unwrap_or_default();
        let decisive = Part {
            txn,
            deadline_ts,
            ..part
        };
        Self::prepare_all(coordinator, parts, decisive)
    }

    /// For a large transaction. All of `parts` are prepared, also the coordinator's own, and only
    /// `decisive` goes with the decision.
    pub fn prepare_all(coordinator: u32, parts: BTreeMap<u32, Part>, decisive: Part) -> Self {
        let others: Vec<u32> = parts.keys().copied().collect();
        let prepare = |(group, mut part): (u32, Part)| {
            part.deadline_ts = decisive.deadline_ts;
            (
                group,
                Work::Prepare(Prepare {
                    part,
                    coordinator,
                    local_to: 0,
                }),
            )
        };
        Self {
            txn: decisive.txn,
            coordinator,
            deadline_ts: decisive.deadline_ts,
            prepares: parts.into_iter().map(prepare).collect(),
            commit: Some(Commit {
                part: decisive,
                others: others.clone(),
                ..Commit::default()
            }),
            others,
            lost: None,
        }
    }

    /// I11: what is recorded with the commit. The coordinator is the home of the session.
    pub fn record(&mut self, (session, number): (u128, u64), outcome: Bytes) {
        if let Some(commit) = &mut self.commit {
            commit.session = Bytes::copy_from_slice(&session.to_be_bytes());
            (commit.number, commit.outcome) = (number, outcome);
        }
    }

    /// `node` runs the gateway and is the coordinator's only voter. Participants of which it is the
    /// only voter too then share the decision's sync (`partition/executor/local.rs`).
    pub fn share_sync(&mut self, node: u64) {
        for (_, work) in &mut self.prepares {
            if let (Work::Prepare(prepare), Some(commit)) = (work, &mut self.commit) {
                (prepare.local_to, commit.local_to) = (node, node);
            }
        }
    }

    /// What is to be asked of the others before anything else. Sent once.
    pub fn take_prepares(&mut self) -> Vec<(u32, Work)> {
        std::mem::take(&mut self.prepares)
    }

    /// An answer to a prepare. On an error the transaction is over and nothing will have happened, as no commit was asked for.
    pub fn prepared(&mut self, answer: Result<Answer>) -> Result<()> {
        match answer {
            Ok(Answer::Prepared(stamp)) => {
                if let Some(commit) = &mut self.commit {
                    // The commit's timestamp will be above all of them.
                    commit.prepared_ts = commit.prepared_ts.max(stamp.ts);
                }
                Ok(())
            }
            Ok(answer) => Err(unexpected(&answer)),
            Err(error) if error.class() == Class::Unknown => Err(given_up()),
            Err(error) => Err(error),
        }
    }

    /// What to ask of the coordinator: to commit, and if that answer is lost for its decision, which asking brings about.
    pub fn question(&mut self) -> Work {
        match self.commit.take() {
            Some(commit) => Work::Commit(commit),
            None => Work::Resolve(Resolve {
                txn: self.txn,
                deadline_ts: self.deadline_ts,
            }),
        }
    }

    /// The coordinator's answer.
    pub fn answered(&mut self, answer: Result<Answer>) -> Turn {
        let error = match answer {
            Ok(Answer::Committed(stamp)) => return Turn::Over(Ok(Ended::Committed(stamp.ts))),
            Ok(Answer::Repeated(outcome)) => {
                let recorded = outcome.recorded.unwrap_or_default();
                return Turn::Over(Ok(Ended::Repeated(recorded)));
            }
            Ok(Answer::Decided(decision)) => {
                return Turn::Over(match decision.commit_ts {
                    Some(ts) => Ok(Ended::Committed(ts)),
                    None if decision.forgotten => Err(self.unknown()),
                    None => Err(given_up()),
                });
            }
            Ok(answer) => Error::unknown(unexpected(&answer).message()),
            Err(error) => error,
        };
        // With one partition there is no decision to ask for: only the session's record tells.
        if self.lost.is_none() && (error.class() != Class::Unknown || self.others.is_empty()) {
            return Turn::Over(Err(error));
        }
        self.lost.get_or_insert_with(|| error.clone());
        Turn::Again(error)
    }

    /// Nobody can tell any more whether it was committed, or did in time.
    pub fn unknown(&self) -> Error {
        let lost = self.lost.clone();
        lost.unwrap_or_else(|| Error::unknown("whether the transaction was committed is not known"))
    }

    /// Groups that are to hear how it ended, until they have: the timestamp of the commit, or none to give it up.
    pub fn told(&self, end: &Result<Ended>) -> (Vec<u32>, Option<u64>) {
        match end {
            Ok(Ended::Committed(ts)) => (self.others.clone(), Some(*ts)),
            Err(error) if error.class() == Class::Unknown => (Vec::new(), None),
            _ => {
                let all = self.others.iter().copied().chain([self.coordinator]);
                (all.collect(), None)
            }
        }
    }
}

fn given_up() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access: a partition's response was lost, and the transaction was aborted",
    )
    .hint("run the transaction again")
}

fn unexpected(answer: &Answer) -> Error {
    Error::internal(format!("unexpected response from a partition: {answer:?}"))
}

#[cfg(test)]
mod tests {
    use super::super::messages::{Decision, ResponseRecord, Stamp};
    use super::*;

    const TXN: TxnId = TxnId {
        start: 5,
        node: 1,
        number: 2,
    };

    /// Over groups 1 to 3, decided in 2.
    fn begun() -> TwoPhase {
        let part = || Part {
            txn: TXN,
            ..Part::default()
        };
        let parts = (1..=3).map(|group| (group, part())).collect();
        TwoPhase::new(TXN, 2, parts, 100)
    }

    fn lost() -> Result<Answer> {
        Err(Error::unknown("no answer"))
    }

    fn decision(commit_ts: Option<u64>, forgotten: bool) -> Result<Answer> {
        Ok(Answer::Decided(Decision {
            commit_ts,
            forgotten,
        }))
    }

    #[test]
    fn the_commit_comes_after_all_prepares_and_goes_out_once() {
        let mut commit = begun();
        let prepares = commit.take_prepares();
        assert_eq!(prepares.iter().map(|p| p.0).collect::<Vec<_>>(), [1, 3]);
        for ts in [8, 7] {
            commit.prepared(Ok(Answer::Prepared(Stamp { ts }))).unwrap();
        }
        let Work::Commit(sent) = commit.question() else {
            panic!("no commit");
        };
        assert_eq!((sent.prepared_ts, sent.part.deadline_ts), (8, 100));
        assert_eq!(sent.others, [1, 3]);
        assert!(matches!(commit.answered(lost()), Turn::Again(_)));
        for _ in 0..2 {
            assert!(matches!(commit.question(), Work::Resolve(_)));
            // "Not leader" says nothing about the commit that went out before.
            let moved = Err(Error::retry("DB002", "not leader"));
            assert!(matches!(commit.answered(moved), Turn::Again(_)));
        }
        let Turn::Over(end) = commit.answered(decision(Some(9), false)) else {
            panic!("it goes on");
        };
        assert_eq!(end, Ok(Ended::Committed(9)));
        assert_eq!(commit.told(&end), (vec![1, 3], Some(9)));
    }

    #[test]
    fn what_nobody_knows_is_not_told_as_an_abort() {
        let end_of = |answer| {
            let mut commit = begun();
            commit.question();
            commit.answered(lost());
            let Turn::Over(end) = commit.answered(answer) else {
                panic!("it goes on");
            };
            let told = commit.told(&end);
            (end.unwrap_err().class(), told)
        };
        assert_eq!(
            end_of(decision(None, true)),
            (Class::Unknown, (vec![], None))
        );
        assert_eq!(
            end_of(decision(None, false)),
            (Class::Retry, (vec![1, 3, 2], None))
        );
    }

    #[test]
    fn a_lost_prepare_is_a_refusal_and_a_lost_commit_of_one_partition_is_not() {
        assert_eq!(begun().prepared(lost()).unwrap_err().class(), Class::Retry);
        let mut alone = TwoPhase::new(TXN, 2, BTreeMap::new(), 100);
        assert!(alone.take_prepares().is_empty());
        alone.question();
        let Turn::Over(Err(error)) = alone.answered(lost()) else {
            panic!("there is nobody to ask");
        };
        assert_eq!(error.class(), Class::Unknown);
    }

    #[test]
    fn a_repeated_request_gives_up_what_this_attempt_has_prepared() {
        let mut commit = begun();
        commit.question();
        let recorded = Some(Bytes::from_static(b"first"));
        let Turn::Over(end) = commit.answered(Ok(Answer::Repeated(ResponseRecord { recorded })))
        else {
            panic!("it goes on");
        };
        assert_eq!(commit.told(&end), (vec![1, 3, 2], None));
    }
}
