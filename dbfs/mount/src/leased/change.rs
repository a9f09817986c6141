//! Changes through this mount, which keep its leases.
//!
//! A change names the leases on the rows that it is known to write, and the database lets it pass those.
//! The mount forgets these rows first, and afterwards puts back what it can tell without a read. Any other
//! lease that the change meets is recalled as usual, so a wrong guess costs only time.

use std::time::SystemTime;

use dbfs::posix::{Inode, Volume};
use dbos_client::LeaseId;
use fuser::asynchronous::Result;
use futures::future::{join, join_all};

use super::{Known, Name, Ticket};
use crate::buffer::Buffer;
use crate::errno::errno;
use crate::lock;
use crate::state::State;

/// What a change is known to write.
#[derive(Clone, Copy, Default)]
pub(crate) struct Touched<'a> {
    pub inode: Option<i64>,
    /// Each a directory and a name. Linux holds the locks of these directories. Two make a rename.
    pub entries: &'a [(i64, &'a str)],
    /// The two entries change places.
    pub exchanges: bool,
}

/// What a change that has succeeded has done.
pub(crate) enum Outcome<'a> {
    Unknown,
    /// It has stored these writes in a localized file.
    Written(&'a Buffer),
    Created(Inode),
    Removed,
    Moved,
}

impl<'a> Touched<'a> {
    pub fn inode(number: i64) -> Self {
        Self {
            inode: Some(number),
            ..Self::default()
        }
    }

    pub fn entries(entries: &'a [(i64, &'a str)]) -> Self {
        Self {
            entries,
            ..Self::default()
        }
    }
}

/// The leases that a pending change passes.
pub(crate) struct Passing<'a> {
    state: &'a State,
    tickets: Vec<Ticket>,
    pub leases: Vec<LeaseId>,
    /// The directories whose leases end with the change.
    pub ending: Vec<Ticket>,
    /// Until this is set, the change may still take effect later. All its leases must end then.
    pub has_ended: bool,
}

/// The rows of an entry and of its directory before a change.
struct Before {
    directory: Option<Inode>,
    entry: Option<Inode>,
}

impl<'a> Passing<'a> {
    /// Its caller must not hold the lock of the mount's directories when it is dropped.
    pub fn new(state: &'a State) -> Self {
        Self {
            state,
            tickets: Vec::new(),
            leases: Vec::new(),
            ending: Vec::new(),
            has_ended: false,
        }
    }

    /// Passes the leases that cover the row of an inode.
    pub fn add_covers(&mut self, known: &mut Known, inode: &Inode) {
        self.add(known, inode.number);
        if let Some(above) = known.by_path.get(&inode.parent).copied() {
            self.add(known, above);
        }
    }

    pub fn add(&mut self, known: &mut Known, number: i64) {
        let is_new = self.ticket(number).is_none();
        let Some(ticket) = known.any_ticket(number).filter(|_| is_new) else {
            return;
        };
        if let Some(directory) = known.of(&ticket) {
            directory.changes += 1;
            directory.generation += 1;
            self.leases
                .extend([ticket.lease].into_iter().chain(directory.destination));
        }
        self.leases.extend(known.claims_on(number));
        self.tickets.push(ticket);
    }

    fn ticket(&self, number: i64) -> Option<&Ticket> {
        self.tickets
            .iter()
            .find(|ticket| ticket.directory == number)
    }

    pub fn volume(&self) -> Volume {
        let volume = self.state.callers.volume();
        match &self.state.leases {
            Some(leases) => volume.keeping(leases, &self.leases),
            None => volume,
        }
    }

    /// Forgets an entry that is about to change.
    fn forget(&mut self, known: &mut Known, (number, name): (i64, &str)) -> Before {
        self.add(known, number);
        let named = known.directories.get_mut(&number).map(|directory| {
            let named = directory.name(name);
            directory.set_name(name, Name::Unknown);
            directory.changed = SystemTime::now();
            named
        });
        let entry = match named {
            Some(Name::Absent) => None,
            Some(Name::Is(inode)) => known.remove_row(inode),
            Some(Name::Unknown) | None => {
                known.remove_linked();
                None
            }
        };
        let directory = known.remove_row(number);
        Before { directory, entry }
    }

