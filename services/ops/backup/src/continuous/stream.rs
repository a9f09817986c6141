//! Moves the changes from the nodes' buffers into segments.
//!
//! Each round drains every group from any replica that has its position. A **cut** is a commit stamp
//! with the log indexes that include it. Once all groups have passed a cut, the next segment covers its
//! stamp. A large commit or a missing leader delays the cuts, but not the draining.

use std::cell::Cell;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result};
use kernel_api::records::Step;
use kernel_api::records::changes::{
    Buffered, Buffers, Change, ChangeRequest, Cut, Position, Subscription,
};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::segments::{self, ClockOffset, Header, SegmentId};
use crate::session::Session;
use crate::store::Store;

pub const ROUND: Duration = Duration::from_millis(250);
const CUT_INTERVAL: Duration = Duration::from_secs(2);
const SEGMENT_BYTES: usize = 8 << 20;
/// Changes count as lost when no replica has offered them for so long, while all groups had leaders.
const LOSS_PATIENCE: Duration = Duration::from_secs(2);
/// The same, while a node that may have them is silent.
const SILENCE_PATIENCE: Duration = Duration::from_secs(10);

/// A smaller distance between the command's clock and the cluster's time does not count.
const CLOCK_STEP_MIN_US: i64 = 1_000_000;
const CLOCK_OFFSETS_MAX: usize = 32;

/// How far the store has the stream.
pub struct Coverage {
    pub next: Cell<SegmentId>,
    /// When the last stored cut was requested, and its stamp.
    cut: Cell<Option<(Instant, i64)>>,
    /// Another task waits for a cut.
    is_awaited: Cell<bool>,
    /// There may be an erasure that the store lacks.
    pub has_purge: Cell<bool>,
}

impl Coverage {
    pub fn new(next: SegmentId) -> Self {
        Self {
            next: next.into(),
            cut: None.into(),
            is_awaited: true.into(),
            has_purge: true.into(),
        }
    }

    pub fn stamp(&self) -> Option<i64> {
        self.cut.get().map(|(_, stamp)| stamp)
    }

    /// Waits until the store has all that was committed before this call. Returns the covered stamp.
    pub async fn present(&self) -> i64 {
        let now = Instant::now();
        self.is_awaited.set(true);
        loop {
            match self.cut.get() {
                Some((requested, stamp)) if requested >= now => return stamp,
                _ => tokio::time::sleep(ROUND / 5).await,
            }
        }
    }
}

/// What outlasts a failure of the store.
pub struct Reader {
    pub subscription: Subscription,
    /// A write with an unknown outcome may still arrive, so its name must not get other content.
    pub unconfirmed: Option<(SegmentId, Vec<u8>)>,
}

impl Reader {
    pub async fn subscribe(&self, session: &mut Session<'_>) -> Result<Buffers> {
        let request = json!(self.subscription).to_string();
        parse(session.run(Step::Subscribe, &[&request]).await?.get(0))
    }

    /// The positions at which a new stream begins.
    pub async fn ends(&mut self, session: &mut Session<'_>) -> Result<Vec<Position>> {
        self.subscription.stored.clear();
        let mut ends = Vec::new();
        for Buffered { group, end, .. } in self.subscribe(session).await?.all {
            let group = group as usize;
            ends.resize(ends.len().max(group + 1), Position::default());
            ends[group] = ends[group].max(end);
        }
        Ok(ends)
    }

    pub fn confirm(&mut self, store: &Store) -> Result<()> {
        if let Some((id, file)) = &self.unconfirmed {
            store.put_durably(&id.name(), file)?;
        }
        self.unconfirmed = None;
        Ok(())
    }
}

pub struct Stream<'a> {
    pub session: Session<'a>,
    pub store: &'a Store,
    pub reader: &'a mut Reader,
    pub coverage: &'a Coverage,
    /// Of the next segment.
    pub header: Header,
    pub changes: Vec<u8>,
}

