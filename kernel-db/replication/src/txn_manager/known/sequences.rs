//! What a statement has done to sequences.
//!
//! A step on a sequence takes effect at once, but a statement runs many times. So each step is
//! logged, and the next run replays the log instead of taking the step again.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::txn::messages::{Counted, CounterOp, NextValues, ReturnValues, TakenValues};
use crate::txn_manager::counters::CounterRequest;
use kernel_base::sequence::{Position, Run, Series};

/// Each request of a statement takes this many times as many values as the one before.
const GROWTH: u64 = 8;
const VALUES_MAX: u64 = 1 << 16;

/// The group and the key of a sequence.
type Place = (u32, Bytes);

enum Step {
    Values {
        series: Series,
        run: Run,
        version: u64,
    },
    Set(Position),
    Read(Option<Bytes>),
}

#[derive(Default)]
struct Log {
    steps: Vec<Step>,
    /// The step that this run has reached, and how many of its values the run has used.
    at: usize,
    used: u64,
}

/// The logs of one statement.
#[derive(Default)]
pub struct Sequences {
    logs: BTreeMap<Place, Log>,
    /// The logs of the statement before, which its gateway may still undo and repeat.
    ended: BTreeMap<Place, Log>,
}

/// A result from the log, or the request that the log lacks.
pub(super) type Replayed<T> = Result<T, CounterRequest>;

impl Sequences {
    pub fn begin_run(&mut self) {
        for log in self.logs.values_mut() {
            (log.at, log.used) = (0, 0);
        }
    }

    pub fn end_statement(&mut self) {
        self.ended = std::mem::take(&mut self.logs);
    }

    pub fn repeat_statement(&mut self) {
        self.logs = std::mem::take(&mut self.ended);
    }

    /// None if the sequence has reached its limit.
    pub(super) fn next(&mut self, place: &Place, series: Series) -> Replayed<Option<i64>> {
        let log = self.logs.entry(place.clone()).or_default();
        let mut unused = None;
        while let Some(Step::Values {
            series: old, run, ..
        }) = log.steps.get(log.at)
        {
            if !old.has_rules_of(&series) {
                // ALTER SEQUENCE has come between.
                if log.used == 0 {
                    break;
                }
                unused = log.leave_values();
                continue;
            }
            if run.count == 0 || log.used < run.count {
                log.used += 1;
                return Ok(run.get(log.used - 1));
            }
            (log.at, log.used) = (log.at + 1, 0);
        }
        log.steps.truncate(log.at);
        let count = match log.steps.last() {
            Some(Step::Values { run, .. }) => (run.count * GROWTH).clamp(1, VALUES_MAX),
            _ => 1,
        };
        let op = CounterOp::Next(NextValues { series, count });
        Err(request(place, unused, Some(op)))
    }

    pub(super) fn set(&mut self, place: &Place, position: Position) -> Replayed<()> {
        let same = |step: &Step| matches!(step, Step::Set(p) if *p == position).then_some(());
        self.replay(place, Some(CounterOp::Set(position)), same)
    }

    pub(super) fn read(&mut self, place: &Place) -> Replayed<Option<Bytes>> {
        self.replay(place, None, |step| match step {
            Step::Read(row) => Some(row.clone()),
            _ => None,
        })
    }

    fn replay<T>(
        &mut self,
        place: &Place,
        op: Option<CounterOp>,
        result: impl Fn(&Step) -> Option<T>,
    ) -> Replayed<T> {
        let log = self.logs.entry(place.clone()).or_default();
        let unused = log.leave_values();
        match log.steps.get(log.at).and_then(result) {
            Some(result) => {
                log.at += 1;
                Ok(result)
            }
            None => {
                log.steps.truncate(log.at);
                Err(request(place, unused, op))
            }
        }
    }

    pub(super) fn learn(&mut self, request: CounterRequest, counted: Counted) {
        let log = self.logs.entry((request.group, request.key)).or_default();
        log.steps.push(match request.op {
            Some(CounterOp::Set(position)) => Step::Set(position),
            Some(CounterOp::Next(next)) => Step::Values {
                series: next.series,
                run: counted.run,
                version: counted.version,
            },
            _ => Step::Read(counted.row),
        });
    }

    /// Adds values that a run at the leader of `group` has used. A later run gets them again.
    pub fn learn_taken(&mut self, group: u32, taken: TakenValues) {
        let log = self.logs.entry((group, taken.key)).or_default();
        log.steps.push(Step::Values {
            series: taken.series,
            run: taken.run,
            version: taken.version,
        });
    }

    /// True unless an earlier run of the statement has taken a step.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// The values that the last run has left over. Later runs do not get them.
    pub fn take_unused(&mut self) -> Vec<(Place, ReturnValues)> {
        let unused = |(place, log): (&Place, &mut Log)| Some((place.clone(), log.leave_values()?));
        self.logs.iter_mut().filter_map(unused).collect()
    }
}

impl Log {
    /// Moves past the values that the run is using, and drops the rest of them.
    fn leave_values(&mut self) -> Option<ReturnValues> {
        let used = std::mem::take(&mut self.used);
        let Some(Step::Values { run, version, .. }) = self.steps.get_mut(self.at) else {
            return None;
        };
        if used == 0 {
            return None;
        }
        self.at += 1;
        let position = run.position_after(used).filter(|_| used < run.count)?;
        run.count = used;
        let version = *version;
        Some(ReturnValues { version, position })
    }
}

fn request(place: &Place, unused: Option<ReturnValues>, op: Option<CounterOp>) -> CounterRequest {
    CounterRequest {
        group: place.0,
        key: place.1.clone(),
        unused,
        op,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(first: i64, count: u64, version: u64) -> Counted {
        let run = Run {
            first,
            increment: 1,
            count,
        };
        Counted {
            run,
            version,
            ..Counted::default()
        }
    }

    #[test]
    fn a_run_replays_its_steps_and_unused_values_are_returned() {
        let (mut log, place, series) = (Sequences::default(), (1, Bytes::new()), Series::default());
        let position = |last| Position { last, called: true };
        let asked = log.next(&place, series).unwrap_err();
        log.learn(asked, values(1, 1, 1));
        assert_eq!(log.next(&place, series), Ok(Some(1)));
        let asked = log.next(&place, series).unwrap_err();
        log.learn(asked, values(2, 8, 2));
        assert_eq!(log.next(&place, series), Ok(Some(2)));
        let asked = log.set(&place, position(50)).unwrap_err();
        assert_eq!(
            asked.unused.map(|u| (u.version, u.position.last)),
            Some((2, 2))
        );
        log.learn(asked, Counted::default());

        log.begin_run();
        assert_eq!(log.next(&place, series), Ok(Some(1)));
        assert_eq!(log.next(&place, series), Ok(Some(2)));
        assert_eq!(log.set(&place, position(50)), Ok(()));
        let asked = log.next(&place, series).unwrap_err();
        log.learn(asked, values(51, 4, 4));
        assert_eq!(log.next(&place, series), Ok(Some(51)));
        assert_eq!(log.take_unused()[0].1.position, position(51));
        assert!(log.take_unused().is_empty());
    }
}