    fn follow_rename(&self, entries: &[(i64, &str)]) {
        if let [from, to] = entries {
            let places = [from, to].map(|(number, name)| {
                (
                    self.state.ino(*number),
                    self.ticket(*number).map(|ticket| ticket.lease),
                    *name,
                )
            });
            self.state.promises.follow_rename(places);
        }
    }

    fn learn_written(&self, (old, cover): (Inode, i64), buffer: &Buffer) {
        let mut known = lock(&self.state.known);
        if self
            .ticket(cover)
            .is_some_and(|ticket| known.is_undisturbed(ticket, 1))
            && let Some(new) = buffer.stored_over(old)
        {
            known.set_row(new, cover);
        }
    }

    /// Puts back what a change of files has left. Subdirectories change link counts, so those are read.
    fn learn(
        &self,
        entries: &[(i64, &str)],
        before: Vec<Before>,
        (outcome, time): (Outcome<'_>, SystemTime),
    ) {
        let mut known = lock(&self.state.known);
        let is_alone = |known: &mut Known, number| {
            self.ticket(number)
                .is_some_and(|ticket| known.is_undisturbed(ticket, 1))
        };
        if !entries
            .iter()
            .all(|(number, _)| is_alone(&mut known, *number))
        {
            return;
        }
        let old = before.first().and_then(|first| first.entry.clone());
        let is_of_file = old.as_ref().is_some_and(|old| !old.is_directory());
        let (rows, is_of_file) = match (outcome, entries, old) {
            (Outcome::Created(inode), _, _) => {
                let is_of_file = !inode.is_directory();
                (vec![Some(inode)], is_of_file)
            }
            (Outcome::Removed, _, _) => (vec![None], is_of_file),
            (Outcome::Moved, [_, (to, name)], Some(old)) if is_of_file && old.links == 1 => {
                let parent = self
                    .ticket(*to)
                    .map(|to| to.path.clone())
                    .unwrap_or_default();
                let (name, changed) = (String::from(*name), time);
                (
                    vec![
                        None,
                        Some(Inode {
                            parent,
                            name,
                            changed,
                            ..old
                        }),
                    ],
                    true,
                )
            }
            _ => return,
        };
        for (((number, name), row), before) in entries.iter().zip(rows).zip(before) {
            if let Some(directory) = known.directories.get_mut(number) {
                directory.set_name(
                    name,
                    row.as_ref()
                        .map_or(Name::Absent, |row| Name::Is(row.number)),
                );
            }
            row.into_iter().for_each(|row| known.set_row(row, *number));
            if let Some(old) = before.directory.filter(|_| is_of_file) {
                known.set_row(
                    Inode {
                        modified: time,
                        changed: time,
                        ..old
                    },
                    *number,
                );
            }
        }
    }
}

impl Drop for Passing<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            self.ending.clone_from(&self.tickets);
        }
        self.state.close_later(std::mem::take(&mut self.ending));
        let mut known = lock(&self.state.known);
        for ticket in &self.tickets {
            known
                .of(ticket)
                .into_iter()
                .for_each(|directory| directory.changes -= 1);
        }
    }
}

impl State {
    /// Runs a change of attributes or content.
    pub async fn changing<T, F>(&self, number: i64, change: impl FnOnce(Volume) -> F) -> Result<T>
    where
        F: Future<Output = dbos_client::Result<T>>,
    {
        (self.changing_entries(Touched::inode(number), change, |_| Outcome::Unknown)).await
    }

