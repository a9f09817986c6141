//! Commits: what a transaction comes to in each partition, and the questions and answers of `txn::two_phase`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{FutureExt, join_all, try_join, try_join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::Instant;

use super::super::Gateway;
use super::super::leader::is_routing;
use super::super::settle::may_ask_again;
use super::drive::Work;
use super::fetch::other;
use super::holds::{Holds, now_us};
use super::known::View;
use kernel_base::error::{Class, Error, Result};
use kernel_replication::txn::messages::{
    self, Answer, Forget, Guard, LookUp, Part, Read, Settle, TxnId, Work as Message, Write,
};
use kernel_replication::txn::stays::{lost, still_there};
use kernel_replication::txn::two_phase::{Ended, Turn, TwoPhase};
use kernel_sql::transaction::{SCHEMA_CHANGED, schema_version_key};

/// From the start of the commit to the time after which the coordinator refuses it.
const DECIDE_WITHIN: Duration = Duration::from_secs(10);
/// How long the gateway drives what is decided; then the partitions do.
const SETTLE_WITHIN: Duration = Duration::from_secs(20);

/// Between two messages that say which transactions all have settled, and how many one names at most.
const FORGET_PAUSE: Duration = Duration::from_millis(10);
const FORGET_MAX: usize = 4096;

/// A coordinator and a transaction that all others have settled.
pub(in super::super) type Settled = (u32, TxnId);

/// What the partitions are to record with the commit (I11).
pub(super) struct Recorded {
    /// Session and number.
    pub request: (u128, u64),
    /// The partition that they belong to.
    pub home: u32,
    pub outcome: Bytes,
}

impl Gateway {
    /// Commits what `work` has written. On an error nothing happened, unless its class is Unknown.
    pub(super) async fn commit(
        &self,
        holds: &Holds,
        work: &Work,
        version: u64,
        record: Option<Recorded>,
    ) -> Result<Ended> {
        if let Some(error) = &holds.failure {
            return Err(error.clone());
        }
        if holds.lost.get() {
            return Err(lost());
        }
        // An INSERT that was taken back has told whether its key was free: what was read must have been so at that time too.
        let wrote = !work.buffer.rows().is_empty() || work.known.may_have_met_newer();
        if !wrote {
            let locked = self.still_locked(holds);
            try_join(locked, self.same_schema(holds, work, version)).await?;
        }
        if !wrote && record.is_none() {
            return Ok(Ended::Committed(0));
        }
        let parts = self.parts(holds, work, version, wrote);
        let coordinator = match &record {
            Some(record) => record.home,
            None => self.coordinator(&parts),
        };
        let deadline_ts = self.deadline_ts(DECIDE_WITHIN);
        let mut commit = TwoPhase::new(holds.id, coordinator, parts, deadline_ts);
        if let Some(Recorded {
            request, outcome, ..
        }) = record
        {
            commit.record(request, outcome);
        }
        if wrote {
            // From here on two-phase commit ends the locks.
            holds.forget();
        }
        self.prepare_all(&mut commit).await?;
        let ended = self.decide(&mut commit).await;
        self.tell_all(&commit, &ended);
        ended
    }

    /// In the partitions' time, which goes on when the wall clock is set back.
    pub(super) fn deadline_ts(&self, within: Duration) -> u64 {
        now_us().max(self.core.clock().seen()) + within.as_micros() as u64
    }

    /// Prepares all parts but the coordinator's, side by side. On an error nothing has happened.
    pub(super) async fn prepare_all(&self, commit: &mut TwoPhase) -> Result<()> {
        let prepares = commit.take_prepares().into_iter();
        let mut asked: FuturesUnordered<_> = prepares
            .map(|(group, work)| self.transact(group, work))
            .collect();
        while let Some(answer) = asked.next().await {
            if let Err(error) = commit.prepared(answer) {
                let refused = Err(conflict(error));
                self.tell_all(commit, &refused);
                return refused.map(drop);
            }
        }
        Ok(())
    }

    /// How it ended. Nobody has been told yet.
    pub(super) async fn decide(&self, commit: &mut TwoPhase) -> Result<Ended> {
        let mut until = None;
        loop {
            let answer = self.transact(commit.coordinator, commit.question()).await;
            match commit.answered(answer) {
                Turn::Over(end) => return end.map_err(conflict),
                Turn::Again(error) => match until {
                    None => until = Some(Instant::now() + SETTLE_WITHIN),
                    Some(until) if Instant::now() >= until => return Err(commit.unknown()),
                    Some(_) => self.pause(commit.coordinator, &error).await,
                },
            }
        }
    }

    /// Without writes nothing else says whether the locks were there to the end.
    async fn still_locked(&self, holds: &Holds) -> Result<()> {
        let questions = holds.stays(|stays| stays.questions(holds.id));
        let ask = |(group, work)| self.transact(group, work).map(still_there);
        let asked = questions.into_iter().map(ask);
        try_join_all(asked).await.map(drop)
    }

    /// What a DROP removes has no history, so whoever only reads must look whether one has begun. Who writes has a guard.
    async fn same_schema(&self, holds: &Holds, work: &Work, version: u64) -> Result<()> {
        let guard = schema_guard(version);
        let asked = work.looked_in.iter().map(|group| {
            let read = Read {
                txn: holds.id,
                from: guard.key.clone(),
                to: [&guard.key[..], &[0]].concat().into(),
                limit: 1,
                ..Read::default()
            };
            self.ask_until(*group, Message::Read(read), Instant::now() + DECIDE_WITHIN)
        });
        let same = |answer: &Answer| match answer {
            Answer::Rows(rows) => rows.values.first() == guard.value.as_ref(),
            _ => false,
        };
        match try_join_all(asked).await?.iter().all(same) {
            true => Ok(()),
            false => Err(Error::retry(SCHEMA_CHANGED, "the schema changed")),
        }
    }

