//! The locks of a transaction at the gateway.

use bytes::Bytes;

use super::{Intent, RANGES_AT_ONCE, TxnStore};
use crate::txn::messages::{KeptLeases, LockMode, WaitPolicy};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{LockStore, NewKey, RowLock, RowStore, Slot};

impl LockStore for TxnStore<'_> {
    fn keep_leases(&mut self, holder: i64, numbers: Vec<i64>) {
        self.kept_leases = Some(Box::new(KeptLeases { holder, numbers }));
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        let outer = std::mem::replace(&mut self.intent, Intent::Reference);
        let fetched = self.prefetch(rows, &[]);
        self.intent = outer;
        fetched?;
        let get = |(key, slot): &(Bytes, Option<Slot>)| self.get_as(key, *slot, Intent::Reference);
        rows.iter().map(get).collect()
    }

    fn may_check_late(&mut self, new: &NewKey) -> Result<bool> {
        let is_written = match &new.end {
            Some(end) => self.buffer.range(&new.key, end, false).next().is_some(),
            None => self.buffer.get(&new.key)?.is_some(),
        };
        Ok(new.slot.is_some() && !is_written)
    }

    fn first_taken(&mut self, new_keys: &[NewKey]) -> Result<Option<usize>> {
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

    fn sees_one_moment(&self) -> bool {
        self.rows.are_of_one_moment()
    }

    fn has_read(&self, key: &[u8], slot: Option<Slot>) -> bool {
        let mut groups = self.groups(slot).into_iter();
        groups.any(|group| self.rows.has_read(group, key))
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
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

    fn lock(
        &mut self,
        key: &[u8],
        slot: Option<Slot>,
        mode: LockMode,
        wait: WaitPolicy,
    ) -> Result<bool> {
        let row = (Bytes::copy_from_slice(key), slot);
        let taken = self.lock_rows(&[row], RowLock { mode, wait })?;
        Ok(taken.first() == Some(&true))
    }

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        let asked = (self.group_of(slot), Bytes::copy_from_slice(key));
        Ok(self.rows.lock(&[asked], lock)?.first() == Some(&true))
    }

    fn read_newest(&mut self, is_on: bool) {
        self.reads_newest = is_on;
        self.intent = if is_on { Intent::Write } else { Intent::Look };
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        if self.reads_newest {
            return None;
        }
        let intent = lock.map_or(Intent::Look, Intent::Lock);
        match std::mem::replace(&mut self.intent, intent) {
            Intent::Lock(before) => Some(before),
            _ => None,
        }
    }

    fn reads_apart(&self) -> bool {
        matches!(self.intent, Intent::Lock(lock) if lock.wait == WaitPolicy::SkipLocked)
    }
}
