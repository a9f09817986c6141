//! Commits: what a transaction comes to in each partition, and the messages of `txn::two_phase`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::{FutureExt, join_all, try_join_all};
use futures::stream::{FuturesUnordered, StreamExt};

use super::drive::Work;
use super::holds::Holds;
use super::known::View;
use super::large::LargeCommit;
use super::{Bounds, TxnManager, is_routing, unexpected};
use crate::txn::lock_epochs::{lost, still_there};
use crate::txn::messages::{
    self, Answer, Forget, Guard, LookUp, Part, Settle, TxnId, Work as Message, Write,
};
use crate::txn::two_phase::{Ended, Turn, TwoPhase};
use kernel_base::error::{Error, Result};
use kernel_base::fingerprint::Fingerprint;

/// From the start of the commit to the time after which the coordinator refuses it.
pub(super) const DECIDE_WITHIN: Duration = Duration::from_secs(10);
/// How long the gateway drives what is decided; then the partitions do.
const SETTLE_WITHIN: Duration = Duration::from_secs(20);

/// Between two messages that say which transactions all have settled, and how many one names at most.
const FORGET_PAUSE: Duration = Duration::from_millis(100);
const FORGET_MAX: usize = 4096;

/// What the partitions are to record with the commit (I11).
#[derive(Clone)]
pub struct Recorded {
    /// Session and number.
    pub request: (u128, u64),
    /// The partition that they belong to.
    pub home: u32,
    pub outcome: Bytes,
}

impl Ended {
    /// The commit timestamp of a transaction without a request id.
    pub(super) fn timestamp(self) -> Result<u64> {
        match self {
            Self::Committed(ts) => Ok(ts),
            Self::Repeated(_) => Err(Error::internal("a stored response without a request id")),
        }
    }
}

impl TxnManager {
    /// Commits what `work` has written. On an error nothing happened, unless its class is Unknown.
    pub(super) fn commit<'a>(
        self: &'a Rc<Self>,
        holds: &'a Holds,
        work: &'a Work,
        guards: &'a [Guard],
        record: Option<Recorded>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Ended>> {
        Box::pin(async move {
            if holds.lost.get() || work.lost {
                return Err(lost());
            }
            // An INSERT that was taken back has told whether its key was free: what was read must
            // have been so at that time too.
            let wrote = !work.buffer.is_empty()
                || !work.extra.is_empty()
                || work.known.may_have_met_newer();
            if !wrote {
                self.still_locked(holds).await?;
            }
            if !wrote && record.is_none() {
                return Ok(Ended::Committed(0));
            }
            let is_staged = work.needs_staging();
            let mut parts = parts(holds, work, wrote, is_staged)?;
            if is_staged {
                let is_sent = Box::pin(self.send_writes(holds, work, bounds)).await?;
                let unsent = (!is_sent).then(|| work.chunks(false));
                let large = LargeCommit {
                    chunks: Box::new(unsent.into_iter().flatten()),
                    tables: work.buffer.tables().map(|(table, _)| table).collect(),
                    parts,
                    guards,
                    record,
                };
                return Box::pin(self.commit_large(holds, large, bounds)).await;
            }
            let coordinator = match &record {
                Some(record) => record.home,
                None => self.coordinator(&parts),
            };
            if !guards.is_empty() {
                // A prepared guard would be a lock in the way of every schema change.
                let part = parts.entry(coordinator).or_default();
                (part.txn, part.guards) = (holds.id, guards.to_vec());
            }
            let one_step = parts.keys().all(|group| *group == coordinator);
            let waits = one_step || parts.values().all(|part| part.reads.is_empty());
            for part in parts.values_mut() {
                part.waits_for_readers = waits;
            }
            let deadline_ts = self.deadline_ts(DECIDE_WITHIN);
            let mut commit = TwoPhase::new(holds.id, coordinator, parts, deadline_ts);
            if let Some(record) = record {
                commit.record(record.request, record.outcome);
            }
            if self.env.is_only_voter(coordinator) {
                commit.share_sync(self.config.node);
            }
            if wrote {
                // From here on two-phase commit ends the locks.
                holds.forget();
            }
            self.prepare_all(&mut commit).await?;
            let ended = self.decide(&mut commit).await;
            self.tell_all(&commit, &ended);
            ended
        })
    }

    /// In the partitions' time, which goes on when the wall clock is set back.
    pub(super) fn deadline_ts(&self, within: Duration) -> u64 {
        self.env.wall_us().max(self.env.seen()) + within.as_micros() as u64
    }

