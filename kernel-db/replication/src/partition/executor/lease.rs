//! Read leases at the leader: who asks for one, who gives one back, and their end.

use bytes::Bytes;

use super::Executor;
use super::run::Stopped;
use crate::partition::leases::recall_span;
use crate::partition::locks::Locks;
use crate::partition::records::{beside_records, lease_key};
use crate::partition::replica::{Now, ReplicaConfig};
use crate::txn::messages::{KeptLeases, Span, TxnId};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::{Lease, LeaseAsk, LeaseLists};
use kernel_storage::StateStore;

/// Keys and ranges that one transaction may lease.
const KEYS_MAX: usize = 64;

/// What a transaction that asks about leases is told when it runs again on the same overlay.
#[derive(Default)]
pub(super) struct Pass {
    /// What it replied without a lease, when it was run before.
    pub plain: Option<Bytes>,
    pub answer: Option<i64>,
    pub lists: Option<Box<LeaseLists>>,
    /// It has asked for a lease on ranges.
    pub has_ranges: bool,
    /// The leases that it passes. None until they were in its way.
    pub kept: Option<Vec<TxnId>>,
}

/// A run that wrote nothing and asked.
pub(super) struct Asked {
    pub ask: LeaseAsk,
    pub lists: Option<Box<LeaseLists>>,
    /// What it has read, if that was noted.
    pub spans: Vec<Span>,
    pub reply: Bytes,
    /// How long its request has waited, in microseconds.
    pub waited_us: u64,
}

/// What becomes of a run that asked.
pub(super) enum Leased {
    /// Told as it is; true: the log has to say that there are leases.
    Reply(Bytes, bool),
    Again(Pass),
}

impl Pass {
    pub fn lease(&self) -> Lease {
        Lease {
            asked: None,
            answer: self.answer,
            lists: self.lists.clone(),
        }
    }
}

impl<S: StateStore> Executor<S> {
    pub(super) fn leased(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        asked: Asked,
        pass: Pass,
    ) -> Result<Leased, Stopped> {
        let Asked {
            ask, spans, reply, ..
        } = asked;
        let mut next = Pass {
            has_ranges: matches!(ask, LeaseAsk::Ranges { .. }),
            kept: pass.kept,
            ..Pass::default()
        };
        if let Some(plain) = pass.plain {
            let (LeaseAsk::Reads { holder, length_us } | LeaseAsk::Ranges { holder, length_us }) =
                ask
            else {
                return Ok(Leased::Reply(reply, false));
            };
            return Ok(
                match self.lease(config, now, (holder, length_us), spans, &next) {
                    Some(recorded) => Leased::Reply(reply, recorded),
                    None => Leased::Reply(plain, false),
                },
            );
        }
        match ask {
            LeaseAsk::Reads { .. } | LeaseAsk::Ranges { .. } => {
                next.answer = Some(self.leases.next())
            }
            LeaseAsk::Renewal { holder, length_us } => {
                let mut lists = asked.lists.unwrap_or_default();
                lists.renewed = self.renew(config, now, (holder, length_us), &lists.named);
                next.lists = Some(lists);
            }
            LeaseAsk::Claim { .. } if self.leases.len() >= config.leases_max => {}
            LeaseAsk::Claim {
                holder,
                lease,
                table,
                is_local,
            } => {
                next.answer = self.leases.claim(
                    &mut self.locks,
                    (holder, lease),
                    table,
                    is_local,
                    now.mono_us,
                );
            }
            LeaseAsk::Recalls {
                holder,
                returned,
                until_us,
            } => {
                next.answer = self.recalled(holder, returned, (asked.waited_us, until_us))?;
                if next.answer.is_none() {
                    return Ok(Leased::Reply(reply, false));
                }
            }
        }
        next.plain = Some(reply);
        Ok(Leased::Again(next))
    }

    /// Takes a lease back, and waits for another one that is wanted.
    fn recalled(
        &mut self,
        holder: i64,
        returned: i64,
        (waited_us, until_us): (u64, u64),
    ) -> Result<Option<i64>, Stopped> {
        if let Some(txn) = self.leases.give_back(holder, returned) {
            self.release(txn);
        }
        match self.leases.recalled(holder) {
            None if waited_us < until_us => Err(Stopped::Waits {
                spans: vec![recall_span(holder)],
                until_us,
                line: None,
            }),
            wanted => Ok(wanted),
        }
    }

