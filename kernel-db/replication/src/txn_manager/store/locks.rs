//! The locks of a transaction at the gateway.

use super::{Intent, RANGES_AT_ONCE, TxnStore};
use crate::txn::messages::LockMode;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{NewKey, RowLock, SlotKey};

impl TxnStore<'_> {
    /// See `Store::first_taken`.
    pub(super) fn lock_new_keys(&mut self, new_keys: &[NewKey]) -> Result<Option<usize>> {
        let group_of = |new: &NewKey| self.group_of(new.slot.unwrap_or_default());
        let groups: Vec<u32> = new_keys.iter().map(group_of).collect();
        let (mut keys, mut ranges) = (Vec::new(), Vec::new());
        for (new, group) in new_keys.iter().zip(&groups) {
            match new.range() {
                Some(range) => ranges.push((*group, range)),
                None => keys.push((*group, new.key.clone())),
            }
        }
        self.rows.expect(&keys)?;
        for some in ranges.chunks(RANGES_AT_ONCE) {
            self.rows.expect_ranges(some)?;
        }
        for (position, (new, group)) in new_keys.iter().zip(groups).enumerate() {
            let is_taken = match new.range() {
                Some(range) => !self
                    .rows
                    .scan(&[group], range, Intent::Write)?
                    .concat()
                    .is_empty(),
                None => self.rows.get(group, &new.key, Intent::Write)?.is_some(),
            };
            if is_taken {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    /// See `Store::lock_rows`.
    pub(super) fn lock_found_rows(&mut self, rows: &[SlotKey], lock: RowLock) -> Result<Vec<bool>> {
        // FOR UPDATE and the like are writes as far as READ ONLY is concerned.
        if self.read_only && !rows.is_empty() {
            return Err(Error::new(
                sqlstate::READ_ONLY_SQL_TRANSACTION,
                "cannot lock rows in a read-only transaction",
            ));
        }
        let mut taken = vec![true; rows.len()];
        for written in [false, true] {
            // A row that this transaction has written is locked, but perhaps not against FOR KEY SHARE.
            if written && lock.mode != LockMode::Update {
                break;
            }
            let (mut asked, mut places) = (Vec::new(), Vec::new());
            for (place, (key, slot)) in rows.iter().enumerate() {
                if self.buffer.get(key)?.is_some() == written {
                    let slot =
                        slot.ok_or_else(|| Error::internal("a row was locked without its slot"))?;
                    asked.push((self.group_of(slot), key.clone()));
                    places.push(place);
                }
            }
            if asked.is_empty() {
                continue;
            }
            // The statement has read what it needs of these rows.
            self.rows.accept_heads(true);
            let answers = if written {
                self.rows.strengthen(&asked, lock)
            } else if self.reads_newest {
                (self.rows.expect(&asked)).and_then(|()| self.rows.strengthen(&asked, lock))
            } else {
                self.rows.lock(&asked, lock)
            };
            self.rows.accept_heads(false);
            for (place, answer) in places.into_iter().zip(answers?) {
                taken[place] = answer;
            }
        }
        Ok(taken)
    }
}
