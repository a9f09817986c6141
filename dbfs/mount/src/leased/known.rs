//! The names and rows that a mount holds under its leases on directories.
//!
//! Whatever a live directory has here is what the database has, or will have with the pending batches.
//! Other clients cannot change it. A change through this mount removes what it may write before it is
//! sent, and no read that overlaps with that change is stored.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::time::{Instant, SystemTime};

use dbfs::posix::{Inode, LeasedDirectory, Volume};
use dbos_client::{Lease, LeaseId};

use super::pauses::Pauses;
use crate::promises::REST;
use crate::write_back::Batch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Name {
    Absent,
    Unknown,
    Is(i64),
}

/// A leased directory.
pub(crate) struct Directory {
    pub lease: Lease,
    /// A second lease on the path that the directory is moving to.
    pub destination: Option<LeaseId>,
    pub path: String,
    names: BTreeMap<String, Name>,
    /// A name up to this one is absent unless `names` has it. `None`: that holds for all names.
    pub listed: Option<String>,
    /// When an entry last came or went.
    pub changed: SystemTime,
    /// The same when the lease was granted, unless it was empty. Later changes are this mount's own.
    pub changed_before: SystemTime,
    pub taken: Instant,
    pub used: Instant,
    /// It answers nothing any more. Its lease is held until Linux has forgotten the promises.
    pub is_closing: bool,
    /// The changes through this mount that are pending in it.
    pub changes: usize,
    /// Grows with each change through this mount.
    pub generation: u64,
    /// The lookups that had to ask the database.
    pub misses: u64,
    /// The name of the last small file whose content was fetched. See `neighbours`.
    pub last_fetched: Option<String>,
}

/// The state of a directory when a read or a change began.
#[derive(Clone, Debug)]
pub(crate) struct Ticket {
    pub directory: i64,
    pub lease: LeaseId,
    pub path: String,
    generation: u64,
}

struct Row {
    inode: Inode,
    /// The directory and the lease that cover it.
    cover: (i64, LeaseId),
}

#[derive(Default)]
pub(crate) struct Known {
    pub directories: HashMap<i64, Directory>,
    pub by_path: BTreeMap<String, i64>,
    rows: HashMap<i64, Row>,
    /// The rows of files with several names. A change of one name changes all of them.
    linked: HashSet<i64>,
    pub pauses: Pauses,
    /// The batch that takes new changes.
    pub batch: Batch,
    /// Its predecessor, while that is on its way to the database.
    pub sent: Option<Batch>,
    /// The claims of a batch that was stored, while they are being given back.
    pub returning: Vec<Lease>,
}

impl Directory {
    pub fn is_live(&self, now: Instant) -> bool {
        !self.is_closing && now < self.lease.until
    }

    pub fn name(&self, name: &str) -> Name {
        match self.names.get(name) {
            Some(known) => *known,
            None if self.has_listed(name) => Name::Absent,
            None => Name::Unknown,
        }
    }

    fn has_listed(&self, name: &str) -> bool {
        self.listed.as_deref().is_none_or(|last| name <= last)
    }

    pub fn set_name(&mut self, name: &str, known: Name) {
        if known == Name::Absent && self.has_listed(name) {
            self.names.remove(name);
        } else {
            self.names.insert(name.into(), known);
        }
    }

    /// True if Linux may cache what the mount has found under a name. See `promises`.
    pub fn may_promise(&self, name: &str, found: Name) -> bool {
        let changed = if found == Name::Absent {
            self.changed
        } else {
            self.changed_before
        };
        changed.elapsed().is_ok_and(|age| age >= REST) && self.name(name) == found
    }

    pub fn size(&self) -> usize {
        self.names.len()
    }
}