    /// Prepares all parts but the coordinator's, side by side. On an error nothing has happened.
    pub(super) async fn prepare_all(self: &Rc<Self>, commit: &mut TwoPhase) -> Result<()> {
        let prepares = commit.take_prepares().into_iter();
        let mut asked: FuturesUnordered<_> = prepares
            .map(|(group, work)| self.call_once(group, work))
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

    /// Sends `work` before this returns. After a routing error it learns where the leader is,
    /// because the next attempt may send nothing else to that group.
    fn call_once(&self, group: u32, work: Message) -> impl Future<Output = Result<Answer>> {
        let response = self.env.call(group, work);
        async move {
            let response = response.await;
            if let Some(error) = response.as_ref().err().filter(|error| is_routing(error)) {
                self.env.pause(group, error).await;
            }
            response
        }
    }

    /// How it ended. Nobody has been told yet.
    pub(super) async fn decide(&self, commit: &mut TwoPhase) -> Result<Ended> {
        let mut until = None;
        loop {
            let answer = self.call_once(commit.coordinator, commit.question()).await;
            match commit.answered(answer) {
                Turn::Over(end) => return end.map_err(conflict),
                Turn::Again(error) => match until {
                    None => until = Some(self.now() + SETTLE_WITHIN),
                    Some(until) if self.now() >= until => return Err(commit.unknown()),
                    Some(_) if is_routing(&error) => {}
                    Some(_) => self.env.pause(commit.coordinator, &error).await,
                },
            }
        }
    }

    /// Without writes nothing else says whether the locks were there to the end.
    pub(super) fn still_locked<'a>(&'a self, holds: &'a Holds) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let questions = holds.epochs(|epochs| epochs.questions(holds.id));
            let ask = |(group, work)| self.env.call(group, work).map(still_there);
            let asked = questions.into_iter().map(ask);
            try_join_all(asked).await.map(drop)
        })
    }

    /// One that is led from here, and of those the partition with the most bytes to write: its part costs no round of its own,
    /// and is in the log once.
    pub(super) fn coordinator(&self, parts: &BTreeMap<u32, Part>) -> u32 {
        let weight = |(group, part): &(&u32, &Part)| {
            let bytes =
                |write: &Write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len);
            let bytes: usize = part.writes.iter().map(bytes).sum();
            (self.env.leads(**group), bytes)
        };
        parts
            .iter()
            .max_by_key(weight)
            .map_or(1, |(group, _)| *group)
    }

    /// Tells those who must hear how it ended, in the background.
    pub(super) fn tell_all(self: &Rc<Self>, commit: &TwoPhase, end: &Result<Ended>) {
        let (groups, commit_ts) = commit.told(end);
        if groups.is_empty() {
            return;
        }
        let (txn, coordinator) = (commit.txn, commit.coordinator);
        let manager = Rc::clone(self);
        self.spawn(async move {
            let end = manager.now() + SETTLE_WITHIN;
            let told = join_all(groups.into_iter().map(|group| {
                let work = Message::Settle(Settle { txn, commit_ts });
                manager.tell(group, work, end)
            }));
            if told.await.iter().all(Result::is_ok) && commit_ts.is_some() {
                manager.forget_later(coordinator, txn).await;
            }
        });
    }

    /// Tells a coordinator that all participants have resolved `txn`. The first caller waits a
    /// moment, and sends one message for all that have joined it.
    async fn forget_later(&self, coordinator: u32, txn: TxnId) {
        let is_first = {
            let mut resolved = self.resolved.borrow_mut();
            let waiting = resolved.entry(coordinator).or_default();
            waiting.push(txn);
            waiting.len() == 1
        };
        if !is_first {
            return;
        }
        // Nobody waits for it: a coordinator reminds the others after a second at the earliest.
        self.sleep(FORGET_PAUSE).await;
        let all = self.resolved.borrow_mut().remove(&coordinator);
        for chunk in all.unwrap_or_default().chunks(FORGET_MAX) {
            let (txn, more) = (chunk[0], chunk[1..].to_vec());
            let (forget, end) = (
                Message::Forget(Forget { txn, more }),
                self.now() + SETTLE_WITHIN,
            );
            // If it does not arrive, the coordinator finds out by itself.
            let _ = self.tell(coordinator, forget, end).await;
        }
    }

    /// Repeats `work` until all of it is done. After an error the partitions finish it themselves.
    pub(super) async fn tell(&self, group: u32, work: Message, end: Instant) -> Result<()> {
        while let Answer::More(_) = self.call_until(group, work.clone(), end).await? {}
        Ok(())
    }

    /// What was recorded for a numbered request in its home (I11).
    pub(super) async fn look_up(
        &self,
        home: u32,
        (session, number): (u128, u64),
        asker: Option<Fingerprint>,
        deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let work = Message::LookUp(LookUp {
            session: Bytes::copy_from_slice(&session.to_be_bytes()),
            number,
            fingerprint: asker.map_or_else(Bytes::new, |asker| asker.trailer().to_vec().into()),
        });
        // The search ignores a cancel, so it must end even for a statement without a timeout.
        let deadline = deadline.min(self.now() + SETTLE_WITHIN);
        loop {
            match self.call_once(home, work.clone()).await {
                Ok(Answer::Known(messages::ResponseRecord { recorded })) => return Ok(recorded),
                Ok(_) => return Err(unexpected(home)),
                Err(error) if is_routing(&error) && self.now() < deadline => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// What the transaction comes to in each partition.
fn parts(holds: &Holds, work: &Work, wrote: bool, is_staged: bool) -> Result<BTreeMap<u32, Part>> {
    let mut parts: BTreeMap<u32, Part> = BTreeMap::new();
    let new = || holds.new_part();
    if wrote {
        holds.stamp(&mut parts);
    }
    for (key, written) in work.direct_writes(is_staged)? {
        let part = parts.entry(written.group).or_insert_with(new);
        part.writes.push(Write {
            key,
            value: written.value,
        });
    }
    for (group, write) in &work.extra {
        let part = parts.entry(*group).or_insert_with(new);
        part.writes.push(write.clone());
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
    Ok(parts)
}

/// A leader that has moved has lost the locks.
fn conflict(error: Error) -> Error {
    if is_routing(&error) { lost() } else { error }
}
