//! The renames and removals that a mount with `--write-back` makes in its own memory.
//!
//! A file that is not stored yet moves or vanishes within the batch. For a stored file, the batch
//! lists the change. Each function returns `None` if the caller must send the change as usual.

use dbfs::posix::{Inode, NameChange, Rename};

use super::local::{free_name, now};
use crate::leased::Known;
use crate::lock;
use crate::state::State;

/// A directory and a name in it.
type Entry<'a> = (i64, &'a str);

/// A rename that the batch can take.
struct Move {
    file: Inode,
    replaced: Option<Inode>,
    /// The rows of the two directories.
    source: Inode,
    target: Inode,
}

impl State {
    pub async fn remove_locally(&self, entry: Entry<'_>) -> Option<()> {
        self.write_back.as_ref()?;
        self.removable_file(&mut lock(&self.known), entry)?;
        let _gate = self.enter().await?;
        self.claim(entry.0).await?;
        let mut known = lock(&self.known);
        let file = self.removable_file(&mut known, entry)?;
        let above = known.row(entry.0)?;
        self.set_entry(&mut known, (above, entry.1), None, now());
        if self.forget_file(&mut known, &file) {
            known.batch.add_change(unlink(entry.0, file));
        }
        Some(())
    }

    pub async fn remove_directory_locally(&self, entry: Entry<'_>) -> Option<()> {
        self.write_back.as_ref()?;
        let number = empty_directory(&mut lock(&self.known), entry)?.number;
        let _gate = self.enter().await?;
        self.claim(entry.0).await?;
        self.claim(number).await?;
        let mut known = lock(&self.known);
        let directory = empty_directory(&mut known, entry).filter(|row| row.number == number)?;
        let mut above = known.row(entry.0)?;
        let ticket = known.ticket(number)?;
        known.of(&ticket)?.is_closing = true;
        known.batch.removed.push(ticket);
        above.links -= u32::from(above.links > 2);
        if self.forget_file(&mut known, &directory) {
            known.batch.add_change(unlink(entry.0, directory));
        } else {
            // The database counts the removal of a stored directory by itself.
            known.batch.touch(&above, -1);
        }
        self.set_entry(&mut known, (above, entry.1), None, now());
        Some(())
    }

    pub async fn rename_locally(&self, from: Entry<'_>, to: Entry<'_>, how: Rename) -> Option<()> {
        self.write_back.as_ref()?;
        self.plan_move(&mut lock(&self.known), from, to, how)?;
        let _gate = self.enter().await?;
        self.claim(from.0).await?;
        self.claim(to.0).await?;
        let mut known = lock(&self.known);
        let planned = self.plan_move(&mut known, from, to, how)?;
        let time = now();
        let moved = Inode {
            parent: planned.target.path(),
            name: to.1.into(),
            changed: time,
            ..planned.file.clone()
        };
        self.set_entry(&mut known, (planned.source, from.1), None, time);
        self.set_entry(&mut known, (planned.target, to.1), Some(&moved), time);
        let replaced = planned
            .replaced
            .filter(|file| self.forget_file(&mut known, file));
        if let Some(mut unstored) = known.batch.remove(moved.number) {
            if let Some(file) = replaced {
                known.batch.add_change(unlink(to.0, file));
            }
            unstored.directory = to.0;
            unstored.inode.clone_from(&moved);
            known.batch.add(unstored);
        } else {
            known.batch.add_change(NameChange {
                file: planned.file,
                directory: from.0,
                target: Some((to.0, to.1.into())),
                replaced: replaced.map(|file| file.number),
                time,
            });
        }
        let places = [from, to].map(|(directory, name)| {
            let lease = known.any_ticket(directory).map(|ticket| ticket.lease);
            (self.ino(directory), lease, name)
        });
        self.promises.follow_rename(places);
        self.note(&moved);
        self.promises.withdraw_attributes(self.ino(moved.number));
        known.set_row(moved, to.0);
        Some(())
    }

    fn plan_move(
        &self,
        known: &mut Known,
        from: Entry<'_>,
        to: Entry<'_>,
        how: Rename,
    ) -> Option<Move> {
        let file = self.movable_file(known, from)?;
        // The changes of stored files precede the creation of new directories.
        let is_stored = known.batch.get(file.number).is_none();
        if from == to || is_stored && known.batch.get(to.0).is_some() {
            return None;
        }
        let replaced = match free_name(known, to) {
            Some(_) => None,
            None if how == Rename::Replace => Some(self.removable_file(known, to)?),
            None => return None,
        };
        Some(Move {
            file,
            replaced,
            source: known.row(from.0)?,
            target: known.row(to.0)?,
        })
    }

    /// The entry, if it is the only name of a file.
    fn movable_file(&self, known: &mut Known, (directory, name): Entry<'_>) -> Option<Inode> {
        let file = known.child(directory, name)??;
        (!file.is_directory() && file.links == 1 && file.name == name).then_some(file)
    }

    /// As `movable_file`. A file that is open must be stored before it loses its name.
    fn removable_file(&self, known: &mut Known, entry: Entry<'_>) -> Option<Inode> {
        let file = self.movable_file(known, entry)?;
        let is_stored = known.batch.get(file.number).is_none();
        // An open that has not got this far will not find the row.
        (is_stored || !self.session.as_ref()?.holds(file.number)).then_some(file)
    }

    /// Drops what the mount has of a file that has lost its name. True if the database has the file.
    fn forget_file(&self, known: &mut Known, file: &Inode) -> bool {
        known.remove_row(file.number);
        self.promises.withdraw_attributes(self.ino(file.number));
        known.batch.remove(file.number).is_none()
    }
}

/// The entry, if it is a directory that is known to have no entries.
fn empty_directory(known: &mut Known, (above, name): Entry<'_>) -> Option<Inode> {
    let directory = known.child(above, name)??;
    let first = known.page(directory.number, "", 1)?;
    first.is_empty().then_some(directory)
}

fn unlink(directory: i64, file: Inode) -> NameChange {
    NameChange {
        file,
        directory,
        target: None,
        replaced: None,
        time: now(),
    }
}
