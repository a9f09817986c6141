//! Names and attributes under renewable leases on directories.
//!
//! The first lookup in a directory leases its own row and the whole range of its entries, and so the
//! absent names too. The mount then fills in what it reads (`known`), renews all leases with one call,
//! and lets Linux cache the answers (`promises`). Its own changes keep the leases (`change`).
//!
//! Without such a lease, each row that is read gets a lease of its own, and Linux caches nothing. That is
//! the case while other clients change the directory (`pauses`).
//!
//! In a branch, the mount reads only the names that programs use, because a merge may compare them.

mod change;
mod known;
mod pauses;

use std::time::{Duration, Instant};

use dbfs::posix::{Inode, LeasedDirectory, Volume};
use dbos_client::{LeaseId, RangeLeases};
use fuser::asynchronous::Result;
use futures::future::join_all;

pub(crate) use change::{Outcome, Passing, Touched};
pub(crate) use known::{Known, Name, Ticket};
pub(crate) use pauses::Pauses;

use crate::errno::errno;
use crate::lock;
use crate::state::State;

/// How often the leases are renewed.
pub(crate) const RENEWAL: Duration = Duration::from_millis(250);
/// The lease of a directory is given back after this time without use.
const IDLE: Duration = Duration::from_secs(10);
/// It is given back after this time in any case. A user's trigger may write rows that the mount does not expect.
const AGE_MAX: Duration = Duration::from_secs(60);
const DIRECTORIES_MAX: usize = 4096;
const NAMES_MAX: usize = 200_000;
/// So many lookups cost about as much as a page, which the mount then reads.
const MISSES_PER_PAGE: u64 = 16;

impl State {
    /// Looks up a name under the directory's lease. `None` if the mount has no such lease.
    pub async fn leased_child(&self, directory: i64, name: &str) -> Result<Option<Option<Inode>>> {
        if let Some(found) = lock(&self.known).child(directory, name) {
            return Ok(Some(found));
        }
        self.prepare_read(directory).await?;
        let next_page = lock(&self.known).live(directory).and_then(|own| {
            own.misses += 1;
            let is_due = own.misses % MISSES_PER_PAGE == 0 && own.size() < NAMES_MAX / 2;
            own.listed.clone().filter(|_| is_due && !self.records_reads)
        });
        if let Some(after) = next_page {
            self.read_page(directory, &after, Volume::PAGE).await?;
        }
        let ticket = {
            let mut known = lock(&self.known);
            match (known.child(directory, name), known.ticket(directory)) {
                (None, Some(ticket)) => ticket,
                (found, _) => return Ok(found),
            }
        };
        let found = self
            .volume
            .read_entry(&ticket.path, name)
            .await
            .map_err(errno)?;
        let mut known = lock(&self.known);
        known.learn_entry(&ticket, name, found.as_ref());
        Ok(known.holds(&ticket).then_some(found))
    }

    /// The row of an inode that was last seen as `last`, if a lease covers it there.
    pub async fn leased_row(&self, last: &Inode) -> Result<Option<Inode>> {
        if let Some(row) = lock(&self.known).row(last.number) {
            return Ok(Some(row));
        }
        self.store_batch_with(last.number).await;
        let ticket = {
            let mut known = lock(&self.known);
            let above = known.by_path.get(&last.parent).copied();
            known.ticket(last.number).or_else(|| known.ticket(above?))
        };
        let Some(ticket) = ticket else {
            return Ok(None);
        };
        let found = self.volume.read_again(last).await.map_err(errno)?;
        let found = found.filter(|row| row.number == last.number);
        let mut known = lock(&self.known);
        if ticket.directory == last.number {
            found.iter().for_each(|row| known.learn_row(&ticket, row));
        } else if found.is_some() {
            known.learn_entry(&ticket, &last.name, found.as_ref());
        }
        Ok(found)
    }

