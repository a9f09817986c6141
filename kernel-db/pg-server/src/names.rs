//! The names of prepared statements, and the undoing of changes that followed a failed statement.
//!
//! PostgreSQL skips all messages between an error and the next Sync. Here a statement outside an
//! explicit transaction runs only at that Sync, so the reader has handled the later messages before
//! the error is known. It records their changes, and the failure undoes them. A message after the
//! Sync that uses such a name waits for the transaction's outcome.

use std::rc::Rc;

use foldhash::HashMap;

use super::reader::{PreparedStatement, Reader, no_statement, wait};
use kernel_base::error::Result;

/// With more unsettled names than this, the reader waits for their transactions.
const UNSETTLED_MAX: usize = 10_000;

/// The names that submitted transactions have changed.
#[derive(Default)]
pub(super) struct Unsettled {
    /// With the serial number of the transaction that has changed each last.
    names: HashMap<String, u64>,
    /// The number of the transaction that is being collected.
    serial: u64,
}

impl Unsettled {
    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }
}

/// A change of one name that followed statements which have not run yet.
pub struct NameChange {
    /// The number of statements of the transaction before it.
    pub after: usize,
    /// As [`Unsettled::serial`].
    serial: u64,
    name: String,
    old: Option<Rc<PreparedStatement>>,
}

impl Reader {
    /// Gives `name` to a statement, or frees it. Returns false if the name was free.
    pub(super) fn set_name(&mut self, name: &str, new: Option<Rc<PreparedStatement>>) -> bool {
        let old = match new {
            Some(new) => self.prepared.insert(name.to_owned(), new),
            None => self.prepared.remove(name),
        };
        let (existed, after) = (old.is_some(), self.part.cursors.len());
        if after > 0 {
            let (name, serial) = (name.to_owned(), self.unsettled.serial);
            self.part.named.push(NameChange {
                after,
                serial,
                name,
                old,
            });
        } else if name.is_empty() && !self.unsettled.is_empty() {
            // No outcome can affect the unnamed statement any more.
            self.unsettled.names.remove(name);
        }
        existed
    }

    /// DEALLOCATE of one statement, or of all.
    pub(super) async fn deallocate(&mut self, name: Option<&str>) -> Result<()> {
        self.settle_names().await;
        let names = match name {
            Some(name) => vec![name.to_owned()],
            None => self.prepared.keys().cloned().collect(),
        };
        for name in names {
            if !self.set_name(&name, None) {
                return Err(no_statement(&name));
            }
        }
        Ok(())
    }

    /// Notes the changes of the transaction that is about to be submitted.
    pub(super) fn submit_names(&mut self) {
        for change in &self.part.named {
            self.unsettled
                .names
                .insert(change.name.clone(), change.serial);
        }
        self.unsettled.serial += 1;
    }

    /// True if the outcome of a submitted transaction may change what `name` refers to.
    pub(super) fn is_unsettled(&self, name: &str) -> bool {
        !self.unsettled.is_empty() && self.unsettled.names.contains_key(name)
    }

    pub(super) async fn settle_name(&mut self, name: &str) {
        if self.is_unsettled(name) || self.unsettled.names.len() > UNSETTLED_MAX {
            self.settle_names().await;
        }
    }

    /// Waits for the transactions that have changed names.
    pub(super) async fn settle_names(&mut self) {
        if !self.unsettled.is_empty() {
            let queue = Rc::clone(&self.queue);
            wait(|| queue.is_idle()).await;
            self.undo_failed_names();
        }
    }

    /// Undoes the changes of the transactions that have failed since the last call.
    pub(super) fn undo_failed_names(&mut self) {
        if self.unsettled.is_empty() {
            return self.queue.forgotten.borrow_mut().clear();
        }
        let mut failed = self.queue.forgotten.take();
        failed.retain(|change| self.unsettled.names.get(&change.name) == Some(&change.serial));
        self.undo_names(failed);
        if self.queue.is_idle() {
            self.unsettled.names.clear();
        }
    }

    /// `changes` are in the order in which they were made.
    pub(super) fn undo_names(&mut self, changes: Vec<NameChange>) {
        for NameChange { name, old, .. } in changes.into_iter().rev() {
            match old {
                Some(old) => self.prepared.insert(name, old),
                None => self.prepared.remove(&name),
            };
        }
    }
}
