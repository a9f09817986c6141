//! A leader's side of the partition's journal (`kernel_base::journal`).
//!
//! Pages and the control row bypass the overlay. They join an entry when it is sealed, and are read
//! only from the state store.

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_base::journal::{
    Action, Command, Control, Entry, Mark, Page, PageBuilder, Reader, Rewrite, RewrittenPage,
    StoredShapes, control_key, page_range,
};
use kernel_base::transaction::{Scan, Slot, Store};
use kernel_storage::{Op, StateStore};

/// Events of reads wait for the next entry or tick, unless they reach this size.
const WAITING_BYTES_MAX: usize = 64 << 10;
/// How far essential writes may grow a full journal. Their further events become a gap.
const RESERVE_BYTES: u64 = 256 << 20;

#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// The events of the open batch's writes. They are undone with their transactions.
    pub writes: PageBuilder,
    /// The events of reads. They are never undone.
    reads: PageBuilder,
    /// The time of the running transaction. No sealed entry is later.
    pub now_ts: u64,
    /// The offsets in `writes` of the records that the last transaction took from the inbox.
    pub received: Vec<usize>,
    /// Events that the next page reports as a gap.
    lost: u64,
    /// Earlier pages that the next entry replaces.
    rewritten: Vec<RewrittenPage>,
    head: Mark,
    pub shapes: StoredShapes,
    /// `head.bytes` when this leader first sealed an entry of the full journal.
    full_at_bytes: Option<u64>,
    control: Control,
    /// The control row as the last entry left it.
    sealed: Control,
    /// The open batch needs an entry for the journal's sake.
    is_due: bool,
    /// A transfer of leadership has begun since the last entry.
    is_leaving: bool,
}

/// A state store as a `Store` that reads the applied rows.
pub struct AppliedRows<'a, S>(pub &'a S);

impl<S: StateStore> Store for AppliedRows<'_, S> {
    fn get(&mut self, key: &[u8], _: Option<Slot>) -> Result<Option<Bytes>> {
        Ok(self.0.get(key)?.map(|row| row.value))
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let mut rows = Vec::new();
        self.0
            .scan(scan.from, scan.to, scan.reverse, scan.limit, &mut rows)?;
        out.extend(rows.into_iter().map(|(key, row)| (key, row.value)));
        Ok(())
    }
}

impl Journal {
    /// `store` has applied the whole log (I2).
    pub fn load(store: &impl StateStore) -> Result<Self> {
        let mut reader = Reader {
            store: &mut AppliedRows(store),
            partition: 0,
        };
        let control = reader.control()?;
        Ok(Self {
            head: reader.head(&control)?,
            sealed: control.clone(),
            control,
            ..Self::default()
        })
    }

    pub fn is_full(&self) -> bool {
        self.control.is_full
    }

    pub fn is_due(&self) -> bool {
        self.is_due
    }

    /// The bytes that count towards the open batch's bound, beside those of its transactions.
    pub fn due_bytes(&self) -> usize {
        let rewritten = self.rewritten.iter().map(|page| page.value.len());
        match self.is_due {
            true => self.reads.size() + rewritten.sum::<usize>(),
            false => 0,
        }
    }

    pub fn tick(&mut self) {
        self.is_due |= self.reads.events() + self.lost > 0;
    }

    /// Until the next entry, a read with events waits for an entry. If the transfer of leadership
    /// succeeds, the read runs again on the new leader, which records it.
    pub fn leave(&mut self) {
        self.is_leaving = true;
    }

    pub fn add_reads(&mut self, entry: Entry<'_>) {
        match self.control.is_full {
            true => self.lost += u64::from(entry.events),
            false => self.reads.push(entry),
        }
        self.is_due |= self.is_leaving || self.reads.size() > WAITING_BYTES_MAX;
    }

    /// Adds the records that a gateway transaction commits.
    pub fn receive(&mut self, page: Bytes) -> Result<()> {
        for entry in Page::decode(page)?.entries() {
            self.received.push(self.writes.size());
            self.writes.push(entry);
        }
        self.is_due = true;
        Ok(())
    }

    /// The last transaction was prepared here, and was committed at `ts`.
    pub fn stamp_received(&mut self, ts: u64) {
        for offset in self.received.drain(..) {
            self.writes.stamp(offset, ts);
        }
    }

    pub fn run(&mut self, command: Bytes) -> Result<()> {
        match Command::from_bytes(command)?.action {
            Some(Action::AddReads(page)) => {
                (Page::decode(page)?.entries()).for_each(|entry| self.add_reads(entry));
                self.is_due = true;
            }
            Some(Action::Acknowledge(ack)) => self.control.acknowledge(ack, self.head.position)?,
            Some(Action::DropConsumer(name)) => drop(self.control.consumers.remove(&name)),
            Some(Action::Trim(trim)) => self.lost += self.control.trim(&trim),
            Some(Action::Rewrite(rewrite)) => self.rewrite(rewrite)?,
            None => return Err(Error::internal("a journal's command has no action")),
        }
        self.is_due |= self.control != self.sealed;
        Ok(())
    }