impl Known {
    pub fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.sent.iter().chain([&self.batch])
    }

    /// True if the database may not have the present state of this inode, or of its entries.
    pub fn is_unstored(&self, number: i64) -> bool {
        self.batches().any(|batch| batch.involves(number))
    }

    pub fn claims_on(&self, directory: i64) -> impl Iterator<Item = LeaseId> {
        self.batches()
            .filter_map(move |batch| Some(batch.claim(directory)?.id))
    }

    /// The directory, if it may answer.
    pub fn live(&mut self, number: i64) -> Option<&mut Directory> {
        let now = Instant::now();
        let directory = self
            .directories
            .get_mut(&number)
            .filter(|own| own.is_live(now))?;
        directory.used = now;
        Some(directory)
    }

    /// The row of an inode, with the directory that covers it and that directory's lease.
    pub fn covered(&mut self, number: i64) -> Option<(&Inode, i64, Lease)> {
        let (directory, id) = self.rows.get(&number)?.cover;
        let lease = Some(self.live(directory)?.lease).filter(|lease| lease.id == id)?;
        Some((&self.rows.get(&number)?.inode, directory, lease))
    }

    pub fn row(&mut self, number: i64) -> Option<Inode> {
        self.covered(number).map(|(inode, ..)| inode.clone())
    }

    /// `None` if the database must be asked.
    pub fn child(&mut self, directory: i64, name: &str) -> Option<Option<Inode>> {
        match self.live(directory)?.name(name) {
            Name::Absent => Some(None),
            Name::Unknown => None,
            Name::Is(number) => self.row(number).map(Some),
        }
    }

    /// Up to `limit` entries after a name, and none only at the end. `None` if the database must be asked.
    pub fn page(&mut self, number: i64, after: &str, limit: usize) -> Option<Vec<Inode>> {
        let directory = self.live(number)?;
        let (path, mut is_end) = (directory.path.clone(), directory.listed.is_none());
        let later = directory
            .names
            .range::<str, _>((Excluded(after), Unbounded));
        let listed = later.take_while(|(name, _)| directory.has_listed(name));
        let present = listed
            .filter(|(_, known)| **known != Name::Absent)
            .take(limit);
        let names: Vec<_> = present
            .map(|(name, known)| (name.clone(), *known))
            .collect();
        let mut page = Vec::new();
        for (name, known) in names {
            let row = if let Name::Is(number) = known {
                self.row(number)
            } else {
                None
            };
            let Some(row) = row else {
                is_end = false;
                break;
            };
            page.push(Inode {
                parent: path.clone(),
                name,
                ..row
            });
        }
        (is_end || !page.is_empty()).then_some(page)
    }

    pub fn ticket(&mut self, number: i64) -> Option<Ticket> {
        self.live(number)?;
        self.any_ticket(number)
    }

    /// As [`Known::ticket`], also for a directory that answers nothing.
    pub fn any_ticket(&self, number: i64) -> Option<Ticket> {
        let directory = self.directories.get(&number)?;
        Some(Ticket {
            directory: number,
            lease: directory.lease.id,
            path: directory.path.clone(),
            // A change that is pending makes the ticket useless for storing.
            generation: directory.generation - u64::from(directory.changes > 0),
        })
    }

    /// The directory of a ticket, if it still has that lease.
    pub fn of(&mut self, ticket: &Ticket) -> Option<&mut Directory> {
        (self.directories.get_mut(&ticket.directory)).filter(|own| own.lease.id == ticket.lease)
    }

    /// True if the directory has had its path since the ticket was made.
    pub fn holds(&mut self, ticket: &Ticket) -> bool {
        self.of(ticket)
            .is_some_and(|own| own.is_live(Instant::now()))
    }

    /// True if it [holds](Known::holds), and exactly `own` changes have begun in it since.
    pub fn is_undisturbed(&mut self, ticket: &Ticket, own: u64) -> bool {
        let expected = ticket.generation + own;
        self.holds(ticket)
            && self
                .of(ticket)
                .is_some_and(|now| now.generation == expected)
    }

    /// Stores a row that the live directory `cover` covers.
    pub fn set_row(&mut self, inode: Inode, cover: i64) {
        let Some(lease) = self.directories.get(&cover).map(|own| own.lease.id) else {
            return;
        };
        // The directory's lease does not cover the row that has the link count of such a file.
        if inode.has_many_names() {
            self.rows.remove(&inode.number);
            return;
        }
        if inode.links > 1 && !inode.is_directory() {
            self.linked.insert(inode.number);
        }
        let cover = (cover, lease);
        self.rows.insert(inode.number, Row { inode, cover });
    }

    pub fn remove_row(&mut self, number: i64) -> Option<Inode> {
        let current = self.row(number);
        self.rows.remove(&number);
        current
    }

    pub fn remove_linked(&mut self) {
        for number in std::mem::take(&mut self.linked) {
            self.rows.remove(&number);
        }
    }

    /// Stores a row that was read under a ticket. A row that is here already may be newer, by the batch.
    pub fn learn_row(&mut self, ticket: &Ticket, inode: &Inode) {
        if self.is_undisturbed(ticket, 0) && self.covered(inode.number).is_none() {
            self.set_row(inode.clone(), ticket.directory);
        }
    }

    pub fn learn_entry(&mut self, ticket: &Ticket, name: &str, found: Option<&Inode>) {
        if !self.is_undisturbed(ticket, 0) {
            return;
        }
        if let Some(directory) = self.of(ticket) {
            directory.set_name(name, found.map_or(Name::Absent, |row| Name::Is(row.number)));
        }
        if let Some(inode) = found {
            self.learn_row(ticket, inode);
        }
    }

    /// Stores the entries that follow the name `after`. `is_end`: no more follow them.
    pub fn learn_page(&mut self, ticket: &Ticket, after: &str, page: &[Inode], is_end: bool) {
        if !self.is_undisturbed(ticket, 0) {
            return;
        }
        let last = page.last().filter(|_| !is_end).map(|row| &row.name[..]);
        if let Some(directory) = self.of(ticket).filter(|own| own.has_listed(after)) {
            let read = (Excluded(after), last.map_or(Unbounded, Included));
            let outdated = directory
                .names
                .range::<str, _>(read)
                .map(|(name, _)| name.clone());
            for name in outdated.collect::<Vec<_>>() {
                directory.names.remove(&name);
            }
            if last.is_none_or(|last| !directory.has_listed(last)) {
                directory.listed = last.map(String::from);
            }
        }
        // The lease may run out here, and be renewed later. A listed name that is left out would be absent then.
        for row in page {
            if let Some(directory) = self.of(ticket) {
                directory.set_name(&row.name, Name::Is(row.number));
            }
            self.learn_row(ticket, row);
        }
    }

    /// Adds the directory `own`, whose lease was just granted, and with `has_page` its first entries.
    pub fn add(&mut self, own: &Inode, leased: &LeasedDirectory, has_page: bool) {
        let now = Instant::now();
        let directory = Directory {
            lease: leased.lease,
            destination: None,
            path: own.path(),
            names: BTreeMap::new(),
            listed: Some(String::new()),
            changed: own.changed,
            changed_before: if leased.entries.is_empty() {
                SystemTime::UNIX_EPOCH
            } else {
                own.changed
            },
            taken: now,
            used: now,
            is_closing: false,
            changes: 0,
            generation: 0,
            misses: 0,
            last_fetched: None,
        };
        self.by_path.insert(own.path(), own.number);
        self.directories.insert(own.number, directory);
        if let Some(ticket) = self.ticket(own.number) {
            let is_end = leased.entries.len() < Volume::FIRST_PAGE;
            if has_page {
                self.learn_page(&ticket, "", &leased.entries, is_end);
            }
            leased
                .own
                .iter()
                .for_each(|own| self.learn_row(&ticket, own));
        }
    }

    pub fn remove(&mut self, ticket: &Ticket) {
        if self.of(ticket).is_none() {
            return;
        }
        self.directories.remove(&ticket.directory);
        if self.by_path.get(&ticket.path) == Some(&ticket.directory) {
            self.by_path.remove(&ticket.path);
        }
    }

    /// The leased directories below a path.
    pub fn below(&self, path: &str) -> Vec<i64> {
        // '0' is the character after '/'.
        let below = self.by_path.range(format!("{path}/")..format!("{path}0"));
        below.map(|(_, number)| *number).collect()
    }

    /// Frees the rows of directories that are gone, once they are a good part of all.
    pub fn sweep(&mut self) {
        let held: usize = self.directories.values().map(|own| own.size() + 1).sum();
        if self.rows.len() > held + held / 4 {
            let directories = &self.directories;
            let is_held = |(number, lease)| {
                directories
                    .get(&number)
                    .is_some_and(|own: &Directory| own.lease.id == lease)
            };
            self.rows.retain(|_, row| is_held(row.cover));
            self.linked.retain(|number| self.rows.contains_key(number));
        }
        self.pauses.sweep();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use dbfs::Kind;

    use super::*;

    fn inode(number: i64) -> Inode {
        Inode {
            number,
            kind: Kind::Localized,
            parent: "/".into(),
            name: format!("{number:06}"),
            size: 0,
            block_size: 4096,
            version: 0,
            mode: Inode::FILE,
            uid: None,
            gid: None,
            device: 0,
            links: 1,
            stored_bytes: 0,
            has_xattrs: false,
            created: SystemTime::UNIX_EPOCH,
            accessed: SystemTime::UNIX_EPOCH,
            modified: SystemTime::UNIX_EPOCH,
            changed: SystemTime::UNIX_EPOCH,
        }
    }

    #[test]
    fn a_lease_that_runs_out_within_a_page_hides_no_entry_after_its_renewal() {
        let entries = Vec::from_iter((1..50_000).map(inode));
        let lease = Lease {
            id: LeaseId::default(),
            until: Instant::now() + Duration::from_millis(2),
        };
        let leased = LeasedDirectory {
            lease,
            own: None,
            entries,
        };
        let mut known = Known::default();
        known.add(&inode(0), &leased, true);
        known.directories.get_mut(&0).unwrap().lease.until += Duration::from_secs(60);
        for entry in &leased.entries {
            assert_ne!(known.child(0, &entry.name), Some(None), "{}", entry.name);
        }
    }
}
