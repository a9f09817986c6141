//! Short reads: a statement that reads few rows takes them from the overlays of the leaders.
//!
//! The gateway chooses a timestamp without asking anyone: the highest that it has seen. A leader
//! returns its newest rows, if they have not changed since. It also promises that later commits are
//! above the timestamp. The rows of all partitions are then one snapshot, and they include every
//! acknowledged write. If some have changed, the gateway tries again at a later timestamp.
//!
//! * A leader on the gateway's event loop is called in place (`overlays`). If it has shown an
//!   uncommitted write, the result waits for that commit (I4).
//! * For other leaders, a run ends with a list of what it lacks. The gateway sends one request to
//!   each event loop, keeps the responses (`remote`), and runs the statement again. The response to
//!   a scan of an index also has the rows of its entries (`serve`), so a lookup takes one round.
//! * A run does not end at the first read that lacks rows. The store guesses that there are none,
//!   and the run goes on to its other reads. All lookups of one join or subquery thus share a round.
//!   Only a run without a guess has a result.
//!
//! A short read waits for no lock. It is refused if it meets a prepared write, if it turns out to be
//! long, or if it needs more than rows. The caller then takes a snapshot. Branches are left out.

mod overlays;
mod remote;
mod serve;
mod statement;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use futures::future::join_all;

use super::{Host, TxnManager};
use crate::txn::messages::{OverlayRead, OverlayRequest, Refusal};
use kernel_base::error::Result;
use kernel_base::overlay_record::OverlayRecord;
use kernel_base::transaction::Store;
use overlays::{Overlays, Stop};
use remote::Pages;

/// The timestamps that one read tries.
const TIMESTAMPS_MAX: usize = 3;
/// The rounds of requests at one timestamp.
const ROUNDS_MAX: usize = 8;

/// A statement's attempt at a short read.
#[derive(Clone, Copy)]
pub struct ShortRead<'a> {
    /// The groups in which a key without a slot is looked for.
    pub scope: &'a [u32],
    pub record: &'a OverlayRecord,
    /// Some if it reads single keys of a named snapshot, which only this event loop's leaders serve.
    pub past: Option<Pinned>,
}

/// The stamp of a named snapshot.
#[derive(Clone, Copy)]
pub struct Pinned {
    pub ts: u64,
    /// The name has that stamp while a partition's pins have this version.
    pub version: u64,
}

pub struct ShortResult<T> {
    /// An error of the statement is confirmed as its rows are.
    pub result: Result<T>,
    /// The highest schema version of the partitions that were read. None if there were none.
    pub schema_version: Option<u64>,
}

impl TxnManager {
    /// Reads the present rows. `run` may be called several times, and must give up with
    /// `Restart::TooLong` after a few steps. None: the statement needs a snapshot.
    pub async fn read_short<T>(
        &self,
        read: ShortRead<'_>,
        mut run: impl FnMut(&mut dyn Store) -> Result<T>,
    ) -> Option<ShortResult<T>> {
        self.attempt_short(read, None, |overlays| run(overlays))
            .await
    }

    /// As `read_short`, or at the timestamp of a transaction's snapshot.
    async fn attempt_short<T>(
        &self,
        read: ShortRead<'_>,
        snapshot_ts: Option<u64>,
        mut run: impl FnMut(&mut Overlays<'_>) -> Result<T>,
    ) -> Option<ShortResult<T>> {
        if !read.record.begin() {
            return None;
        }
        let mut ts = snapshot_ts.unwrap_or_else(|| self.env.seen());
        for _ in 0..TIMESTAMPS_MAX {
            match self.read_at(read, ts, &mut run).await {
                Ok(result) => {
                    read.record.succeeded();
                    return Some(result);
                }
                Err(Refusal::Changed) if snapshot_ts.is_none() => {
                    self.observe_leaders(read.scope);
                    if self.env.seen() > ts {
                        ts = self.env.seen();
                        continue;
                    }
                }
                Err(Refusal::Changed | Refusal::Busy) => {}
                Err(Refusal::NotLoaded) => read.record.allow_loads(),
                Err(Refusal::Unsuited) => read.record.failed(),
            }
            break;
        }
        None
    }

    /// Observes the newest changes of the leaders on this event loop.
    fn observe_leaders(&self, groups: &[u32]) {
        for group in groups {
            let newest_ts = self.at_leader(*group, |leader| leader.newest_ts());
            self.env.observe(newest_ts.unwrap_or(0));
        }
    }

    async fn read_at<T>(
        &self,
        read: ShortRead<'_>,
        ts: u64,
        run: &mut impl FnMut(&mut Overlays<'_>) -> Result<T>,
    ) -> Result<ShortResult<T>, Refusal> {
        let may_load = read.record.may_load();
        let mut pages = Pages::default();
        for _ in 0..=ROUNDS_MAX {
            let mut overlays = Overlays::new(self, read.scope, &pages, ts, may_load);
            overlays.past = read.past;
            self.env.count_runs(1);
            let result = run(&mut overlays);
            let missing = match overlays.take_stop() {
                Some(Stop::Refused(refusal)) => return Err(refusal),
                Some(Stop::Missing(missing)) => missing,
                None if super::drive::is_too_long(&result) => return Err(Refusal::Unsuited),
                None => {
                    let schema_version = overlays.schema_version.max(pages.schema_version);
                    let barriers = overlays.confirm();
                    if !barriers.is_empty() && !Box::pin(self.pass(barriers)).await {
                        return Err(Refusal::Busy);
                    }
                    return Ok(ShortResult {
                        result,
                        schema_version,
                    });
                }
            };
            let round = OverlayRequest {
                ts,
                reads: missing,
                may_load,
            };
            Box::pin(self.fetch_pages(round, &mut pages)).await?;
        }
        Err(Refusal::Unsuited)
    }

    /// Sends each event loop its part of the round.
    async fn fetch_pages(&self, round: OverlayRequest, pages: &mut Pages) -> Result<(), Refusal> {
        let mut by_host: BTreeMap<Host, Vec<OverlayRead>> = BTreeMap::new();
        for read in round.reads {
            let host = self.env.host_of(read.group).ok_or(Refusal::Busy)?;
            by_host.entry(host).or_default().push(read);
        }
        let send = |(host, reads)| {
            let request = OverlayRequest { reads, ..round };
            self.env.read_overlays(host, request)
        };
        let mut refused = Ok(());
        for response in join_all(by_host.into_iter().map(send)).await {
            let response = response.map_err(|_| Refusal::Busy)?;
            self.env.observe(response.newest_ts);
            refused = match response.refusal {
                Some(_) => Err(response.refusal()),
                None => refused.and(pages.add(response)),
            };
        }
        refused
    }
}