    /// Runs a change on a volume that passes this mount's leases.
    pub async fn changing_entries<'o, T, F>(
        &self,
        touched: Touched<'_>,
        change: impl FnOnce(Volume) -> F,
        outcome: impl FnOnce(&T) -> Outcome<'o>,
    ) -> Result<T>
    where
        F: Future<Output = dbos_client::Result<T>>,
    {
        self.store_batch().await;
        let mut passing = Passing::new(self);
        let directories = touched.entries.iter().map(|(directory, _)| *directory);
        let numbers = Vec::from_iter(directories.clone().chain(touched.inode));
        let mut rows = Vec::from_iter(numbers.iter().filter_map(|number| self.last_seen(*number)));
        let paths = Vec::from_iter(
            directories
                .clone()
                .filter_map(|n| Some(self.last_seen(n)?.path())),
        );
        self.end_subdirectories(touched, &paths, &mut passing).await;
        let (before, old): (Vec<Before>, _) = {
            let mut known = lock(&self.known);
            rows.iter()
                .for_each(|row| passing.add_covers(&mut known, row));
            let before = touched
                .entries
                .iter()
                .map(|entry| passing.forget(&mut known, *entry));
            let before = before.collect();
            let cover = touched
                .inode
                .and_then(|number| Some(known.covered(number)?.1));
            (
                before,
                touched
                    .inode
                    .and_then(|number| known.remove_row(number))
                    .zip(cover),
            )
        };
        let named = paths.iter().zip(touched.entries);
        rows.extend(named.filter_map(|(path, (_, name))| self.volume.cached(path, name)));
        let entries = before
            .iter()
            .filter_map(|before| Some(before.entry.as_ref()?.number));
        let ending = passing.ending.iter().map(|ticket| ticket.directory);
        for number in numbers.into_iter().chain(entries).chain(ending) {
            self.promises.withdraw_attributes(self.ino(number));
        }
        let _locked = self
            .promises
            .lock(directories.map(|number| self.ino(number)).collect());
        let volume = passing.volume();
        let evictions = join_all(rows.iter().map(|row| self.volume.evict(row)));
        let result = join(evictions, change(volume.clone())).await.1;
        passing.has_ended = !result.as_ref().is_err_and(dbos_client::Error::is_unknown);
        if let (Ok(done), Some(time)) = (&result, volume.time_of_change()) {
            match (outcome(done), old) {
                (Outcome::Written(buffer), Some(old)) => passing.learn_written(old, buffer),
                (outcome, _) => passing.learn(touched.entries, before, (outcome, time)),
            }
        }
        passing.follow_rename(touched.entries);
        result.map_err(errno)
    }

    /// Ends the leases of the directories that a change removes or moves. `paths` are those of the
    /// entries' directories.
    async fn end_subdirectories(
        &self,
        touched: Touched<'_>,
        paths: &[String],
        passing: &mut Passing<'_>,
    ) {
        let (mut first, mut last) = (Vec::new(), Vec::new());
        for (path, (_, name)) in paths.iter().zip(touched.entries) {
            let path = format!("{}/{name}", path.trim_end_matches('/'));
            let known = lock(&self.known);
            let own = known
                .by_path
                .get(&path)
                .and_then(|number| known.any_ticket(*number));
            if touched.entries.len() > 1 {
                first.extend(
                    known
                        .below(&path)
                        .into_iter()
                        .filter_map(|n| known.any_ticket(n)),
                );
            }
            // Linux may hold the lock of the directory itself, so its names can only expire afterwards.
            if touched.exchanges {
                &mut first
            } else {
                &mut last
            }
            .extend(own);
        }
        if !first.is_empty() {
            self.close(&first).await;
        }
        let (_, is_in_batch) = self.stop_answering(&last);
        if is_in_batch {
            self.store_batch().await;
        }
        for ticket in &last {
            self.drop_outdated_listing(ticket.directory).await;
        }
        if let ([_, to], [_, (_, name)], Some(moved)) = (paths, touched.entries, last.first()) {
            self.lease_destination(moved, (to, name), passing).await;
        }
        let mut known = lock(&self.known);
        for ticket in last {
            passing.add(&mut known, ticket.directory);
            known.remove_row(ticket.directory);
            passing.ending.push(ticket);
        }
    }

    /// Linux keeps what it has cached of a directory that moves. A lease on the new path covers that until
    /// it is withdrawn.
    async fn lease_destination(
        &self,
        moved: &Ticket,
        (parent, name): (&str, &str),
        passing: &mut Passing<'_>,
    ) {
        let inode = self
            .last_seen(moved.directory)
            .filter(|_| self.promises.has_any(moved.lease));
        let (Some(leases), Some(inode)) = (&self.leases, inode) else {
            return;
        };
        let there = Inode {
            parent: parent.into(),
            name: name.into(),
            ..inode
        };
        let Ok(Some(leased)) = self.request_lease(leases, &there, &[]).await else {
            return self.promises.withdraw(moved.lease).await;
        };
        passing.leases.push(leased.lease.id);
        if let Some(directory) = lock(&self.known).of(moved) {
            directory.destination = Some(leased.lease.id);
        }
    }
}