    fn rewrite(&mut self, rewrite: Rewrite) -> Result<()> {
        if rewrite.earlier_rewrites != self.control.rewrites {
            let message = "another erasure has changed the provenance events";
            return Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message)
                .hint("run the statement again"));
        }
        self.control.rewrites += 1;
        self.rewritten.extend(rewrite.pages);
        Ok(())
    }

    fn is_reserve_used_up(&mut self) -> bool {
        let full_at = self.full_at_bytes.unwrap_or(self.head.bytes);
        self.full_at_bytes = self.control.is_full.then_some(full_at);
        self.control.is_full && self.head.bytes - full_at > RESERVE_BYTES
    }

    /// Adds the open batch's page and the control row to `ops`, which become the entry of `ts`.
    pub fn seal(&mut self, ts: u64, ops: &mut Vec<Op>) {
        self.is_leaving = false;
        if std::mem::take(&mut self.is_due) && self.control != self.sealed {
            if self.control.trimmed_position > self.sealed.trimmed_position {
                let (from, to) = page_range(0, self.control.trimmed_position);
                ops.insert(0, Op::DeleteRange { from, to });
            }
            ops.push(Op::Put {
                key: control_key(),
                value: self.control.to_bytes(),
                fresh: false,
            });
            // A page that was removed meanwhile must not return.
            let (_, retained) = page_range(0, self.control.trimmed_position);
            for RewrittenPage { key, value } in self.rewritten.drain(..) {
                if key >= retained {
                    ops.push(Op::Put {
                        key,
                        value,
                        fresh: false,
                    });
                }
            }
            self.sealed = self.control.clone();
        }
        if self.is_reserve_used_up() {
            self.lost += self.writes.events();
            self.writes.clear();
        }
        if self.lost > 0 {
            self.reads.push_gap(std::mem::take(&mut self.lost));
        }
        // A transaction's reads come before the writes that may depend on them.
        let page = match self.reads.events() {
            0 => &mut self.writes,
            _ => {
                self.reads.append(&mut self.writes);
                &mut self.reads
            }
        };
        if page.events() == 0 {
            return;
        }
        let fresh = false;
        self.shapes
            .extract(page, |key, value| ops.push(Op::Put { key, value, fresh }));
        let value = page.encode();
        self.head = Mark {
            position: self.head.position + page.events(),
            ts,
            bytes: self.head.bytes + value.len() as u64,
        };
        page.clear();
        let (key, fresh) = (self.head.key(), true);
        ops.push(Op::Put { key, value, fresh });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_base::journal::Trim;

    #[test]
    fn essential_events_become_a_gap_once_the_reserve_is_used_up() {
        let mut journal = Journal::default();
        journal.control.is_full = true;
        let positions_taken = |journal: &mut Journal| {
            let before = journal.head.position;
            journal.writes.push(Entry {
                ts: 0,
                events: 3,
                shapes: &[],
                body: b"events",
            });
            journal.seal(1, &mut Vec::new());
            journal.head.position - before
        };
        assert_eq!(positions_taken(&mut journal), 3);
        journal.head.bytes += RESERVE_BYTES;
        assert_eq!(positions_taken(&mut journal), 1);
        journal.control.is_full = false;
        assert_eq!(positions_taken(&mut journal), 3);
    }

    #[test]
    fn a_rewrite_neither_overwrites_another_nor_revives_a_removed_page() {
        let key = |position| {
            Mark {
                position,
                ..Mark::default()
            }
            .key()
        };
        let pages = [3, 4].map(|position| RewrittenPage {
            key: key(position),
            value: Bytes::new(),
        });
        let rewrite = Rewrite {
            earlier_rewrites: 0,
            pages: pages.into(),
        };
        let mut journal = Journal::default();
        let mut run = |action| journal.run(Command::new(action).to_bytes());
        run(Action::Rewrite(rewrite.clone())).unwrap();
        assert_eq!(
            run(Action::Rewrite(rewrite)).unwrap_err().sqlstate(),
            "40001"
        );
        run(Action::Trim(Trim {
            position: 3,
            ..Trim::default()
        }))
        .unwrap();
        let mut ops = Vec::new();
        journal.seal(1, &mut ops);
        let written = ops.into_iter().filter_map(|op| match op {
            Op::Put { key, .. } => Some(key),
            _ => None,
        });
        assert!(written.eq([control_key(), key(4)]));
    }
}
