//! Operations that a lane's gateway runs: one attempt after another, until one has ended.

use super::{Clients, Heard, Want};
use crate::check::Known;
use crate::gateway::{Attempt, Turn};
use crate::load::{Job, Serial, decode};
use crate::rng::Rng;
use crate::world::EPOCH_US;
use kernel_base::error::Error;
use kernel_replication::txn::messages::{Answer, TxnId};

/// Between two locks of a block that only reads, in microseconds: leaders change meanwhile, and others write.
const THINK_US_MAX: u64 = 500_000;

impl Clients {
    /// The gateway's part of an operation begins, or begins anew.
    pub(super) fn attempt(&mut self, lane: usize, now_us: u64) {
        let Some(current) = &self.lanes[lane].current else {
            return;
        };
        let (Some(optimistic), None) = (current.gateway, &current.attempt) else {
            return;
        };
        self.attempts += 1;
        let operation = &self.operations[current.operation];
        let txn = TxnId {
            // Going back in time is older than everything else.
            start: match operation.job {
                Job::Rollback { .. } => 1,
                _ => current.start_us,
            },
            node: self.lanes[lane].home,
            number: self.attempts,
        };
        let task = Serial {
            op: operation.op,
            job: operation.job.clone(),
            lease: None,
        };
        let wall_us = EPOCH_US as u64 + now_us;
        let (groups, session) = (self.groups, current.session);
        let mut attempt = Attempt::new(txn, task, groups, session, optimistic, wall_us);
        if let Some(planted) = self.looks {
            attempt = attempt.looking(planted);
        }
        if let Some(current) = &mut self.lanes[lane].current {
            current.attempt = Some(attempt);
        }
    }

    pub(super) fn gateway_hears(
        &mut self,
        lane: usize,
        now_us: u64,
        heard: Heard,
        rng: &mut Rng,
    ) -> Want {
        let (group, home) = (self.group_asked(lane), self.lanes[lane].home);
        let Some(current) = &mut self.lanes[lane].current else {
            return Want::Rest;
        };
        let Some(attempt) = &mut current.attempt else {
            return Want::Rest;
        };
        let turn = match heard {
            Heard::Reply(reply, _) => attempt.answered(reply.and_then(Answer::from_bytes)),
            Heard::Ts(Ok(ts)) => attempt.ts(ts),
            Heard::Rows(asked, Ok(rows)) => attempt.seen(&asked, &rows),
            Heard::Ts(Err(error)) | Heard::Rows(_, Err(error)) => attempt.failed(error),
            Heard::Timeout => attempt.failed(Error::unknown("no answer")),
        };
        let left = std::mem::take(&mut attempt.chores);
        self.chores
            .extend(left.into_iter().map(|chore| (home, chore)));
        let (goes_on, looks) = (attempt.goes_on(), attempt.looks);
        match turn {
            Turn::On => self.question(lane),
            Turn::Later => Want::Sleep(rng.range(0, THINK_US_MAX)),
            Turn::Done(Ok(reply)) => {
                self.looked += u64::from(looks);
                self.end(lane, now_us, Known::Done(decode(&reply)), rng)
            }
            Turn::Done(Err(error)) => {
                self.broken.get_or_insert(error);
                self.end(lane, now_us, Known::Unknown, rng)
            }
            Turn::Again(error) => {
                if !goes_on {
                    current.attempt = None;
                }
                let refused = matches!(error.sqlstate(), "40001" | "40P01");
                let job = &self.operations[current.operation].job;
                let gives_up = refused && !goes_on && matches!(job, Job::Rollback { .. });
                self.conflicts += u64::from(refused);
                self.ask_another(lane, group, &error);
                if gives_up {
                    // As at a node: whoever asked for it may ask again. Older than all others, they would starve if it never
                    // gave up.
                    return self.end(lane, now_us, Known::Unknown, rng);
                }
                Want::Sleep(rng.range(1_000, 80_000))
            }
            Turn::Lost => {
                self.new_session(lane);
                self.end(lane, now_us, Known::Unknown, rng)
            }
        }
    }
}