    /// Entries after a name, and none only at the end. `None` if the mount has no lease on the directory.
    pub async fn leased_page(
        &self,
        number: i64,
        after: &str,
        limit: usize,
    ) -> Result<Option<Vec<Inode>>> {
        if let Some(page) = lock(&self.known).page(number, after, limit) {
            return Ok(Some(page));
        }
        self.prepare_read(number).await?;
        if let Some(page) = lock(&self.known).page(number, after, limit) {
            return Ok(Some(page));
        }
        self.read_page(number, after, Volume::PAGE).await
    }

    async fn read_page(
        &self,
        number: i64,
        after: &str,
        limit: usize,
    ) -> Result<Option<Vec<Inode>>> {
        let Some(ticket) = lock(&self.known).ticket(number) else {
            return Ok(None);
        };
        let page = self
            .volume
            .list_path(&ticket.path, after, limit)
            .await
            .map_err(errno)?;
        let mut known = lock(&self.known);
        known.learn_page(&ticket, after, &page, page.len() < limit);
        Ok(known.holds(&ticket).then_some(page))
    }

    /// Before a read of a directory's entries: stores its part of the batch, and leases it if that is due.
    async fn prepare_read(&self, number: i64) -> Result<()> {
        self.store_batch_with(number).await;
        let is_due = self.leases.is_some() && {
            let mut known = lock(&self.known);
            !known.directories.contains_key(&number) && known.pauses.may_ask(number)
        };
        if is_due {
            let directory = self.stored(number).await?;
            if directory.links > 0 && !directory.parent.starts_with('~') {
                self.lease(&directory, false).await;
            }
        }
        Ok(())
    }

    /// Leases a directory. `is_new`: it is not stored yet.
    pub async fn lease(&self, directory: &Inode, is_new: bool) {
        // The directory's own row lies under the claims on the directory above.
        let (has_room, claims) = {
            let known = lock(&self.known);
            let above = known.by_path.get(&directory.parent);
            let claims = above.into_iter().flat_map(|above| known.claims_on(*above));
            (
                known.directories.len() < DIRECTORIES_MAX,
                Vec::from_iter(claims),
            )
        };
        let Some(leases) = self.leases.as_ref().filter(|_| has_room) else {
            return;
        };
        let leased = match self.request_lease(leases, directory, &claims).await {
            Ok(Some(leased)) => leased,
            // The read without a lease reports an error.
            Ok(None) | Err(_) => return,
        };
        let expected = (!is_new).then_some(directory.number);
        {
            let mut known = lock(&self.known);
            if leased.own.as_ref().map(|own| own.number) == expected
                && !known.pauses.is_surprise(leased.lease.id)
                && !known.directories.contains_key(&directory.number)
            {
                let has_page = !self.records_reads || is_new;
                known.add(leased.own.as_ref().unwrap_or(directory), &leased, has_page);
                return known.pauses.granted(directory.number);
            }
        }
        leases.give_back(&[leased.lease.id]).await;
    }

    async fn request_lease(
        &self,
        leases: &RangeLeases,
        directory: &Inode,
        kept: &[LeaseId],
    ) -> dbos_client::Result<Option<LeasedDirectory>> {
        let volume = &self.volume;
        if self.records_reads {
            volume.lease_unread_directory(leases, directory, kept).await
        } else {
            volume.lease_directory(leases, directory, kept).await
        }
    }

    /// Renews the leases that are in use, and gives back the others.
    pub async fn renew_leases(&self) {
        let (kept, mut spare) = self.select_leases();
        if let Some(leases) = self.leases.as_ref().filter(|_| !kept.is_empty()) {
            let ids = Vec::from_iter(kept.iter().map(|ticket| ticket.lease));
            let mut renewed = leases
                .renew(&ids)
                .await
                .unwrap_or_default()
                .into_iter()
                .peekable();
            let mut known = lock(&self.known);
            for ticket in kept {
                match (
                    renewed.next_if(|lease| lease.id == ticket.lease),
                    known.of(&ticket),
                ) {
                    (Some(lease), Some(directory)) => directory.lease = lease,
                    _ => spare.push(ticket),
                }
            }
        }
        self.close_later(spare);
    }