    /// After a run that was blocked: true if it has named leases to keep, which the next run passes.
    pub(super) fn begins_keeping(&self, lease: Option<&Lease>, pass: &mut Pass) -> bool {
        if pass.kept.is_some() {
            return false;
        }
        pass.kept = self.kept(lease);
        pass.kept.is_some()
    }

    fn kept(&self, lease: Option<&Lease>) -> Option<Vec<TxnId>> {
        let (holder, numbers) = &lease?.lists.as_ref()?.kept;
        Some(self.leases.owners(*holder, numbers)).filter(|kept| !kept.is_empty())
    }

    /// The owners of the leases that a gateway's request passes.
    pub(super) fn passed(&self, kept: Option<&KeptLeases>) -> Vec<TxnId> {
        let owners = |kept: &KeptLeases| self.leases.owners(kept.holder, &kept.numbers);
        kept.map(owners).unwrap_or_default()
    }

    /// Extends leases, or ends them if the length is 0. Returns their numbers.
    fn renew(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        (holder, length_us): (i64, u64),
        named: &[i64],
    ) -> Vec<i64> {
        let mut renewed = Vec::new();
        for number in named {
            let Some(txn) = self.leases.of_holder(holder, *number) else {
                continue;
            };
            if length_us == 0 {
                self.leases.give_back(holder, *number);
                self.release(txn);
                renewed.push(*number);
            } else if self.leases.may_renew(txn, length_us) {
                if !config.injected.is(InjectedBug::RenewalForgotten) {
                    self.leases.renew(txn, length_us, now.mono_us);
                }
                renewed.push(*number);
            }
        }
        renewed
    }

    /// Leases what was read, under the number that was told. None: not now. True: the log has to say so first, so that the
    /// reply must wait for the open batch.
    fn lease(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        (holder, length_us): (i64, u64),
        spans: Vec<Span>,
        pass: &Pass,
    ) -> Option<bool> {
        let (spans, kept) = (joined(spans), pass.kept.as_deref().unwrap_or_default());
        let few = spans.len() <= KEYS_MAX && (pass.has_ranges || spans.iter().all(Span::is_key));
        // The next leader leaves records out of what it keeps unchanged.
        let leasable = beside_records();
        let of_rows = |span: &Span| leasable.iter().any(|range| range.overlaps(span));
        let few = few && spans.iter().all(of_rows);
        let room = self.leases.len() + spans.len() <= config.leases_max;
        if spans.is_empty() || !few || !room || !self.leases.may_grant(&self.locks, &spans, kept) {
            return None;
        }
        let record = self.leases.must_record(length_us);
        if record {
            let length = Bytes::copy_from_slice(&length_us.to_be_bytes());
            let row = (lease_key(), Some(length));
            // A store that cannot be read is found by those who need it.
            if !matches!(self.put_all(std::iter::once(row)), Ok(None)) {
                return None;
            }
            self.leases.recorded(length_us);
        }
        let mut nobody = Locks::default();
        let locks = match config.injected.is(InjectedBug::LeaseNotAwaited) {
            true => &mut nobody,
            false => &mut self.locks,
        };
        let leases = &mut self.leases;
        leases.grant(locks, holder, spans, length_us, now.mono_us);
        Some(record)
    }

    /// Leases that have ended go; after a while without any, the log says that there are none.
    pub(super) fn end_leases(&mut self, now: Now) -> Result<()> {
        for txn in self.leases.expired(now.mono_us) {
            self.release(txn);
        }
        if self.leases.is_idle(now.mono_us)
            && self
                .put_all(std::iter::once((lease_key(), None)))?
                .is_none()
        {
            self.leases.recorded(0);
        }
        Ok(())
    }
}

/// Sorts spans, joins the ranges that overlap, and drops the keys within them.
fn joined(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_unstable_by(|a, b| a.from.cmp(&b.from).then(b.to.cmp(&a.to)));
    spans.dedup_by(|next, last| {
        let overlaps = last.contains(&next.from);
        if overlaps && next.to > last.to {
            last.to = next.to.clone();
        }
        overlaps
    });
    spans
}