    /// What the transaction comes to in each partition.
    fn parts(&self, holds: &Holds, work: &Work, version: u64, wrote: bool) -> BTreeMap<u32, Part> {
        let mut parts: BTreeMap<u32, Part> = BTreeMap::new();
        let new = || Part {
            txn: holds.id,
            guards: vec![schema_guard(version)],
            ..Part::default()
        };
        if wrote {
            holds.stays(|stays| stays.stamp(&mut parts, new));
        }
        for (key, written) in work.buffer.rows() {
            let part = parts.entry(written.group).or_insert_with(new);
            part.writes.push(Write {
                key: key.clone(),
                value: written.value.clone(),
            });
        }
        if let View::Snapshot(at) = &work.known.view
            && at.validated
            && wrote
        {
            for (group, spans) in work.known.spans() {
                let part = parts.entry(*group).or_insert_with(new);
                part.since = Some(at.ts);
                part.reads = spans.iter().cloned().collect();
            }
        }
        parts
    }

    /// One that is led from here, and of those the partition with the most bytes to write: its part costs no round of its own,
    /// and is in the log once.
    fn coordinator(&self, parts: &BTreeMap<u32, Part>) -> u32 {
        let weight = |(group, part): &(&u32, &Part)| {
            let here = self.core.role(**group).is_some_and(|r| r.open);
            let bytes =
                |write: &Write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len);
            (here, part.writes.iter().map(bytes).sum::<usize>())
        };
        parts
            .iter()
            .max_by_key(weight)
            .map_or(1, |(group, _)| *group)
    }

    /// Tells those who must hear how it ended, in the background.
    pub(super) fn tell_all(&self, commit: &TwoPhase, end: &Result<Ended>) {
        let (groups, commit_ts) = commit.told(end);
        if groups.is_empty() {
            return;
        }
        let (txn, coordinator) = (commit.txn, commit.coordinator);
        let gateway = self.own();
        tokio::task::spawn_local(async move {
            let end = Instant::now() + SETTLE_WITHIN;
            let told = join_all(groups.into_iter().map(|group| {
                let work = Message::Settle(Settle { txn, commit_ts });
                gateway.tell(group, work, end)
            }));
            let all = told.await.into_iter().all(|told| told);
            if all && commit_ts.is_some() {
                // Without a gateway the node is stopping, and the coordinator finds out by itself.
                let _ = gateway.settled.send((coordinator, txn));
            }
        });
    }

    /// Tells coordinators which transactions all have settled: those of a moment in one message.
    pub(in super::super) async fn serve_settled(
        self: Rc<Self>,
        mut settled: UnboundedReceiver<Settled>,
    ) {
        let mut all = Vec::new();
        while settled.recv_many(&mut all, FORGET_MAX).await > 0 {
            let mut by_coordinator: BTreeMap<u32, Vec<TxnId>> = BTreeMap::new();
            for (coordinator, txn) in all.drain(..) {
                by_coordinator.entry(coordinator).or_default().push(txn);
            }
            for (coordinator, mut more) in by_coordinator {
                let Some(txn) = more.pop() else { continue };
                let gateway = Rc::clone(&self);
                tokio::task::spawn_local(async move {
                    let forget = Message::Forget(Forget { txn, more });
                    gateway
                        .tell(coordinator, forget, Instant::now() + SETTLE_WITHIN)
                        .await;
                });
            }
            // Nobody waits for it: a coordinator reminds the others after a second at the earliest.
            tokio::time::sleep(FORGET_PAUSE).await;
        }
    }

    /// True if it arrived; otherwise the partitions find out by themselves.
    pub(super) async fn tell(self: &Rc<Self>, group: u32, work: Message, end: Instant) -> bool {
        loop {
            match self.transact(group, work.clone()).await {
                Ok(Answer::More(_)) => {}
                Ok(_) => return true,
                Err(error) if may_ask_again(&error, &work) && Instant::now() < end => {
                    self.pause(group, &error).await;
                }
                Err(error) => {
                    tracing::debug!(group, %error, "could not deliver a transaction's outcome");
                    return false;
                }
            }
        }
    }

    /// What was recorded for a numbered request in its home (I11).
    pub(super) async fn look_up(
        &self,
        home: u32,
        (session, number): (u128, u64),
        deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let work = Message::LookUp(LookUp {
            session: Bytes::copy_from_slice(&session.to_be_bytes()),
            number,
        });
        match self.ask_until(home, work, deadline).await? {
            Answer::Known(messages::Outcome { recorded }) => Ok(recorded),
            _ => Err(other(home)),
        }
    }

    /// The leader's answer, whoever that becomes.
    async fn ask_until(&self, group: u32, work: Message, deadline: Instant) -> Result<Answer> {
        loop {
            match self.transact(group, work.clone()).await {
                Err(error) if is_routing(&error) && Instant::now() < deadline => {
                    self.pause(group, &error).await;
                }
                answer => return answer,
            }
        }
    }
}

/// The partition must have the schema that the statements were planned for.
pub(super) fn schema_guard(version: u64) -> Guard {
    Guard {
        key: schema_version_key(),
        value: (version > 0).then(|| Bytes::copy_from_slice(&version.to_be_bytes())),
    }
}

/// A leader that has moved has lost the locks.
fn conflict(error: Error) -> Error {
    if is_routing(&error) { lost() } else { error }
}

/// An error that another attempt may not meet.
pub(super) fn may_pass(error: &Error) -> bool {
    error.class() == Class::Retry && matches!(error.sqlstate(), "40001" | "40P01")
}