impl Stream<'_> {
    /// Returns when the nodes no longer have the changes that come next.
    pub async fn run(mut self) -> Result<()> {
        let mut stuck_since = None;
        self.acknowledge();
        loop {
            let started = Instant::now();
            let cut = self.cut_if_due().await?;
            let buffers = self.reader.subscribe(&mut self.session).await?;
            let reached = self.drain(&buffers.all, &buffers.unstored).await?;
            let is_reached =
                |(group, index): (usize, &u64)| reached.get(group) >= Some(&Some(*index));
            match cut {
                Some(cut) if cut.indexes.iter().enumerate().all(is_reached) => {
                    self.header.covered = self.header.covered.max(cut.stamp);
                    self.flush()?;
                    self.coverage.cut.set(Some((started, self.header.covered)));
                    stuck_since = None;
                }
                Some(_) => {
                    let patience = if buffers.is_complete {
                        LOSS_PATIENCE
                    } else {
                        SILENCE_PATIENCE
                    };
                    if started >= *stuck_since.get_or_insert_with(Instant::now) + patience {
                        return Ok(());
                    }
                }
                None => {}
            }
            tokio::time::sleep(ROUND.saturating_sub(started.elapsed())).await;
        }
    }

    async fn cut_if_due(&mut self) -> Result<Option<Cut>> {
        let is_recent = self
            .coverage
            .cut
            .get()
            .is_some_and(|(at, _)| at.elapsed() < CUT_INTERVAL);
        if !self.coverage.is_awaited.take() && is_recent {
            return Ok(None);
        }
        let asked_us = chrono::Utc::now().timestamp_micros();
        let row = self.session.run(Step::Cut, &[]).await?;
        let cut: Option<Cut> = row.get::<_, Option<&str>>(0).map(parse).transpose()?;
        let delay_us = chrono::Utc::now().timestamp_micros() - asked_us;
        if let Some(cut) = cut
            .as_ref()
            .filter(|_| delay_us.abs() < CLOCK_STEP_MIN_US / 2)
        {
            self.note_clock(asked_us + delay_us / 2 - cut.stamp);
        }
        Ok(cut)
    }

    /// Records a step of the command's clock, so that a restore can warn of it.
    fn note_clock(&mut self, ahead_us: i64) {
        let clock = &mut self.header.clock;
        if (ahead_us - clock.last().map_or(0, |last| last.ahead_us)).abs() < CLOCK_STEP_MIN_US {
            return;
        }
        if clock.len() == CLOCK_OFFSETS_MAX {
            clock.remove(0);
        }
        clock.push(ClockOffset {
            since: self.header.covered,
            ahead_us: if ahead_us.abs() < CLOCK_STEP_MIN_US {
                0
            } else {
                ahead_us
            },
        });
    }

    /// Returns each group's index, if a replica has confirmed that position.
    async fn drain(&mut self, buffers: &[Buffered], unstored: &[u32]) -> Result<Vec<Option<u64>>> {
        // A repartitioning adds groups, whose logs begin empty.
        let groups = buffers.iter().map(|own| own.group as usize + 1);
        let groups = groups.fold(self.header.positions.len(), usize::max);
        self.header.positions.resize(groups, Position::default());
        let mut reached = vec![None; groups];
        for buffer in buffers {
            let group = buffer.group as usize;
            let mut is_confirmed = self.header.positions[group] == buffer.end;
            let offered = buffer.start.index..buffer.end.index;
            while offered.contains(&self.header.positions[group].index) {
                let start = self.changes.len();
                if !self.read(buffer).await? {
                    break;
                }
                self.leave_out(unstored, start)?;
                is_confirmed = true;
                if self.changes.len() >= SEGMENT_BYTES {
                    self.flush()?;
                }
            }
            if is_confirmed {
                reached[group] = Some(self.header.positions[group].index);
            }
        }
        Ok(reached)
    }

    /// Adds the next whole entries. Returns false if the replica has none.
    async fn read(&mut self, &Buffered { node, group, .. }: &Buffered) -> Result<bool> {
        let (after, start) = (self.header.positions[group as usize], self.changes.len());
        let position = loop {
            let offset = self.changes.len() - start;
            let request = json!(ChangeRequest {
                node,
                group,
                after,
                offset
            })
            .to_string();
            let page = self.session.run(Step::Changes, &[&request]).await?;
            let Some(changes) = page.get::<_, Option<&[u8]>>("changes") else {
                self.changes.truncate(start);
                return Ok(false);
            };
            self.changes.extend_from_slice(changes);
            if let Some(position) = page.get("position") {
                break parse(position)?;
            }
        };
        // A purge marks every group, and the system group has the fewest changes to search.
        if group == 0
            && Change::decode_all(&self.changes[start..])
                .flatten()
                .any(|own| own == Change::Purge)
        {
            self.coverage.has_purge.set(true);
        }
        self.header.positions[group as usize] = position;
        Ok(position != after)
    }

    /// Removes the rows of `tables` from the changes after `start`.
    fn leave_out(&mut self, tables: &[u32], start: usize) -> Result<()> {
        let is_unstored = |change: &Change<'_>| match change {
            Change::Put { key, .. } | Change::Delete { key } => {
                tables.iter().any(|id| key.starts_with(&id.to_be_bytes()))
            }
            _ => false,
        };
        let added = self.changes.split_off(start);
        for change in Change::decode_all(&added) {
            let change = change.map_err(Failure::new)?;
            if !is_unstored(&change) {
                change.append_to(&mut self.changes);
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        self.header.bytes = self.changes.len();
        let (file, checksum) = segments::encode(self.store, &self.header, &self.changes)?;
        let id = self.coverage.next.get();
        self.reader.unconfirmed = Some((id, file));
        self.reader.confirm(self.store)?;
        self.coverage.next.set(id.next());
        self.header.previous = checksum;
        self.changes.clear();
        self.acknowledge();
        Ok(())
    }

    fn acknowledge(&mut self) {
        self.reader.subscription.stored =
            self.header.positions.iter().map(|own| own.index).collect();
    }
}

fn parse<T: DeserializeOwned>(json: &str) -> Result<T> {
    serde_json::from_str(json)
        .map_err(|error| Failure::new(format!("unexpected response of a node: {error}")))
}