    /// Divides the leases into those to renew and those to give back.
    fn select_leases(&self) -> (Vec<Ticket>, Vec<Ticket>) {
        let (mut known, now) = (lock(&self.known), Instant::now());
        known.sweep();
        let mut open = Vec::from_iter(known.directories.iter().filter(|(_, own)| !own.is_closing));
        open.sort_unstable_by_key(|(_, own)| std::cmp::Reverse(own.used));
        let (mut kept, mut spare, mut names) = (Vec::new(), Vec::new(), 0);
        for (number, own) in open {
            let fits = kept.len() < DIRECTORIES_MAX * 7 / 8 && names + own.size() <= NAMES_MAX;
            if fits && now - own.used < IDLE && now - own.taken < AGE_MAX {
                names += own.size();
                kept.extend(known.any_ticket(*number));
            } else {
                spare.extend(known.any_ticket(*number));
            }
        }
        (kept, spare)
    }

    /// Returns when the client may give back a lease that another one wants.
    pub async fn recall(&self, lease: LeaseId) {
        let (ticket, is_burst) = {
            let mut known = lock(&self.known);
            // Such a claim has outlasted its batch, and the client may return it first.
            let now = Instant::now();
            known
                .returning
                .retain(|claim| claim.id != lease || claim.until <= now);
            let mut all = known.directories.iter();
            let found =
                all.find(|(_, own)| own.lease.id == lease || own.destination == Some(lease));
            match found.map(|(number, own)| (*number, own.taken)) {
                Some((number, taken)) => (
                    known.any_ticket(number),
                    known.pauses.recalled(number, taken),
                ),
                None => {
                    known.pauses.note_surprise(lease);
                    (None, false)
                }
            }
        };
        let is_claim = lock(&self.known)
            .batches()
            .any(|batch| batch.has_claim(lease));
        self.recall_delegation(lease).await;
        if is_claim {
            self.store_batch().await;
        } else if is_burst {
            self.close_all().await;
        } else {
            self.close(ticket.as_slice()).await;
        }
    }

    pub async fn close_all(&self) {
        let tickets: Vec<Ticket> = {
            let known = lock(&self.known);
            known
                .directories
                .keys()
                .filter_map(|number| known.any_ticket(*number))
                .collect()
        };
        self.close(&tickets).await;
    }

    /// Begins [`State::close`]. The directories answer nothing from now on.
    pub fn close_later(&self, tickets: Vec<Ticket>) {
        if let Some(state) = self.shared.upgrade().filter(|_| !tickets.is_empty()) {
            self.stop_answering(&tickets);
            tokio::spawn(async move { state.close(&tickets).await });
        }
    }

    /// Returns the leases of the directories, and whether the batch has changes in them.
    fn stop_answering(&self, tickets: &[Ticket]) -> (Vec<LeaseId>, bool) {
        let (mut known, mut leases, mut is_in_batch) = (lock(&self.known), Vec::new(), false);
        for ticket in tickets {
            if let Some(directory) = known.of(ticket) {
                directory.is_closing = true;
                leases.extend([ticket.lease].into_iter().chain(directory.destination));
                is_in_batch |= known.is_unstored(ticket.directory);
            }
        }
        (leases, is_in_batch)
    }

    /// Gives back the leases of directories, after Linux has forgotten what they covered.
    pub async fn close(&self, tickets: &[Ticket]) {
        let (ids, is_in_batch) = self.stop_answering(tickets);
        if is_in_batch {
            self.store_batch().await;
        }
        let withdraw = async |ticket: &Ticket| {
            self.drop_outdated_listing(ticket.directory).await;
            self.promises.withdraw(ticket.lease).await;
        };
        join_all(tickets.iter().map(withdraw)).await;
        if let Some(leases) = &self.leases {
            leases.give_back(&ids).await;
        }
        let mut known = lock(&self.known);
        tickets.iter().for_each(|ticket| known.remove(ticket));
    }
}
